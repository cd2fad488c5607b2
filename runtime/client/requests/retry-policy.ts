/**
 * Decides which calls a client retries, how often, and after what delays. retrier.ts runs the retries.
 *
 * An error is retried if it is `retryable`, and if repeating it cannot apply a write twice: nothing was applied, or the
 * call reads, or it names the version that it changes (setData, setAcl, reconfig, a transaction with such a setData), or
 * its caller says that repeating it does no harm (`idempotent`). A delete by version is not safe: a znode that was created
 * again starts with version 0, and would be deleted by mistake.
 */

import { type ConfigProblem, EnsembleError } from '../../../core/kit/errors.ts';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import type { RetryPolicy as Pauses } from '../../../core/kit/retry.ts';

/**
 * Exponential backoff: the delay starts at `firstDelayMs` and doubles up to `delayMsMax`. Jitter shortens each delay by
 * up to half.
 */
export interface RetryDelays {
  /** Milliseconds. Default 100. */
  readonly firstDelayMs?: number | undefined;
  /** Milliseconds. Default 10,000. */
  readonly delayMsMax?: number | undefined;
}

/** How often and how long the client retries a call. */
export type RetryPolicy = RetryDelays &
  (
    | {
        readonly type: 'boundedExponential';
        /** Includes the first attempt. Default 5. */
        readonly attemptsMax?: number | undefined;
      }
    | {
        readonly type: 'untilElapsed';
        /** No attempt starts later than this many milliseconds after the call. */
        readonly elapsedMsMax: number;
      }
    /** Retries until the call succeeds, fails permanently or is aborted, or the session ends. */
    | { readonly type: 'forever' }
  );

/** Whether a call is safe to retry: it only reads, it is harmless to repeat, or it must be applied only once. */
export type RetrySafety = 'read' | 'repeatable' | 'once';

const DEFAULTS = Object.freeze({ firstDelayMs: 100, delayMsMax: 10_000, attemptsMax: 5 });
const MS_MAX = 0x7fffffff;

export function mayRetry(error: unknown, safety: RetrySafety): error is EnsembleError {
  if (!(error instanceof EnsembleError) || !error.retryable) return false;
  return error.applied === 'no' || safety !== 'once';
}

/** How many attempts there may be, and the pauses between them. */
export function pausesOf(policy: RetryPolicy): Pauses {
  const { firstDelayMs = DEFAULTS.firstDelayMs, delayMsMax = DEFAULTS.delayMsMax } = policy;
  const isBounded = policy.type === 'boundedExponential';
  const attempts = isBounded ? (policy.attemptsMax ?? DEFAULTS.attemptsMax) : Number.POSITIVE_INFINITY;
  return { attempts, delayMs: firstDelayMs, maxDelayMs: delayMsMax, jitter: 0.5 };
}

/** For how many milliseconds after the call an attempt may begin. */
export function elapsedMsMax(policy: RetryPolicy): number {
  return policy.type === 'untilElapsed' ? policy.elapsedMsMax : Number.POSITIVE_INFINITY;
}

/** What cannot be used in a policy. */
export function retryProblems(policy: RetryPolicy): readonly ConfigProblem[] {
  const problems: ConfigProblem[] = [];
  const names = ['type', 'firstDelayMs', 'delayMsMax'];
  const check = (key: string, value: number | undefined, least: number, most: number): void => {
    if (value === undefined || (value >= least && value <= most)) return;
    const expected = `a number from ${least} to ${most}`;
    problems.push({ origin: 'client options', key: `retry.${key}`, expected, found: String(value) });
  };
  check('firstDelayMs', policy.firstDelayMs, 0, MS_MAX);
  check('delayMsMax', policy.delayMsMax, 0, MS_MAX);
  switch (policy.type) {
    case 'boundedExponential':
      names.push('attemptsMax');
      check('attemptsMax', policy.attemptsMax, 1, MS_MAX);
      break;
    case 'untilElapsed':
      names.push('elapsedMsMax');
      check('elapsedMsMax', policy.elapsedMsMax ?? Number.NaN, 1, MS_MAX);
      break;
    case 'forever':
      break;
    default: {
      const { type } = policy as { readonly type: unknown };
      const expected = 'boundedExponential, untilElapsed or forever';
      problems.push({ origin: 'client options', key: 'retry.type', expected, found: String(type) });
    }
  }
  if (problems.length === 0) checkOptionNames('the retry of a client', policy, names);
  return problems;
}
