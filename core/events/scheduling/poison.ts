/**
 * Decides what happens after a failed attempt: a retry, or for a poison event what the pipeline's policy says.
 *
 * An event is poison after its last attempt, or after a failure that is not retryable. If several events share a
 * failure (their batch threw, their thread died), it is unknown which one caused it: each is tried again alone, and the
 * shared attempt does not count, so that one bad event costs its neighbours nothing. If only one attempt is allowed,
 * nothing is retried, and all are poison. While the handler's target is unavailable, no attempt is used, for up to
 * `unavailableMs`. A call that asks to wait without using an attempt may do so any number of times.
 */

import { number } from '../../kit/fields.ts';
import { nextDelayMs, type RetryPolicy } from '../../kit/retry.ts';
import type { DeadLetter } from '../contracts.ts';
import { type Failure, RETRY_SETTINGS } from '../results/failure.ts';

/**
 * `dead-letter`  give the event up, keep it with its cause, and continue with its key
 * `skip`         give the event up, count it, and continue with its key
 * `park`         block its key, later events included, until it is released; other keys continue
 * `stop`         block its partition until it is released; other partitions continue
 */
export const POISON_POLICIES = ['dead-letter', 'skip', 'park', 'stop'] as const;
type PoisonPolicy = (typeof POISON_POLICIES)[number];

const UNAVAILABLE_MS = 3_600_000;
/**
 * During an outage, delays grow to at least this, even if the retry policy has none: an hour of back-to-back calls
 * helps no one.
 */
const OUTAGE_DELAYS = { delayMs: 10, maxDelayMs: 100 };

export const EVENT_RETRY_SETTINGS = {
  ...RETRY_SETTINGS,
  /** How long an event waits for an unavailable target (`UnavailableError`) without using up attempts. */
  unavailableMs: number({ min: 0, max: Number.MAX_SAFE_INTEGER, whole: true, otherwise: UNAVAILABLE_MS }),
};

export interface EventRetryPolicy extends RetryPolicy {
  /** Default: one hour. */
  readonly unavailableMs?: number;
}

/** The event runs again. */
export interface Retry {
  readonly type: 'retry';
  /** Elapsed time before which its key does not start. */
  readonly atMs: number;
  /** The number of the next attempt. */
  readonly attempt: number;
  /** False while its target is unavailable, and for a wait that uses no attempt. */
  readonly isCounted: boolean;
  readonly isAlone: boolean;
  readonly outage: Outage | null;
}

/** The event does not run again. */
export interface GivenUp {
  readonly fate: 'dead-letter' | 'skipped';
  /** Has the cause, also if the event is skipped. */
  readonly letter: DeadLetter;
  /** The cause, for the caller of a request. */
  readonly message: string;
  /** Absent if the runtime has refused the event or its result. */
  readonly thrown?: Failure | undefined;
}

/** An event's handler reports that its target is unavailable. */
export interface Outage {
  /** The elapsed time of the first call that reported it. */
  readonly sinceMs: number;
  readonly tries: number;
}

export interface FailedAttempt {
  /** Number of the attempt that failed, from 1. */
  readonly attempt: number;
  /** How many events share the failure. */
  readonly together: number;
  readonly failure: Failure;
  /** A random number in [0, 1). */
  readonly chance: number;
  /** Elapsed time. */
  readonly nowMs: number;
  /** Null if its last call did not report an outage. */
  readonly outage: Outage | null;
}

export function decideAfterFailure(
  { attempt, together, failure, chance, nowMs, outage: before }: FailedAttempt,
  { retry, onPoison }: { readonly retry: EventRetryPolicy; readonly onPoison: PoisonPolicy },
): Retry | { readonly type: PoisonPolicy } {
  const { retryable, retryAfterMs = 0, isUnavailable = false } = failure;
  const outage = isUnavailable ? { sinceMs: before?.sinceMs ?? nowMs, tries: (before?.tries ?? 0) + 1 } : null;
  const after = (delayMs: number | null): Retry => {
    const atMs = nowMs + Math.max(delayMs ?? 0, retryAfterMs);
    return { type: 'retry', atMs, attempt, isCounted: true, isAlone: false, outage };
  };
  if (failure.usesAttempt === false) return { ...after(0), isCounted: false };
  if (outage !== null && nowMs - outage.sinceMs < (retry.unavailableMs ?? UNAVAILABLE_MS))
    return { ...after(nextDelayMs(outagePolicy(retry), outage.tries, chance)), isCounted: false };
  if (together > 1 && retry.attempts > 1) return { ...after(nextDelayMs(retry, 1, chance)), isAlone: true };
  const delayMs = retryable ? nextDelayMs(retry, attempt, chance) : null;
  return delayMs === null ? { type: onPoison } : { ...after(delayMs), attempt: attempt + 1 };
}

function outagePolicy({ delayMs, maxDelayMs, jitter }: RetryPolicy): RetryPolicy {
  return {
    attempts: Number.POSITIVE_INFINITY,
    delayMs: Math.max(delayMs, OUTAGE_DELAYS.delayMs),
    maxDelayMs: Math.max(maxDelayMs, OUTAGE_DELAYS.maxDelayMs),
    jitter,
  };
}
