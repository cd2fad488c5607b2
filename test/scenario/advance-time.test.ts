/** E533: `advanceTime`, on a virtual clock. */

import { defineOperator, EventClock, eventTimeMs } from 'threadkeeper/plugin';
import { testTopology } from 'threadkeeper/testing';
import { assert, suite } from '../support/suite.ts';
import { countsIn, MINUTE_MS, pastAt, reading, type Topology, windowOf } from '../support/time-topology.ts';

const t = suite('scenario/advance-time');
const SUM = { by: 'type', aggregates: { count: { by: 'sum', of: 'data.count' } } };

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
  await open([counting(windowOf(1, { outOfOrderMs: 60 * MINUTE_MS }), windowOf(60, SUM))]);
  await topology.publish(
    'readings',
    keys(700, (at) => at % 50),
  );
  await topology.advanceTime('counts', pastAt(60));
  assert.equal(countsIn(topology, 'out'), ['window@0=700']);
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
