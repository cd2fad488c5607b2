"""Confluent's Python client: registers, evolves, produces and consumes in each format. Prints what it saw, as JSON."""

import json
import sys

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory, timestamp_pb2

task = json.loads(sys.argv[1])
registry = SchemaRegistryClient({"url": task["registry"]})
producer = Producer({"bootstrap.servers": task["brokers"]})
Field = descriptor_pb2.FieldDescriptorProto


def order_class(version):
    """What protoc would generate: an order with an imported message and a well-known type."""
    pool = descriptor_pool.DescriptorPool()
    pool.AddSerializedFile(timestamp_pb2.DESCRIPTOR.serialized_pb)
    place = descriptor_pb2.FileDescriptorProto(name="python/place.proto", package="shop", syntax="proto3")
    place.message_type.add(name="Place").field.add(name="city", number=1, type=Field.TYPE_STRING, label=1)
    pool.Add(place)
    imports = [place.name, "google/protobuf/timestamp.proto"]
    file = descriptor_pb2.FileDescriptorProto(name="order.proto", package="shop", syntax="proto3", dependency=imports)
    order = file.message_type.add(name="Order")
    order.field.add(name="item", number=1, type=Field.TYPE_INT32 if version == 2 else Field.TYPE_STRING, label=1)
    order.field.add(name="id", number=2, type=Field.TYPE_INT64, label=1)
    order.field.add(name="place", number=4, type=Field.TYPE_MESSAGE, type_name=".shop.Place", label=1)
    order.field.add(name="at", number=5, type=Field.TYPE_MESSAGE, type_name=".google.protobuf.Timestamp", label=1)
    if version == 1:
        order.field.add(name="note", number=3, type=Field.TYPE_STRING, label=1)
    pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))


def serializer(kind, version):
    if kind == "AVRO":
        return AvroSerializer(registry, task["schemas"][kind][version])
    if kind == "JSON":
        return JSONSerializer(task["schemas"][kind][version], registry)
    order = order_class(version)
    write = ProtobufSerializer(order, registry)
    return lambda value, context: write(order(**value), context)


def deserializer(kind):
    if kind == "AVRO":
        return AvroDeserializer(registry)
    if kind == "JSON":
        return JSONDeserializer(None, schema_registry_client=registry)
    read = ProtobufDeserializer(order_class(1), None, registry)
    return lambda value, context: json_format.MessageToDict(read(value, context))


def refusal(call):
    try:
        call()
    except SchemaRegistryError as error:
        return error.error_code
    return None


def exchange(kind):
    topic = f"python-{kind}"
    context = SerializationContext(topic, MessageField.VALUE)
    # By another client: this one would remember a Protobuf schema as text, and its deserializer needs the descriptor.
    other = SchemaRegistryClient({"url": task["registry"]})
    other.register_schema(f"{topic}-answers-value", Schema(task["schemas"][kind][1], kind))
    for version, value in enumerate([{"item": "tea", "id": 2**63 - 1}, {"item": "cake", "id": 2, "note": "warm"}]):
        producer.produce(topic, serializer(kind, version)(value, context))
    producer.flush(30)
    refused = refusal(lambda: serializer(kind, 2)({"item": 1, "id": 3}, context))
    versions = registry.get_versions(f"{topic}-value")
    consumer = Consumer({"bootstrap.servers": task["brokers"], "group.id": topic, "fetch.wait.max.ms": 20})
    consumer.assign([TopicPartition(f"{topic}-answers", 0, 0)])
    read = deserializer(kind)
    context = SerializationContext(f"{topic}-answers", MessageField.VALUE)
    answers = [read(message.value(), context) for message in consumer.consume(2, 20)]
    consumer.close()
    return {"versions": versions, "refused": refused, "answers": [{**one, "id": str(one["id"])} for one in answers]}


def administer():
    schema = Schema('"string"', "AVRO")
    subject = "python/admin subject"
    schema_id = registry.register_schema(subject, schema)
    registry.set_compatibility(subject, "FULL")
    return {
        "found": registry.lookup_schema(subject, schema).schema_id == schema_id,
        "level": registry.get_compatibility(subject),
        "compatible": registry.test_compatibility(subject, Schema('"int"', "AVRO")),
        "listed": subject in registry.get_subjects(),
        "soft": registry.delete_subject(subject),
        "gone": refusal(lambda: registry.get_versions(subject)),
        "hard": registry.delete_subject(subject, permanent=True),
    }


print(json.dumps({**{kind: exchange(kind) for kind in ["AVRO", "JSON", "PROTOBUF"]}, "admin": administer()}))
