/**
 * Computes the delay before a retry: exponential backoff with jitter, from the attempt number and a random number.
 *
 * The caller supplies the random number, so this stays pure. Jitter only shortens the delay, so `maxDelayMs` is never
 * exceeded.
 */

import { complete, number, type ValuesOf } from './fields.ts';

const delay = (otherwise: number) => number({ min: 0, max: 2 ** 31 - 1, whole: true, otherwise });

export const RETRY_SETTINGS = {
  /** Total number of attempts, including the first. 1: no retries. */
  attempts: number({ min: 1, max: 1000, whole: true, otherwise: 5 }),
  /** Delay before the second attempt. It doubles with each further attempt. */
  delayMs: delay(100),
  /** Maximum delay. */
  maxDelayMs: delay(10_000),
  /** Maximum fraction of the delay that is subtracted at random. */
  jitter: number({ min: 0, max: 1, otherwise: 0.5 }),
};

export interface RetryPolicy extends ValuesOf<typeof RETRY_SETTINGS> {}

/** The default policy for events whose handler failed. */
export const RETRY_DEFAULTS: RetryPolicy = Object.freeze(complete(RETRY_SETTINGS));

/** For operations that are retried until they succeed. What they need may be down for a moment, or for an hour. */
export const PATIENCE: RetryPolicy = Object.freeze({
  attempts: Number.POSITIVE_INFINITY,
  delayMs: 10,
  maxDelayMs: 1000,
  jitter: 0.5,
});

/** For retrying a write that lost a race. The jitter lets one of the contenders win the next round. */
export const CONTENTION: RetryPolicy = Object.freeze({ attempts: 1000, delayMs: 2, maxDelayMs: 64, jitter: 1 });

/** For a client that has tried every server without success. */
export const RECONNECTION: RetryPolicy = Object.freeze({
  attempts: Number.POSITIVE_INFINITY,
  delayMs: 50,
  maxDelayMs: 2000,
  jitter: 0.5,
});

/**
 * Returns the delay before the next attempt in whole milliseconds, or null if no attempts are left.
 * @param attempts  attempts made so far, 1 or more
 * @param chance    a random number in [0, 1)
 */
export function nextDelayMs(policy: RetryPolicy, attempts: number, chance: number): number | null {
  if (attempts >= policy.attempts) return null;
  return Math.round(backoffMs(policy, attempts) * (1 - policy.jitter * chance));
}

/** The delay without jitter: `delayMs` after the first failure, and twice as long after each further one. */
export function backoffMs(
  { delayMs, maxDelayMs }: { readonly delayMs: number; readonly maxDelayMs: number },
  failures: number,
): number {
  return Math.min(maxDelayMs, delayMs * 2 ** (failures - 1));
}
