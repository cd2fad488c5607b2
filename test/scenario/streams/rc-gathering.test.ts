/** The option `by` of `window`, `join` and `lookup` gathers events from all partitions. */

import { defineGenerator, defineOperator } from '../../../core/hooks/index.ts';
import type { Runtime } from '../../../runtime/app/index.ts';
import { testTopology } from '../../../runtime/app/testing.ts';
import { findFreePorts } from '../../support/free-ports.ts';
import { SITE_EVENTS, SITE_OPERATORS } from '../../support/site-operators.ts';
import { start } from '../../support/start-runtime.ts';
import { assert, suite } from '../../support/suite.ts';
import { readVisible } from '../../support/topic-progress.ts';
import { unchecked } from '../../support/unchecked.ts';
import { Site } from './backfill-support.ts';

const t = suite('scenario/streams/rc-gathering', { timeoutMs: 120_000 });
const site = new Site();
t.after.each(() => site.close());
t.after(() => site.directory.remove());

/** A pipeline with a generator does not merge. */
const IDLE = defineGenerator({ name: 'idle', flow: () => ({ keyedBy: 'data.site' }), async *generate() {} });
const SILENT_ON_KEYS = defineGenerator({ name: 'silent', async *generate() {} });
const [BEFORE, AFTER] = [SITE_EVENTS.slice(0, 120), SITE_EVENTS.slice(120)];

function configOf(
  partitions: number | undefined,
  operators: Readonly<Record<string, readonly object[]>>,
  more?: object,
) {
  const pipelines = Object.entries(operators).map(([name, own]) => ({
    name,
    topic: 'in',
    operators: own,
    to: name,
    ...more,
  }));
  return { topics: { in: { partitions } }, pipelines };
}

const deploy = (...what: Parameters<typeof configOf>) => site.deploy(unchecked(null), configOf(...what));

async function feed(app: Runtime, events: typeof SITE_EVENTS): Promise<void> {
  await app.publish('in', events);
  for (const { name } of app.pipelines.config.pipelines) await app.catchUp(name);
}

async function resultsOf(app: Runtime): Promise<Record<string, string[]>> {
  const all: Record<string, string[]> = {};
  for (const { name } of app.pipelines.config.pipelines) {
    const results: string[] = [];
    await readVisible(app, name, ({ event }) => results.push(`${event.id} ${JSON.stringify(event.data)}`));
    all[name] = results.sort();
  }
  return all;
}

async function inOnePartition(): Promise<Record<string, string[]>> {
  const app = await deploy(1, SITE_OPERATORS);
  await feed(app, SITE_EVENTS);
  const results = await resultsOf(app);
  await site.close();
  for (const [name, own] of Object.entries(results)) assert.ok(own.length > 0, name);
  return results;
}

t('four partitions give the results of one, also if the configuration does not name them', async () => {
  const wanted = await inOnePartition();
  await (await deploy(4, {})).publish('in', SITE_EVENTS);
  const app = await deploy(undefined, SITE_OPERATORS);
  await feed(app, []);
  assert.equal(await resultsOf(app), wanted);
});

t("a new topic's partitions decide whether a pipeline gathers, whatever its place in the rc file", async () => {
  const wanted = await inOnePartition();
  const app = await deploy(4, SITE_OPERATORS);
  await feed(app, SITE_EVENTS);
  assert.equal(await resultsOf(app), wanted);
  await site.close();
  for (const { name, topic } of (await deploy(1, SITE_OPERATORS)).pipelines.config.pipelines)
    assert.is(topic, 'in', name);
});

t('so they do on Kafka, also through a restart', async () => {
  const wanted = await inOnePartition();
  const [kafkaPort = 0] = await findFreePorts(1);
  const ensemble = { replicas: 1, clientPort: null, inMemory: true, kafkaPort };
  await using broker = await start({ config: { ensemble }, log() {} });
  const { tumbling, join, lookup } = SITE_OPERATORS;
  const names = ['tumbling', 'join', 'lookup'];
  const config = {
    ...configOf(4, { tumbling, join, lookup }),
    propagator: { use: 'kafka', options: { brokers: `127.0.0.1:${kafkaPort}`, partitions: 1 } },
  };
  // A backlog, because the order of live events from several partitions depends on timing.
  for (const events of [BEFORE, AFTER]) {
    const app = await site.deploy(unchecked(null), config);
    for (const name of names) await app.pause(name);
    await app.publish('in', events);
    for (const name of names) await app.resume(name);
    await feed(app, []);
  }
  await site.close();
  for (const name of names) {
    const results = await Array.fromAsync(broker.read(name), ({ id, data }) => `${id} ${JSON.stringify(data)}`);
    assert.equal(results.sort(), wanted[name], name);
  }
});

t('status shows a pipeline that gathers, and a reload keeps its merge and its open windows', async () => {
  const { tumbling: wanted } = await inOnePartition();
  const app = await deploy(4, { tumbling: SITE_OPERATORS.tumbling });
  await feed(app, BEFORE);
  await app.pause('tumbling');
  await app.publish('in', AFTER);
  const paused = await app.statusOf('tumbling');
  assert.equal([paused.handled, paused.work.waiting], [BEFORE.length, AFTER.length]);
  const config = configOf(4, { tumbling: [...SITE_OPERATORS.tumbling, { use: 'map', options: { type: 'sum' } }] });
  await site.reload(unchecked(null), config);
  await app.resume('tumbling');
  await feed(app, []);
  assert.equal((await resultsOf(app)).tumbling, wanted);
  assert.equal(
    await Array.fromAsync(app.read('tumbling'), ({ type }) => type),
    wanted?.map(() => 'sum'),
  );
  assert.equal([(await app.statusOf('tumbling')).work.waiting, (await app.status()).findings], [0, []]);
});

t(
  'a table that a deploy adds behind an operator with state is partial, and says that only a reprocess helps',
  async () => {
    const dedupe = { use: 'dedupe', options: { by: ['data.n'] } };
    await feed(await deploy(1, { p: [dedupe] }), BEFORE);
    const app = await deploy(1, { p: [dedupe, { use: 'groupBy', options: { by: 'type' } }, { use: 'keep' }] });
    await feed(app, [...BEFORE.slice(0, 1), ...AFTER.slice(1, 2)]);
    const rowsOf = () => Array.fromAsync(app.states('p'), ({ key, partial }) => `${key}${partial ? '?' : ''}`);
    assert.equal(await rowsOf(), ['odd?']);
    assert.match(
      JSON.stringify((await app.status()).findings),
      /lacks-past.*operator dedupe has state.*events reprocess/,
    );
    await app.reprocess('p');
    await app.catchUp('p');
    assert.equal(await rowsOf(), ['even', 'odd']);
  },
);

t('a deploy that begins to gather joins the parts of each open window', async () => {
  const { join: _, lookup: __, ...windows } = SITE_OPERATORS;
  const wanted = await inOnePartition();
  await feed(await deploy(4, windows, { generator: IDLE }), BEFORE);
  const app = await deploy(4, windows);
  await feed(app, AFTER);
  for (const [name, results] of Object.entries(await resultsOf(app))) assert.equal(results, wanted[name], name);
});

t("a deploy is refused if it would have to join the entries of a user's operator", async () => {
  const counting = defineOperator({
    name: 'counting',
    create: () => ({
      apply(event, { state }) {
        state.put('count', Number(state.get('count') ?? 0) + 1);
        return [{ event, topic: null }];
      },
    }),
  });
  await feed(await deploy(4, { p: [counting] }), BEFORE);
  await assert.rejects(
    deploy(4, { p: [counting, ...SITE_OPERATORS.tumbling] }),
    /operator counting has the entry "count" in several/,
  );
});

t('a request gets its reply, with a row from another partition', async () => {
  const handler = ({ data }: { readonly data: unknown }) => ({ reply: data });
  const app = await deploy(4, { p: SITE_OPERATORS.lookup }, { to: undefined, handler });
  await feed(app, SITE_EVENTS.slice(0, 1));
  const reply = await app.request('in', { type: 'odd', partitionkey: 'other', data: { site: 'busy' } });
  assert.equal(reply, { site: 'busy', row: SITE_EVENTS[0]?.data });
});

t('where nothing can merge the partitions, by is refused', async () => {
  const start = (propagator: string, more?: object) => {
    const pipeline = { name: 'p', topic: 'in', operators: SITE_OPERATORS.tumbling, to: 'out', ...more };
    return testTopology(
      unchecked({ propagator: { use: propagator, options: { partitions: 2 } }, pipelines: [pipeline] }),
    );
  };
  await assert.rejects(start('memory'), /one partition, or the propagator log or kafka, because window needs/);
  await assert.rejects(start('log', { generator: { use: 'stdin' } }), /a generator whose key is data.site/);
  await assert.rejects(start('log', { generator: SILENT_ON_KEYS }), /a generator whose key is data.site/);
  await (await deploy(4, {})).publish('in', BEFORE);
  await assert.rejects(
    deploy(undefined, { p: SITE_OPERATORS.tumbling }, { generator: SILENT_ON_KEYS }),
    /all 4 partitions/,
  );
});

t.run();
