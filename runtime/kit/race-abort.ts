/**
 * Stops waiting: when a signal aborts, or when a time is over. The work behind a promise continues, and its owner finishes it.
 *
 * Each caller chooses its timer. That decides whether a test's clock controls the wait, and whether the wait keeps the process alive.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { monotonicMs } from './clock.ts';

/** @returns a function that cancels the timer */
type StartTimer = (ms: number, onTime: () => void) => () => void;

interface WaitingClock {
  elapsedMs(): number;
  wait(ms: number, signal: AbortSignal): Promise<void>;
}

/** @returns the promise's outcome, or a rejection with the signal's reason, whichever comes first */
export function raceAbort<Value>(promise: Promise<Value>, signal: AbortSignal | undefined): Promise<Value> {
  if (signal === undefined) return promise;
  return new Promise((resolve, reject) => {
    const onAbort = (): void => reject(signal.reason);
    if (signal.aborted) onAbort();
    signal.addEventListener('abort', onAbort, { once: true });
    promise.then(resolve, reject).finally(() => signal.removeEventListener('abort', onAbort));
  });
}

/** Fulfilled once the signal has aborted. */
export function untilAborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener('abort', () => resolve(), { once: true });
  });
}

/** What `within` returns if its time is over first. */
export const LATE = Symbol('late');

const plainTimer: StartTimer = (ms, onTime) => {
  const timer = setTimeout(onTime, ms);
  return () => clearTimeout(timer);
};

/** It does not keep the process alive. */
export const idleTimer: StartTimer = (ms, onTime) => {
  const timer = setTimeout(onTime, ms).unref();
  return () => clearTimeout(timer);
};

export function timerOf(clock: Pick<WaitingClock, 'wait'>): StartTimer {
  return (ms, onTime) => {
    const cancelled = new AbortController();
    clock.wait(ms, cancelled.signal).then(onTime, () => {});
    return () => cancelled.abort(null);
  };
}

/** @returns the work's outcome, or `LATE`. Rejects with the signal's reason */
export async function within<Value>(
  ms: number,
  work: Value | Promise<Value>,
  startTimer = plainTimer,
  signal?: AbortSignal,
): Promise<Value | typeof LATE> {
  let cancel = (): void => {};
  const late = new Promise<typeof LATE>((resolve) => {
    cancel = startTimer(ms, () => resolve(LATE));
  });
  try {
    return await raceAbort(Promise.race([work, late]), signal);
  } finally {
    cancel();
  }
}

/** For work whose outcome does not matter here. */
export async function settlesWithin(work: Promise<unknown>, ms: number): Promise<boolean> {
  return (await within(ms, Promise.allSettled([work]))) !== LATE;
}

type Polling = { readonly everyMs: number; readonly endMs: number } & (
  | { readonly clock?: undefined }
  | { readonly clock: WaitingClock; readonly signal: AbortSignal }
);

/** Polls until the condition holds, or `endMs` has come by the elapsed time. Rejects with the signal's reason. */
export async function until(isDone: () => boolean, polling: Polling): Promise<void> {
  const { everyMs, endMs } = polling;
  while (!isDone() && (polling.clock?.elapsedMs() ?? monotonicMs()) < endMs)
    await (polling.clock === undefined ? pause(everyMs) : polling.clock.wait(everyMs, polling.signal));
}
