/** The client kafkajs. Arguments and output: see client-program.ts. */
import {
  type Consumer,
  type ConsumerConfig,
  type IHeaders,
  Kafka,
  type KafkaMessage,
  logLevel,
  type Message,
} from 'kafkajs';
import { ADDRESS, BROKERS, errorOf, PATIENCE_MS, PREFIX, TIME, tell, until } from './cases.ts';
import { untilServed } from './readiness.ts';

/** Of its codecs; it has gzip alone, and others by plugins. */
const [NONE, GZIP] = [0, 1];

/** Its default for connecting is one second. */
const timeouts = { connectionTimeout: PATIENCE_MS, requestTimeout: PATIENCE_MS };
const kafka = new Kafka({ brokers: BROKERS, logLevel: logLevel.NOTHING, retry: { initialRetryTime: 50 }, ...timeouts });
const admin = kafka.admin();
const producer = kafka.producer({ allowAutoTopicCreation: false });

async function create(name: string, numPartitions = 1): Promise<string> {
  const topic = PREFIX + name;
  await admin.createTopics({ topics: [{ topic, numPartitions }], waitForLeaders: false, timeout: PATIENCE_MS });
  await untilServed(ADDRESS, topic, numPartitions);
  return topic;
}

interface Seen {
  readonly partition: number;
  readonly message: KafkaMessage;
}

class Reader {
  readonly seen: Seen[] = [];
  readonly #consumer: Consumer;
  /** Partitions that it has. */
  assigned: readonly number[] = [];

  constructor(config: ConsumerConfig) {
    this.#consumer = kafka.consumer({ heartbeatInterval: 100, maxWaitTimeInMs: 50, ...config });
  }

  async begin(topic: string, seekTo?: string): Promise<this> {
    const consumer = this.#consumer;
    consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => {
      this.assigned = payload.memberAssignment[topic] ?? [];
    });
    consumer.on(consumer.events.REBALANCING, () => {
      this.assigned = [];
    });
    await consumer.connect();
    await consumer.subscribe({ topic, fromBeginning: true });
    await consumer.run({ eachMessage: async ({ partition, message }) => void this.seen.push({ partition, message }) });
    if (seekTo !== undefined) consumer.seek({ topic, partition: 0, offset: seekTo });
    return this;
  }

  async read(count: number): Promise<readonly Seen[]> {
    await until(() => this.seen.length >= count);
    return this.seen;
  }

  async end(): Promise<void> {
    await this.#consumer.disconnect();
  }
}

async function read(
  topic: string,
  count: number,
  config: Partial<ConsumerConfig> = {},
  from?: string,
): Promise<readonly Seen[]> {
  const reader = await new Reader({ groupId: `${topic}-${JSON.stringify(config)}`, ...config }).begin(topic, from);
  const seen = await reader.read(count);
  await reader.end();
  return seen;
}

function valuesOf(seen: readonly Seen[]): readonly string[] {
  return seen.map(({ partition, message }) => `${partition}/${message.offset} ${message.value}`);
}

function textOf(headers: IHeaders = {}): readonly string[] {
  return Object.entries(headers).map(([name, value]) => `${name}=${value}`);
}

async function records(compression: number): Promise<unknown> {
  const topic = await create(`records-${compression}`);
  const messages = Array.from({ length: 20 }, (_, at): Message => {
    const value = at === 7 ? null : `value ${at} `.repeat(at === 9 ? 5000 : 10);
    const headers = at % 5 === 0 ? { h: `header ü ${at}`, empty: '' } : {};
    return { key: at % 3 === 0 ? null : `key ${at % 3}`, value, headers, timestamp: String(TIME + at), partition: 0 };
  });
  await producer.send({ topic, messages, compression });
  return (await read(topic, 20)).map(({ message: { offset, timestamp, key, value, headers } }) => [
    offset,
    Number(timestamp) - TIME,
    String(key),
    value === null ? null : [value.length, value.toString('utf8', 0, 9)],
    textOf(headers),
  ]);
}

async function places(): Promise<unknown> {
  const topic = await create('places');
  const sent: unknown[] = [];
  for (let at = 0; at < 5; at += 1) {
    const [told] = await producer.send({ topic, messages: [{ value: `v${at}`, timestamp: String(TIME + 1000 * at) }] });
    sent.push(told?.baseOffset);
  }
  const byTime = [];
  for (const ms of [0, 3000, 3001, 4001]) byTime.push(await admin.fetchTopicOffsetsByTimestamp(topic, TIME + ms));
  const ends = (await admin.fetchTopicOffsets(topic)).map(({ low, high }) => [low, high]);
  await admin.deleteTopicRecords({ topic, partitions: [{ partition: 0, offset: '2' }] });
  const groupId = `${PREFIX}set`;
  await admin.setOffsets({ groupId, topic, partitions: [{ partition: 0, offset: '3' }] });
  const offsets = await admin.fetchOffsets({ groupId, topics: [topic] });
  return [sent, byTime, ends, offsets, valuesOf(await read(topic, 2, { groupId })), valuesOf(await read(topic, 3))];
}

async function transactions(): Promise<unknown> {
  const topic = await create('transactions');
  const source = await create('source');
  // Apache Kafka refuses the next transaction until it has written the markers of the last one.
  const retry = { retries: PATIENCE_MS / 100, maxRetryTime: 100 };
  const transactional = kafka.producer({
    transactionalId: `${PREFIX}id`,
    maxInFlightRequests: 1,
    idempotent: true,
    retry,
  });
  await transactional.connect();
  const consumerGroupId = `${PREFIX}copier`;
  for (const isCommit of [true, false, true]) {
    const transaction = await transactional.transaction();
    for (const at of [0, 1]) await transaction.send({ topic, messages: [{ value: `${isCommit} ${at}` }] });
    const offsets = [{ partition: 0, offset: isCommit ? '5' : '7' }];
    await transaction.sendOffsets({ consumerGroupId, topics: [{ topic: source, partitions: offsets }] });
    await (isCommit ? transaction.commit() : transaction.abort());
  }
  await transactional.disconnect();
  return [
    valuesOf(await read(topic, 4, { readUncommitted: false })),
    valuesOf(await read(topic, 6, { readUncommitted: true })),
    (await admin.fetchOffsets({ groupId: consumerGroupId, topics: [source] }))[0]?.partitions[0]?.offset,
  ];
}

async function group(): Promise<unknown> {
  const topic = await create('group', 4);
  const groupId = `${PREFIX}group`;
  const share = async (...members: readonly Reader[]) => {
    const sizes = () => members.map(({ assigned }) => assigned.length);
    await until(() => sizes().reduce((sum, size) => sum + size) === 4 && !sizes().includes(0));
    return sizes().sort();
  };
  const first = await new Reader({ groupId }).begin(topic);
  const seen: unknown[] = [await share(first)];
  const second = await new Reader({ groupId }).begin(topic);
  seen.push(await share(first, second));
  seen.push((await admin.describeGroups([groupId])).groups.map(({ state, members }) => [state, members.length]));
  await second.end();
  seen.push(await share(first));
  for (let at = 0; at < 8; at += 1) await producer.send({ topic, messages: [{ value: `v${at}`, partition: at % 4 }] });
  seen.push([...valuesOf(await first.read(8))].sort());
  await first.end();
  await producer.send({ topic, messages: [{ value: 'behind', partition: 1 }] });
  const third = await new Reader({ groupId }).begin(topic);
  seen.push(valuesOf(await third.read(1)));
  await third.end();
  return seen;
}

async function mistakes(): Promise<unknown> {
  const topic = await create('mistakes');
  const send = (message: Message, to = topic) =>
    errorOf(
      kafka
        .producer({ retry: { retries: 0 } })
        .connect()
        .then(() => producer.send({ topic: to, messages: [message] })),
    );
  return [
    await admin.createTopics({ topics: [{ topic }] }),
    await send({ value: 'x'.repeat(2_000_000) }),
    await send({ value: 'x', timestamp: String(2 * TIME) }),
    await errorOf(admin.deleteGroups([`${PREFIX}nobody`])),
    await errorOf(admin.fetchTopicMetadata({ topics: [`${PREFIX}missing`] })),
  ];
}

await admin.connect();
await producer.connect();
await tell('records', () => records(NONE ?? 0));
await tell('records with gzip', () => records(GZIP ?? 1));
await tell('places', places);
await tell('transactions', transactions);
await tell('a group', group);
await tell('mistakes', mistakes);
process.exit(0);
