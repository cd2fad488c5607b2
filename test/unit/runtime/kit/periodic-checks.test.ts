import { PeriodicChecks } from '../../../../runtime/kit/periodic-checks.ts';
import { assert, suite } from '../../../support/suite.ts';

const periodic = suite('kit/periodic-checks');

/** A thread with a fast check and a slow one, which has been idle for a minute. */
function restingThread() {
  const time = { nowMs: 0, activeMs: 0 };
  const timers = new Set<{ everyMs: number; dueMs: number; tick: () => void }>();
  const checks = new PeriodicChecks({
    nowMs: () => time.nowMs,
    activeMs: () => time.activeMs,
    repeat(everyMs, tick) {
      const timer = { everyMs, dueMs: time.nowMs + everyMs, tick };
      timers.add(timer);
      return () => timers.delete(timer);
    },
  });
  let counts = { wakeUps: 0, fast: 0, slow: 0 };
  const closing = new AbortController();
  checks.add(100, () => counts.fast++, closing.signal);
  checks.add(1000, () => counts.slow++, closing.signal);

  const pass = (ms: number, { turnMs = 10, busyShare = 0 } = {}) => {
    counts = { wakeUps: 0, fast: 0, slow: 0 };
    for (let passedMs = 0; passedMs < ms; passedMs += turnMs) {
      time.nowMs += turnMs;
      time.activeMs += busyShare * turnMs;
      for (const timer of [...timers].filter(({ dueMs }) => dueMs <= time.nowMs)) {
        timer.dueMs = time.nowMs + timer.everyMs;
        counts.wakeUps += 1;
        timer.tick();
      }
    }
    return counts;
  };
  pass(60_000);
  const shiftClock = (ms: number): void => {
    time.nowMs += ms;
    for (const timer of timers) timer.dueMs += ms;
  };
  return { checks, closing, pass, shiftClock };
}

periodic('at rest, all checks share one wake-up per second', () => {
  assert.equal(restingThread().pass(60_000), { wakeUps: 60, fast: 60, slow: 60 });
});

periodic('work is checked at the full pace from its beginning', () => {
  const { checks, pass } = restingThread();
  checks.noteWork();
  assert.equal(pass(1000), { wakeUps: 10, fast: 10, slow: 1 });
});

periodic('the thread rests only after work that waits has ended', () => {
  const { checks, pass } = restingThread();
  checks.beginWork();
  assert.is(pass(60_000).fast, 600);
  checks.endWork();
  pass(10_000);
  assert.is(pass(60_000).fast, 60);
});

periodic("the host's own load ends the rest", () => {
  const { pass } = restingThread();
  pass(2000, { busyShare: 0.5 });
  assert.is(pass(10_000, { busyShare: 0.5 }).fast, 100);
});

periodic('the checks go on, and rest again, after fake timers have set the clock ahead and back', () => {
  const { checks, pass, shiftClock } = restingThread();
  shiftClock(86_400_000);
  checks.noteWork();
  pass(1000);
  shiftClock(-86_400_000);
  pass(10_000);
  assert.equal(pass(60_000), { wakeUps: 60, fast: 60, slow: 60 });
});

periodic('long turns of the event loop do not stretch a slow check', () => {
  assert.is(restingThread().pass(10_000, { turnMs: 500, busyShare: 1 }).slow, 10);
});

periodic('no timer is left after the last check, whatever comes later', () => {
  const { checks, closing, pass } = restingThread();
  closing.abort();
  checks.noteWork();
  checks.add(100, () => {}, closing.signal);
  assert.is(pass(10_000).wakeUps, 0);
});

periodic.run();
