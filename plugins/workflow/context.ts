/** What a workflow's `run` gets: the types of its functions, and the error that a failed step throws. */

import type { CloudEvent, EventInitOf, StandardSchema, TopicRef } from '../../core/hooks/index.ts';

/** A value after a trip through JSON: a `Date` becomes a string. */
export type Stored<Value> = Value extends { toJSON(): infer Json }
  ? Json
  : Value extends string | number | boolean
    ? Value
    : Value extends object
      ? { [Key in keyof Value]: Stored<Value[Key]> }
      : Value;

/** What a step or an undo gets for one attempt. */
export interface StepCall {
  /** Unique for this step of this run, and the same in every attempt. Use it as an idempotency key. */
  readonly id: string;
  /** The attempt number, starting at 1. */
  readonly attempt: number;
  /** Aborts at a timeout, when a shutdown runs out of time, or when the partition moves. Pass it to `fetch`. */
  readonly signal: AbortSignal;
}

/** How a step and its undo are retried. */
export interface StepRetry {
  /** Attempts in all. Default 5. */
  readonly attempts?: number | undefined;
  /** The delay before the second attempt. It doubles with each further attempt. Default 1,000. */
  readonly delayMs?: number | undefined;
  /** The longest delay. Default 60,000. */
  readonly maxDelayMs?: number | undefined;
  /** How long `UnavailableError` uses no attempt. Default: one hour. */
  readonly unavailableMs?: number | undefined;
  /** Limits each attempt. The handler's `timeoutMs` (30 seconds) always applies too. */
  readonly timeoutMs?: number | undefined;
}

/** The options of `step`. */
export interface StepOptions<Result = unknown> extends StepRetry {
  /**
   * Reverses the step if the run fails or is cancelled. The result is `undefined` if the step may or may not have
   * taken effect. `stepId` is the `id` that the step had.
   */
  undo?(result: Stored<Result> | undefined, call: StepCall & { readonly stepId: string }): unknown;
}

/** The options of `waitFor`. */
export interface WaitOptions<Data = unknown> {
  /** After this time, the wait resolves with `undefined`. Default: no limit. */
  readonly timeoutMs?: number | undefined;
  /** Checks and types the event's `data`. An event that does not match is refused, and the wait continues. */
  readonly schema?: StandardSchema<unknown, Data> | undefined;
}

/** The second argument of `run`. */
export interface WorkflowContext<Options = undefined> {
  /** The key of the run. */
  readonly key: string;
  /** The handler's `options` from the configuration. */
  readonly options: Options;
  /** Calls `action` until it succeeds, and stores its result as JSON. After the last attempt, it throws a `StepError`. */
  step<Result>(
    name: string,
    action: (call: StepCall) => Result | PromiseLike<Result>,
    options?: StepOptions<NoInfer<Result>>,
  ): Promise<Stored<Result>>;
  /** Resolves after `ms`, also across restarts. */
  sleep(name: string, ms: number): Promise<void>;
  /** Resolves with the key's next event of this type, even if that came before the call. */
  waitFor<Data = unknown>(
    type: string,
    options?: WaitOptions<Data> & { readonly timeoutMs?: undefined },
  ): Promise<CloudEvent & { readonly data: Data }>;
  /** Resolves with the key's next event of this type, or with `undefined` after `timeoutMs`. */
  waitFor<Data = unknown>(
    type: string,
    options: WaitOptions<Data>,
  ): Promise<(CloudEvent & { readonly data: Data }) | undefined>;
  /** Publishes an event exactly once, after the result of the step before it is committed. */
  emit<Topic extends TopicRef>(name: string, topic: Topic, event: EventInitOf<NoInfer<Topic>>): void;
}

/** A step has failed its last attempt. It is rebuilt from the run's state, so it has no other fields of the original error. */
export class StepError extends Error {
  /** The name of the step. */
  readonly step: string;
  /** The `code` of the original error, if that was a string. */
  readonly code: string | undefined;

  constructor(message: string, { step, code }: { readonly step: string; readonly code?: string | undefined }) {
    super(message);
    this.name = 'StepError';
    this.step = step;
    this.code = code;
  }
}
