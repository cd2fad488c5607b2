/** E533: `advanceTime`, on a virtual clock. */

import { defineHandler, defineOperator, EventClock, eventTimeMs } from 'threadkeeper/plugin';
import { testTopology } from 'threadkeeper/testing';
import { assert, suite } from '../support/suite.ts';
import { countsIn, crashAfter, MINUTE_MS, pastAt, reading, type Topology, windowOf } from '../support/time-topology.ts';

const t = suite('scenario/advance-time');
const SUM = { by: 'type', aggregates: { count: { by: 'sum', of: 'data.count' } } };
/** A window's result has the time of its end, which is in the next window. */
const AT_START = { use: 'map', options: { time: 'data.start' } };

let topology: Topology;
t.after.each(() => topology.close());

const counting = (...operators: object[]) => ({ name: 'counts', topic: 'readings', operators, to: 'out' });
const keys = (length: number, minute: (at: number) => number) =>
  Array.from({ length }, (_, at) => reading(`key-${at}`, minute(at)));

async function open(pipelines: readonly object[], { use = 'log', partitions = 1, ...more } = {}): Promise<void> {
  topology = await testTopology({ propagator: { use, options: { partitions } }, pipelines, ...more } as never);
}

for (const use of ['memory', 'log']) {
  t(
    `it closes the windows up to its time, and earlier events are late, also in an empty partition (${use})`,
    async () => {
      await open([counting(windowOf(10, { outOfOrderMs: 60 * MINUTE_MS }))], { use, partitions: 4 });
      await topology.publish('readings', [reading('a', 1), reading('a', 15), reading('a', 25)]);
      await topology.advanceTime('counts', pastAt(20));
      assert.equal(countsIn(topology, 'out'), ['a@0=1', 'a@10=1']);
      await topology.publish('readings', [...keys(20, () => 5), reading('a', 21)]);
      await topology.advanceTime('counts', new Date(pastAt(30)));
      await topology.advanceTime('counts', Date.parse(pastAt(0)));
      assert.equal(countsIn(topology, 'out'), ['a@0=1', 'a@10=1', 'a@20=2']);
    },
  );
}

t('a window after a window gets all its results first', async () => {
  await open([counting(windowOf(1, { outOfOrderMs: 60 * MINUTE_MS }), AT_START, windowOf(60, SUM))]);
  await topology.publish(
    'readings',
    keys(700, (at) => at % 50),
  );
  await topology.advanceTime('counts', pastAt(60));
  assert.equal(countsIn(topology, 'out'), ['window@0=700']);
});

t('a window after a join waits for the events that the join still holds', async () => {
  const sides = { left: { part: 'type', is: 'reading' }, right: { part: 'type', is: 'payment' } };
  await open([
    counting(
      { use: 'join', options: { ...sides, withinMs: 10 * MINUTE_MS, unmatched: 'left' } },
      windowOf(10, { by: 'type' }),
    ),
  ]);
  await topology.publish('readings', [reading('a', 1), reading('b', 8)]);
  await topology.advanceTime('counts', pastAt(15));
  assert.equal(countsIn(topology, 'out'), []);
  await topology.advanceTime('counts', pastAt(30));
  assert.equal(countsIn(topology, 'out'), ['join@0=2']);
});

const TWO_STEPS = [
  counting(windowOf(1, { outOfOrderMs: 60 * MINUTE_MS }), AT_START),
  { name: 'totals', topic: 'out', operators: [windowOf(10, SUM)], to: 'sums' },
];
const topics = { out: { partitions: 1 } };

t('no result is late in a later pipeline, and a start completes it after a crash at any commit', async () => {
  const outcomes: string[] = [];
  for (let allowed = 1, hasCrashed = true; hasCrashed; allowed += 1) {
    await open(TWO_STEPS, { partitions: 2, topics } as never);
    await topology.publish(
      'readings',
      keys(900, (at) => at % 30),
    );
    hasCrashed = await crashAfter(topology, allowed, () => topology.advanceTime('counts', pastAt(60)));
    const reader = { name: 'reader', topic: 'sums', operators: [{ use: 'map' }], to: 'all' };
    await open([...TWO_STEPS, reader], {
      partitions: 2,
      topics,
      znodes: topology.znodes,
      clock: topology.clock,
    } as never);
    await topology.advance(5000);
    await topology.advanceTime('totals', pastAt(60));
    outcomes.push(countsIn(topology, 'all').join(' '));
    await topology.close();
  }
  assert.ok(outcomes.length > 3, `${outcomes.length} commits`);
  assert.equal([...new Set(outcomes)], ['window@0=300 window@10=300 window@20=300']);
});

t('it waits for the events that a feeder has yet to pass on, unless that is paused', async () => {
  const slow = defineHandler({
    name: 'slow',
    create: (_, { clock }) => ({
      async handle({ time }, { signal }) {
        await clock.wait(1000, signal);
        return { events: [{ topic: 'readings', event: { type: 'reading', partitionkey: 'a', time: String(time) } }] };
      },
    }),
  });
  await open([{ name: 'slow', topic: 'raw', handler: { use: slow } }, counting(windowOf(10))]);
  await topology.publish('raw', [reading('a', 1), reading('a', 2), reading('a', 3)]);
  await topology.advance(1000);
  await topology.advanceTime('counts', pastAt(10));
  assert.equal(countsIn(topology, 'out'), ['a@0=3']);
  await topology.pause('slow');
  await topology.publish('raw', reading('a', 11));
  await topology.advanceTime('counts', pastAt(20));
  assert.match(
    topology.lines.join('\n'),
    /pipeline slow is paused, so the events that it has yet to pass on may be late/,
  );
});

t("it moves the EventClock of a user's operator, and reports a tick that fails", async () => {
  let isBroken = false;
  const alarm = defineOperator({
    name: 'alarm',
    create() {
      const clock = new EventClock({ outOfOrderMs: 0, idleMs: null, aheadMs: 0, onRestart() {} });
      return {
        apply(event, { state, nowMs }) {
          clock.observe(state, eventTimeMs(event, nowMs), nowMs);
          state.put('due', eventTimeMs(event, nowMs) + MINUTE_MS);
          return [];
        },
        tick(scope) {
          if (isBroken) throw new Error('a bug');
          if (clock.atTick(scope) < Number(scope.state.get('due') ?? Infinity)) return [];
          scope.state.delete('due');
          return [{ event: { type: 'alarm' }, topic: null }];
        },
      };
    },
  });
  await open([counting({ use: alarm })]);
  await topology.publish('readings', reading('a', 1));
  isBroken = true;
  await assert.rejects(topology.advanceTime('counts', pastAt(2)), /continues by itself.*a bug/);
  isBroken = false;
  await topology.advance(3000);
  assert.is(topology.events('out').length, 1);
});

t('a reprocess forgets it', async () => {
  await open([counting(windowOf(10))]);
  await topology.advanceTime('counts', pastAt(100));
  await topology.publish('readings', [reading('a', 1), reading('a', 15)]);
  assert.equal(countsIn(topology, 'out'), []);
  await topology.reprocess('counts');
  await topology.advance(3000);
  assert.equal(countsIn(topology, 'out'), ['a@0=1']);
});

t('it refuses a pause, a pipeline without time and wrong arguments, and closes nothing then', async () => {
  await open([counting(windowOf(10)), { name: 'copy', topic: 'out', operators: [{ use: 'map' }], to: 'copies' }]);
  await topology.publish('readings', reading('a', 1));
  await assert.rejects(topology.advanceTime('copy', pastAt(20)), /no operator that acts on time/);
  await assert.rejects(topology.advanceTime('missing', pastAt(20)), /no pipeline missing/);
  for (const time of ['soon', Infinity, new Date(Number.NaN), null])
    await assert.rejects(topology.advanceTime('counts', time as never), /time: expected/);
  await topology.pause('counts');
  await assert.rejects(topology.advanceTime('counts', pastAt(20)), /is paused/);
  await topology.resume('counts');
  await topology.advance(3000);
  assert.equal(countsIn(topology, 'out'), []);
});

t.run();
