"""Generates .proto files and messages from seeds. protoc compiles the files, and Confluent's client produces the messages.

Prints, as JSON, each message with its type, its ProtoJSON and its record.
"""

import json
import random
import sys
import tempfile
from importlib.resources import files
from pathlib import Path

import google.type.date_pb2
from confluent_kafka import Producer
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory
from grpc_tools import protoc

task = json.loads(sys.argv[1])
Field = descriptor_pb2.FieldDescriptorProto

KEYS = "string bool int32 int64 uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64".split()
SCALARS = [*KEYS, "bytes", "float", "double"]
# Few names, so that they repeat at different levels and hide each other.
NAMES = ["Paid", "Refunded", "Line", "Item", "Note"]
BUILT_IN = {
    "google/protobuf/timestamp.proto": ".google.protobuf.Timestamp",
    "google/protobuf/wrappers.proto": ".google.protobuf.StringValue",
    "google/type/money.proto": ".google.type.Money",
    "google/type/datetime.proto": ".google.type.DateTime",
    "google/type/postal_address.proto": ".google.type.PostalAddress",
    "google/type/calendar_period.proto": ".google.type.CalendarPeriod",
}


def message_text(rng, name, scope, types, siblings, depth):
    """Fields, maps and nested types in any order. Adds the types that it declares to `types`."""
    full = f"{scope}.{name}"
    types.append(full)
    nested = rng.sample(NAMES, rng.randint(0, 3 - depth))
    parts = [message_text(rng, one, full, types, nested, depth + 1) for one in nested]
    if rng.random() < 0.3:
        parts.append("enum State { NEW = 0; DONE = 1; }")
        types.append(f"{full}.State")
    for number in rng.sample(range(1, 40), rng.randint(1, 5)):
        kind = rng.choice(rng.choice([SCALARS, types, nested + siblings]))
        field = f"field_{number}_x = {number};"
        a_map = f"map<{rng.choice(KEYS)}, {kind}> {field}"
        others = [f"{label} {kind} {field}" for label in ["", "optional", "repeated"]]
        parts.append(rng.choice([a_map, a_map, *others, f"oneof choice_{number} {{ {kind} {field} }}"]))
    parts.append("// map<string, string> removed = 50;")
    rng.shuffle(parts)
    return f"message {name} {{\n" + "\n".join(parts) + "\n}"


def file_text(rng, package, imports):
    """`imports` has the types of each file. Returns the text and its own types."""
    types = [one for names in imports.values() for one in names]
    imported = len(types)
    names = rng.sample(NAMES, rng.randint(1, 3))
    messages = [message_text(rng, name, f".{package}", types, names, 0) for name in names]
    head = [f'syntax = "proto3"; package {package};', *(f'import "{name}";' for name in imports)]
    return "\n".join(head + messages), types[imported:]


def compiled(texts):
    with tempfile.TemporaryDirectory() as folder:
        for name, text in texts.items():
            Path(folder, name).write_text(text)
        paths = [folder, files("grpc_tools") / "_proto", Path(google.type.date_pb2.__file__).parents[2]]
        out = Path(folder, "descriptors")
        assert protoc.main(["protoc", *(f"-I{one}" for one in paths), "--include_imports", f"-o{out}", *texts]) == 0
        pool = descriptor_pool.DescriptorPool()
        for file in descriptor_pb2.FileDescriptorSet.FromString(out.read_bytes()).file:
            pool.Add(file)
        return pool


def scalar(rng, field):
    if field.enum_type:
        return rng.choice(field.enum_type.values).number
    return rng.choice({
        field.CPPTYPE_INT32: [0, 7, -(2**31)],
        field.CPPTYPE_UINT32: [0, 7, 2**32 - 1],
        field.CPPTYPE_INT64: [0, -7, 2**63 - 1, 12345678],
        field.CPPTYPE_UINT64: [0, 7, 2**64 - 1, 12345678],
        field.CPPTYPE_FLOAT: [0, 1.5, -1024.25],
        field.CPPTYPE_DOUBLE: [0, 1234567.89, 1e300],
        field.CPPTYPE_BOOL: [False, True],
        field.CPPTYPE_STRING: [b"", b"\x00\xff"] if field.type == Field.TYPE_BYTES else ["", "tea", "ünï😀", "valueOf"],
    }[field.cpp_type])


def fill(rng, message, depth=0):
    if message.DESCRIPTOR.name in ("Timestamp", "Duration"):
        return message.FromMilliseconds(rng.randrange(2**41))
    for field in message.DESCRIPTOR.fields:
        if depth > 2 or rng.random() < 0.3:
            continue
        holder = getattr(message, field.name)
        if field.message_type and field.message_type.GetOptions().map_entry:
            key, value = field.message_type.fields
            for _ in range(2):
                if value.message_type:
                    fill(rng, holder[scalar(rng, key)], depth + 1)
                else:
                    holder[scalar(rng, key)] = scalar(rng, value)
        elif field.message_type:
            fill(rng, holder.add() if field.is_repeated else holder, depth + 1)
        elif field.is_repeated:
            holder.extend(scalar(rng, field) for _ in range(2))
        else:
            setattr(message, field.name, scalar(rng, field))


def with_nested(descriptors):
    for one in descriptors:
        if not one.GetOptions().map_entry:
            yield one
            yield from with_nested(one.nested_types)


def play(seed, producer):
    rng = random.Random(seed)
    built_in = lambda: {name: [BUILT_IN[name]] for name in rng.sample(sorted(BUILT_IN), 2)}
    common, main = f"common{seed}.proto", f"main{seed}.proto"
    common_text, common_types = file_text(rng, rng.choice([f"s{seed}", f"other{seed}"]), built_in())
    main_text, _ = file_text(rng, f"s{seed}.shop", {common: common_types, **built_in()})
    pool = compiled({common: common_text, main: main_text})
    subject = f"seed-{seed}"
    way = ["descriptor", "text", "normalized descriptor", "normalized text"][seed % 4]
    config = {"normalize.schemas": "normalized" in way, "subject.name.strategy": lambda *_: subject}
    if "text" in way:
        # As a build would do it. The serializer then has to find the text by its descriptor.
        build = SchemaRegistryClient({"url": task["registry"]})
        build.register_schema(common, Schema(common_text, "PROTOBUF"))
        build.register_schema(subject, Schema(main_text, "PROTOBUF", [SchemaReference(common, common, 1)]))
        config["auto.register.schemas"] = False
    registry = SchemaRegistryClient({"url": task["registry"]})
    for descriptor in with_nested(pool.FindFileByName(main).message_types_by_name.values()):
        message = message_factory.GetMessageClass(descriptor)()
        fill(rng, message)
        serialize = ProtobufSerializer(type(message), registry, config)
        record = serialize(message, SerializationContext("protobuf", MessageField.VALUE))
        producer.produce("protobuf", record)
        yield {
            "seed": seed,
            "type": descriptor.full_name,
            "data": json_format.MessageToDict(message, always_print_fields_with_no_presence=True),
            "head": record[: len(record) - message.ByteSize()].hex(),
        }


kafka = Producer({"bootstrap.servers": task["brokers"], "enable.idempotence": True})
written = [one for seed in task["seeds"] for one in play(seed, kafka)]
assert kafka.flush(60) == 0
print(json.dumps(written))
