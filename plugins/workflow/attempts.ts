/**
 * One attempt of a step or an undo, and whether another follows.
 *
 * The run keeps its own count and backoff, so that each step has its own limits and a cancel need not wait for a retry. Only a call
 * that never returns, as after the handler's timeout, is repeated by the runtime. Those calls count as attempts too.
 */

import type { Clock, Handling, Timer } from '../../core/hooks/index.ts';
import type { StepCall, StepRetry } from './context.ts';
import { Mistake } from './replay.ts';
import { type Attempts, messageOf, propertiesOf } from './run-state.ts';

const DEFAULTS = { attempts: 5, delayMs: 1000, maxDelayMs: 60_000, unavailableMs: 3_600_000 } as const;
/** As for the runtime's retries. */
const RETRY_AFTER_MAX_MS = 3_600_000;

/** A call of the handler that may run steps. */
export interface Firing {
  /** Its data is the time that it was set for. So firing it early ends the wait that it belongs to, and no other. */
  readonly timer: Pick<Timer, 'atMs' | 'data'>;
  readonly handling: Pick<Handling, 'attempt' | 'signal'>;
  /** Set if the runtime has given up on this timer. */
  readonly failure?: string | undefined;
}

export type Attempted = { readonly isUncertain: boolean } & (
  | { readonly type: 'done'; readonly value: unknown }
  | { readonly type: 'retry' | 'failed'; readonly error: unknown }
);

interface Work {
  readonly id: string;
  readonly record: Attempts;
  readonly retry: StepRetry;
  readonly action: (call: StepCall) => unknown;
}

class TimeoutError extends Error {}

/** Updates the record's count and due time. @throws the signal's reason if the runtime has aborted the call */
export async function attempt(work: Work, { handling, failure }: Firing, clock: Clock): Promise<Attempted> {
  const { record, retry } = work;
  const lost = failure === undefined ? handling.attempt - 1 : handling.attempt;
  const before = (record.attempts ?? 0) + lost;
  record.attempts = before;
  if (failure !== undefined || (lost > 0 && before >= (retry.attempts ?? DEFAULTS.attempts))) {
    const error = failure ?? "it exceeded the handler's timeoutMs, or its result could not be committed";
    return { type: afterFailure(work, error, clock.now()), error, isUncertain: true };
  }
  record.attempts += 1;
  try {
    const value = await call(work, handling, clock);
    return { type: 'done', value, isUncertain: false };
  } catch (error) {
    handling.signal.throwIfAborted();
    const isUncertain = lost > 0 || error instanceof Mistake || error instanceof TimeoutError;
    return { type: afterFailure(work, error, clock.now()), error, isUncertain };
  }
}

async function call({ id, record, retry, action }: Work, handling: Firing['handling'], clock: Clock): Promise<unknown> {
  const attempt = record.attempts ?? 1;
  const { timeoutMs } = retry;
  if (timeoutMs === undefined) {
    // The runtime creates a signal only when it is read.
    return await action({
      id,
      attempt,
      get signal() {
        return handling.signal;
      },
    });
  }
  const [timeout, ended] = [new AbortController(), new AbortController()];
  handling.signal.addEventListener('abort', () => timeout.abort(handling.signal.reason), { signal: ended.signal });
  const timedOut = clock.wait(timeoutMs, ended.signal).then(() => {
    throw new TimeoutError(`it timed out after ${timeoutMs} ms`);
  });
  try {
    return await Promise.race([timedOut, (async () => action({ id, attempt, signal: timeout.signal }))()]);
  } catch (error) {
    if (error instanceof TimeoutError) timeout.abort(error);
    throw error;
  } finally {
    ended.abort();
  }
}

/** Reads the same fields of an error as the runtime does. */
function afterFailure({ id, record, retry }: Work, error: unknown, nowMs: number): 'retry' | 'failed' {
  const { retryable, unavailable, retryAfterMs } = propertiesOf(error);
  const { delayMs = DEFAULTS.delayMs, maxDelayMs = Math.max(delayMs, DEFAULTS.maxDelayMs) } = retry;
  const { attempts = 1 } = record;
  let backoffMs = delayMs * 2 ** Math.min(attempts - 1, 50);
  record.unavailableSinceMs = unavailable === true ? (record.unavailableSinceMs ?? nowMs) : undefined;
  const outageMs = nowMs - (record.unavailableSinceMs ?? Number.NEGATIVE_INFINITY);
  if (outageMs < (retry.unavailableMs ?? DEFAULTS.unavailableMs)) {
    record.attempts = attempts - 1;
    backoffMs = Math.max(delayMs, outageMs, 100);
  } else if (retryable === false || attempts >= (retry.attempts ?? DEFAULTS.attempts)) return 'failed';
  // The id begins with a hash, which spreads the retries of runs that failed together.
  const jitter = 1 - Number.parseInt(id.slice(0, 2), 16) / 1024;
  const askedMs = typeof retryAfterMs === 'number' && retryAfterMs > 0 ? Math.min(retryAfterMs, RETRY_AFTER_MAX_MS) : 0;
  record.dueAtMs = nowMs + Math.ceil(Math.max(Math.min(backoffMs, maxDelayMs) * jitter, askedMs));
  return 'retry';
}

/** What the log says about an attempt that failed. */
export function failureText(label: string, { type, error }: Attempted & { readonly error: unknown }): string {
  return `${label} failed${type === 'retry' ? ', and is retried' : ''}: ${messageOf(error)}`;
}
