"""Produces numbers from seeds in every Avro union of number types, with Confluent's client, and reads the handler's answers.

Prints both as JSON, with integers above 2^53 as strings.
"""

import itertools
import json
import random
import struct
import sys

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

task = json.loads(sys.argv[1])
registry = SchemaRegistryClient({"url": task["registry"]})

KINDS = ["null", "int", "long", "float", "double"]
UNIONS = {"_".join(one): one for size in range(2, 6) for one in itertools.permutations(KINDS, size)}
FIELDS = [{"name": name, "type": union} for name, union in UNIONS.items()]
SCHEMA = json.dumps({"type": "record", "name": "Numbers", "fields": FIELDS})


def value_of(rng, kind):
    whole = lambda bits: rng.choice([rng.randrange(-(2**bits), 2**bits), 2**bits - 1, -(2**bits), 2**24 + 1, 0])
    real = rng.uniform(-1, 1) * 10 ** rng.randint(-30, 30)
    return {
        "null": None,
        "int": whole(31),
        "long": whole(rng.choice([40, 53, 63])),
        "float": struct.unpack("f", struct.pack("f", real))[0],
        "double": rng.choice([real, 1234567.89, 1e300, 5e-324, 0.1, float(whole(60))]),
    }[kind]


def as_json(record):
    return {name: str(one) if isinstance(one, int) and abs(one) >= 2**53 else one for name, one in record.items()}


context = lambda topic: SerializationContext(topic, MessageField.VALUE)
registry.register_schema("avro-answers-value", Schema(SCHEMA, "AVRO"))
serialize = AvroSerializer(registry, SCHEMA)
producer = Producer({"bootstrap.servers": task["brokers"], "enable.idempotence": True})
written = []
for seed in task["seeds"]:
    rng = random.Random(seed)
    kinds = {name: rng.choice(union) for name, union in UNIONS.items()}
    values = {name: value_of(rng, kind) for name, kind in kinds.items()}
    # A pair names the branch.
    producer.produce("avro", serialize({name: (kinds[name], values[name]) for name in UNIONS}, context("avro")))
    written.append(as_json(values))
assert producer.flush(60) == 0

consumer = Consumer({"bootstrap.servers": task["brokers"], "group.id": "avro", "fetch.wait.max.ms": 20})
consumer.assign([TopicPartition("avro-answers", 0, 0)])
read = AvroDeserializer(registry)
answers = [as_json(read(one.value(), context("avro-answers"))) for one in consumer.consume(len(written), 60)]
consumer.close()
print(json.dumps({"written": written, "answers": answers}))
