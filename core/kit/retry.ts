/**
 * Computes the delay before a retry: exponential backoff with jitter, from the attempt number and a random number.
 *
 * The caller supplies the random number, so this stays pure. Jitter only shortens the delay, so `maxDelayMs` is never
 * exceeded.
 */

export interface RetryPolicy {
  /** Total number of attempts, including the first. */
  readonly attempts: number;
  /** Delay before the second attempt. It doubles with each further attempt, up to `maxDelayMs`. */
  readonly delayMs: number;
  readonly maxDelayMs: number;
  /** Maximum fraction of the delay that is subtracted at random. */
  readonly jitter: number;
}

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
