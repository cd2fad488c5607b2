/** Time and chance as the client's session sees them; tests hand in their own. */

import { monotonicMs } from '../../kit/clock.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import { chance } from '../../kit/random.ts';
import type { RetryTime } from '../../kit/retry.ts';

export interface SessionClock {
  /** Milliseconds on a clock that never goes back. */
  nowMs(): number;
  /** Calls once after `delayMs`; returns what cancels it. */
  startTimer(delayMs: number, onTime: () => void): () => void;
  /**
   * When a server last answered. From this the client decides that its session has expired while no server could be reached.
   * Default: `lastHeardMs` itself. A test whose sessions have a clock of their own answers in the time of that clock.
   */
  heardMs?(lastHeardMs: number): number;
  /** A number in [0, 1). */
  random(): number;
}

export const SYSTEM_CLOCK: SessionClock = {
  nowMs: monotonicMs,
  startTimer: (delayMs, onTime) => {
    const timer = setTimeout(onTime, delayMs);
    return () => clearTimeout(timer);
  },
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
