/** A limit of a topic goes when the configuration drops it, unless somebody else has set it. Our own Kafka port is the broker. */

import { join } from 'node:path';
import { apis } from '../../core/events/kafka/apis.ts';
import { defineJob } from '../../plugins/workflow/index.ts';
import { defineApp, type Runtime } from '../../runtime/app/index.ts';
import { startTestEnsemble, type TestEnsemble } from '../../runtime/app/testing.ts';
import { KafkaClient } from '../support/kafka-client.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/dropped limits');
const DAY_MS = 86_400_000;
const LIMITS = {
  retentionMs: DAY_MS,
  retentionBytes: 1 << 30,
  keepHandledMs: DAY_MS,
  cleanup: 'both',
  dedupeMs: 1000,
  dedupeCount: 10,
};
const NONE = {
  retentionMs: null,
  retentionBytes: null,
  keepHandledMs: null,
  cleanup: 'delete',
  dedupeMs: 0,
  dedupeCount: 100_000,
};
const directory = makeTemporaryDirectory('dropped-limits');
const lines: string[] = [];
let projects = 0;
let running: Runtime | undefined;
let broker: TestEnsemble;
let admin: KafkaClient;

t.before(async () => {
  broker = await startTestEnsemble({ replicas: 1, topics: { seed: {} } });
  admin = await KafkaClient.connect(broker.kafka.bootstrapServers);
});
t.after.each(async () => {
  await running?.close();
  [lines.length, projects] = [0, projects + 1];
});
t.after(async () => {
  await admin.close();
  await broker.close();
  directory.remove();
});

const ensembleOf = () => ({ clientPort: null, replicas: 1, dataDir: join(directory.path, String(projects)) });
const log = (level: string, text: string): void => void lines.push(`${level} ${text}`);

async function restart(config: object, options: object = {}): Promise<Runtime> {
  await running?.close();
  running = await start({ config: { ensemble: ensembleOf(), ...config }, log, ...options });
  return running;
}

async function limitsIn(runtime: Runtime, topic: string): Promise<Record<string, unknown>> {
  const settings: Record<string, unknown> = { ...(await (await runtime.eventLog()).openTopic(topic)).settings };
  return Object.fromEntries(Object.keys(NONE).map((name) => [name, settings[name] ?? null]));
}

const onKafka = (topics: object, more: object = {}) => ({
  propagator: { use: 'kafka', options: { brokers: broker.kafka.bootstrapServers, ...more } },
  topics,
});

async function configsOf(resourceName: string): Promise<string> {
  const configurationKeys = ['cleanup.policy', 'retention.bytes', 'retention.ms'];
  const { results } = await admin.ask(apis.describeConfigs, 4, {
    resources: [{ resourceType: 2, resourceName, configurationKeys }],
  });
  return results[0]?.configs.map(({ value }) => value).join(' ') ?? '';
}

async function setOnKafka(resourceName: string, name: string, value: string): Promise<void> {
  const resources = [{ resourceType: 2, resourceName, configs: [{ name, configOperation: 0, value }] }];
  await admin.ask(apis.incrementalAlterConfigs, 1, { resources, validateOnly: false });
}

t('at a restart, each limit goes with its option, and with the entry of its topic', async () => {
  const first = await restart({ topics: { emptied: LIMITS, removed: LIMITS, kept: LIMITS } });
  assert.equal(await limitsIn(first, 'emptied'), LIMITS);
  const second = await restart({ topics: { emptied: {}, kept: LIMITS } });
  assert.equal(await limitsIn(second, 'emptied'), NONE);
  assert.equal(await limitsIn(second, 'removed'), NONE);
  assert.equal(await limitsIn(second, 'kept'), LIMITS);
  assert.match(lines.join('\n'), /^info topic removed: retentionMs is now null, .* no longer sets it$/m);
});

t('so it does when a configuration is applied, also after a change of its value', async () => {
  const runtime = await restart({ topics: { emptied: { retentionMs: 1000 } } });
  await runtime.liveConfig.apply({ content: { topics: { emptied: LIMITS, removed: LIMITS } } });
  assert.equal(await limitsIn(runtime, 'emptied'), LIMITS);
  await runtime.liveConfig.apply({ content: { topics: { emptied: {} } } });
  assert.equal([await limitsIn(runtime, 'emptied'), await limitsIn(runtime, 'removed')], [NONE, NONE]);
});

t('a limit that somebody else has set stays', async () => {
  const first = await restart({ topics: { orders: { retentionMs: DAY_MS } } });
  const theirs = { retentionMs: 2 * DAY_MS, retentionBytes: 1 << 30 };
  await (await first.eventLog()).openTopic('orders', theirs);
  await (await first.eventLog()).openTopic('foreign', { retentionMs: DAY_MS });
  const second = await restart({ topics: { orders: {}, foreign: {} } });
  assert.equal(await limitsIn(second, 'orders'), { ...NONE, ...theirs });
  assert.equal(await limitsIn(second, 'foreign'), { ...NONE, retentionMs: DAY_MS });
});

t(
  "the top-level propagator's limit stays on a topic that the configuration has lost, until it goes itself",
  async () => {
    const propagator = { use: 'log', options: { retentionMs: DAY_MS } };
    await restart({ propagator, topics: { orders: { retentionBytes: 1 << 30 } } });
    assert.equal(await limitsIn(await restart({ propagator }), 'orders'), { ...NONE, retentionMs: DAY_MS });
    assert.equal(await limitsIn(await restart({}), 'orders'), NONE);
  },
);

t('a process without the pipelines leaves the limits alone', async () => {
  await restart({ topics: { orders: LIMITS } });
  assert.equal(await limitsIn(await restart({}, { pipelines: false }), 'orders'), LIMITS);
});

t("a job's topic returns to its week, but not from null", async () => {
  const handlers = ['longer', 'forever'].map((name) => defineJob({ name, run() {} }));
  for (const topics of [{ longer: { keepHandledMs: 30 * DAY_MS }, forever: { keepHandledMs: null } }, {}]) {
    const app = defineApp({ handlers, config: { ensemble: ensembleOf(), topics }, signals: false, log });
    await app.start();
    await app.stop();
  }
  const runtime = await restart({}, { pipelines: false });
  assert.is((await limitsIn(runtime, 'longer')).keepHandledMs, 7 * DAY_MS);
  assert.is((await limitsIn(runtime, 'forever')).keepHandledMs, null);
});

t('a topic syncs again without fsync: false', async () => {
  await restart({ propagator: { use: 'log', options: { fsync: false } }, topics: { orders: {} } });
  const runtime = await restart({ topics: { orders: {} } });
  assert.is((await (await runtime.eventLog()).openTopic('orders')).settings.fsync, true);
});

t('on Kafka, a restart and an applied configuration take away what the configuration has set', async () => {
  const limits = { retentionMs: DAY_MS, retentionBytes: 1 << 30, cleanup: 'both' };
  const prefixed = (topics: object) => onKafka(topics, { prefix: 'shop.' });
  await restart(prefixed({ restarted: limits, applied: limits, removed: limits, theirs: limits }));
  await setOnKafka('shop.theirs', 'retention.ms', '5000');
  // Kafka never gets the new value.
  const applied = { ...limits, retentionMs: 2 * DAY_MS };
  const runtime = await restart(prefixed({ restarted: {}, applied, theirs: {} }));
  assert.is(await configsOf('shop.restarted'), 'delete -1 -1');
  assert.is(await configsOf('shop.removed'), 'delete -1 -1');
  assert.is(await configsOf('shop.theirs'), 'delete -1 5000');
  assert.is(await configsOf('shop.applied'), `compact,delete ${1 << 30} ${DAY_MS}`);
  const changed = prefixed({ restarted: {}, applied: { retentionMs: 1 }, theirs: {} });
  await assert.rejects(runtime.liveConfig.apply({ content: changed }), /only at a restart/);
  await runtime.liveConfig.apply({ content: prefixed({ restarted: {}, applied: {}, theirs: {} }) });
  assert.is(await configsOf('shop.applied'), 'delete -1 -1');
});

t('if Kafka cannot be reached, the start warns, and the next one takes the limit away', async () => {
  await restart(onKafka({ later: { retentionMs: DAY_MS } }));
  await restart(onKafka({}, { sasl: { mechanism: 'PLAIN', username: 'nobody', password: 'wrong' } }));
  assert.match(lines.join('\n'), /^warn topic later still has the retention.ms that .* The next start tries again$/m);
  await restart(onKafka({}));
  assert.is(await configsOf('later'), 'delete -1 -1');
});

t('without a record of the limits, the last applied configuration says which are ours', async () => {
  const topics = { orders: LIMITS, remote: { retentionMs: DAY_MS, propagator: onKafka({}).propagator } };
  const first = await restart({ topics });
  await (await first.eventLog()).openTopic('orders', { retentionBytes: 1 << 20 });
  await first.client().delete('/threadkeeper/config/limits');
  const second = await restart({ topics: { remote: { propagator: onKafka({}).propagator } } });
  assert.equal(await limitsIn(second, 'orders'), { ...NONE, retentionBytes: 1 << 20 });
  assert.is(await configsOf('remote'), 'delete -1 -1');
});

t.run();
