import { BusyTime, SlotWait } from '../../../../../core/events/scheduling/slot-wait.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/scheduling/slot-wait');

/** Ten tasks begin every 200 ms, and the thread gets a turn every `turnMs`. @returns when the first start has to be stored */
function storedAtMs(turnMs: number, { busyShare = 1, isHeldUp = false, neededMs = 0 } = {}): number {
  const wait = new SlotWait({
    busyMs: (nowMs) => nowMs * busyShare,
    isHeldUp: () => isHeldUp,
    isNeededSince: (ms) => neededMs > ms,
  });
  wait.onFirstStart(true, 0);
  for (let nowMs = 0; ; nowMs += turnMs) {
    if (nowMs % 200 === 0) for (let task = 0; task < 10; task += 1) wait.onTaskBegun(nowMs);
    if (!wait.allows(0, nowMs)) return nowMs;
  }
}

t('starts are stored soon if the thread waits for slow tasks', () => {
  assert.is(storedAtMs(5), 75);
});

t('at the same rate, starts wait for up to ten seconds if it is the machine that is slow', () => {
  assert.is(storedAtMs(100), 10_000);
});

t('at the same rate, starts wait for up to ten seconds if other pipelines keep the thread busy', () => {
  assert.is(storedAtMs(5, { busyShare: 1 / 30 }), 10_000);
});

t('starts wait for up to a minute, unless somebody has needed the later events within a minute', () => {
  const times = [-Infinity, -55_000, -45_000].map((neededMs) => storedAtMs(5, { busyShare: 1 / 30, neededMs }));
  assert.equal(times, [60_000, 60_000, 10_000]);
});

t('starts are stored soon if something else than the thread holds their tasks up', () => {
  assert.is(storedAtMs(5, { busyShare: 0, isHeldUp: true }), 75);
});

t('calls that overlap count once as busy time', () => {
  const time = new BusyTime();
  time.onStart(10);
  time.onStart(12);
  time.onEnd(14);
  time.onEnd(15);
  time.onStart(100);
  assert.is(time.totalMs(102), 7);
});

t.run();
