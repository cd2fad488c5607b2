/** Stops and reloads have deadlines in real time, whatever the pipelines' clock. This puts them on a virtual one, so that a seed replays. */

import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers/promises';
import type { VirtualClock } from '../../runtime/testing/virtual-clock.ts';

export async function withVirtualDeadlines(clock: VirtualClock, work: () => Promise<void>): Promise<void> {
  const [{ timeout }, { setTimeout: pause }, { now }] = [AbortSignal, timers, performance];
  const startMs = Math.ceil(performance.now());
  performance.now = () => startMs + clock.elapsedMs();
  AbortSignal.timeout = (ms) => {
    const late = new AbortController();
    clock.startTimer(ms, () => late.abort(new DOMException('the time is over', 'TimeoutError')));
    return late.signal;
  };
  // The clock itself waits for files, 1 ms at a time.
  timers.setTimeout = <Value>(ms = 1, value?: Value) =>
    ms <= 1 ? pause(ms, value) : new Promise<Value>((resolve) => clock.startTimer(ms, () => resolve(value as Value)));
  syncBuiltinESMExports();
  try {
    await work();
  } finally {
    [AbortSignal.timeout, timers.setTimeout, performance.now] = [timeout, pause, now];
    syncBuiltinESMExports();
  }
}
