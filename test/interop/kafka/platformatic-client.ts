/** The client @platformatic/kafka. Arguments and output: see client-program.ts. */
import {
  Admin,
  type CompressionAlgorithmValue,
  Consumer,
  type Message,
  type MessagesStream,
  type MessageToProduce,
  Producer,
  stringDeserializers,
  stringSerializers,
} from '@platformatic/kafka';
import { ADDRESS, BROKERS, errorOf, PATIENCE_MS, PREFIX, TIME, tell, until } from './cases.ts';
import { untilServed } from './readiness.ts';

type Text = Message<string, string, string, string>;
type TextToProduce = MessageToProduce<string, string, string, string>;

const RETRY_MS = 50;
const patience = { connectTimeout: PATIENCE_MS, timeout: PATIENCE_MS, retries: PATIENCE_MS / RETRY_MS };
const common = { clientId: 'test', bootstrapBrokers: BROKERS, retryDelay: RETRY_MS, ...patience };
/** It retries some of the mistakes too. */
const admin = new Admin({ ...common, retries: 3 });
const producer = new Producer({ ...common, serializers: stringSerializers });

async function create(name: string, partitions = 1): Promise<string> {
  const topic = PREFIX + name;
  await admin.createTopics({ topics: [topic], partitions, replicas: 1 });
  await untilServed(ADDRESS, topic, partitions);
  return topic;
}

function consumer(groupId: string) {
  return new Consumer<string, string, string, string>({
    ...common,
    groupId,
    deserializers: stringDeserializers,
    maxWaitTime: 50,
    heartbeatInterval: 100,
  });
}

/** Reads until there are `count` messages in all. */
async function read(stream: MessagesStream<string, string, string, string>, count: number): Promise<readonly Text[]> {
  const seen: Text[] = [];
  stream.on('data', (message) => void seen.push(message));
  await until(() => seen.length >= count);
  return seen;
}

async function readAll(topic: string, count: number, isolationLevel = 1): Promise<readonly Text[]> {
  const reader = consumer(`${topic}-${isolationLevel}`);
  const seen = await read(await reader.consume({ topics: [topic], mode: 'earliest', isolationLevel }), count);
  await reader.close(true);
  return seen;
}

function valuesOf(seen: readonly Text[]): readonly string[] {
  return seen.map(({ partition, offset, value }) => `${partition}/${offset} ${value}`);
}

async function records(compression: CompressionAlgorithmValue): Promise<unknown> {
  const topic = await create(`records-${compression}`);
  const messages = Array.from({ length: 20 }, (_, at): TextToProduce => {
    const value = `value ${at} `.repeat(at === 9 ? 5000 : 10);
    const headers = at % 5 === 0 ? { h: `header ü ${at}` } : {};
    return { topic, partition: 0, key: `key ${at % 3}`, value, headers, timestamp: BigInt(TIME + at) };
  });
  await producer.send({ messages, compression });
  return (await readAll(topic, 20)).map(({ offset, timestamp, key, value, headers }) => [
    Number(offset),
    Number(timestamp) - TIME,
    key,
    [value.length, value.slice(0, 9)],
    [...headers],
  ]);
}

async function places(): Promise<unknown> {
  const topic = await create('places');
  const seen: unknown[] = [];
  for (let at = 0; at < 5; at += 1) {
    const messages = [{ topic, value: `v${at}`, timestamp: BigInt(TIME + 1000 * at) }];
    seen.push(String((await producer.send({ messages })).offsets?.[0]?.offset));
  }
  const reader = consumer(`${PREFIX}places`);
  for (const ms of [-1 - TIME, -2 - TIME, 0, 3000, 3001, 4001]) {
    seen.push(String((await reader.listOffsets({ topics: [topic], timestamp: BigInt(TIME + ms) })).get(topic)));
  }
  const offsets = [{ topic, partition: 0, offset: 3n }];
  seen.push(valuesOf(await read(await reader.consume({ topics: [topic], mode: 'manual', offsets }), 2)));
  await reader.commit({ offsets: [{ topic, partition: 0, offset: 4n, leaderEpoch: -1 }] });
  seen.push(String((await reader.listCommittedOffsets({ topics: [{ topic, partitions: [0] }] })).get(topic)));
  await reader.close(true);
  return seen;
}

async function transactions(): Promise<unknown> {
  const topic = await create('transactions');
  const transactional = new Producer({
    ...common,
    serializers: stringSerializers,
    transactionalId: `${PREFIX}id`,
    idempotent: true,
  });
  for (const isCommit of [true, false, true]) {
    const transaction = await transactional.beginTransaction();
    for (const at of [0, 1]) await transaction.send({ messages: [{ topic, value: `${isCommit} ${at}` }] });
    await (isCommit ? transaction.commit() : transaction.abort());
  }
  await transactional.close();
  return [valuesOf(await readAll(topic, 4)), valuesOf(await readAll(topic, 6, 0))];
}

async function group(): Promise<unknown> {
  const topic = await create('group', 4);
  const groupId = `${PREFIX}group`;
  const begin = async () => {
    const member = consumer(groupId);
    const seen: Text[] = [];
    const stream = await member.consume({
      topics: [topic],
      mode: 'committed',
      fallbackMode: 'earliest',
      autocommit: true,
    });
    stream.on('data', (message) => void seen.push(message));
    return { member, seen };
  };
  type Member = Awaited<ReturnType<typeof begin>>;
  const share = async (...members: readonly Member[]) => {
    const sizes = () => members.map(({ member }) => member.assignments?.[0]?.partitions.length ?? 0);
    await until(() => sizes().reduce((sum, size) => sum + size) === 4 && !sizes().includes(0));
    return sizes().sort();
  };
  const first = await begin();
  const told: unknown[] = [await share(first)];
  const second = await begin();
  told.push(await share(first, second));
  await second.member.close(true);
  told.push(await share(first));
  for (let at = 0; at < 8; at += 1) {
    await producer.send({ messages: [{ topic, value: `v${at}`, partition: at % 4 }] });
  }
  await until(() => first.seen.length >= 8);
  told.push([...valuesOf(first.seen)].sort());
  await first.member.close(true);
  return told;
}

async function mistakes(): Promise<unknown> {
  await create('mistakes');
  return [
    await errorOf(create('mistakes')),
    await errorOf(admin.deleteGroups({ groups: [`${PREFIX}nobody`] })),
    await errorOf(admin.deleteTopics({ topics: [`${PREFIX}missing`] })),
  ];
}

for (const codec of ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const) {
  await tell(`records with ${codec}`, () => records(codec));
}
await tell('places', places);
await tell('transactions', transactions);
await tell('a group', group);
await tell('mistakes', mistakes);
process.exit(0);
