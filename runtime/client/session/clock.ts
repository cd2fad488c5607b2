/**
 * The session's source of time and randomness. Tests can supply their own.
 */

import { monotonicMs } from '../../kit/clock.ts';
import { startOwnTimer } from '../../kit/own-handles.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import { chance } from '../../kit/random.ts';
import type { RetryTime } from '../../kit/retry.ts';

export interface SessionClock {
  /** Monotonic time in milliseconds. */
  nowMs(): number;
  /** Calls `onTime` once after `delayMs`. Returns a function that cancels the timer. */
  startTimer(delayMs: number, onTime: () => void): () => void;
  /**
   * When a server last responded. While no server is reachable, the client uses this to decide that its session has
   * expired. Default: `lastHeardMs`. A test with a separate session clock returns the time on that clock.
   */
  heardMs?(lastHeardMs: number): number;
  /** A number in [0, 1). */
  random(): number;
}

export const SYSTEM_CLOCK: SessionClock = {
  nowMs: monotonicMs,
  startTimer: startOwnTimer,
  random: chance,
};

/** For `retry`: pauses by the client's clock. */
export function retryTimeOf(clock: Pick<SessionClock, 'startTimer' | 'random'>): RetryTime {
  const wait = (ms: number, signal: AbortSignal): Promise<void> => {
    let cancel = (): void => {};
    const waited = new Promise<void>((resolve) => {
      cancel = clock.startTimer(ms, resolve);
    });
    return raceAbort(waited, signal).finally(() => cancel());
  };
  return { clock: { wait }, random: () => clock.random() };
}
