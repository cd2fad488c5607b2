/** What an attempt of a step or a job gets, and how it is retried. */

import type { ContextLog, TaskContext, ZnodeReader } from '../../core/hooks/index.ts';

import type { RunHost } from '../../core/hooks/run-host.ts';

/** A value after a trip through JSON: a `Date` becomes a string. */
export type Stored<Value> = Value extends { toJSON(): infer Json }
  ? Json
  : Value extends string | number | boolean | readonly PlainJson[]
    ? Value
    : Value extends object
      ? { [Key in keyof Value]: Stored<Value[Key]> }
      : Value;

/** `Stored` leaves a list of these alone. TypeScript maps an array's items at once, which would never end for a recursive type. */
type PlainJson =
  string | number | boolean | null | undefined | readonly PlainJson[] | { readonly [name: string]: PlainJson };

/** What a step, an undo or `onFailure` gets for one attempt. Its `get` reads live configuration. */
export interface StepCall extends Pick<ZnodeReader, 'get'> {
  /** Unique for this step of this run, and the same in every attempt. Use it as an idempotency key. */
  readonly id: string;
  /** The attempt number, starting at 1. */
  readonly attempt: number;
  /** Aborts at a timeout, at a cancel with `abortOnCancel`, when a shutdown runs out of time, or when the partition moves. Pass it to `fetch`. */
  readonly signal: AbortSignal;
  /** Writes to the app's log, with the pipeline, the key and the attempt. */
  readonly log: ContextLog;
}

/** What a step gets for one attempt, with its stream and its checkpoint. */
export interface StepContext extends StepCall, Pick<TaskContext, 'write' | 'checkpoint' | 'resumed'> {}

/** What the runtime gives to the task of a job or a step. */
export type RunTask = TaskContext & RunHost & Pick<StepCall, 'get' | 'log'>;

/** How a step and its undo are retried. */
export interface StepRetry {
  /** Attempts in all. Default 5. */
  readonly attempts?: number | undefined;
  /** The delay before the second attempt. It doubles with each further attempt. Default 1,000. */
  readonly delayMs?: number | undefined;
  /** The longest delay. Default 60,000, or `delayMs` if that is longer. */
  readonly maxDelayMs?: number | undefined;
  /** The largest part of a delay that is left out at random, from 0 to 1. Default 0.25. */
  readonly jitter?: number | undefined;
  /** How long `UnavailableError` uses no attempt. Default: one hour. */
  readonly unavailableMs?: number | undefined;
  /** Limits each attempt, up to a day. Default: the handler's `timeoutMs` (30 seconds). */
  readonly timeoutMs?: number | undefined;
  /** After the last attempt, the run is held until you retry it. With `throw`, `run` gets a `StepError`, for a fallback. */
  readonly onExhausted?: 'hold' | 'throw' | undefined;
  /**
   * A step or an undo that holds its run is tried again at this interval, until it succeeds. In a workflow's `retry`, it also covers
   * the handlers and jobs that the run waits for. A job's own definition refuses it. Default: never.
   */
  readonly thenEveryMs?: number | undefined;
}
