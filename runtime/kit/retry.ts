/**
 * Repeats a call while its failures pass: the one loop for that, for every caller and every clock. core/kit/retry.ts decides
 * how long it pauses. `PATIENCE` is the policy for everything that the product repeats by itself; users set the others.
 */

import { nextDelayMs, PATIENCE, type RetryPolicy } from '../../core/kit/retry.ts';

/** What a pause takes: a pipeline's seams have it, and so has the clock of a client. */
export interface RetryTime {
  readonly clock: { wait(ms: number, signal: AbortSignal): Promise<void> };
  /** A random number in [0, 1). */
  readonly random: () => number;
}

export interface RetryOptions {
  readonly time: RetryTime;
  /** Ends the pauses, and with them the attempts: one is made in any case. */
  readonly signal: AbortSignal;
  /** Default `PATIENCE`. */
  readonly policy?: RetryPolicy;
  /** Whether another attempt can help. Default `isRetryable`. */
  readonly passes?: (error: unknown) => boolean;
  /** Called before each pause. @param attempt  the one that failed, from 1 */
  readonly onFailure?: (error: unknown, attempt: number, delayMs: number) => void;
}

/** @throws the signal's reason; an error that does not pass; the last one, once the policy allows no more attempts */
export async function retry<Result>(call: () => Promise<Result>, options: RetryOptions): Promise<Result> {
  const { time, signal, policy = PATIENCE, passes = isRetryable, onFailure } = options;
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await call();
    } catch (error) {
      const delayMs = passes(error) ? nextDelayMs(policy, attempt, time.random()) : null;
      if (delayMs === null) throw error;
      if (!signal.aborted) onFailure?.(error, attempt, delayMs);
      await time.clock.wait(delayMs, signal);
    }
  }
}

/** One pause by `PATIENCE`, for loops that do more than repeat a call. @param failures  so far, 1 or more */
export async function pauseAfter(failures: number, { clock, random }: RetryTime, signal: AbortSignal): Promise<void> {
  await clock.wait(nextDelayMs(PATIENCE, failures, random()) ?? 0, signal);
}

const PASSING: ReadonlySet<unknown> = new Set(['SESSION_EXPIRED', 'SYSTEM_ERROR', 'AUTH_FAILED']);

/**
 * Whether a failure passes by itself: the operation was refused for the moment; its answer was lost; its session expired,
 * and a new one replaces it; a server could not write, usually because its disk is full; or it refuses our login until the server's
 * configuration is corrected.
 */
export function isRetryable(error: unknown): boolean {
  if (typeof error !== 'object' || error === null) return false;
  if ('retryable' in error && error.retryable === true) return true;
  return 'code' in error && PASSING.has(error.code);
}
