import { readFile } from 'node:fs/promises';
import { VirtualClock } from '../../../../runtime/app/testing.ts';
import { STOPS_MAX, WAITS_MAX } from '../../../../runtime/testing/virtual-clock.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('runtime/testing/virtual-clock');
const never = new AbortController().signal;

t('waits end in the order in which they are due, and at one moment in the order in which they began', async () => {
  const clock = new VirtualClock(0);
  const ended: string[] = [];
  for (const [name, ms] of [
    ['late', 20],
    ['first', 10],
    ['second', 10],
    ['never', 21],
  ] as const) {
    void clock.wait(ms, never).then(() => ended.push(`${name} ${clock.now()}`));
  }
  await clock.advance(20);
  assert.equal(ended, ['first 10', 'second 10', 'late 20']);
  assert.is(clock.now(), 20);
});

t('everything caused by one wait is done before the next one ends, including reads of files', async () => {
  const clock = new VirtualClock(0);
  const ended: string[] = [];
  void clock.wait(10, never).then(async () => {
    for (let reads = 0; reads < 20; reads += 1) await readFile(new URL(import.meta.url));
    await new Promise((resolve) => setImmediate(resolve));
    ended.push('read');
  });
  void clock.wait(11, never).then(() => ended.push('later'));
  await clock.advance(11);
  assert.equal(ended, ['read', 'later']);
});

t('a wait that begins during an advance ends in the same advance if it is due', async () => {
  const clock = new VirtualClock(0);
  const times: number[] = [];
  void (async () => {
    for (;;) {
      await clock.wait(7, never);
      times.push(clock.now());
    }
  })();
  await clock.advance(30);
  assert.equal(times, [7, 14, 21, 28]);
});

t('an aborted wait rejects, even if it was aborted before it began', async () => {
  const clock = new VirtualClock(0);
  const giving = new AbortController();
  const waiting = clock.wait(10, giving.signal);
  giving.abort(new Error('given up'));
  await assert.rejects(waiting, /given up/);
  await assert.rejects(clock.wait(10, giving.signal), /given up/);
  await clock.advance(10);
});

t('concurrent advances run one after another', async () => {
  const clock = new VirtualClock(0);
  await Promise.all([clock.advance(10), clock.advance(5)]);
  assert.is(clock.now(), 15);
  await assert.rejects(clock.advance(-1), /found -1/);
  await assert.rejects(clock.advance(Number.NaN), RangeError);
  assert.throws(() => new VirtualClock(Number.NaN), RangeError);
});

t('followers reach each moment before the waits that are due there end', async () => {
  const clock = new VirtualClock(0);
  const seen: string[] = [];
  const leave = clock.follow(async (ms) => {
    await new Promise((resolve) => setImmediate(resolve));
    seen.push(`brought ${ms} to ${clock.now()}`);
  });
  void clock.wait(10, never).then(() => seen.push('ended'));
  await clock.advance(15);
  assert.equal(seen, ['brought 10 to 10', 'ended', 'brought 5 to 15']);
  leave();
  await clock.advance(15);
  assert.is(seen.length, 3);
});

t('a follower that rejects ends the advance at that moment, and the next advance continues from there', async () => {
  const clock = new VirtualClock(0);
  const leave = clock.follow(async () => {
    throw new Error('no such moment');
  });
  await assert.rejects(clock.advance(10), /no such moment/);
  leave();
  await clock.advance(1);
  assert.is(clock.now(), 11);
});

t('an endless loop of waits for 0 ms is an error, and the clock stays usable', async () => {
  const clock = new VirtualClock(0);
  const giving = new AbortController();
  void (async () => {
    while (!giving.signal.aborted) await clock.wait(0, giving.signal).catch(() => {});
  })();
  await assert.rejects(clock.advance(10), new RegExp(`${STOPS_MAX} waits have ended at one moment`));
  assert.is(clock.now(), 0);
  giving.abort(new Error('enough'));
  await clock.advance(10);
  assert.is(clock.now(), 10);
});

t('more waits than the limit are refused until one ends', async () => {
  const clock = new VirtualClock(0);
  const cancels = Array.from({ length: WAITS_MAX }, () => clock.startTimer(5, () => {}));
  await assert.rejects(clock.wait(5, never), /waits are already open on this clock/);
  cancels[0]?.();
  const waiting = clock.wait(1, never);
  await clock.advance(1);
  await waiting;
});

t.run();
