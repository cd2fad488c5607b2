/** Clock, randomness and log of the pipelines. Tests replace them with a virtual clock and a seed. */

import type { Instant } from '../../../core/events/envelope/event-times.ts';
import type { Clock, PluginLog } from '../../../core/hooks/steps.ts';
import { monotonicMs, wallMs } from '../../kit/clock.ts';
import type { LogThrottleOptions } from '../../kit/log-throttle.ts';
import { isHostLog, type Log } from '../../kit/logger.ts';
import { startOwnTimer } from '../../kit/own-handles.ts';
import { consoleLog, hostLog } from './pipeline-log.ts';

export interface Seams {
  readonly clock: Clock;
  /** A random number in [0, 1). */
  readonly random: () => number;
  readonly log: PluginLog;
  /** Calls back once, after `ms`; returns a function that cancels it. Default: `systemTimer`. */
  readonly startTimer?: StartTimer;
}

/** @param attempt  given if the timer is that attempt's timeout. A test's clock then waits no longer for it */
export type StartTimer = (ms: number, onTime: () => void, attempt?: { readonly signal: AbortSignal }) => () => void;

export const systemTimer: StartTimer = startOwnTimer;

/** The machine's clock. A wait keeps the process alive, as a socket does. */
export const systemClock: Clock = Object.freeze({
  now: wallMs,
  elapsedMs: monotonicMs,
  wait: (ms: number, signal: AbortSignal) =>
    new Promise<void>((resolve, reject) => {
      if (signal.aborted) {
        reject(signal.reason);
        return;
      }
      const onAbort = (): void => {
        cancel();
        reject(signal.reason);
      };
      const cancel = startOwnTimer(ms, () => {
        signal.removeEventListener('abort', onAbort);
        resolve();
      });
      signal.addEventListener('abort', onAbort, { once: true });
    }),
});

export function instantOf(clock: Clock): Instant {
  return { elapsedMs: clock.elapsedMs(), wallMs: clock.now() };
}

/** For a `LogThrottle` that lasts until the signal aborts. */
export function throttling({ clock, startTimer }: Seams, signal: AbortSignal): LogThrottleOptions {
  return { elapsedMs: () => clock.elapsedMs(), startTimer, signal };
}

export const SYSTEM_SEAMS: Seams = Object.freeze({ clock: systemClock, random: Math.random, log: consoleLog });

/** The system's clock and randomness, with the runtime's log. */
export function seamsWith(log: Log): Seams {
  return { ...SYSTEM_SEAMS, log: { info: (text) => log('info', text), warn: (text) => log('warn', text) } };
}

/** For pipelines, which write to the console unless the program has passed its own log. */
export function pipelineSeams(log: Log): Seams {
  return isHostLog(log) ? { ...SYSTEM_SEAMS, log: hostLog(log) } : SYSTEM_SEAMS;
}
