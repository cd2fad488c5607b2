import {
  isExpendable,
  PulseMonitor,
  type ReplicaHealth,
} from '../../../../../runtime/ensemble/replica/pulse-monitor.ts';
import { eventually } from '../../../../support/eventually.ts';
import { assert, suite } from '../../../../support/suite.ts';

const pulses = suite('replica/pulse-monitor');

pulses('reports a thread without a pulse once, and no other thread', async () => {
  const hanging: number[] = [];
  const monitor = new PulseMonitor({ count: 2, timeoutMs: 80, onHanging: (index) => hanging.push(index) });
  monitor.watch(0);
  monitor.watch(1);
  const alive = setInterval(() => Atomics.add(monitor.pulses, 1, 1), 2);
  await eventually(() => hanging.length > 0);
  const before = Atomics.load(monitor.pulses, 1);
  // Wait for many more pulses, to see that the hanging thread is not reported again.
  await eventually(() => Atomics.load(monitor.pulses, 1) > before + 100);
  clearInterval(alive);
  monitor.close();
  assert.equal(hanging, [0]);
});

pulses('ignores threads that are not watched, or no longer watched', async () => {
  const hanging: number[] = [];
  const monitor = new PulseMonitor({ count: 3, timeoutMs: 40, onHanging: (index) => hanging.push(index) });
  monitor.watch(0);
  monitor.watch(1);
  monitor.forget(1);
  await eventually(() => hanging.includes(0));
  monitor.close();
  assert.equal(hanging, [0]);
});

pulses('only effective time counts towards the timeout', async () => {
  const hanging: number[] = [];
  const measure = (thread: number) => (passedMs: number) => (thread === 1 ? passedMs : 0);
  const monitor = new PulseMonitor({ count: 2, timeoutMs: 40, measure, onHanging: (index) => hanging.push(index) });
  monitor.watch(0, 2);
  monitor.watch(1, 1);
  await eventually(() => hanging.length > 0);
  // Wait for another timeout of the other thread.
  monitor.watch(1, 1);
  await eventually(() => hanging.length > 1);
  assert.equal([hanging, monitor.pulseOf(0)], [[1, 1], 'stopped']);
  monitor.close();
});

pulses('a hanging thread is reported only once mayEnd allows it', async () => {
  const askedAtReports: number[] = [];
  let asked = 0;
  const monitor = new PulseMonitor({
    count: 1,
    timeoutMs: 40,
    measure: () => (passedMs) => passedMs,
    mayEnd: () => ++asked > 5,
    onHanging: () => askedAtReports.push(asked),
  });
  monitor.watch(0);
  await eventually(() => askedAtReports.length > 0);
  monitor.close();
  assert.equal([askedAtReports, asked], [[6], 6]);
});

pulses('a thread that has announced a long task needs no pulse until it is done', async () => {
  const hanging: number[] = [];
  const measure = () => (passedMs: number) => passedMs;
  const monitor = new PulseMonitor({ count: 2, timeoutMs: 40, measure, onHanging: (index) => hanging.push(index) });
  Atomics.store(monitor.pulses, 0, -1);
  monitor.watch(0);
  monitor.watch(1);
  await eventually(() => hanging.length > 0);
  assert.equal([hanging, monitor.pulseOf(0)], [[1], 'beating']);
  Atomics.add(monitor.pulses, 0, 1);
  await eventually(() => hanging.length > 1);
  monitor.close();
  assert.equal(hanging, [1, 0]);
});

pulses.run();

const expendable = suite('replica/pulse-monitor: isExpendable');

const STATES = ['serving', 'hanging', 'absent'] as const;
const HANGING = health('hanging');

function health(state: ReplicaHealth['state'], other: Partial<ReplicaHealth> = {}): ReplicaHealth {
  return { isVoter: true, isOnDisk: true, state, ...other };
}

/** All combinations of states of that many replicas. */
function* combinations(count: number): Iterable<ReplicaHealth[]> {
  if (count === 0) return yield [];
  for (const rest of combinations(count - 1)) for (const state of STATES) yield [health(state), ...rest];
}

expendable(
  'with 2 to 5 replicas, a hanging one can end only while a majority is serving and no other one is absent',
  () => {
    let ended = 0;
    for (const count of [1, 2, 3, 4]) {
      for (const others of combinations(count)) {
        const serving = others.filter(({ state }) => state === 'serving').length;
        const isExpected = serving * 2 > count + 1 && !others.some(({ state }) => state === 'absent');
        assert.is(isExpendable(HANGING, others), isExpected, others.map(({ state }) => state).join(' '));
        if (isExpected) ended += 1;
      }
    }
    // With 3 or 4 replicas all others must be serving. With 5, one of the others may hang too.
    assert.is(ended, 1 + 1 + 5);
  },
);

expendable('an observer does not count for the majority, and can end while the voters have one', () => {
  const observer = { isVoter: false };
  assert.is(isExpendable(HANGING, [health('serving'), health('hanging'), health('serving', observer)]), false);
  assert.is(isExpendable(health('hanging', observer), [health('serving')]), true);
  assert.is(isExpendable(health('hanging', observer), [health('hanging')]), false);
});

expendable('a single server can end if its history is on disk', () => {
  assert.is(isExpendable(HANGING, []), true);
  assert.is(isExpendable(health('hanging', { isOnDisk: false }), []), false);
});

expendable.run();
