/** What a workflow's `run` gets: the types of its functions, and the error that a failed step throws. */

import type { CloudEvent, ContextLog, EventInitOf, ReplyOf, StandardSchema, TopicRef } from '../../core/hooks/index.ts';
import type { Storable } from '../../core/hooks/storable.ts';
import type { StepCall, StepContext, StepRetry, Stored } from '../runs/context.ts';
import type { RunPlugin } from '../runs/definition.ts';
import type { EventSchemas, ReceivedData } from '../runs/typed-events.ts';

/** The options of `step`. */
export interface StepOptions<Result = unknown> extends StepRetry {
  /**
   * Reverses the step if the run fails or is cancelled. The result is `undefined` if the step may or may not have
   * taken effect. `stepId` is the `id` that the step had.
   */
  undo?(result: Stored<Result> | undefined, call: StepCall & { readonly stepId: string }): unknown;
  /** One of the configuration's `limiters`, for the step and its undo. */
  readonly limiter?: string | undefined;
  /** A cancel aborts the step's signal, instead of waiting for its result. Default false. */
  readonly abortOnCancel?: boolean | undefined;
}

/** The options of `call`. */
export interface CallOptions<Reply = unknown> extends Pick<StepRetry, 'onExhausted'> {
  /** As for a step. `stepId` is the attribute `workflowstep` of the call's event. */
  undo?(reply: Reply | undefined, call: StepCall & { readonly stepId: string }): unknown;
  /**
   * If the run fails or is cancelled before the reply, the child's key gets an event of this type.
   *
   * If the handler has not started the call by then, it never does, unless it has tasks, as a job has. Without this option, a redrive
   * of the call's dead letter still runs the handler.
   */
  readonly cancelWith?: string | undefined;
  /** Default: no limit. A `memory` topic needs one. */
  readonly timeoutMs?: number | undefined;
  /** The pipeline that replies, if several read the topic. */
  readonly pipeline?: string | undefined;
}

/** The options of `child`. */
export interface ChildOptions<Result = unknown> {
  /** Reverses a child that has finished, if the run fails or is cancelled, or no longer waits for it. Any other child undoes itself. */
  undo?(result: Result | undefined, call: StepCall & { readonly stepId: string }): unknown;
  /**
   * Lets others send events to the child. Another open run with this key holds the parent until it ends. Default: a new key.
   *
   * The child's tenant and its erase follow this key. The child replaces an ended job, or an ended run of a workflow with `restart`.
   * Any other ended run holds the parent: add `restart`, or erase the key, and retry the parent.
   */
  readonly key?: string | undefined;
  /** After this time the child is cancelled. Once it has ended, `run` gets a `StepError`. Default: no limit. */
  readonly timeoutMs?: number | undefined;
  /** The child's pipeline, if several read its topic. */
  readonly pipeline?: string | undefined;
  /** The child's topic, if the configuration names it otherwise than its definition. */
  readonly topic?: string | undefined;
}

/** The options of `waitFor`. */
export interface WaitOptions<Data = unknown> {
  /** After this time, the wait resolves with `undefined`. Default: no limit. */
  readonly timeoutMs?: number | undefined;
  /** Takes only an event whose `data` has these fields, with equal values. */
  readonly match?: Readonly<Record<string, unknown>> | undefined;
  /** Checks and types the event's `data`. An event that fails it is refused, and the wait continues. Default: the one in `events`. */
  readonly schema?: StandardSchema<unknown, Data> | undefined;
}

/** What `race` resolves with: the name of the branch that settled first, and its value. */
export type RaceResult<Branches extends Readonly<Record<string, () => unknown>>> = {
  [Name in keyof Branches]: { readonly winner: Name; readonly value: Awaited<ReturnType<Branches[Name]>> };
}[keyof Branches];

/** The second argument of `run`, for your helper functions. `Data` is what `continueAsNew` takes. */
export interface ProvidedContext<Options = undefined, Data = unknown> {
  /** The key of the run. */
  readonly key: string;
  /** The handler's `options` from the configuration. */
  readonly options: Options;
  /** The workflow's `version` when this run began. */
  readonly version: number;
  /**
   * Calls `action` until it succeeds, and stores its result as JSON. A `NonRetryableError` becomes a `StepError`.
   *
   * `action` runs in the async context in which you call `step`. Its result waits for a backlog of earlier events, as a timer does.
   */
  step<Result>(
    name: string,
    action: ((call: StepContext) => Result | PromiseLike<Result>) & NoInfer<Storable<Result>>,
    options?: StepOptions<NoInfer<Result>>,
  ): Promise<Stored<Result>>;
  /** Resolves after `ms`, also across restarts. */
  sleep(name: string, ms: number): Promise<void>;
  /** Resolves at a time: a `Date`, an `Instant`, a `ZonedDateTime`, milliseconds since 1970, or an RFC 3339 string. */
  sleepUntil(name: string, time: Date | { readonly epochMilliseconds: number } | number | string): Promise<void>;
  /**
   * Resolves with the key's next event of this type, even if that came before the call.
   *
   * If several open waits fit an event, the oldest takes it. An event that is stored after a wait's timeout is too late for that wait.
   */
  waitFor<Data = unknown>(
    type: string,
    options?: WaitOptions<Data> & { readonly timeoutMs?: undefined },
  ): Promise<CloudEvent & { readonly data: Data }>;
  /** Resolves with the key's next event of this type, or with `undefined` after `timeoutMs`. */
  waitFor<Data = unknown>(
    type: string,
    options: WaitOptions<Data>,
  ): Promise<(CloudEvent & { readonly data: Data }) | undefined>;
  /** Publishes an event exactly once, with its data as it is now. An undo can call it too. */
  emit<Topic extends TopicRef>(name: string, topic: Topic, event: EventInitOf<NoInfer<Topic>>): void;
  /**
   * Sends a request to a handler or a workflow, and resolves with its reply. If that fails, it throws a `StepError`.
   *
   * If the request becomes a dead letter, a retry of the run sends it again, with today's data. That must not change its key or `id`.
   * You can send the starting event of a workflow or a job, so that several callers share one run. The caller does not own that run: a
   * cancel leaves it running unless you set `cancelWith`, and an ended workflow gives its earlier result.
   */
  call<Topic extends TopicRef>(
    name: string,
    topic: Topic,
    event: EventInitOf<NoInfer<Topic>>,
    options?: CallOptions<ReplyOf<NoInfer<Topic>>>,
  ): Promise<ReplyOf<Topic>>;
  /**
   * Runs a workflow or a job, and resolves with its result. If that fails, it throws a `StepError`. This run owns
   * the child: it cancels one that it no longer waits for, and never ends before it.
   */
  child<Data, Result>(
    name: string,
    definition: RunPlugin<Data, Result>,
    ...rest: undefined extends Data
      ? [data?: NoInfer<Data>, options?: ChildOptions<NoInfer<Result>>]
      : [data: NoInfer<Data>, options?: ChildOptions<NoInfer<Result>>]
  ): Promise<Result>;
  /**
   * Calls `each` for every item, `concurrency` (10) at a time, and resolves with the results in order. After a failure it
   * starts no more, and rejects once the running ones have ended.
   *
   * A held item gives its place to the next one, up to 1,000 of them, unless `concurrency` is 1.
   */
  map<Item, Result>(
    items: Iterable<Item>,
    each: (item: Item, index: number) => Result | PromiseLike<Result>,
    options?: { readonly concurrency?: number | undefined },
  ): Promise<Result[]>;
  /**
   * Runs all branches, and settles like the first that does. The others are stopped, as by a cancel, but not undone.
   *
   * It settles once their running attempts have ended. A loser's open wait closes, so a loop of races misses no event. An event that a
   * loser has already taken is used up, and that is logged.
   */
  race<Branches extends Readonly<Record<string, () => unknown>>>(branches: Branches): Promise<RaceResult<Branches>>;
  /** Stores JSON as the run's `shown`, for `stateOf` and the web page. */
  show(json: unknown): void;
  /** The time of the run's latest progress, in milliseconds since 1970. It is the same in every replay. */
  now(): number;
  /** Writes to the app's log, with the pipeline and the run's key. It is quiet in replays. */
  readonly log: ContextLog;
  /**
   * Return its value from `run` to end this round, and begin the next with `data` and the current `version`. The run keeps its unread
   * events. Its steps are dropped, and can no longer be undone.
   *
   * It also keeps its known ids, its parent, its priority, `shown` and its callers. The run is held, with its old round intact, if
   * `input` refuses the data, if you forget the `return`, or if you pass on a field that `input` changes each time.
   */
  continueAsNew(...data: undefined extends Data ? [data?: Data] : [data: Data]): never;
}

/** The second argument of `run` in a workflow with `events`. */
export interface TypedContext<Events extends EventSchemas, Options = undefined, Data = unknown>
  extends ProvidedContext<Options, Data> {
  /** Resolves with the key's next event of this type, even if that came before the call. */
  waitFor<Type extends keyof Events & string, Received = ReceivedData<Events[Type]>>(
    type: Type,
    options?: WaitOptions<Received> & { readonly timeoutMs?: undefined },
  ): Promise<CloudEvent & { readonly data: NoInfer<Received> }>;
  /** Resolves with the key's next event of this type, or with `undefined` after `timeoutMs`. */
  waitFor<Type extends keyof Events & string, Received = ReceivedData<Events[Type]>>(
    type: Type,
    options: WaitOptions<Received>,
  ): Promise<(CloudEvent & { readonly data: NoInfer<Received> }) | undefined>;
}

/**
 * A step or a call has failed for good. It has the message, `code` and causes of the original error. Write
 * `StepError<number>` for a library with numeric codes. After `instanceof`, you can compare `code` with either type.
 */
export class StepError<Code extends string | number = string> extends Error {
  /** The name of the step. */
  readonly step: string;
  /** The `code` of the original error, `timeout`, or the reason of a failed call. */
  readonly code: Code | undefined;

  constructor(
    message: string,
    { step, code, cause }: { readonly step: string; readonly code?: Code | undefined } & ErrorOptions,
  ) {
    super(message, cause === undefined ? undefined : { cause });
    this.name = 'StepError';
    this.step = step;
    this.code = code;
  }

  /** Lets `run` return the results of `Promise.allSettled`. */
  toJSON(): Pick<StepError<Code>, 'name' | 'message' | 'step' | 'code'> {
    return { name: this.name, message: this.message, step: this.step, code: this.code };
  }
}
