/**
 * Decides what happens after a failed attempt: a retry, or for a poison event what the pipeline's policy says.
 *
 * An event is poison after its last attempt, or after a failure that is not retryable. If several events share a failure
 * (their batch threw, their thread died), it is unknown which one caused it: each is tried again alone, and the shared
 * attempt does not count, so that one bad event costs its neighbours nothing. If only one attempt is allowed, nothing is
 * retried, and all are poison.
 */

import { nextDelayMs, type RetryPolicy } from '../../kit/retry.ts';
import type { Failure } from '../results/failure.ts';

/**
 * `dead-letter`  give the event up, keep it with its cause, and continue with its key
 * `skip`         give the event up, count it, and continue with its key
 * `park`         block its key, later events included, until it is released; other keys continue
 * `stop`         block its partition until it is released; other partitions continue
 */
export const POISON_POLICIES = ['dead-letter', 'skip', 'park', 'stop'] as const;
type PoisonPolicy = (typeof POISON_POLICIES)[number];

type FailureDecision =
  /** The event runs again, alone, as attempt number `attempt`. */
  { readonly type: 'retry'; readonly delayMs: number; readonly attempt: number } | { readonly type: PoisonPolicy };

export interface FailedAttempt {
  /** Number of the attempt that failed, from 1. */
  readonly attempt: number;
  /** How many events share the failure. */
  readonly together: number;
  readonly failure: Failure;
  /** 0 ≤ chance < 1. */
  readonly chance: number;
}

export function decideAfterFailure(
  { attempt, together, failure, chance }: FailedAttempt,
  { retry, onPoison }: { readonly retry: RetryPolicy; readonly onPoison: PoisonPolicy },
): FailureDecision {
  const { retryable, retryAfterMs = 0 } = failure;
  if (together > 1 && retry.attempts > 1) {
    return { type: 'retry', delayMs: Math.max(nextDelayMs(retry, 1, chance) ?? 0, retryAfterMs), attempt };
  }
  const delayMs = retryable ? nextDelayMs(retry, attempt, chance) : null;
  if (delayMs === null) return { type: onPoison };
  return { type: 'retry', delayMs: Math.max(delayMs, retryAfterMs), attempt: attempt + 1 };
}
