/** What a test ensemble offers the tests of Kafka clients: seeded topics, snapshots with records, and faults. */

import { apis } from '../../core/events/kafka/apis.ts';
import { KafkaErrorCode } from '../../core/events/kafka/error-code.ts';
import { recordsIn } from '../../core/events/records/record-view.ts';
import { startTestEnsemble, type TestEnsemble } from '../../runtime/app/testing.ts';
import { decompress } from '../../runtime/events/storage/records/batch-compression.ts';
import { eventually } from '../support/eventually.ts';
import { KafkaClient } from '../support/kafka-client.ts';
import { batch, batchesOf } from '../support/partition-records.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/kafka in a test ensemble');
const opened: { close(): Promise<unknown> }[] = [];

t.after.each(async () => {
  for (const one of opened.splice(0).reverse()) await one.close();
});

async function begin(): Promise<TestEnsemble> {
  const records = [{ key: 'k', value: 'tea', partition: 0 }];
  const topics = { seed: { partitions: 2, configs: { 'cleanup.policy': 'compact' }, records } };
  const ensemble = await startTestEnsemble({ replicas: 1, topics });
  opened.push(ensemble);
  return ensemble;
}

/** Once the topic has a leader. */
async function connect({ kafka }: TestEnsemble): Promise<KafkaClient> {
  const client = await KafkaClient.connect(kafka.bootstrapServers);
  opened.push(client);
  await eventually(async () => {
    const { topics } = await client.ask(apis.metadata, 9, { topics: [{ name: 'seed' }] });
    return topics[0]?.partitions.map(({ leaderId }) => leaderId).join() === '1,1';
  });
  return client;
}

async function write(client: KafkaClient, value: string): Promise<number | undefined> {
  const topicData = [{ name: 'seed', partitionData: [{ index: 0, records: batch([{ key: 'k', value }]) }] }];
  const { responses } = await client.ask(apis.produce, 9, { acks: -1, timeoutMs: 30_000, topicData });
  return responses[0]?.partitionResponses[0]?.errorCode;
}

async function fetch(client: KafkaClient) {
  const topics = [{ topic: 'seed', partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1 << 20 }] }];
  return (await client.ask(apis.fetch, 12, { maxWaitMs: 0, minBytes: 0, topics })).responses[0]?.partitions[0];
}

async function values(client: KafkaClient): Promise<string[]> {
  const batches = [...batchesOf([(await fetch(client))?.records ?? []].flat())];
  return batches.flatMap(({ bytes, header }) =>
    Array.from(recordsIn(bytes, header, decompress), ({ value }) => String(value)),
  );
}

async function commit(client: KafkaClient, committedOffset: number): Promise<number | undefined> {
  const topics = [{ name: 'seed', partitions: [{ partitionIndex: 0, committedOffset }] }];
  return (await client.ask(apis.offsetCommit, 8, { groupId: 'g', topics })).topics[0]?.partitions[0]?.errorCode;
}

t('a snapshot brings back records and offsets, each time and in a fork', async () => {
  const ensemble = await begin();
  let client = await connect(ensemble);
  await write(client, 'milk');
  await commit(client, 1);
  const snapshot = await ensemble.snapshot();
  for (const value of ['first', 'second']) {
    assert.is(await write(client, value), KafkaErrorCode.none);
    await commit(client, 3);
    await ensemble.restore(snapshot);
    client = await connect(ensemble);
    assert.equal(await values(client), ['tea', 'milk']);
    const { topics } = await client.ask(apis.offsetFetch, 5, { groupId: 'g', topics: null });
    assert.is(topics[0]?.partitions[0]?.committedOffset, 1);
  }
  const fork = await ensemble.fork();
  opened.push(fork);
  assert.equal(await values(await connect(fork)), ['tea', 'milk']);
});

t('a seed with a wrong config is refused with its name', async () => {
  const topics = { seed: { configs: { 'retention.ms': 'soon' } } };
  await assert.rejects(startTestEnsemble({ replicas: 1, topics }), /topic seed: invalid value soon/);
});

t('the next requests of a kind fail without effect, and later ones succeed', async () => {
  const ensemble = await begin();
  const client = await connect(ensemble);
  ensemble.failKafkaRequest('produce', { error: 'notLeaderOrFollower', times: 2 });
  ensemble.failKafkaRequest('offsetCommit', { error: 16 });
  ensemble.failKafkaRequest('fetch', { error: 'offsetOutOfRange' });
  assert.equal([await write(client, 'a'), await write(client, 'b'), await write(client, 'c')], [6, 6, 0]);
  assert.equal([await commit(client, 1), await commit(client, 1)], [16, 0]);
  assert.is((await fetch(client))?.errorCode, KafkaErrorCode.offsetOutOfRange);
  assert.equal(await values(client), ['tea', 'c']);
  ensemble.failKafkaRequest('metadata');
  await assert.rejects(client.ask(apis.metadata, 9, { topics: null }), /closed the connection/);
  assert.throws(() => ensemble.failKafkaRequest('metadata', { error: 5 }), /can only fail without an error/);
});

t('a request that is held has no effect until it is released', async () => {
  const ensemble = await begin();
  const [writer, reader] = [await connect(ensemble), await connect(ensemble)];
  const held = ensemble.holdKafkaRequest('produce');
  const writing = write(writer, 'late');
  await held.arrived;
  await write(reader, 'early');
  held.release();
  assert.is(await writing, KafkaErrorCode.none);
  assert.equal(await values(reader), ['tea', 'early', 'late']);
});

t.run();
