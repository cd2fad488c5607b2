/**
 * Floods each port of a real process with what takes the most memory. The process stays under 512 MiB, and serves an ordinary client
 * afterwards, while the flood's connections are still open. CI takes a few small ones, with one replica.
 * `npm run soak -- memory` takes all, at least ten times as large and with three replicas, and prints the peaks.
 */

import { readFileSync, writeFileSync } from 'node:fs';
import { get, type IncomingMessage } from 'node:http';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { gzipSync } from 'node:zlib';
import { BATCH_HEADER_SIZE, readBatchHeader, writeBatchHeader } from '../../core/events/batch-bytes/batch-header.ts';
import { apis } from '../../core/events/kafka/apis.ts';
import { KafkaErrorCode } from '../../core/events/kafka/error-code.ts';
import { connect as connectClient } from '../../runtime/client/index.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { statusOf } from '../support/http-status.ts';
import { KafkaClient } from '../support/kafka-client.ts';
import { IS_LONG_RUN } from '../support/long-run.ts';
import { batch } from '../support/partition-records.ts';
import { testPlugin } from '../support/pipelines.ts';
import { assert, suite, type TestBody } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const t = suite('faults/memory bounds', { timeoutMs: IS_LONG_RUN ? 1_200_000 : 240_000 });

/** Adds a test to the soak alone. */
const long = (claim: string, body: TestBody): void => (IS_LONG_RUN ? t(claim, body) : undefined);

const BOMBS = IS_LONG_RUN ? 100 : 3;
const FLOOD = IS_LONG_RUN ? 20_000 : 200;
const MIB = 1 << 20;
const PATIENCE = { withinMs: IS_LONG_RUN ? 1_000_000 : 100_000 };

const cleanups: (() => unknown)[] = [];
t.after.each(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

function makeHome(): string {
  const directory = makeTemporaryDirectory('memory-bounds');
  cleanups.push(() => directory.remove());
  return directory.path;
}

async function begin(ensemble: object, pipelines: readonly object[] = [], cwd = makeHome()) {
  const replicas = IS_LONG_RUN ? 3 : 1;
  const config = { ensemble: { replicas, clientPort: 0, kafkaPort: 0, dataDir: 'data', ...ensemble }, pipelines };
  writeFileSync(join(cwd, '.threadkeeperrc.json'), JSON.stringify(config));
  const server = await startThreadkeeper([], { cwd });
  cleanups.push(() => server.kill9());
  return { server, kafkaPort: Number(/ kafkaPorts=(\d+)/.exec(server.stdout)?.[1]) };
}

function checkPeak({ pid }: ThreadkeeperProcess, input: string): void {
  const mib = Number(/^VmHWM:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) >> 10;
  if (IS_LONG_RUN) process.stdout.write(`peak ${mib} MiB: ${input}\n`);
  assert.ok(mib > 0 && mib < 512, `${mib} MiB after ${input}`);
}

/** Opens connections one after the other, sends the bytes on each, and leaves it open. */
async function flood(port: number, count: number, ...parts: readonly (string | Buffer)[]): Promise<void> {
  const open = new Set<Socket>();
  cleanups.push(() => open.forEach((socket) => void socket.destroy()));
  for (let left = count; left > 0; left--) {
    const socket = connect(port, '127.0.0.1').resume();
    open.add(socket.on('error', () => {}).on('close', () => open.delete(socket)));
    for (const part of parts) await new Promise((resolve) => socket.write(part, resolve));
  }
}

function unfinishedFrame(bytes: number): Buffer {
  const begun = Buffer.alloc(bytes);
  begun.writeInt32BE(bytes + 4000);
  return begun;
}

function unfinishedPost(path: string, bytes: number): readonly (string | Buffer)[] {
  const head = `POST ${path} HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: ${bytes + 1}`;
  return [`${head}\r\n\r\n`, Buffer.alloc(bytes, ' ')];
}

async function kafkaAt(port: number): Promise<KafkaClient> {
  const client = await KafkaClient.connect(`127.0.0.1:${port}`);
  cleanups.push(() => client.close());
  return client;
}

/** The port of the leader of a partition of topic `t`. */
async function leaderPort(kafkaPort: number, partition: number): Promise<number> {
  const client = await kafkaAt(kafkaPort);
  let port: number | undefined;
  await eventually(async () => {
    const { brokers, topics } = await client.ask(apis.metadata, 9, { topics: [{ name: 't' }] });
    port = brokers.find(({ nodeId }) => nodeId === topics[0]?.partitions[partition]?.leaderId)?.port;
    return port !== undefined;
  }, PATIENCE);
  return port ?? 0;
}

async function produce(leader: KafkaClient, index: number, records: Buffer): Promise<number | undefined> {
  const topicData = [{ name: 't', partitionData: [{ index, records }] }];
  const { responses } = await leader.ask(apis.produce, 9, { acks: -1, timeoutMs: 60_000, topicData });
  return responses[0]?.partitionResponses[0]?.errorCode;
}

/** Zigzag, as in records. */
function varint(value: number): Buffer {
  const bytes: number[] = [];
  let rest = 2 * value;
  for (; rest >= 128; rest >>>= 7) bytes.push((rest & 127) | 128);
  return Buffer.from([...bytes, rest]);
}

/** A gzip batch of records without keys and headers. Made by hand, because our writer refuses such sizes. */
function packed(count: number, valueBytes: number): Buffer {
  const records = Array.from({ length: count }, (_, index) => {
    const parts = [Buffer.from([0, 0]), varint(index), Buffer.from([1]), varint(valueBytes)];
    const record = Buffer.concat([...parts, Buffer.alloc(valueBytes, 'a'), Buffer.from([0])]);
    return Buffer.concat([varint(record.length), record]);
  });
  const plain = batch(new Array(count).fill({ value: '', timeMs: Date.now() }));
  const bytes = Buffer.concat([plain.subarray(0, BATCH_HEADER_SIZE), gzipSync(Buffer.concat(records))]);
  writeBatchHeader(bytes, 0, { ...readBatchHeader(plain, 0), codec: 'gzip', bytes: bytes.length });
  return bytes;
}

const topicOf = (partitions: number) => ({
  name: 'p',
  topic: 't',
  propagator: { use: 'log', options: { partitions } },
});

t('batches that unpack to 60 MiB are refused, and the next ordinary one is stored', async () => {
  const { server, kafkaPort } = await begin({}, [topicOf(1)]);
  const leader = await kafkaAt(await leaderPort(kafkaPort, 0));
  const bomb = packed(1, 60 * MIB);
  for (let left = BOMBS; left > 0; left--) {
    assert.is(await produce(leader, 0, bomb), KafkaErrorCode.messageTooLarge);
  }
  assert.is(await produce(leader, 0, packed(1, 1000)), KafkaErrorCode.none);
  checkPeak(server, `${BOMBS} produced batches of 60 MiB`);
});

t('a batch that does not unpack, or whose count is false, is refused', async () => {
  const { kafkaPort } = await begin({}, [topicOf(1)]);
  const leader = await kafkaAt(await leaderPort(kafkaPort, 0));
  const [garbled, miscounted] = [packed(2, 1000), packed(2, 1000)];
  writeBatchHeader(garbled.fill(7, BATCH_HEADER_SIZE), 0, readBatchHeader(garbled, 0));
  writeBatchHeader(miscounted, 0, { ...readBatchHeader(miscounted, 0), recordCount: 3, lastOffsetDelta: 2 });
  const codes = [await produce(leader, 0, garbled), await produce(leader, 0, miscounted)];
  assert.equal(codes, [KafkaErrorCode.invalidRecord, KafkaErrorCode.invalidRecord]);
});

/** Fills the ten partitions of a new topic `t` with copies of a batch. */
async function fill(kafkaPort: number, count: number, large: Buffer): Promise<void> {
  const configs = [{ name: 'max.message.bytes', value: String(64 * MIB) }];
  const topics = [{ name: 't', numPartitions: 10, replicationFactor: 1, assignments: [], configs }];
  await (await kafkaAt(kafkaPort)).ask(apis.createTopics, 5, { topics, timeoutMs: 60_000 });
  for (let partition = 0; partition < 10; partition++) {
    const leader = await kafkaAt(await leaderPort(kafkaPort, partition));
    for (let left = count / 10; left > 0; left--) assert.is(await produce(leader, partition, large), 0);
  }
}

for (const [count, mib, records, use] of [
  [100, 15, 15, 'log'],
  [100, 15, 15, 'kafka'],
  // As earlier versions stored them.
  [10, 60, 1, 'log'],
] as const) {
  long(`a pipeline over ${use} handles a backlog of batches that unpack to ${mib} MiB, in ten partitions`, async () => {
    const home = makeHome();
    const writing = await begin({}, [], home);
    await fill(writing.kafkaPort, count, packed(records, (mib * MIB) / records));
    if (use === 'log') await writing.server.kill9();
    const brokers = use === 'kafka' ? { brokers: [`127.0.0.1:${writing.kafkaPort}`] } : {};
    const propagator = { use, options: { partitions: 10, ...brokers } };
    const pipeline = { ...topicOf(10), propagator, handler: { use: testPlugin('size-handler') } };
    const { server } = await begin({}, [pipeline], use === 'log' ? home : makeHome());
    const line = `handled ${(mib * MIB) / records} characters`;
    const output = (): string => server.stdout + server.stderr;
    await eventually(() => output().split(line).length > count * records || / ERROR /.test(output()), PATIENCE).catch(
      () => {},
    );
    assert.is(output().split(line).length - 1, count * records, output().slice(-2000));
    checkPeak(server, `${count} stored batches of ${mib} MiB, handled over ${use}`);
  });
}

long('viewers of a topic that do not read leave room for one that reads all of it', async () => {
  const [port = 0] = await findFreePorts(1);
  const { server, kafkaPort } = await begin({ ui: { port } });
  await fill(kafkaPort, 10, packed(15, MIB));
  const url = `http://127.0.0.1:${port}/api/events.tail?params=${JSON.stringify({ topic: 't', from: 'start' })}`;
  const view = () =>
    new Promise<IncomingMessage>((resolve, reject) => get(url, { agent: false }, resolve).on('error', reject));
  for (let left = 40; left > 0; left--) {
    const stalled = await view();
    cleanups.push(() => stalled.on('error', () => {}).destroy());
  }
  let events = 0;
  for await (const line of createInterface(await view())) if (line.startsWith('{"type":"event"')) events += 1;
  assert.is(events, 150);
  checkPeak(server, '40 viewers that do not read, of 10 partitions with batches of 15 MiB');
});

long('members with large metadata are refused beyond a budget, and an ordinary one joins', async () => {
  const { server, kafkaPort } = await begin({});
  const join = async (groupId: string, bytes: number) => {
    const protocols = [{ name: 'range', metadata: Buffer.alloc(bytes) }];
    const times = { sessionTimeoutMs: 1_800_000, rebalanceTimeoutMs: 1_800_000 };
    const request = { groupId, ...times, memberId: '', protocolType: 'consumer', protocols };
    return (await (await kafkaAt(kafkaPort)).ask(apis.joinGroup, 3, request)).errorCode;
  };
  const codes: number[] = [];
  for (let left = 120; left > 0; left--) codes.push(await join(`g${left}`, 4 * MIB));
  assert.equal([codes[0], codes.at(-1), await join('ordinary', 100)], [0, KafkaErrorCode.groupMaxSizeReached, 0]);
  checkPeak(server, '120 members with 4 MiB of metadata');
});

long('idle Kafka connections are closed beyond their number, and the next client is served', async () => {
  const { server, kafkaPort } = await begin({});
  await flood(kafkaPort, FLOOD, Buffer.alloc(1));
  assert.is((await (await kafkaAt(kafkaPort)).ask(apis.apiVersions, 2, {})).errorCode, 0);
  await eventually(() => /connections are open/.test(server.stdout + server.stderr));
  checkPeak(server, `${FLOOD} idle Kafka connections`);
});

for (const [who, settings, reason] of [
  ['before SASL', { kafkaSasl: ['PLAIN'], saslUsers: { shop: 'pw' } }, /before authentication take more/],
  ['without SASL', {}, /unfinished requests take more/],
] as const) {
  t(`unfinished Kafka requests ${who} are closed, and the log says why`, async () => {
    const { server, kafkaPort } = await begin(settings);
    await flood(kafkaPort, FLOOD, unfinishedFrame(520_000));
    assert.is((await (await kafkaAt(kafkaPort)).ask(apis.apiVersions, 2, {})).errorCode, 0);
    checkPeak(server, `${FLOOD} unfinished Kafka requests of 520 KB ${who}`);
    await eventually(() => reason.test(server.stdout + server.stderr));
  });
}

long('requests that name very many topics are refused, or served one after the other', async () => {
  const { server, kafkaPort } = await begin({}, [topicOf(64)]);
  const topics = new Array(7_500_000).fill({ name: '' });
  await assert.rejects((await kafkaAt(kafkaPort)).ask(apis.metadata, 1, { topics }), /closed the connection/);
  const names = Array.from({ length: 10_000 }, (_, index) => String(index));
  const unknown = { topics: names.map((name) => ({ name })), allowAutoTopicCreation: false };
  const resources = names.map(() => ({ resourceType: 2, resourceName: 't', configurationKeys: null }));
  const clients = await Promise.all(Array.from({ length: 40 }, () => kafkaAt(kafkaPort)));
  const asking = clients.map(async (client) => {
    assert.is((await client.ask(apis.metadata, 9, unknown)).topics.length, 10_000);
    assert.is((await client.ask(apis.metadata, 9, { topics: names.map(() => ({ name: 't' })) })).topics.length, 1);
    assert.ok((await client.ask(apis.describeConfigs, 4, { resources })).results.length === 1);
  });
  await Promise.all(asking);
  checkPeak(server, `a Metadata request of 15 MB, and ${3 * clients.length} requests with 10,000 names`);
});

long('consumers that do not read their responses are closed, and one that reads gets its records', async () => {
  const { server, kafkaPort } = await begin({}, [topicOf(1)]);
  const port = await leaderPort(kafkaPort, 0);
  const leader = await kafkaAt(port);
  const records = batch([{ value: 'a'.repeat(1_000_000), timeMs: Date.now() }]);
  for (let left = 50; left > 0; left--) assert.is(await produce(leader, 0, records), 0);
  const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 50 * MIB }];
  const request = { maxWaitMs: 0, minBytes: 0, maxBytes: 50 * MIB, topics: [{ topic: 't', partitions }] };
  for (let left = 200; left > 0; left--) {
    const client = await kafkaAt(port);
    client.socket.pause();
    for (let sent = 0; sent < 10; sent++) client.tell(apis.fetch, 12, request);
  }
  const { responses } = await (await kafkaAt(port)).ask(apis.fetch, 12, request);
  assert.ok((responses[0]?.partitions[0]?.records?.length ?? 0) >= records.length);
  checkPeak(server, '200 consumers that ask for 50 MiB and do not read');
});

long('unfinished bodies at the http generator are refused, and the next sender is served', async () => {
  const [port = 0] = await findFreePorts(1);
  const { server } = await begin({}, [{ ...topicOf(1), generator: { use: 'http', options: { port } } }]);
  await flood(port, FLOOD, ...unfinishedPost('/', 520_000));
  const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '1' };
  assert.is((await fetch(`http://127.0.0.1:${port}`, post)).status, 204);
  checkPeak(server, `${FLOOD} unfinished bodies of 520 KB at the http generator`);
});

long('unfinished bodies at the page and the admin server leave both working', async () => {
  const [port = 0, adminPort = 0] = await findFreePorts(2);
  const { server } = await begin({ replicas: 1, ui: { port }, adminPort });
  await flood(port, 1000, ...unfinishedPost('/api/status', 8_000_000));
  assert.is(await statusOf(`http://127.0.0.1:${port}/api`), 200);
  await flood(adminPort, 60, ...unfinishedPost('/commands/ruok', 8_000_000));
  assert.is(await statusOf(`http://127.0.0.1:${adminPort}/livez`), 200);
  checkPeak(server, '1000 unfinished bodies of 8 MB at the page, 60 at the admin server');
});

long(
  'unfinished ZooKeeper requests of any number of clients are closed, and the next client gets a session',
  async () => {
    const { server } = await begin({ maxClientConnections: 0 });
    const [port = 0] = server.clientPorts;
    await flood(port, FLOOD, unfinishedFrame(520_000));
    const client = connectClient(`127.0.0.1:${port}`);
    cleanups.push(() => client.close());
    await client.create('/large', Buffer.alloc(900_000));
    checkPeak(server, `${FLOOD} unfinished ZooKeeper requests of 520 KB`);
  },
);

t.run();
