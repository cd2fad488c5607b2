"""The client kafka-python, written in Python alone. Arguments and output: see client-program.ts."""

import logging
import threading
import time

from cases import PATIENCE, TIME, arguments, tell, until
from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, TopicPartition
from kafka.admin import NewTopic
from kafka.errors import KafkaError
from kafka.structs import OffsetAndMetadata

ADDRESS, PREFIX = arguments()
logging.disable()
admin = KafkaAdminClient(bootstrap_servers=ADDRESS)


def create(name, partitions=1):
    topic = PREFIX + name
    admin.create_topics([NewTopic(name=topic, num_partitions=partitions, replication_factor=1)])
    # Apache Kafka lists a partition before it leads it. An idempotent producer that writes in between can get stuck out of order.
    reader = consumer()
    reader.end_offsets([TopicPartition(topic, index) for index in range(partitions)], timeout_ms=1000 * PATIENCE)
    reader.close()
    return topic


def producer(**config):
    return KafkaProducer(bootstrap_servers=ADDRESS, **config)


def consumer(*topics, **config):
    given = {"auto_offset_reset": "earliest", "enable_auto_commit": False, **config}
    return KafkaConsumer(*topics, bootstrap_servers=ADDRESS, **given)


def error_of(attempt):
    try:
        attempt()
        return "none"
    except KafkaError as error:
        return type(error).__name__


def poll(reader, count):
    found = []

    def step():
        for records in reader.poll(timeout_ms=50).values():
            found.extend(records)
        return len(found) >= count

    until(step)
    return found


def read(topic, count, **config):
    reader = consumer(**config)
    reader.assign([TopicPartition(topic, 0)])
    reader.seek_to_beginning()
    found = poll(reader, count)
    reader.close()
    return found


def records(codec):
    topic = create(f"records-{codec}")
    writer = producer(compression_type=codec, linger_ms=50)
    for at in range(20):
        value = None if at == 7 else (f"{codec} {at} " * (5000 if at == 9 else 10)).encode()
        key = None if at % 3 == 0 else f"key {at % 3}".encode()
        headers = [("h", f"header ü {at}".encode()), ("empty", b"")] if at % 5 == 0 else []
        writer.send(topic, value, key, headers, 0, TIME + at)
    writer.close()
    return [
        [
            record.offset,
            record.timestamp - TIME,
            str(record.key),
            record.value and [len(record.value), str(record.value[:9])],
            str(record.headers),
        ]
        for record in read(topic, 20)
    ]


def places():
    topic = create("places")
    partition = TopicPartition(topic, 0)
    writer = producer()
    seen = [writer.send(topic, b"v%d" % at, timestamp_ms=TIME + 1000 * at).get(PATIENCE).offset for at in range(5)]
    writer.close()
    reader = consumer(group_id=PREFIX + "reader")
    reader.assign([partition])
    for ms in (0, 3000, 3001, 4001):
        found = reader.offsets_for_times({partition: TIME + ms})[partition]
        seen.append(found and found.offset)
    seen.append(reader.end_offsets([partition])[partition])
    reader.seek(partition, 3)
    seen.append([str(record.value) for record in poll(reader, 2)])
    reader.commit({partition: OffsetAndMetadata(2, "mine", -1)})
    seen.append(reader.committed(partition))
    reader.close()
    return seen


def transactions():
    topic = create("transactions")
    writer = producer(transactional_id=PREFIX + "id")
    writer.init_transactions()
    for is_commit in (True, False, True):
        writer.begin_transaction()
        for at in range(2):
            writer.send(topic, b"%r %d" % (is_commit, at))
        writer.flush()
        if is_commit:
            writer.commit_transaction()
        else:
            writer.abort_transaction()
    writer.close()
    committed = read(topic, 4, isolation_level="read_committed")
    return [[str(record.value) for record in committed], len(read(topic, 6))]


class Member(threading.Thread):
    """
    Polls in a thread of its own, longer than others need to join: kafka-python 3.0 forgets what it was assigned between two polls.
    """

    def __init__(self, topic):
        super().__init__(daemon=True)
        self.reader = consumer(topic, group_id=PREFIX + "group", heartbeat_interval_ms=300)
        self.partitions = 0
        self.records = []
        self.is_over = False
        self.start()

    def run(self):
        while not self.is_over:
            for records in self.reader.poll(timeout_ms=2000).values():
                self.records.extend(records)
            self.partitions = len(self.reader.assignment())
        self.reader.commit()
        self.reader.close()

    def read(self, count):
        until(lambda: time.sleep(0.01) or len(self.records) >= count)
        return sorted(str(record.value) for record in self.records)

    def end(self):
        self.is_over = True
        self.join()


def group():
    topic = create("group", 4)

    def share(*members):
        def step():
            time.sleep(0.01)
            sizes = [member.partitions for member in members]
            return sum(sizes) == 4 and 0 not in sizes and sorted(sizes)

        return until(step)

    first = Member(topic)
    seen = [share(first)]
    second = Member(topic)
    seen.append(share(first, second))
    second.end()
    seen.append(share(first))
    writer = producer()
    for at in range(8):
        writer.send(topic, b"v%d" % at, partition=at % 4).get(PATIENCE)
    seen.append(first.read(8))
    first.end()
    writer.send(topic, b"behind", partition=1).get(PATIENCE)
    writer.close()
    third = Member(topic)
    seen.append(third.read(1))
    third.end()
    return seen


def mistakes():
    topic = create("mistakes")
    return [
        error_of(lambda: create("mistakes")),
        error_of(lambda: producer(max_request_size=5_000_000).send(topic, b"x" * 2_000_000).get(PATIENCE)),
        error_of(lambda: producer().send(topic, b"x", timestamp_ms=2 * TIME).get(PATIENCE)),
    ]


for codec in (None, "gzip", "snappy", "lz4", "zstd"):
    tell(PREFIX, f"records with {codec}", lambda: records(codec))
tell(PREFIX, "places", places)
tell(PREFIX, "transactions", transactions)
tell(PREFIX, "a group", group)
tell(PREFIX, "mistakes", mistakes)
