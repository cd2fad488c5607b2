/** An input on `log` keeps what a definition that merges has not read, and a notice says so (E613, E690). */

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Runtime, start } from 'threadkeeper';
import { definePipeline } from 'threadkeeper/streams';
import { testTopology } from 'threadkeeper/testing';
import { eventually } from '../../support/eventually.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../../support/temporary-directory.ts';

const t = suite('scenario/streams/kept-inputs', { timeoutMs: 120_000 });
const DAY_MS = 86_400_000;
const prices = definePipeline('prices', (from) => from('rows').merge(from('more')).keep());
const row = (partitionkey: string, data?: unknown) => ({ type: 'price', partitionkey, data });
const onLog = (options: object) => ({ propagator: { use: 'log', options } });
let directory: TemporaryDirectory;
let app: Runtime;

t.before.each(() => {
  directory = makeTemporaryDirectory('kept-inputs');
});
t.after.each(async () => {
  await app?.close();
  directory.remove();
});

/** No definition reads the topic `twin`, so it shows when cleaning would have removed something. */
async function run(options: object, pipelines = true): Promise<void> {
  const ensemble = { replicas: 1, clientPort: 0, dataDir: directory.path, forceSync: false };
  const topics = { rows: onLog(options), twin: onLog(options) };
  const config: object = { ensemble, propagator: 'log', topics, pipelines: [prices] };
  app = await start({ config, pipelines, env: {}, log() {} });
}

function stores(topic: string, key: string): boolean {
  const folder = join(directory.path, 'events', topic);
  const files = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((path) => path.endsWith('.log'));
  return files.some((path) => readFileSync(join(folder, path), 'latin1').includes(key));
}

async function publishToBoth(events: readonly ReturnType<typeof row>[]): Promise<void> {
  await Promise.all(['rows', 'twin'].map((topic) => app.publish(topic, events)));
}

/** Only new events make a pass of compaction worthwhile. */
async function writeUntil(condition: () => boolean | Promise<boolean>): Promise<void> {
  await eventually(
    async () => {
      await publishToBoth([row('filler', 'x'.repeat(2000))]);
      return await condition();
    },
    { withinMs: 60_000, everyMs: 100 },
  );
}

async function notice(): Promise<string | undefined> {
  return (await app.status()).notices?.find(({ code }) => code === 'inputs-kept')?.detail;
}

for (const [how, runsPipelines] of [
  ['paused', true],
  ['stopped', false],
] as const) {
  t(`compaction leaves the deletions that a ${how} definition has not read, and removes them afterwards`, async () => {
    const compacted = { cleanup: 'compact', segmentMs: 100 };
    await run(compacted);
    for (const topic of ['rows', 'twin'])
      await (await app.eventLog()).openTopic(topic, { kafkaConfigs: { 'delete.retention.ms': '1' } });
    await publishToBoth([row('discontinued', 5)]);
    await app.catchUp('prices');
    assert.is(await app.stateOf('prices', 'discontinued'), 5);
    await app.pause('prices');
    await publishToBoth([row('discontinued')]);
    await app.stop();

    await run(compacted, runsPipelines);
    await writeUntil(async () => !stores('twin', 'discontinued') && (await notice()) !== undefined);
    assert.is(
      await notice(),
      'topic rows keeps deletions past their retention, because pipeline prices has not read them',
    );
    await app.stop();

    await run(compacted);
    await app.resume('prices');
    await app.catchUp('prices');
    assert.is(await app.stateOf('prices', 'discontinued'), undefined);
    await writeUntil(() => !stores('rows', 'discontinued'));
    await eventually(async () => (await notice()) === undefined);
  });
}

t('so does compaction in the test kit', async () => {
  const topology = await testTopology({
    handlers: [prices],
    topics: { rows: onLog({ cleanup: 'compact', segmentMs: 1000 }) },
  });
  await topology.publish('rows', [row('discontinued', 5)]);
  await topology.pause('prices');
  await topology.publish('rows', [row('discontinued')]);
  for (let round = 0; round < 5; round += 1) {
    await topology.publish('rows', [row('filler', 'x'.repeat(2000))]);
    await topology.advance(2 * DAY_MS);
  }
  await topology.resume('prices');
  assert.is(await topology.stateOf('prices', 'discontinued'), undefined);
  await topology.close();
});

for (const limit of [{ retentionMs: 400 }, { retentionBytes: 1024 }]) {
  t(`a notice says while an input keeps events past its ${Object.keys(limit)[0]}`, async () => {
    await run({ ...limit, segmentMs: 100 });
    await app.pause('prices');
    await writeUntil(async () => (await notice()) !== undefined);
    assert.is(
      await notice(),
      'topic rows keeps events past their retention, because pipeline prices has not read them',
    );
    await app.resume('prices');
    await eventually(async () => (await notice()) === undefined, { withinMs: 60_000 });
  });
}

t.run();
