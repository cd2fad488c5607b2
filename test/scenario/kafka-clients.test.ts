/** Kafka clients beside the runtime: the same topics, over the ports of the replicas. */

import { readBatchHeader } from '../../core/events/batch-bytes/batch-header.ts';
import { apis } from '../../core/events/kafka/apis.ts';
import { KafkaErrorCode } from '../../core/events/kafka/error-code.ts';
import { RecordBatchWriter } from '../../core/events/records/record-batch-writer.ts';
import { recordsIn } from '../../core/events/records/record-view.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { startTestEnsemble, type TestEnsemble } from '../../runtime/app/testing.ts';
import { IGNORED_MAX } from '../../runtime/events/broker/extent-news.ts';
import { decompress } from '../../runtime/events/storage/records/batch-compression.ts';
import { eventually } from '../support/eventually.ts';
import { KafkaClient } from '../support/kafka-client.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/kafka clients');

const opened: { close(): Promise<void> }[] = [];
t.after.each(async () => {
  for (const one of opened.splice(0).reverse()) await one.close();
});

async function connect(address: string): Promise<KafkaClient> {
  const client = await KafkaClient.connect(address);
  opened.push(client);
  return client;
}

/** A connection to the leader of partition 0, once there is one. Makes the topic if it does not exist. */
async function leaderOf(topic: string, broker: string): Promise<KafkaClient> {
  const first = await connect(broker);
  const address = await eventually(async () => {
    const { brokers, topics } = await first.ask(apis.metadata, 9, {
      topics: [{ name: topic }],
      allowAutoTopicCreation: true,
    });
    const leader = topics[0]?.partitions[0]?.leaderId;
    const found = brokers.find(({ nodeId }) => nodeId === leader);
    return found && `${found.host}:${found.port}`;
  });
  return await connect(address ?? '');
}

interface Written {
  readonly value: string;
  readonly key?: string | null;
  readonly timeMs?: number;
}

async function produce(client: KafkaClient, name: string, { value, key = 'k', timeMs = Date.now() }: Written) {
  const batch = new RecordBatchWriter();
  batch.add({ timeMs, key: key === null ? null : Buffer.from(key), value: Buffer.from(value) });
  const topicData = [{ name, partitionData: [{ index: 0, records: batch.finish() }] }];
  const { responses } = await client.ask(apis.produce, 9, { acks: -1, timeoutMs: 5000, topicData });
  return responses[0]?.partitionResponses[0];
}

async function write(client: KafkaClient, topic: string, value: string): Promise<number | undefined> {
  return (await produce(client, topic, { value }))?.errorCode;
}

/** Null if the partition has another leader by now. */
async function read(client: KafkaClient, topic: string): Promise<readonly string[] | null> {
  const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1 << 20 }];
  const asked = { maxWaitMs: 100, minBytes: 1, topics: [{ topic, partitions }] };
  const { responses } = await client.ask(apis.fetch, 11, asked);
  const { errorCode, records } = responses[0]?.partitions[0] ?? {};
  if (errorCode === KafkaErrorCode.notLeaderOrFollower) return null;
  assert.is(errorCode, KafkaErrorCode.none);
  return [...valuesIn(records ?? Buffer.alloc(0))];
}

function* valuesIn(records: Buffer): Iterable<string> {
  for (let at = 0; at < records.length;) {
    const header = readBatchHeader(records, at);
    const batch = records.subarray(at, at + header.bytes);
    for (const record of recordsIn(batch, header, decompress)) yield record.value?.toString() ?? '';
    at += header.bytes;
  }
}

t('a topic is the same for programs of the runtime and for Kafka clients', async () => {
  const runtime: Runtime = await start({ config: { ensemble: { clientPort: 0, inMemory: true, kafkaPort: 0 } } });
  opened.push(runtime);
  const { replicas } = await runtime.status();
  assert.is(new Set(replicas.map(({ kafkaPort }) => kafkaPort)).size, 3);
  const client = await leaderOf('orders', `127.0.0.1:${replicas[0]?.kafkaPort}`);
  assert.is(await write(client, 'orders', '{"item":"tea"}'), KafkaErrorCode.none);
  await runtime.publish('orders', [{ type: 'order', data: { item: 'milk' } }]);
  assert.equal(await read(client, 'orders'), ['{"item":"tea"}', '{"item":"milk"}']);
  const consumer = await runtime.consumer('orders', { group: 'kitchen', ack: 'manual' });
  opened.push(consumer);
  const seen: unknown[] = [];
  for await (const { event, ack } of consumer) {
    seen.push(event.data);
    await ack();
    if (seen.length === 2) break;
  }
  assert.equal(seen, [{ item: 'tea' }, { item: 'milk' }]);
});

t(
  'the end of a topic that only Kafka clients have written to is exact when asked for, and reported unasked too',
  async () => {
    const runtime: Runtime = await start({ config: { ensemble: { clientPort: 0, inMemory: true, kafkaPort: 0 } } });
    opened.push(runtime);
    const { replicas } = await runtime.status();
    const client = await leaderOf('busy', `127.0.0.1:${replicas[0]?.kafkaPort}`);
    const partition = (await (await runtime.eventLog()).openTopic('busy')).partition(0);
    const count = IGNORED_MAX * 2;
    for (let round = 1; round <= 3; round++) {
      for (let index = 0; index < count; index++) await write(client, 'busy', '"old"');
      assert.is(await partition.visibleEnd(), round * count);
    }
    for (let index = 0; index < count; index++) await write(client, 'busy', '"old"');
    await eventually(() => partition.highWater === 4 * count);
  },
);

for (const inMemory of [true, false]) {
  t(`after the death of a leader the records are at the next one, ${inMemory ? 'in memory' : 'on disk'}`, async () => {
    const ensemble = await testEnsemble(inMemory);
    const [broker = ''] = ensemble.kafka.brokers;
    const client = await leaderOf('t', broker);
    assert.is(await write(client, 't', 'before'), KafkaErrorCode.none);
    const port = client.socket.remotePort;
    const leader = ensemble.kafka.brokers.findIndex((one) => one.endsWith(`:${port}`)) + 1;
    await ensemble.kill(leader);
    await eventually(() => client.socket.closed);
    const other = ensemble.kafka.brokers[leader % 3] ?? '';
    await eventually(async () => (await write(await leaderOf('t', other), 't', 'after')) === KafkaErrorCode.none);
    // The replica that has restarted may take the partition back at this moment.
    assert.equal(await eventually(async () => await read(await leaderOf('t', other), 't')), ['before', 'after']);
  });
}

async function testEnsemble(inMemory = true): Promise<TestEnsemble> {
  const ensemble = await startTestEnsemble({ kafka: true, inMemory });
  opened.push(ensemble);
  return ensemble;
}

t('a restored test ensemble has empty topics, on the same ports', async () => {
  const ensemble = await testEnsemble();
  const empty = await ensemble.snapshot();
  const { brokers } = ensemble.kafka;
  await write(await leaderOf('t', brokers[0] ?? ''), 't', 'one');
  await ensemble.restore(empty);
  assert.equal(ensemble.kafka.brokers, brokers);
  const client = await connect(brokers[1] ?? '');
  assert.equal((await client.ask(apis.metadata, 9, { topics: null })).topics, []);
  assert.equal(await read(await leaderOf('t', brokers[0] ?? ''), 't'), []);
});

t('configs that clients set hold: sizes of batches, times of records, and what may be deleted', async () => {
  const { brokers } = (await testEnsemble()).kafka;
  const configs = Object.entries({
    'cleanup.policy': 'compact',
    'max.message.bytes': '200',
    'message.timestamp.before.max.ms': '1000',
  }).map(([name, value]) => ({ name, value }));
  const topics = [{ name: 'small', numPartitions: 1, replicationFactor: -1, configs }];
  await (await connect(brokers[0] ?? '')).ask(apis.createTopics, 5, { topics, timeoutMs: 5000 });
  const client = await leaderOf('small', brokers[0] ?? '');
  assert.is(await write(client, 'small', 'x'.repeat(200)), KafkaErrorCode.messageTooLarge);
  const old = await produce(client, 'small', { value: 'old', timeMs: Date.now() - 60_000 });
  assert.is(old?.errorCode, KafkaErrorCode.invalidTimestamp);
  const keyless = await produce(client, 'small', { value: 'x', key: null });
  assert.equal(
    keyless?.recordErrors?.map(({ batchIndex }) => batchIndex),
    [0],
  );
  assert.is(await write(client, 'small', 'x'), KafkaErrorCode.none);
  const asked = { topics: [{ name: 'small', partitions: [{ partitionIndex: 0, offset: 1 }] }], timeoutMs: 5000 };
  const deleted = await client.ask(apis.deleteRecords, 2, asked);
  assert.is(deleted.topics[0]?.partitions[0]?.errorCode, KafkaErrorCode.policyViolation);
});

t.run();
