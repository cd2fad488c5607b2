/** E530: a reprocess with `downstream`, and one from the end beside paused feeders, on a virtual clock. */

import { defineHandler } from 'threadkeeper/plugin';
import { testTopology } from 'threadkeeper/testing';
import { assert, suite } from '../support/suite.ts';
import { crashAfter, type Topology } from '../support/time-topology.ts';

const t = suite('scenario/reprocess-downstream');
const READINGS = [1, 2, 3].map((data) => ({ type: 'reading', partitionkey: 'ada', data }));
const ROUNDS_PATH = '/threadkeeper/reprocessed';

let topology: Topology;
let factor = 1;
let callMs = 0;

t.after.each(async () => {
  [factor, callMs] = [1, 0];
  await topology.close();
});

/** It does not declare where it emits. */
const scale = defineHandler({
  name: 'scale',
  create: (_, { clock }) => ({
    async handle({ data, partitionkey = '' }, { signal }) {
      if (callMs > 0) await clock.wait(callMs, signal);
      return { events: [{ topic: 'scaled', event: { type: 'scaled', partitionkey, data: Number(data) * factor } }] };
    },
  }),
});
const sum = defineHandler({
  name: 'sum',
  state: true,
  create: () => ({ handle: ({ data }, { state = 0 }) => ({ state: Number(state) + Number(data) }) }),
});
const FIRST = { name: 'first', topic: 'readings', handler: { use: scale } };
const copy = (name: string, topic: string, to: string) => ({ name, topic, operators: [{ use: 'map' }], to });
const total = (topic: string, more = {}) => ({ name: 'total', topic, handler: { use: sum }, ...more });
const merging = (...topics: string[]) => ({
  generator: { use: 'merge', options: { inputs: topics.map((topic) => ({ topic })) } },
});

async function open(pipelines: readonly object[], more: object = {}): Promise<void> {
  const propagator = { use: 'log', options: { partitions: 2 } };
  topology = await testTopology({ propagator, topics: { scaled: {}, extras: {} }, pipelines, ...more } as never);
}

t('it takes along the pipelines with state and those before them, whose backlogs hold old results', async () => {
  await open([FIRST, copy('between', 'scaled', 'copies'), total('copies'), copy('leaf', 'scaled', 'archive')]);
  await topology.publish('readings', READINGS.slice(0, 2));
  await topology.pause('between');
  await topology.publish('readings', READINGS.slice(2));
  factor = 10;
  const { downstream, deletes, warnings } = await topology.reprocess('first', { downstream: true });
  await topology.resume('between');
  assert.equal([downstream, deletes.keys], [['between', 'total'], 1]);
  assert.is(await topology.stateOf('total', 'ada'), 60);
  assert.is(topology.events('archive').length, 6);
  assert.not.match(warnings.join('\n'), /keeps its state/);
  assert.match(
    warnings.join('\n'),
    /skips what topic scaled holds.*between is paused|between is paused.*topic scaled/s,
  );
});

t('it is refused until you say what becomes of a later pipeline with state', async () => {
  await open([FIRST, total('scaled')]);
  await topology.publish('readings', READINGS);
  const before = Number(await topology.stateOf('total', 'ada'));
  await assert.rejects(topology.reprocess('first'), /the state of total would count its results twice/);
  assert.is(await topology.stateOf('total', 'ada'), before);
  await topology.reprocess('first', { downstream: false });
  await topology.catchUp('total');
  assert.is(await topology.stateOf('total', 'ada'), 2 * before);
});

t('a later merge skips the old results, and reads its other input again', async () => {
  await open([FIRST, total('merged', merging('scaled', 'extras'))]);
  await topology.publish('readings', READINGS);
  await topology.publish('extras', { type: 'extra', partitionkey: 'ada', data: 100 });
  factor = 10;
  const { reads } = await topology.reprocess('first', { downstream: true });
  await topology.catchUp('total');
  assert.equal(
    reads.map(({ topic }) => topic),
    ['readings', 'extras'],
  );
  assert.is(await topology.stateOf('total', 'ada'), 160);
});

t('after a restart, stored events show where a handler emits', async () => {
  const pipelines = [FIRST, copy('between', 'scaled', 'copies'), total('copies')];
  await open(pipelines);
  await topology.publish('readings', READINGS);
  await topology.close();
  await open(pipelines, { znodes: topology.znodes, clock: topology.clock });
  // The copies have the source of `first`, which does not make it a second writer.
  assert.equal((await topology.reprocess('between', { downstream: true, dryRun: true })).downstream, ['total']);
  factor = 10;
  await topology.reprocess('first', { downstream: true });
  assert.is(await topology.stateOf('total', 'ada'), 60);
});

const REFUSED = {
  'another writer': [
    [total('scaled'), copy('other', 'extras', 'scaled')],
    /pipeline other also writes to topic scaled/,
  ],
  'a generator': [
    [total('scaled', { generator: { use: 'interval', options: { everyMs: 1e9 } } })],
    /generator of total also writes to topic scaled/,
  ],
  'a loop': [
    [
      {
        name: 'back',
        topic: 'scaled',
        operators: [{ use: 'filter', options: { where: { part: 'type', is: 'no' } } }],
        to: 'readings',
      },
      total('readings'),
    ],
    /topic readings has both the events of first and its results/,
  ],
  'a topic in memory': [
    [copy('between', 'scaled', 'brief'), total('brief', { propagator: 'memory' })],
    /needs topic brief on log or kafka/,
  ],
} as const;

for (const [what, [pipelines, reason]] of Object.entries(REFUSED)) {
  t(`it refuses ${what}, and deletes nothing`, async () => {
    await open([FIRST, ...pipelines]);
    await topology.publish('readings', READINGS);
    await assert.rejects(topology.reprocess('first', { downstream: true }), reason);
    assert.equal([await topology.stateOf('total', 'ada'), topology.znodes.text(ROUNDS_PATH)], [6, null]);
  });
}

t('it refuses an input that has lost its first events, unless from is set', async () => {
  const extras = { propagator: { use: 'log', options: { retentionMs: 60_000, segmentMs: 1000 } } };
  await open([FIRST, total('merged', merging('scaled', 'extras'))], { topics: { scaled: {}, extras } });
  await topology.publish('readings', READINGS);
  for (const data of [100, 200]) {
    await topology.advance(3_600_000);
    await topology.publish('extras', { type: 'extra', partitionkey: 'ada', data });
  }
  await assert.rejects(topology.reprocess('first', { downstream: true }), /topic extras no longer has its first/);
  await topology.reprocess('first', { downstream: true, from: 'start' });
  await topology.catchUp('total');
  assert.is(await topology.stateOf('total', 'ada'), 206);
});

t('a crash after any commit leaves all pipelines in the old round, or brings all into the new one', async () => {
  const pipelines = [FIRST, copy('between', 'scaled', 'copies'), total('merged', merging('copies', 'extras'))];
  const totals: unknown[] = [];
  for (let allowed = 0, hasCrashed = true; hasCrashed; allowed += 1) {
    factor = 1;
    await open(pipelines);
    await topology.publish('readings', READINGS);
    await topology.publish('extras', { type: 'extra', partitionkey: 'ada', data: 100 });
    await topology.catchUp('total');
    factor = 10;
    hasCrashed = await crashAfter(topology, allowed, () => topology.reprocess('first', { downstream: true }));
    await open(pipelines, { znodes: topology.znodes, clock: topology.clock });
    await topology.advance(10_000);
    totals.push(await topology.stateOf('total', 'ada'));
    await topology.close();
  }
  assert.ok(totals.length > 10, `${totals.length} commits`);
  assert.equal(totals, [106, ...Array(totals.length - 1).fill(160)]);
});

t('a reprocess from the end waits for the running calls of a paused feeder', async () => {
  await open([FIRST, total('scaled')]);
  callMs = 2000;
  await topology.publish('readings', READINGS.slice(0, 1));
  await topology.pause('first');
  await topology.reprocess('total', { from: 'end' });
  await topology.advance(5000);
  assert.equal([topology.events('scaled').length, await topology.stateOf('total', 'ada')], [1, undefined]);
});

t.run();
