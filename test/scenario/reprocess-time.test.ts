/** E531 and E534: a reprocess that counts late events, and the clock by which any reprocess judges. On a virtual clock. */

import { defineHandler, NonRetryableError } from 'threadkeeper/plugin';
import { testTopology } from 'threadkeeper/testing';
import { propertiesOf } from '../../core/kit/properties.ts';
import { assert, suite } from '../support/suite.ts';
import {
  countsIn,
  crashAfter,
  HOUR_MS,
  MINUTE_MS,
  reading,
  type Topology,
  windowOf,
} from '../support/time-topology.ts';

const t = suite('scenario/reprocess-time');
const MERGE = { topic: 'merged', generator: { use: 'merge', options: { inputs: [{ topic: 'readings' }] } } };
const SOURCES = { 'its topic': {}, 'a merge': MERGE };

let topology: Topology;
t.after.each(() => topology.close());

async function open(pipelines: readonly object[], more: object = {}, partitions = 1): Promise<void> {
  const propagator = { use: 'log', options: { partitions } };
  topology = await testTopology({ propagator, topics: { readings: {} }, pipelines, ...more } as never);
}

const counting = (operators: readonly object[], more = {}) => ({
  name: 'counts',
  topic: 'readings',
  operators,
  to: 'out',
  ...more,
});
const minutesOf = (key: string, ...minutes: number[]) => minutes.map((minute) => reading(key, minute));

async function reprocess(options = {}, pipelines = ['counts']): Promise<void> {
  topology.forget();
  await topology.reprocess(pipelines[0] ?? '', options);
  for (const name of pipelines) await topology.catchUp(name);
}

for (const [source, settings] of Object.entries(SOURCES)) {
  for (const more of [{}, { late: 'stragglers' }, { lateMs: MINUTE_MS }]) {
    t(
      `countLate counts what came late from ${source}, and later events are late again (${Object.keys(more)})`,
      async () => {
        await open([counting([windowOf(10, more)], settings)]);
        await topology.publish('readings', minutesOf('a', 1, 15, 2, 35, 16, 3));
        await topology.catchUp('counts');
        assert.equal(countsIn(topology, 'out'), ['a@0=1', 'a@10=1']);
        await reprocess({ countLate: true });
        assert.equal(countsIn(topology, 'out'), ['a@0=3', 'a@10=2']);
        await topology.publish('readings', minutesOf('a', 4, 45));
        await topology.catchUp('counts');
        assert.equal(countsIn(topology, 'out'), ['a@0=3', 'a@10=2', 'a@30=1']);
        await reprocess();
        assert.equal(countsIn(topology, 'out'), ['a@0=1', 'a@10=1', 'a@30=1']);
      },
    );
  }
}

t('a window after a join counts all unmatched events, although the join emits them in pieces', async () => {
  const sides = { left: { part: 'type', is: 'order' }, right: { part: 'type', is: 'payment' } };
  const join = { use: 'join', options: { ...sides, withinMs: MINUTE_MS, unmatched: 'left' } };
  await open([counting([join, windowOf(1440, { by: 'type' })])]);
  const orders = Array.from({ length: 500 }, (_, at) => reading(`order-${at}`, at, 'order'));
  await topology.publish('readings', [reading('x', 1500, 'order'), reading('x', 1500, 'payment'), ...orders]);
  await reprocess({ countLate: true });
  assert.equal(countsIn(topology, 'out'), ['join@0=500']);
});

t('with countLate, lookup and dedupe get imported events in the order of time, whenever the process ends', async () => {
  const lookup = { use: 'lookup', options: { table: { part: 'type', is: 'price' }, historyMs: MINUTE_MS } };
  const dedupe = { use: 'dedupe', options: { by: ['partitionkey', 'data.row'], withinMs: 5000 * MINUTE_MS } };
  const pipelines = [counting([lookup, dedupe])];
  const price = (minute: number) => ({ ...reading('a', minute, 'price'), data: minute });
  const calls = Array.from({ length: 450 }, (_, minute) => ({ ...reading('a', minute + 0.5), data: { minute } }));
  const outcomes = new Set<string>();
  for (let allowed = 1, hasCrashed = true; hasCrashed; allowed += 1) {
    await open(pipelines);
    await topology.publish('readings', [price(300), ...calls.toReversed(), price(0), price(100)]);
    await topology.catchUp('counts');
    hasCrashed = await crashAfter(topology, allowed, () => reprocess({ countLate: true }));
    await open(pipelines, { znodes: topology.znodes, clock: topology.clock, topics: { readings: {}, out: {} } });
    await topology.advance(10_000);
    const again = [];
    for await (const event of topology.read('out')) if (event.reprocessround !== undefined) again.push(event.data);
    if (again.length > 0) outcomes.add(JSON.stringify(again));
    if (!hasCrashed) assert.equal(await topology.deadLetters('counts'), []);
    await topology.close();
  }
  const expected = [0, 100, 300].map((row) => ({ minute: row, row }));
  assert.equal([...outcomes], [JSON.stringify(expected)]);
});

const TOTALS = {
  name: 'totals',
  topic: 'out',
  operators: [
    { use: 'map', options: { time: 'data.start' } },
    windowOf(30, { late: 'stragglers', aggregates: { count: { by: 'sum', of: 'data.count' } } }),
  ],
  to: 'sums',
};

t('with downstream, countLate lasts through a crash after any commit', async () => {
  const pipelines = [
    { name: 'copy', topic: 'readings', operators: [{ use: 'map' }], to: 'copies' },
    counting([windowOf(10)], { topic: 'copies' }),
    TOTALS,
  ];
  const outcomes: string[] = [];
  for (let allowed = 1, hasCrashed = true; hasCrashed; allowed += 1) {
    await open(pipelines, {}, 2);
    for (const minute of [75, 1, 15, 2, 35, 65])
      await topology.publish('readings', [reading('a', minute), reading('d', minute)]);
    const work = () => reprocess({ downstream: true, countLate: true }, ['copy', 'counts', 'totals']);
    hasCrashed = await crashAfter(topology, allowed, work);
    await open(
      [...pipelines, { name: 'reader', topic: 'sums', operators: [{ use: 'map' }], to: 'all' }],
      { znodes: topology.znodes, clock: topology.clock },
      2,
    );
    await topology.advance(10_000);
    outcomes.push(countsIn(topology, 'all').join(' '));
    await topology.close();
  }
  assert.ok(outcomes.length > 8, `${outcomes.length} commits`);
  assert.equal([...new Set(outcomes)], ['a@0=3 a@30=1 d@0=3 d@30=1']);
});

t('catchUp refuses while a pause keeps the late events from being counted, and the log says so', async () => {
  await open([counting([windowOf(10)]), TOTALS]);
  await topology.publish('readings', minutesOf('a', 15, 1));
  await topology.pause('counts');
  await topology.reprocess('counts', { countLate: true, downstream: true });
  await assert.rejects(topology.catchUp('totals'), /pipeline counts is paused/);
  assert.match(topology.lines.join('\n'), /counts: its reprocess waits: pipeline counts is paused/);
  await topology.resume('counts');
  await topology.catchUp('totals');
  assert.equal(countsIn(topology, 'out'), ['a@0=1']);
});

t('with countLate, a join takes more events of a key than perKeyMax, and status says what holds it', async () => {
  const sides = { left: { part: 'type', is: 'order' }, right: { part: 'type', is: 'payment' } };
  const join = { use: 'join', options: { ...sides, withinMs: MINUTE_MS, perKeyMax: 5 } };
  const slow = defineHandler({
    name: 'slow',
    create: (_, { clock }) => ({ handle: (_event, { signal }) => clock.wait(5000, signal) }),
    flow: () => ({ outputs: [{ topic: 'readings', option: 'to', gets: 'some' }] }),
  });
  await open([counting([join]), { name: 'slow', topic: 'raw', handler: { use: slow } }]);
  const minutes = Array.from({ length: 50 }, (_, at) => at * 10);
  await topology.publish(
    'readings',
    ['order', 'payment'].flatMap((type) => minutes.map((minute) => reading('a', minute, type))),
  );
  await topology.publish('raw', reading('a', 0));
  topology.forget();
  await topology.reprocess('counts', { countLate: true });
  assert.match((await topology.statusOf('counts')).held?.[0]?.cause ?? '', /a reprocess counts late events/);
  await topology.catchUp('counts');
  assert.equal([topology.events('out').length, (await topology.statusOf('counts')).held], [50, undefined]);
});

t('a second reprocess replaces one that has not counted its events yet', async () => {
  await open([counting([windowOf(10)])]);
  await topology.publish('readings', minutesOf('a', 1, 15, 2));
  await topology.pause('counts');
  await topology.reprocess('counts', { countLate: true });
  await topology.reprocess('counts');
  topology.forget();
  await topology.resume('counts');
  await topology.catchUp('counts');
  assert.equal(countsIn(topology, 'out'), ['a@0=1']);
});

t('a redrive says that a closed window discards its event, and that advice counts it', async () => {
  let isFixed = false;
  const relay = defineHandler({
    name: 'relay',
    create: () => ({
      handle({ type, time }) {
        if (type === 'hard' && !isFixed) throw new NonRetryableError('a bug');
        return { events: [{ topic: 'readings', event: { type, partitionkey: 'a', time: String(time) } }] };
      },
    }),
  });
  await open([{ name: 'relay', topic: 'raw', handler: { use: relay } }, counting([windowOf(10)])]);
  await topology.publish('raw', [reading('a', 1), reading('a', 2, 'hard'), reading('a', 15)]);
  await topology.catchUp('counts');
  isFixed = true;
  await topology.redrive('relay');
  assert.match(topology.lines.join('\n'), /reprocess counts --count-late/);
  await reprocess({ countLate: true });
  assert.equal(countsIn(topology, 'out'), ['a@0=2']);
});

const present = (partitionkey: string, aheadMs = 0, more = {}) => ({
  type: 'reading',
  partitionkey,
  time: new Date(topology.clock.now() + aheadMs).toISOString(),
  ...more,
});
const results = () =>
  topology.events('out').map(({ event }) => `${propertiesOf(event.data).key}=${propertiesOf(event.data).count}`);

for (const [source, settings] of Object.entries(SOURCES)) {
  t(`an event from a wrong clock stays too early, from ${source}`, async () => {
    await open([counting([windowOf(1, { aheadMs: MINUTE_MS })], settings)]);
    await topology.publish('readings', [present('a'), present('wrong', 5 * HOUR_MS), present('a')]);
    await topology.advance(MINUTE_MS);
    await topology.publish('readings', present('b'));
    await topology.catchUp('counts');
    assert.equal(results(), ['a=2']);
    topology.clock.set(topology.clock.now() + 6 * HOUR_MS);
    await reprocess();
    assert.equal(results(), ['a=2']);
  });

  t(`the silence after the last event closes the same windows again, from ${source}`, async () => {
    await open([counting([windowOf(10, { idleMs: MINUTE_MS })], settings)]);
    await topology.publish('readings', present('a'));
    await topology.advance(11 * MINUTE_MS);
    await topology.publish('readings', present('b'));
    await topology.advance(11 * MINUTE_MS);
    assert.equal(results(), ['a=1', 'b=1']);
    await reprocess();
    await topology.advance(MINUTE_MS + 3000);
    assert.equal(results(), ['a=1', 'b=1']);
  });

  t(`events that a producer has buffered while the app was down count again, from ${source}`, async () => {
    const pipelines = [counting([windowOf(10, { idleMs: MINUTE_MS })], settings)];
    await open(pipelines);
    const [first, second] = [present('a'), present('a')];
    await topology.publish('readings', present('a'));
    const restart = async (): Promise<void> => {
      const { znodes, clock } = topology;
      await topology.close();
      clock.set(clock.now() + HOUR_MS);
      await open(pipelines, { znodes, clock });
    };
    await restart();
    await topology.publish('readings', first);
    await restart();
    await reprocess();
    await topology.advance(3000);
    await topology.publish('readings', [second, present('b')]);
    await topology.catchUp('counts');
    assert.equal(results(), ['a=3']);
  });
}

t('a gap between the events of a paused feeder is no silence', async () => {
  const copy = { name: 'copy', topic: 'raw', operators: [{ use: 'map' }], to: 'readings' };
  await open([copy, counting([windowOf(10, { idleMs: MINUTE_MS })])]);
  await topology.pause('counts');
  await topology.publish('raw', present('a'));
  await topology.pause('copy');
  await topology.publish('raw', [present('a'), present('b', 10 * MINUTE_MS)]);
  await topology.advance(11 * MINUTE_MS);
  await topology.resume('copy');
  await topology.resume('counts');
  await reprocess();
  assert.equal(results(), ['a=2']);
});

t('a delayed event counts from its notbefore', async () => {
  await open([counting([windowOf(1, { aheadMs: MINUTE_MS })])]);
  const notbefore = new Date(topology.clock.now() + 5 * MINUTE_MS).toISOString();
  await topology.publish('readings', [present('a'), present('b', 5 * MINUTE_MS, { notbefore })]);
  await topology.advance(7 * MINUTE_MS);
  await topology.publish('readings', present('c'));
  assert.equal(results(), ['a=1', 'b=1']);
  await reprocess();
  assert.equal(results(), ['a=1', 'b=1']);
});

t.run();
