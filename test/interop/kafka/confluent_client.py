"""librdkafka, as Python programs use it through confluent-kafka. Arguments and output: see client-program.ts."""

from cases import PATIENCE, TIME, arguments, tell, until
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, NewPartitions, NewTopic, OffsetSpec

ADDRESS, PREFIX = arguments()
SERVERS = {"bootstrap.servers": ADDRESS, "log_level": 0}
admin = AdminClient(SERVERS)


def create(name, partitions=1):
    topic = PREFIX + name
    admin.create_topics([NewTopic(topic, partitions)])[topic].result()
    until(lambda: len(partitions_of(topic)) == partitions)
    # Apache Kafka lists a partition before it leads it. An idempotent producer that writes in between can get stuck out of order.
    for index in range(partitions):
        until(lambda: is_led(TopicPartition(topic, index)))
    return topic


def is_led(partition):
    (offset,) = admin.list_offsets({partition: OffsetSpec.earliest()}, request_timeout=PATIENCE).values()
    return offset.exception() is None


def partitions_of(topic):
    return admin.list_topics(topic, timeout=PATIENCE).topics[topic].partitions


def error_of(attempt):
    try:
        attempt()
        return "none"
    except KafkaException as error:
        return error.args[0].name()


def send(producer, topic, value, key=None, **more):
    """Sends one record and waits for its offset."""
    seen = []
    producer.produce(topic, value, key, on_delivery=lambda error, message: seen.append(error or message), **more)
    producer.flush(PATIENCE)
    return seen[0].offset() if hasattr(seen[0], "offset") else seen[0].name()


def consumer(**config):
    given = {name.replace("_", "."): value for name, value in config.items()}
    defaults = {"group.id": PREFIX + "reader", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    return Consumer({**SERVERS, **defaults, **given})


def poll(reader, count):
    found = []

    def step():
        message = reader.poll(0.05)
        if message is not None:
            if message.error():
                raise KafkaException(message.error())
            found.append(message)
        return len(found) >= count

    until(step)
    return found


def read(topic, count, **config):
    reader = consumer(**config)
    reader.assign([TopicPartition(topic, index, OFFSET_BEGINNING) for index in partitions_of(topic)])
    found = poll(reader, count)
    reader.close()
    return found


def text(value):
    return value if value is None else value.decode()


def records(codec):
    topic = create("records-" + codec)
    producer = Producer({**SERVERS, "compression.type": codec, "linger.ms": 50, "enable.idempotence": True})
    for at in range(20):
        value = None if at == 7 else f"{codec} {at} " * (5000 if at == 9 else 10)
        headers = [("h", f"header ü {at}".encode()), ("h", None), ("empty", b"")] if at % 5 == 0 else []
        producer.produce(topic, value, None if at % 3 == 0 else f"key {at % 3}", 0, timestamp=TIME + at, headers=headers)
    producer.flush(PATIENCE)
    return [
        [
            message.offset(),
            message.timestamp()[1] - TIME,
            text(message.key()),
            None if message.value() is None else [len(message.value()), text(message.value())[:9]],
            [[name, text(value)] for name, value in message.headers() or []],
        ]
        for message in read(topic, 20)
    ]


def topics():
    topic = create("topics", 3)
    config = ConfigResource(ConfigResource.Type.TOPIC, topic)
    seen = [
        error_of(lambda: admin.create_topics([NewTopic(topic, 1)])[topic].result()),
        error_of(lambda: admin.create_partitions([NewPartitions(topic, 2)])[topic].result()),
        admin.describe_configs([config])[config].result()["cleanup.policy"].value,
    ]
    admin.delete_topics([topic])[topic].result()
    until(lambda: topic not in admin.list_topics(timeout=PATIENCE).topics)
    return [*seen, error_of(lambda: admin.delete_topics([topic])[topic].result())]


def places():
    topic = create("places")
    producer = Producer(SERVERS)
    seen = [send(producer, topic, f"v{at}", partition=0, timestamp=TIME + 1000 * at) for at in range(5)]
    reader = consumer()
    for ms in (0, 3000, 3001, 4001):
        seen.append(reader.offsets_for_times([TopicPartition(topic, 0, TIME + ms)], timeout=PATIENCE)[0].offset)
    seen.append(reader.get_watermark_offsets(TopicPartition(topic, 0), timeout=PATIENCE))
    reader.assign([TopicPartition(topic, 0, 3)])
    seen.append([text(message.value()) for message in poll(reader, 2)])
    reader.seek(TopicPartition(topic, 0, 1))
    seen.append([text(message.value()) for message in poll(reader, 4)])
    reader.commit(offsets=[TopicPartition(topic, 0, 2, "mine")], asynchronous=False)
    committed = reader.committed([TopicPartition(topic, 0)], timeout=PATIENCE)[0]
    reader.close()
    return [*seen, committed.offset, committed.metadata]


def transactions():
    topic = create("transactions")
    source = create("source")
    producer = Producer({**SERVERS, "transactional.id": PREFIX + "id"})
    producer.init_transactions(PATIENCE)
    reader = consumer(group_id=PREFIX + "copier")
    reader.subscribe([source])
    send(Producer(SERVERS), source, "first")
    poll(reader, 1)
    for is_commit in (True, False, True):
        producer.begin_transaction()
        for at in range(3):
            producer.produce(topic, f"{is_commit} {at}")
        # An abort drops what the client has not sent yet.
        producer.flush(PATIENCE)
        offsets = [TopicPartition(source, 0, 1 if is_commit else 0)]
        producer.send_offsets_to_transaction(offsets, reader.consumer_group_metadata(), PATIENCE)
        if is_commit:
            producer.commit_transaction(PATIENCE)
        else:
            producer.abort_transaction(PATIENCE)
    committed = reader.committed([TopicPartition(source, 0)], timeout=PATIENCE)[0].offset
    reader.close()
    other = Producer({**SERVERS, "transactional.id": PREFIX + "id"})
    other.init_transactions(PATIENCE)
    producer.begin_transaction()
    producer.produce(topic, "late")
    fenced = error_of(lambda: producer.commit_transaction(PATIENCE))
    return [
        committed,
        [text(message.value()) for message in read(topic, 6, isolation_level="read_committed")],
        len(read(topic, 9, isolation_level="read_uncommitted")),
        fenced,
    ]


def group(protocol):
    topic = create("group-" + protocol, 4)
    config = {"group_id": PREFIX + protocol, "group_protocol": protocol}

    def share(*members):
        def step():
            for member in members:
                member.poll(0.05)
            sizes = [len(member.assignment()) for member in members]
            return sum(sizes) == 4 and 0 not in sizes and sorted(sizes)

        return until(step)

    first, second = consumer(**config), consumer(**config)
    first.subscribe([topic])
    seen = [share(first)]
    second.subscribe([topic])
    seen.append(share(first, second))
    second.close()
    seen.append(share(first))
    producer = Producer(SERVERS)
    for at in range(8):
        send(producer, topic, f"v{at}", partition=at % 4)
    seen.append(sorted(text(message.value()) for message in poll(first, 8)))
    first.commit(asynchronous=False)
    first.close()
    send(producer, topic, "behind", partition=1)
    third = consumer(**config)
    third.subscribe([topic])
    seen.append([text(message.value()) for message in poll(third, 1)])
    third.close()
    return seen


tell(PREFIX, "topics", topics)
for codec in ("none", "gzip", "snappy", "lz4", "zstd"):
    tell(PREFIX, "records with " + codec, lambda: records(codec))
tell(PREFIX, "places", places)
tell(PREFIX, "transactions", transactions)
tell(PREFIX, "a group, classic", lambda: group("classic"))
tell(PREFIX, "a group, consumer", lambda: group("consumer"))
