/** A definition whose values have to meet reads its inputs itself. */

import { mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { firstValueFrom } from 'rxjs';
import { defineHandler, definePlugin } from '../../../core/hooks/index.ts';
import { definePipeline } from '../../../plugins/streams/index.ts';
import { type App, type AppConfiguration, defineApp } from '../../../runtime/app/index.ts';
import { testTopology } from '../../../runtime/app/testing.ts';
import { eventually } from '../../support/eventually.ts';
import { start } from '../../support/start-runtime.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { add, at, numbers, topicOf } from './support.ts';

const t = suite('scenario/streams/inputs', { timeoutMs: 120_000 });
const directory = makeTemporaryDirectory('inputs');
const lines: string[] = [];
let app: App | null = null;
let folders = 0;
let cwd: string;
/** The steps throw on this value. */
let refused: number | null = null;
const attributes = new Set<string>();

const totals = definePipeline('totals', (from) =>
  from(numbers)
    .merge(from(topicOf<number>('more')))
    .map((value, { event }) => {
      for (const name of Object.keys(event)) attributes.add(name);
      if (value === refused) throw new Error(`no ${value}`);
      return value;
    })
    .keyBy(() => 'all')
    .scan(add, 0)
    .to('sums'),
);
/** With `keep`, a failure would not stop the steps. */
const latest = definePipeline('latest', (from) => from('sums').keep());
const watching = definePlugin({ name: 'watching', apply: ({ hooks }) => hooks.generated.tap((events) => events) });
const STOPS = [{ name: 'totals', handling: { onPoison: 'stop' } }] as const;

async function deploy(config: AppConfiguration = {}, more: readonly ReturnType<typeof defineHandler>[] = []) {
  await app?.stop();
  const all = { topics: { numbers: { partitions: 4 } }, ...config };
  app = defineApp({ handlers: [totals, latest, ...more], cwd, config: all, log: (_, text) => void lines.push(text) });
  await app.start();
  return app;
}

async function totalOf(running: App): Promise<unknown> {
  await running.catchUp('totals');
  await running.catchUp('latest');
  return await running.stateOf(latest, 'all');
}

function segmentsOf(topic: string): readonly string[] {
  const paths = readdirSync(cwd, { recursive: true, encoding: 'utf8' });
  return paths.filter((path) => path.includes(`/${topic}`) && path.endsWith('.log'));
}

const hasCopy = (): boolean => segmentsOf('totals.merged').length > 0;

function storedText(topic: string): string {
  return segmentsOf(topic)
    .map((path) => readFileSync(join(cwd, path), 'latin1'))
    .join();
}

async function untilStopped(running: App): Promise<void> {
  await eventually(async () => (await running.status()).pipelines.pipelines.some(({ parked }) => parked > 0));
}

const values = (...all: readonly number[]) => all.map((value) => at(value, `key-${value}`, value));

t.before.each(() => {
  cwd = join(directory.path, String(++folders));
  mkdirSync(cwd);
});
t.after.each(async () => {
  await app?.stop();
  [app, refused, lines.length] = [null, null, 0];
  attributes.clear();
});
t.after(() => directory.remove());

t('it stores no copy, and a dead letter names its input, and is redriven from there', async () => {
  refused = 20;
  let running = await deploy();
  await running.publish(numbers, values(1, 2, 3));
  await running.publish('more', values(10, 20));
  assert.is(await totalOf(running), 16);
  assert.not(hasCopy());
  assert.equal(
    [...attributes].filter((name) => name.startsWith('stream')),
    [],
  );
  const letters = await running.deadLetters('totals');
  assert.equal(
    letters.map(({ topic, partition, offset }) => [topic, partition, offset]),
    [['more', 0, 1]],
  );

  refused = null;
  running = await deploy();
  await running.redrive('totals');
  await eventually(async () => (await totalOf(running)) === 36);
  await assert.rejects(running.publish('totals.merged', values(1)), /use the inputs of pipeline totals/);
});

t('an event that is delayed behind a stopped one counts once after a restart', async () => {
  refused = 1;
  let running = await deploy({ pipelines: STOPS });
  const notbefore = new Date(Date.now() + 1500).toISOString();
  await running.publish('more', [...values(1), { ...at(2, 'later', 100), notbefore }, ...values(3)]);
  await untilStopped(running);

  refused = null;
  running = await deploy({ pipelines: STOPS });
  await eventually(async () => (await totalOf(running)) === 104);
  assert.is(await totalOf(await deploy()), 104);
});

t('a tap of generated causes no copy, and a tap of handling gets the inputs', async () => {
  const handled: unknown[] = [];
  const following = definePlugin({
    name: 'following',
    apply: ({ hooks }) =>
      hooks.handling.tap((events, { pipeline }) => {
        if (pipeline === 'totals') handled.push(...events.map(({ data }) => data));
      }),
  });
  const running = await deploy({ plugins: [watching, following] });
  await running.publish(numbers, values(2));
  assert.is(await totalOf(running), 2);
  assert.not(hasCopy());
  assert.equal(handled, [2]);
});

t(
  'retention leaves what a paused definition has not read, also through a restart, and removes it afterwards',
  async () => {
    const brief = { propagator: { use: 'log', options: { retentionMs: 500 } } };
    const config = { topics: { more: brief, unread: brief } };
    const isEmpty = (topic: string) => !storedText(topic).includes('key-');
    let running = await deploy(config);
    await running.pause('totals');
    await running.publish('more', values(1, 2));
    running = await deploy(config);
    await running.publish('unread', values(3));
    await eventually(() => isEmpty('unread'));
    assert.not(isEmpty('more'));

    await running.resume('totals');
    assert.is(await totalOf(running), 3);
    await eventually(() => isEmpty('more'));
  },
);

t('so does retention in the test kit', async () => {
  const more = { propagator: { use: 'log', options: { retentionMs: 60_000 } } };
  const topology = await testTopology({ handlers: [totals, latest], topics: { more } });
  await topology.pause('totals');
  await topology.publish('more', values(1, 2));
  await topology.advance(3_600_000);
  await topology.resume('totals');
  assert.is(await topology.stateOf(latest, 'all'), 3);
  await topology.close();
});

/** More than a definition takes while its steps stand still. The first one has the value 0. */
const BACKLOG = 12_000;
const backlog = () => Array.from({ length: BACKLOG }, (_, index) => at(0, `key-${index % 2}`, Math.min(index, 1)));
const NARROW = [{ ...STOPS[0], inFlightMax: 100 }] as const;

t('a cancel covers the events that it has not read, also after a restart, and no later one', async () => {
  refused = 0;
  let running = await deploy({ pipelines: NARROW });
  await running.publish('more', backlog());
  await untilStopped(running);
  await running.cancel('totals', { key: 'key-1' });
  await running.publish(numbers, at(0, 'key-1', 0.5));

  refused = null;
  running = await deploy();
  assert.is(await totalOf(running), BACKLOG / 2 - 0.5);
});

t('catchUp says that it is blocked, however many events wait', async () => {
  const whole = definePipeline('held', (from) => from('more').scan(Number, 0).to('out'));
  const merging = definePipeline('held', (from) =>
    from('more').merge(from('b')).scan(Number, 0).scan(add, 0).to('out'),
  );
  app = defineApp({ handlers: [whole], cwd, config: {}, log: () => {} });
  await app.publish('more', values(1));
  await app.catchUp('held');
  await app.stop();

  app = defineApp({ handlers: [merging], cwd, config: {}, log: () => {} });
  await app.publish('more', backlog());
  await assert.rejects(app.catchUp('held'), /pipeline held is blocked/);
});

for (const name of ['totals', undefined]) {
  t(`a drain of ${name ?? 'all pipelines'} covers the events that have waited for the steps`, async () => {
    refused = 0;
    const ensemble = { replicas: 1, clientPort: 0, dataDir: cwd };
    const entries: object = { pipelines: [totals, ...NARROW] };
    const runtime = await start({ config: { ensemble, propagator: 'log', ...entries }, log() {} });
    try {
      const { pipelines } = runtime;
      await runtime.publish('more', backlog());
      await eventually(() => pipelines.statusOf('totals').stall !== null);
      refused = null;
      const drained = pipelines.drain(name, { withinMs: 100_000 });
      await pipelines.release({ pipeline: 'totals' });
      assert.ok(await drained);
      assert.is(pipelines.statusOf('totals').handled, BACKLOG);
    } finally {
      await runtime.close();
    }
  });
}

t('nothing can read the topic that stands for the inputs', async () => {
  const running = await deploy();
  const refusal = /topic totals.merged stores no events: use the inputs of pipeline totals/;
  await assert.rejects(firstValueFrom(running.consume('totals.merged', { group: 'audit' }, () => {})), refusal);
  await assert.rejects(firstValueFrom(running.events('totals.merged')), refusal);
  const audit = defineHandler({ name: 'audit', topic: 'totals.merged', create: () => ({ handle() {} }) });
  await assert.rejects(deploy({}, [audit]), /Read the inputs of totals/);
});

t.run();
