import { LATE, until, within } from '../../../../runtime/kit/race-abort.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('runtime/kit/race-abort');

t('within ends with the work, the timer or the signal, and cancels its timer each time', async () => {
  const timers = new Set<() => void>();
  const startTimer = (_: number, onTime: () => void) => {
    timers.add(onTime);
    return () => void timers.delete(onTime);
  };
  const [endless, leaving] = [new Promise(() => {}), new AbortController()];
  assert.is(await within(1, Promise.resolve(null), startTimer), null);
  await assert.rejects(within(1, Promise.reject(new Error('failed')), startTimer), /failed/);
  const late = within(1, endless, startTimer);
  for (const onTime of timers) onTime();
  assert.is(await late, LATE);
  const left = within(1, endless, startTimer, leaving.signal);
  leaving.abort(new Error('left'));
  await assert.rejects(left, /left/);
  assert.is(timers.size, 0);
});

t('until polls by its clock, and ends with the condition or the time', async () => {
  let nowMs = 0;
  const wait = async (ms: number) => {
    nowMs += ms;
  };
  const clock = { elapsedMs: () => nowMs, wait };
  const polling = { everyMs: 10, endMs: 100, clock, signal: new AbortController().signal };
  await until(() => nowMs >= 25, polling);
  assert.is(nowMs, 30);
  await until(() => false, polling);
  assert.is(nowMs, 100);
});

t.run();
