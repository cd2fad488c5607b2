/**
 * What the runtime and a stream with `mapAsync` know of each other (E650). The stream takes an event up to its last call, and the
 * runtime makes each call an attempt.
 *
 *     event ──prepare──▶ steps without state ⇄ calls ──▶ prepared ──in its batch──▶ the other steps
 */

import type { Delivery } from '../events/contracts.ts';
import type { CloudEvent } from '../events/envelope/envelope.ts';
import type { Failure } from '../events/results/failure.ts';
import type { EventRetryPolicy } from '../events/scheduling/poison.ts';
import type { PlainError } from '../events/tasks/task-record.ts';
import type { AttemptContext } from './attempts.ts';

/** A step `mapAsync`. */
export interface CallingStep {
  readonly name: string;
  readonly concurrency: number;
  readonly timeoutMs: number;
  /** What it sets itself. The rest comes from the pipeline's `handling`. */
  readonly retry: { readonly [Name in keyof EventRetryPolicy]?: EventRetryPolicy[Name] | undefined };
  /** No other call comes before it in its chain. */
  readonly isFirst: boolean;
}

/** The call for one value. */
export interface ValueCall<Result> {
  readonly step: CallingStep;
  /** For a look inside. */
  readonly key: string;
  readonly value: unknown;
  /**
   * One attempt. It creates no signal unless the user's function asks for it.
   * @param contexts  its values of the hook `attemptContext`, for a worker thread
   */
  invoke(attempt: { readonly signal: AbortSignal }, contexts?: readonly unknown[]): Promise<Result>;
}

/** What an attempt has thrown on a worker thread. */
export interface RemoteThrow {
  readonly failure: Failure;
  readonly plain: PlainError;
}

export class RemoteCallError extends Error {
  readonly thrown: RemoteThrow;

  constructor(thrown: RemoteThrow) {
    super(thrown.failure.message);
    this.thrown = thrown;
  }
}

export interface PrepareScope {
  readonly topic: string;
  readonly nowMs: number;
  readonly delivery: Delivery;
  /** Rejects once the call has failed for good, or its event is no longer wanted. */
  call<Result>(call: ValueCall<Result>): Promise<Result>;
}

/** What an event's calls have led to. It can be applied any number of times. */
export interface Prepared {
  /** An estimate of the memory that it holds. */
  readonly bytes: number;
  /** Set if a step has failed. The stream throws that when it gets the event. */
  readonly failure?: { readonly error: unknown };
  /** Frees it on its worker thread. */
  release?(): void;
}

export interface StepCalls {
  readonly steps: readonly CallingStep[];
  /** With worker threads: how many events are in the steps before, between or after their calls. */
  readonly inSteps?: number;
  /** With worker threads: the contexts whose modules those have loaded. */
  readonly remoteContexts?: readonly AttemptContext[];
  /** Never rejects. */
  prepare(event: CloudEvent, scope: PrepareScope): Promise<Prepared>;
}
