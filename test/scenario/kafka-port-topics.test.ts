/** Topics and groups on the Kafka port of a whole runtime, beside its pipelines. */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { apis } from '../../core/events/kafka/apis.ts';
import { KafkaErrorCode } from '../../core/events/kafka/error-code.ts';
import { encodeSubscription } from '../../core/events/kafka/groups/consumer-protocol.ts';
import type { Runtime, StartOptions } from '../../runtime/app/index.ts';
import { startTestEnsemble } from '../../runtime/app/testing.ts';
import { eventually } from '../support/eventually.ts';
import { KafkaClient } from '../support/kafka-client.ts';
import { batch } from '../support/partition-records.ts';
import { testPlugin } from '../support/pipelines.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/kafka port: topics and groups');
const opened: { close(): Promise<unknown> }[] = [];
const lines: string[] = [];

t.after.each(async () => {
  for (const one of opened.splice(0).reverse()) await one.close();
  lines.length = 0;
});

async function connect(address: string): Promise<KafkaClient> {
  const client = await KafkaClient.connect(address);
  opened.push(client);
  return client;
}

const ENSEMBLE = {
  replicas: 1,
  clientPort: 0,
  inMemory: true,
  kafkaPort: 0,
  kafkaPartitions: 2,
  kafkaInitialRebalanceDelayMs: 0,
};

async function begin(pipelines: NonNullable<NonNullable<StartOptions['config']>['pipelines']> = [], dataDir?: string) {
  let port: number | undefined;
  const runtime: Runtime = await start({
    config: { ensemble: { ...ENSEMBLE, ...(dataDir === undefined ? {} : { inMemory: false, dataDir }) }, pipelines },
    log: (_level, text) => void lines.push(text),
    onRunning: (_config, { kafkaPorts }) => {
      [port] = kafkaPorts;
    },
  });
  opened.push(runtime);
  const address = `127.0.0.1:${port}`;
  return { runtime, address, client: await connect(address), log: await runtime.eventLog() };
}

async function use(client: KafkaClient, name: string) {
  const { topics } = await client.ask(apis.metadata, 9, { topics: [{ name }], allowAutoTopicCreation: true });
  return [topics[0]?.errorCode, topics[0]?.partitions.length];
}

async function write(client: KafkaClient, name: string): Promise<number | undefined> {
  const topicData = [{ name, partitionData: [{ index: 0, records: batch([{ key: 'k', value: 'v' }]) }] }];
  const { responses } = await client.ask(apis.produce, 9, { acks: -1, timeoutMs: 30_000, topicData });
  return responses[0]?.partitionResponses[0]?.errorCode;
}

function commit(client: KafkaClient, groupId: string, name: string, committedOffset: number) {
  const topics = [{ name, partitions: [{ partitionIndex: 0, committedOffset }] }];
  return client.ask(apis.offsetCommit, 8, { groupId, topics });
}

t(
  "use creates a topic with kafkaPartitions, but none of Kafka's internal ones and none that a pipeline has in memory",
  async () => {
    const { client, log } = await begin([
      { name: 'billing', topic: 'orders', propagator: 'memory', handler: { use: 'log', threads: 0 } },
    ]);
    assert.equal(await use(client, 'new'), [KafkaErrorCode.none, 2]);
    assert.equal(await use(client, '__consumer_offsets'), [KafkaErrorCode.unknownTopicOrPartition, 0]);
    assert.equal(await use(client, 'orders'), [KafkaErrorCode.invalidTopic, 0]);
    assert.match(lines.join(), /uses topic orders, which a pipeline keeps in memory/);
    assert.equal(
      (await log.topics()).map(({ topic }) => topic),
      ['new'],
    );
  },
);

t('min.insync.replicas above the one copy logs a warning, and rejects no write', async () => {
  const { client } = await begin();
  const configs = [{ name: 'min.insync.replicas', value: '2' }];
  const topics = [{ name: 'safe', numPartitions: 1, replicationFactor: 3, configs }];
  await client.ask(apis.createTopics, 5, { topics, timeoutMs: 30_000 });
  assert.match(lines.join(), 'topic safe has min.insync.replicas=2');
  assert.is(await write(client, 'safe'), KafkaErrorCode.none);
});

t('a pipeline changes only the settings of its topic that it names', async () => {
  const dataDir = await mkdtemp(join(tmpdir(), 'threadkeeper-test-'));
  opened.push({ close: () => rm(dataDir, { recursive: true, force: true }) });
  const { runtime, log } = await begin([], dataDir);
  const chosen = { partitions: 3, cleanup: 'compact', retentionMs: 3_600_000, retentionBytes: 1 << 20 } as const;
  const { settings } = await log.openTopic('table', chosen);
  await runtime.close();
  const propagator = { use: 'log', options: { segmentMs: 5000, retentionBytes: null } };
  const next = await begin(
    [{ name: 'read', topic: 'table', propagator, handler: { use: 'log', threads: 0 } }],
    dataDir,
  );
  assert.equal((await next.log.openTopic('table')).settings, { ...settings, segmentMs: 5000, retentionBytes: null });
});

t('partitions are added to a compacted topic while a client writes and a group lags', async () => {
  const { client, address, log } = await begin();
  await log.openTopic('t', { cleanup: 'compact' });
  await write(client, 't');
  await commit(client, 'slow', 't', 0);
  const writer = await connect(address);
  let written = 1;
  let isWriting = true;
  const writing = (async () => {
    while (isWriting) if ((await write(writer, 't')) === KafkaErrorCode.none) written += 1;
  })();
  const codes = [];
  for (let count = 2; count <= 5; count += 1) {
    const growth = { topics: [{ name: 't', count, assignments: null }], timeoutMs: 30_000, validateOnly: false };
    codes.push((await client.ask(apis.createPartitions, 2, growth)).results[0]?.errorCode);
  }
  isWriting = false;
  await writing;
  assert.equal(codes, [0, 0, 0, 0]);
  assert.equal(await use(client, 't'), [KafkaErrorCode.none, 5]);
  await eventually(async () => (await log.topics())[0]?.partitions[0]?.highWater === written);
});

t('partitions are added to the topics of a running pipeline, which handles each event once', async () => {
  const propagator = { use: 'log', options: { partitions: 1 } };
  const { runtime, client } = await begin([
    { name: 'relay', topic: 'in', propagator, handler: { use: testPlugin('relay-handler'), threads: 0 } },
    { name: 'out', topic: 'out', propagator },
  ]);
  const seen: { readonly partitionkey?: string | undefined; readonly data?: unknown }[] = [];
  const watching = runtime.events('out').subscribe((event) => void seen.push(event));
  let sent = 0;
  const send = () => runtime.publish('in', { type: 'n', partitionkey: `k${sent % 9}`, data: sent++ });
  let isWriting = true;
  const writing = (async () => {
    while (isWriting) await send();
  })();
  for (const count of [2, 3, 4]) {
    for (const name of ['in', 'out']) {
      const growth = { topics: [{ name, count, assignments: null }], timeoutMs: 60_000, validateOnly: false };
      // On a slow machine the pipeline may not catch up in time.
      await eventually(async () => (await client.ask(apis.createPartitions, 2, growth)).results[0]?.errorCode === 0);
    }
  }
  isWriting = false;
  await writing;
  for (let more = 0; more < 18; more += 1) await send();
  await eventually(() => seen.length >= sent);
  watching.unsubscribe();
  const numbers = seen.map(({ data }) => Number(data));
  assert.equal(
    numbers.toSorted((a, b) => a - b),
    Array.from({ length: sent }, (_, index) => index),
  );
  const handled = (await (await runtime.eventLog()).groups('in'))[0]?.partitions ?? [];
  assert.equal([handled.length, handled.slice(1).some(({ offset }) => offset > 0)], [4, true]);
});

t('other clients get their metadata while topics are deleted', async () => {
  const { client, log } = await begin();
  const names = Array.from({ length: 10 }, (_, index) => `t${index}`);
  await Promise.all(names.map((name) => log.openTopic(name, {})));
  const deleting = (async () => {
    for (const name of names) await log.deleteTopic(name);
  })();
  for (let left = names.length; left > 0;) left = (await client.ask(apis.metadata, 9, { topics: null })).topics.length;
  await deleting;
});

t('summaries and metrics have the groups of Kafka clients, with their members and lag', async () => {
  const { client, log } = await begin();
  await use(client, 't');
  for (let count = 0; count < 3; count += 1) await write(client, 't');
  await commit(client, 'any name', 't', 1);
  const protocols = [{ name: 'range', metadata: encodeSubscription({ topics: ['t'], owned: new Set() }) }];
  const terms = { sessionTimeoutMs: 60_000, rebalanceTimeoutMs: 60_000, protocolType: 'consumer', protocols };
  await client.ask(apis.joinGroup, 3, { groupId: 'shop', memberId: '', ...terms });
  const shown = (groups: readonly { group: string; members: number; lag: number }[]): string =>
    groups.map(({ group, members, lag }) => `${group} ${members} ${lag}`).join();
  await eventually(async () => shown(await log.groups()) === 'any name 0 2,shop 1 3');
  await log.measureGroups();
  assert.is(shown(log.report().groups), 'any name 0 2,shop 1 3');
  await client.ask(apis.deleteGroups, 2, { groupsNames: ['any name'] });
  await log.measureGroups();
  assert.is(shown(log.report().groups), 'shop 1 3');
});

t('metadata names a replica while it restarts', async () => {
  const ensemble = await startTestEnsemble({ kafka: true });
  opened.push(ensemble);
  const client = await connect(ensemble.kafka.bootstrapServers);
  const counts = new Set<number>();
  let isBack = false;
  const restarting = ensemble
    .kill(3)
    .then(() => ensemble.settled())
    .then(() => {
      isBack = true;
    });
  while (!isBack) counts.add((await client.ask(apis.metadata, 9, { topics: [] })).brokers.length);
  await restarting;
  assert.equal([...counts], [3]);
});

t.run();
