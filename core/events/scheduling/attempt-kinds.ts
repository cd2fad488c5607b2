/**
 * Every call of a user's code is an attempt, and all attempts follow the same rules (E410). This table has the exceptions.
 *
 * runtime/events/shared/attempt.ts runs an attempt, and poison.ts decides what follows a failed one.
 */

import { WAIT_MS_MAX } from '../results/failure.ts';

/** The longest delay that a failure can impose on other work: its key's later events, or the other calls to its service. */
export const HOLD_UP_MS_MAX = 3_600_000;
/** A busy machine or a large import can stall a thread for a moment, so a shorter block never counts against a task. */
const BLOCK_MIN_MS = 2000;

interface AttemptRules {
  /** What the reason of its signal calls it. */
  readonly noun: string;
  /** When its time is up, `abort` fails it and begins its grace. `warn` lets it continue. */
  readonly onTimeout: 'abort' | 'warn';
  /** Whether an abort from outside begins its grace too. Otherwise the call has the rest of its time first. */
  readonly abortBeginsGrace: boolean;
  /** The longest delay that its failure can ask for. */
  readonly retryAfterMaxMs: number;
}

export type AttemptKind = keyof typeof ATTEMPT_KINDS;

export const ATTEMPT_KINDS = {
  /** A call in its key's queue: an event, a batch, a timer, `onTask` or `onFailure`. The key waits for its retry. */
  event: { noun: 'handler', onTimeout: 'abort', abortBeginsGrace: false, retryAfterMaxMs: HOLD_UP_MS_MAX },
  /** A call of `mapAsync`. The later events of its partition wait for its retry. */
  call: { noun: 'call', onTimeout: 'abort', abortBeginsGrace: false, retryAfterMaxMs: HOLD_UP_MS_MAX },
  /** A call beside a key's queue, such as a job or a step. Its timeout may be a day, and a cancel must not wait for that. */
  task: { noun: 'task', onTimeout: 'abort', abortBeginsGrace: true, retryAfterMaxMs: WAIT_MS_MAX },
  /** The work of `consume`. It is never retried: a failure ends the subscription. */
  consume: { noun: 'consumer', onTimeout: 'warn', abortBeginsGrace: false, retryAfterMaxMs: 0 },
} as const satisfies Record<string, AttemptRules>;

/** How long we wait for an aborted call to end. After that, its slot is free and its retry may begin. */
export function graceMsOf(ownTimeoutMs: number, handlerTimeoutMs: number): number {
  return Math.min(ownTimeoutMs, handlerTimeoutMs);
}

/**
 * How long a call may block a worker thread before we end that thread.
 * @param ownTimeoutMs  Infinity if the call has only its handler's timeout
 */
export function blockLimitMsOf(ownTimeoutMs: number, handlerTimeoutMs: number): number {
  const withGraceMs = ownTimeoutMs + graceMsOf(ownTimeoutMs, handlerTimeoutMs);
  return Math.min(handlerTimeoutMs, Math.max(BLOCK_MIN_MS, withGraceMs));
}
