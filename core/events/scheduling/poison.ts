/**
 * Decides what happens after a failed attempt of an event or a task: a retry, a wait that uses no attempt, or the end.
 * For an event, the end is what the pipeline's poison policy says.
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
import { type Failure, RETRY_SETTINGS, WAIT_MS_MAX } from '../results/failure.ts';
import { ATTEMPT_KINDS, type AttemptKind, HOLD_UP_MS_MAX } from './attempt-kinds.ts';

/**
 * `dead-letter`  give the event up, keep it with its cause, and continue with its key
 * `skip`         give the event up, count it, and continue with its key
 * `park`         block its key, later events included, until it is released; other keys continue
 * `stop`         block its partition until it is released; other partitions continue
 */
export const POISON_POLICIES = ['dead-letter', 'skip', 'park', 'stop'] as const;
type PoisonPolicy = (typeof POISON_POLICIES)[number];

export const UNAVAILABLE_MS = 3_600_000;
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
  /** The limit, if the call has asked for a longer delay. */
  readonly cutToMs?: number;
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

export function givenUpBy(policy: 'dead-letter' | 'skip', letter: DeadLetter, message: string): GivenUp {
  return { fate: policy === 'skip' ? 'skipped' : policy, letter, message };
}

/** The error for the caller of a request. */
export function causeOfGivenUp({ thrown }: GivenUp): object | undefined {
  return thrown && { ...thrown, name: thrown.isDeclared ? 'NonRetryableError' : 'Error' };
}

/** An event's handler reports that its target is unavailable. */
export interface Outage {
  /** The elapsed time of the first call that reported it. */
  readonly sinceMs: number;
  readonly tries: number;
}

export interface FailedAttempt {
  readonly kind: AttemptKind;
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
  failed: FailedAttempt,
  { retry, onPoison }: { readonly retry: EventRetryPolicy; readonly onPoison: PoisonPolicy },
): Retry | { readonly type: PoisonPolicy } {
  const { attempt, together, failure, chance, nowMs } = failed;
  if (failure.usesAttempt === false) return { ...retryAfter(0, failed), isCounted: false };

  const { unavailableMs = UNAVAILABLE_MS } = retry;
  const outage = outageAfter(failed);
  if (outage !== null && nowMs - outage.sinceMs < unavailableMs) {
    const backoffMs = nextDelayMs(outagePolicy(retry), outage.tries, chance);
    return { ...retryAfter(backoffMs, failed), isCounted: false };
  }

  if (together > 1 && retry.attempts > 1) {
    const backoffMs = nextDelayMs(retry, 1, chance);
    return { ...retryAfter(backoffMs, failed), isAlone: true };
  }

  const backoffMs = nextDelayMs(retry, attempt, chance);
  if (!failure.retryable || backoffMs === null) return { type: onPoison };
  return { ...retryAfter(backoffMs, failed), attempt: attempt + 1 };
}

/** The same attempt again, after the backoff or the delay that the call has asked for, whichever is longer. */
function retryAfter(backoffMs: number | null, failed: FailedAttempt): Retry {
  const { attempt, failure, nowMs } = failed;
  const { retryAfterMs: askedMs = 0 } = failure;
  const limitMs = delayLimitMsOf(failed);
  const delayMs = Math.max(backoffMs ?? 0, Math.min(askedMs, limitMs));
  const outage = outageAfter(failed);
  const retry: Retry = { type: 'retry', atMs: nowMs + delayMs, attempt, isCounted: true, isAlone: false, outage };
  return delayMs < askedMs ? { ...retry, cutToMs: limitMs } : retry;
}

function delayLimitMsOf({ kind, failure }: FailedAttempt): number {
  if (failure.usesAttempt === false) return WAIT_MS_MAX;
  // This delay also pauses the call's limiter or tenant.
  if (failure.isUnavailable) return HOLD_UP_MS_MAX;
  return ATTEMPT_KINDS[kind].retryAfterMaxMs;
}

function outageAfter({ failure, outage, nowMs }: FailedAttempt): Outage | null {
  if (!failure.isUnavailable) return null;
  if (outage === null) return { sinceMs: nowMs, tries: 1 };
  return { sinceMs: outage.sinceMs, tries: outage.tries + 1 };
}

function outagePolicy({ delayMs, maxDelayMs, jitter }: RetryPolicy): RetryPolicy {
  return {
    attempts: Number.POSITIVE_INFINITY,
    delayMs: Math.max(delayMs, OUTAGE_DELAYS.delayMs),
    maxDelayMs: Math.max(maxDelayMs, OUTAGE_DELAYS.maxDelayMs),
    jitter,
  };
}
