/**
 * Repeats failed calls as the client's option `retry` allows. The first attempt of each call is sent at once, so calls
 * keep their order; a repeated call is sent after those made in the meantime.
 *
 * Limit: `callsMax` calls are repeated at a time; others fail as they would without a policy. A pause ends early if the
 * caller's signal is aborted (the call rejects with its reason) or the session ends (it rejects like every other call).
 */

import { EnsembleError } from '../../../core/kit/errors.ts';
import { retry } from '../../kit/retry.ts';
import { withAnySignal } from '../../kit/shared-abort.ts';
import { retryTimeOf, type SessionClock } from '../session/clock.ts';
import { callListener } from '../session/session-states.ts';
import { elapsedMsMax, mayRetry, pausesOf, type RetryPolicy, type RetrySafety } from './retry-policy.ts';
import { TransactionError } from './transaction.ts';

export interface RetriedCall {
  /** The name of the client method. */
  readonly operation: string;
  readonly path: string | null;
  readonly repetition: RetrySafety;
  readonly signal: AbortSignal | undefined;
}

/** A call has failed and is about to be retried. */
export interface RetryEvent {
  readonly operation: string;
  readonly path: string | null;
  /** The retry number, starting at 1. */
  readonly attempt: number;
  /** The delay before the retry, in milliseconds. */
  readonly delayMs: number;
  /** Why the last attempt failed. */
  readonly error: EnsembleError;
}

/** Observes the retries of the client's calls. */
export type RetryListener = (event: RetryEvent) => void;

interface RetrierParts {
  readonly policy: RetryPolicy;
  readonly clock: Pick<SessionClock, 'nowMs' | 'startTimer' | 'random'>;
  /** The maximum number of calls being retried at a time. */
  readonly callsMax: number;
  /** Calls when the session ends. @returns what takes that back */
  readonly onEnd: (listener: () => void) => () => void;
}

export class Retrier {
  readonly #parts: RetrierParts;
  readonly #listeners = new Set<RetryListener>();
  #callCount = 0;

  constructor(parts: RetrierParts) {
    this.#parts = parts;
  }

  onRetry(listener: RetryListener): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** @param start  makes an attempt; called at once, and again for each retry */
  run<Value>(call: RetriedCall, start: () => Promise<Value>): Promise<Value> {
    const beganMs = this.#parts.clock.nowMs();
    return start().catch((error: unknown) => {
      if (!mayRetry(error, call.repetition) || this.#callCount >= this.#parts.callsMax) throw error;
      this.#callCount += 1;
      return this.#repeat(call, { start, error, beganMs }).finally(() => {
        this.#callCount -= 1;
      });
    });
  }

  async #repeat<Value>(call: RetriedCall, { start, error, beganMs }: FirstAttempt<Value>): Promise<Value> {
    const { policy, clock, onEnd } = this.#parts;
    const leftMs = (): number => elapsedMsMax(policy) - (clock.nowMs() - beganMs);
    const ended = new AbortController();
    const stopListening = onEnd(() => ended.abort());
    let isInDoubt = false;
    let next = (): Promise<Value> => Promise.reject(error);
    const attempt = (): Promise<Value> => {
      const made = next();
      next = start;
      return made.catch((thrown: unknown) => {
        isInDoubt ||= call.repetition !== 'read' && thrown instanceof EnsembleError && thrown.applied === 'unknown';
        throw thrown;
      });
    };
    const { wait } = retryTimeOf(clock).clock;
    try {
      return await withAnySignal([ended.signal, call.signal], (until) =>
        retry(attempt, {
          time: { clock: { wait: (ms, signal) => wait(Math.min(ms, leftMs()), signal) }, random: () => clock.random() },
          signal: until,
          policy: pausesOf(policy),
          passes: (thrown) => leftMs() > 0 && mayRetry(thrown, call.repetition),
          onFailure: (thrown, count, delayMs) => this.#tell(call, count, Math.min(delayMs, leftMs()), thrown),
        }),
      );
    } catch (thrown) {
      // The session ended during the pause, so the call fails now like every other one.
      if (ended.signal.aborted && thrown === ended.signal.reason) return await start();
      // For example, BAD_VERSION may be caused by an earlier attempt of the same write.
      throw isInDoubt && thrown instanceof EnsembleError && thrown.applied === 'no' ? inDoubt(thrown) : thrown;
    } finally {
      stopListening();
    }
  }

  #tell({ operation, path }: RetriedCall, attempt: number, delayMs: number, error: unknown): void {
    if (!(error instanceof EnsembleError)) return;
    const event = { operation, path, attempt, delayMs, error };
    for (const listener of [...this.#listeners]) callListener(() => listener(event));
  }
}

interface FirstAttempt<Value> {
  readonly start: () => Promise<Value>;
  readonly error: EnsembleError;
  readonly beganMs: number;
}

/** The same outcome, of a call of which an earlier attempt may have been applied. */
function inDoubt(error: EnsembleError): EnsembleError {
  const { code, path } = error;
  const detail = 'an earlier attempt of the same call may have been applied';
  if (error instanceof TransactionError) return new TransactionError(code, path ?? '', error.index, detail, 'unknown');
  return new EnsembleError(code, path, detail, 'unknown');
}
