/** An app on a cluster where it cannot create topics, and the topics that it creates elsewhere. Our own Kafka port is the broker. */

import { apis } from '../../core/events/kafka/apis.ts';
import { defineHandler, NonRetryableError } from '../../core/hooks/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { startTestEnsemble, type TestEnsemble } from '../../runtime/app/testing.ts';
import { eventually } from '../support/eventually.ts';
import { KafkaClient } from '../support/kafka-client.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/kafka with missing topics');
const POLICY_VIOLATION = 44;
const counter = defineHandler<undefined, number>({
  name: 'counter',
  state: true,
  create: () => ({
    handle({ type }, { state = 0 }) {
      if (type === 'bad') throw new NonRetryableError('declined');
      return { state: state + 1, reply: state + 1 };
    },
  }),
});
const directory = makeTemporaryDirectory('missing-topics');
const lines: string[] = [];
let broker: TestEnsemble;
let admin: KafkaClient;
let app: Runtime | undefined;

t.before(async () => {
  broker = await startTestEnsemble({ replicas: 1, topics: { seed: {} } });
  admin = await KafkaClient.connect(broker.kafka.bootstrapServers);
});
t.after.each(async () => {
  await app?.close();
  lines.length = 0;
});
t.after(async () => {
  await admin.close();
  await broker.close();
  directory.remove();
});

async function begin(names: readonly string[], options: object = {}, more: object = {}): Promise<Runtime> {
  const config = {
    ensemble: { clientPort: 0, replicas: 1, inMemory: true },
    propagator: { use: 'kafka', options: { brokers: broker.kafka.bootstrapServers, partitions: 1, ...options } },
    pipelines: names.map((name) => ({ name, topic: name, handler: counter })),
    ...more,
  };
  app = await start({ config, log: (level, text) => void lines.push(`${level} ${text}`) });
  return app;
}

async function create(name: string, settings: Readonly<Record<string, string>> = {}): Promise<void> {
  const configs = Object.entries(settings).map(([config, value]) => ({ name: config, value }));
  const topics = [{ name, numPartitions: 1, replicationFactor: 1, assignments: [], configs }];
  await admin.ask(apis.createTopics, 5, { topics, timeoutMs: 60_000 });
}

async function configOf(resourceName: string, name: string): Promise<string | null | undefined> {
  const resources = [{ resourceType: 2, resourceName, configurationKeys: [name] }];
  return (await admin.ask(apis.describeConfigs, 4, { resources })).results[0]?.configs[0]?.value;
}

const topicsIn = (text = '') => Array.from(text.matchAll(/- topic ([\w.-]+)/g), ([, name]) => name).join(' ');

t('one error names all topics that are missing or would lose records, and then those that can wait', async () => {
  await create('b.state', { 'cleanup.policy': 'delete', 'retention.ms': '60000' });
  const [now, later] = String(await begin(['a', 'b'], { create: false }).catch(String)).split('Also, these');
  assert.is(topicsIn(now), 'a a.state b b.state');
  assert.is(topicsIn(later), 'a.dead-letters a.replies b.dead-letters b.replies threadkeeper.commits');
  assert.match(String(now), /a\.state, for .*\(one partition, cleanup\.policy=compact\)/);
});

t("the error has the broker's own words, and the check creates nothing", async () => {
  const refusal = String(await begin(['c'], { settings: { colour: 'red' } }).catch(String));
  assert.match(refusal, /topic c of .*INVALID_CONFIG.*The broker says: .*colour/);
  assert.match(refusal, /topic c\.state, .*INVALID_CONFIG.*The broker says: .*colour/);
  await begin(['c']);
  assert.is(await configOf('c.dead-letters', 'retention.ms'), undefined);
});

t('a start warns if the policy refuses the topics that it may need later', async () => {
  await Promise.all([create('d'), create('d.state', { 'cleanup.policy': 'compact' })]);
  broker.failKafkaRequest('createTopics', { error: POLICY_VIOLATION, times: 3 });
  await begin(['d']);
  const warning = lines.find((line) => line.includes('POLICY_VIOLATION'));
  assert.is(topicsIn(warning), 'd.dead-letters d.replies threadkeeper.commits');
});

t('a failed event waits for its topic, which may have a retention if the configuration declares it', async () => {
  await Promise.all([create('e'), create('e.state', { 'cleanup.policy': 'compact' })]);
  const first = await begin(['e'], { create: false });
  await first.publish('e', { type: 'bad', partitionkey: 'ada' });
  const found = await eventually(async () =>
    (await first.status()).findings?.find(({ code }) => code === 'letters-wait'),
  );
  assert.match(String(found?.detail), /block 1 key, because topic e\.dead-letters cannot be created/);
  assert.is(await first.request('e', { type: 'good', partitionkey: 'bob' }), 1);
  await first.stop();
  await create('e.dead-letters', { 'retention.ms': '86400000' });
  // Commits to a declared topic need their copies.
  await create('threadkeeper.commits', { 'cleanup.policy': 'compact' });
  const second = await begin(['e'], { create: false }, { topics: { 'e.dead-letters': {} } });
  assert.is(await second.request('e', { type: 'good', partitionkey: 'ada' }), 1);
  assert.is((await second.deadLetters('e')).length, 1);
});

t('a new state topic is compacted within hours, unless a restore may need its history', async () => {
  await (await begin(['f'])).stop();
  assert.equal(
    [await configOf('f.state', 'segment.ms'), await configOf('f.state', 'max.compaction.lag.ms')],
    ['3600000', '21600000'],
  );
  await begin(['g'], {}, { ensemble: { clientPort: 0, replicas: 1, dataDir: directory.path } });
  assert.is(await configOf('g.state', 'max.compaction.lag.ms'), '9223372036854775807');
});

t.run();
