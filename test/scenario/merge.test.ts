/** The order of `merge`, what it waits for and what waits for it, and what a source that is down does to `idleMs`. */

import type { EventInit } from '../../core/events/envelope/envelope.ts';
import { EventClock } from '../../core/events/operators/event-clock.ts';
import { defineGenerator, defineOperator, definePlugin } from '../../core/hooks/define.ts';
import { loadConfig } from '../../runtime/app/config/load.ts';
import { start } from '../../runtime/app/index.ts';
import { findingsOfPipeline } from '../../runtime/app/services/health/pipeline-findings.ts';
import { type TestTopology, testTopology } from '../../runtime/app/testing.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/merge');
const ends: (() => unknown)[] = [];
t.after.each(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

const merging = (...inputs: object[]) => ({
  name: 'm',
  topic: 'out',
  generator: { use: 'merge', options: { inputs } },
});
const MERGE = merging({ topic: 'a' }, { topic: 'b' });
const FEEDER = {
  name: 'feeder',
  topic: 'raw',
  operators: [{ use: 'filter', options: { where: { part: 'data', isNot: 'noise' } } }],
  to: 'a',
};
const BASE = { propagator: 'log', topics: { a: {}, b: {} } };

function at(second: number, data: unknown = second, partitionkey = 'k') {
  return { type: 't', time: new Date(Date.UTC(2020, 0, 1) + second * 1000).toISOString(), data, partitionkey };
}

async function open(pipelines: readonly object[], more: object = {}): Promise<TestTopology> {
  const topology = await testTopology({ ...BASE, pipelines, ...more });
  ends.push(() => topology.close());
  return topology;
}

const times = (length: number, event: EventInit) => Array.from({ length }, () => event);
const dataIn = (topology: TestTopology, topic = 'out') => topology.events(topic).map(({ event }) => event.data);
const findings = async (topology: TestTopology, name: string) =>
  findingsOfPipeline(await topology.statusOf(name))
    .map(({ code, detail }) => `${code}: ${detail}`)
    .join();
const errorOf = (work: Promise<unknown>) => work.then(() => 'no error', String);

/** A broker that keeps its messages while it is down, and delivers them one by one. */
function broker(acknowledges = true) {
  const state = { isDown: false, messages: [] as EventInit[] };
  const use = defineGenerator({
    name: 'broker',
    acknowledges,
    restart: true,
    async *generate(_, { clock, signal }) {
      while (!state.isDown) {
        await clock.wait(200, signal);
        if (!state.isDown) yield* state.messages.splice(0, 1);
      }
      throw new Error('the broker is down');
    },
  });
  return Object.assign(state, { pipeline: { name: 'ingest', topic: 'raw', generator: { use } } });
}

t('events go by time, then by input, and a partition keeps its order, also behind a wrong clock', async () => {
  const topology = await open([MERGE]);
  await topology.pause('m');
  await topology.publish('b', [at(1, 'b1'), at(3), at(6)]);
  await topology.publish('a', [at(1, 'a1'), at(4), at(2), at(3e9, 'future'), at(5)]);
  assert.match(await errorOf(topology.catchUp('m')), 'is paused, and has events left');
  await topology.resume('m');
  await topology.catchUp('m');
  assert.equal(dataIn(topology), ['a1', 'b1', 3, 4, 2, 'future', 5, 6]);
});

t('an event without the new key loses its old one, and the log says so once', async () => {
  const topology = await open([merging({ topic: 'a', key: 'data.user' })]);
  await topology.publish('a', [at(1, { user: 7 }), at(2), at(3)]);
  assert.equal(
    topology.events('out').map(({ event }) => event.partitionkey),
    ['7', undefined, undefined],
  );
  assert.is(topology.lines.filter((line) => line.includes('has no data.user')).length, 1);
});

for (const propagator of ['log', 'memory']) {
  t(`it waits for a paused feeder on ${propagator} until that has passed or caught up, and says so`, async () => {
    const topology = await open([{ ...FEEDER, propagator }, MERGE]);
    await topology.pause('m');
    await topology.publish('raw', at(2));
    await topology.pause('feeder');
    await topology.publish('raw', [at(3), at(4, 'noise')]);
    await topology.publish('b', [at(1), at(5)]);
    await topology.resume('m');
    await topology.advance(65_000);
    assert.equal(dataIn(topology), [1, 2]);
    assert.match(await findings(topology, 'm'), /input-waits: its merge has waited .* feeder is paused/);
    assert.is(topology.lines.filter((line) => line.includes('its merge has waited')).length, 1);
    await topology.resume('feeder');
    await topology.advance(0);
    assert.equal([dataIn(topology), await findings(topology, 'm')], [[1, 2, 3, 5], '']);
  });
}

t('it does not wait for a parked or delayed event, or for a pipeline that it feeds', async () => {
  const use = ({ data }: EventInit) => {
    if (data === 'poison') throw new Error('poison');
    return { events: [{ topic: 'a', event: at(Number(data)) }] };
  };
  const feeder = { name: 'feeder', topic: 'raw', handler: { use, retry: { attempts: 1 }, onPoison: 'park' } };
  const topology = await open([feeder, MERGE, { ...FEEDER, name: 'loop', topic: 'out' }]);
  await topology.pause('loop');
  await topology.publish('raw', [at(1), at(2, 'poison'), at(3)]);
  for (const ms of [500, 3_600_000])
    await topology.publish('raw', {
      ...at(4, 4, 'other'),
      notbefore: new Date(topology.clock.now() + ms).toISOString(),
    });
  await topology.publish('b', at(9));
  assert.equal(dataIn(topology), [1, 9]);
});

t('after a restart, it repeats nothing, and still waits for a handler that does not declare its output', async () => {
  const feeder = {
    name: 'feeder',
    topic: 'raw',
    handler: ({ data }: EventInit) => ({ events: [{ topic: 'a', event: at(Number(data)) }] }),
  };
  const before = await open([feeder, MERGE]);
  await before.publish('raw', at(1));
  assert.match(before.lines.join(), 'its flow does not declare that it emits to a');
  await before.pause('feeder');
  await before.close();
  const after = await open([feeder, MERGE], { znodes: before.znodes });
  await after.publish('raw', at(2));
  await after.publish('b', at(3));
  await after.resume('feeder');
  await after.advance(0);
  assert.equal(dataIn(after), [2, 3]);
});

t('it waits for a source that is down, and then for the events that the source has missed', async () => {
  const source = broker();
  const topology = await open([source.pipeline, FEEDER, MERGE]);
  source.isDown = true;
  await topology.advance(5000);
  source.messages.push(at(1), at(2), at(4));
  await topology.publish('b', [at(3), at(5)]);
  await topology.advance(65_000);
  assert.match(await findings(topology, 'm'), 'the generator of ingest is failing');
  source.isDown = false;
  await topology.advance(35_000);
  assert.equal(dataIn(topology), [1, 2, 3, 4, 5]);
});

const WINDOW = {
  name: 'w',
  topic: 'a',
  operators: [
    { use: 'window', options: { tumbling: { sizeMs: 10_000 }, idleMs: 2000 } },
    { use: 'map', options: { data: { count: 'data.count' } } },
  ],
  to: 'counts',
};

for (const [outage, acknowledges, count] of [
  ['fails', true, 2],
  ['is paused', true, 2],
  ['fails', false, 1],
] as const) {
  t(
    `idleMs ${acknowledges ? 'waits for' : 'ignores'} a source that ${outage}, with acknowledges: ${acknowledges}`,
    async () => {
      const source = broker(acknowledges);
      const topology = await open([source.pipeline, FEEDER, WINDOW]);
      source.messages.push(at(1));
      await topology.advance(500);
      if (outage === 'fails') source.isDown = true;
      else await topology.pause('ingest');
      source.messages.push(at(2));
      await topology.advance(65_000);
      assert.is((await findings(topology, 'w')).includes('input-waits: idleMs has waited'), acknowledges);
      assert.is((await topology.statusOf('w')).eventTime?.[0]?.heldBy, acknowledges ? 'source' : null);
      source.isDown = false;
      await topology.resume('ingest');
      await topology.advance(45_000);
      assert.equal(dataIn(topology, 'counts'), [{ count }]);
      assert.not.match(await findings(topology, 'w'), 'input-waits');
    },
  );
}

t("while a source is down, runningMs grows, but an operator's EventClock does not count idle time", async () => {
  const source = broker();
  const seen = { runningMs: 0, watermarkMs: 0 };
  const clock = new EventClock({ outOfOrderMs: 0, idleMs: 2000, aheadMs: 0, onRestart() {} });
  const use = defineOperator({
    name: 'alarm',
    create: () => ({
      apply(_, { state, nowMs }) {
        clock.observe(state, 0, nowMs);
        return [];
      },
      tick({ state, nowMs, runningMs }) {
        Object.assign(seen, { runningMs, watermarkMs: clock.atTick({ state, nowMs, runningMs }) });
        return [];
      },
    }),
  });
  const topology = await open([{ ...source.pipeline, operators: [{ use }], to: 'a' }]);
  source.messages.push(at(1));
  await topology.advance(500);
  source.isDown = true;
  await topology.advance(19_500);
  assert.equal(seen, { runningMs: 20_000, watermarkMs: 0 });
  source.isDown = false;
  await topology.advance(45_000);
  assert.ok(seen.watermarkMs > 60_000);
});

const PATIENT_WINDOW = { use: 'window', options: { tumbling: { sizeMs: 1000 }, idleMs: 20_000 } };
const PATIENT_MERGES = {
  "its operators' idleMs": { ...MERGE, operators: [PATIENT_WINDOW], to: 'counts' },
  'its own idleMs': { ...MERGE, generator: { use: 'merge', options: { ...MERGE.generator.options, idleMs: 20_000 } } },
};

for (const [setting, merge] of Object.entries(PATIENT_MERGES)) {
  t(`it waits for a source that has come back, until that is silent for ${setting}`, async () => {
    const source = broker();
    const topology = await open([source.pipeline, FEEDER, merge]);
    await topology.pause('ingest');
    await topology.publish('b', at(2));
    await topology.advance(25_000);
    await topology.resume('ingest');
    await topology.advance(18_000);
    source.messages.push(at(1));
    await topology.advance(22_000);
    assert.equal(dataIn(topology), [1, 2]);
  });
}

t('the topic of a merge that waits is not idle', async () => {
  const topology = await open([FEEDER, MERGE, { ...WINDOW, topic: 'out' }]);
  await topology.publish('b', at(1));
  await topology.pause('feeder');
  await topology.publish('raw', at(2));
  await topology.publish('b', at(3));
  await topology.advance(30_000);
  await topology.resume('feeder');
  await topology.advance(30_000);
  assert.equal(dataIn(topology, 'counts'), [{ count: 3 }]);
});

t('an erase covers the inputs, and what the merge has read ahead', async () => {
  const topology = await open([FEEDER, MERGE]);
  await topology.pause('feeder');
  await topology.publish('raw', at(1));
  await topology.publish('b', [at(2, 2, 'ada'), at(3)]);
  await topology.erase('ada', { pipelines: ['m'] });
  await topology.resume('feeder');
  await topology.advance(0);
  assert.equal(dataIn(topology), [1, 3]);
});

t('a start refuses settings that could lose or repeat an event', async () => {
  const refused: readonly (readonly [readonly object[], string])[] = [
    [[{ ...MERGE, propagator: 'memory' }], 'log or kafka, because merge'],
    [[{ ...MERGE, overflow: 'drop-oldest' }], 'wait, because merge'],
    [[merging({ topic: 'raw' }), { ...FEEDER, propagator: 'memory' }], 'a topic on log or kafka'],
    [[merging({ topic: 'out' })], 'another topic'],
    [[merging({ topic: 'typo' })], 'listed in topics'],
    [[merging({ topic: 'a' }, { topic: 'a' })], 'only once'],
    [[merging()], 'at least one'],
  ];
  for (const [pipelines, text] of refused) assert.match(await errorOf(open(pipelines)), text);
});

t("a user's own generator called merge is left alone", async () => {
  const own = defineGenerator({
    name: 'merge',
    async *generate() {
      yield at(1);
    },
  });
  const topology = await open([{ name: 'm', topic: 'out', propagator: 'memory', generator: 'merge' }], {
    plugins: [own],
  });
  await topology.advance(0);
  assert.equal(dataIn(topology), [1]);
});

t('without merge, lookup counts the events that miss their rows, and names the remedy once', async () => {
  const lookup = { use: 'lookup', options: { table: { part: 'data', is: 'row' }, missing: 'drop' } };
  const topology = await open([{ ...WINDOW, operators: [lookup] }]);
  const warnings = () => topology.lines.filter((line) => line.includes('together with merge')).length;
  await topology.publish('a', [at(1), at(2, 'row'), at(3)]);
  assert.is(warnings(), 0);
  for (const key of ['x', 'y']) await topology.publish('a', [at(5, 5, key), at(4, 'row', key)]);
  assert.equal([warnings(), (await topology.statusOf('w')).withoutRow], [1, 3]);
});

t(
  'without merge, late events get the finding discards while they are more than a hundredth of the recent ones',
  async () => {
    const topology = await open([WINDOW]);
    await topology.publish('a', [...times(990, at(100)), ...times(10, at(1))]);
    assert.match(await findings(topology, 'w'), /^dead-letters: its steps have set 10 values aside/);
    await topology.publish('a', at(2));
    assert.match(
      await findings(topology, 'w'),
      'discards: operator window has discarded 11 of 1001 recent events (late): event',
    );
    await topology.advance(600_000);
    assert.match(await findings(topology, 'w'), /^dead-letters: its steps have set 11 values aside/);
  },
);

t('events for a late topic are no finding, but those for a discarded topic are', async () => {
  const windowWith = (name: string, topics: object) => ({
    ...WINDOW,
    name,
    operators: [{ use: 'window', options: { tumbling: { sizeMs: 10_000 }, aheadMs: 3_600_000, ...topics } }],
  });
  const topology = await open([windowWith('late', { late: 'b' }), windowWith('discarded', { discarded: 'b' })]);
  await topology.publish('a', [at(100), ...times(10, at(1))]);
  assert.equal([await findings(topology, 'late'), (await topology.statusOf('late')).discarded], ['', { late: 10 }]);
  assert.match(await findings(topology, 'discarded'), 'discarded 10 of 11 recent events (late)');
  await topology.publish('a', at(1e10));
  assert.match(await findings(topology, 'late'), 'discarded 1 of 12 recent events (too-early)');
});

t("an operator's share of discards counts only the events that reach it", async () => {
  const topology = await open([{ ...WINDOW, operators: [...FEEDER.operators, ...WINDOW.operators] }]);
  await topology.publish('a', [...times(2000, at(100, 'noise')), at(100), ...times(10, at(1))]);
  assert.match(await findings(topology, 'w'), 'operator window has discarded 10 of 11 recent events');
});

const ensemble = { replicas: 1, clientPort: 0, inMemory: true };

t('a reload adds a merge together with its feeder, and renames it', async () => {
  const config = { ...BASE, ensemble, topics: { a: {}, b: {}, raw: {}, out: {} } };
  const runtime = await start({ config, log: () => {} });
  ends.push(() => runtime.close());
  const reload = async (...pipelines: object[]) =>
    runtime.pipelines.reload({
      wanted: (await loadConfig({ inline: { ...config, pipelines }, env: {}, cwd: process.cwd() })).config,
    });
  const seen: unknown[] = [];
  runtime.pipelines.events('out').subscribe(({ data }) => seen.push(data));
  await runtime.publish('raw', at(1));
  await runtime.publish('b', at(2));
  await reload(MERGE, { ...FEEDER, name: 'z' });
  await runtime.catchUp('m');
  await reload({ ...MERGE, name: 'n', formerly: 'm' }, { ...FEEDER, name: 'z' });
  await runtime.publish('b', at(3));
  await eventually(() => seen.length >= 3);
  assert.equal(seen, [1, 2, 3]);
});

t('unmerged events count as lag, and keepHandledMs removes them only once they are merged', async () => {
  const propagator = { use: 'log', options: { keepHandledMs: 1 } };
  const reader = { name: 'reader', topic: 'a', handler: () => {} };
  const runtime = await start({ config: { ...BASE, ensemble, propagator, pipelines: [reader, MERGE] }, log: () => {} });
  ends.push(() => runtime.close());
  const partition = (await (await runtime.eventLog()).openTopic('a')).partition(0);
  await runtime.publish('a', at(1));
  await runtime.catchUp('m');
  await runtime.pause('m');
  await runtime.publish('a', [at(2), at(3)]);
  await runtime.catchUp('reader');
  await eventually(() => partition.start > 0);
  assert.is(partition.start, 1);
  await eventually(async () => (await runtime.pipelines.lag('m')) === 2);
  await runtime.resume('m');
  await eventually(() => partition.start === 3);
  await eventually(async () => (await runtime.pipelines.lag('m')) === 0);
});

t('a hook generated gets at most 1,024 events, because all of them fail if it throws', async () => {
  const sizes: number[] = [];
  const plugin = definePlugin({
    name: 'sizes',
    apply({ hooks }) {
      hooks.generated.tap((events) => {
        sizes.push(events.length);
        return events;
      });
    },
  });
  const topology = await open([merging({ topic: 'a' })], { plugins: [plugin] });
  await topology.pause('m');
  await topology.publish('a', times(3000, at(0)));
  await topology.resume('m');
  await topology.advance(100);
  assert.equal([Math.max(...sizes), dataIn(topology).length], [1024, 3000]);
});

t.run();
