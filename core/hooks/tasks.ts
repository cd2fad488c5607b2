/** Tasks, as a handler sees them: slow work that runs beside its key, and whose outcome returns in the key's order. */

import type { EventInit } from '../events/envelope/envelope.ts';
import type { EventRetryPolicy } from '../events/scheduling/poison.ts';
import type { Entries } from './key-access.ts';
import type { TopicRef } from './topic-definition.ts';

/** Starts a task. */
export interface TaskSetting<Data = unknown> {
  /** JSON for `runTask` and `onTask`. */
  readonly data?: Data;
  /** For each attempt, up to a day. Default: the handler's. A request can wait up to ten years, and by default for ever. */
  readonly timeoutMs?: number | undefined;
  /** Default: the handler's. */
  readonly retry?: Partial<EventRetryPolicy> | undefined;
  /** The entry of `limiters` that its calls count against. Default: the handler's. */
  readonly limiter?: string | undefined;
  /**
   * Lets the task begin before the result that starts it is committed, if a slot is free. If it then ends within milliseconds, its start
   * and its outcome share one commit. The task must not rely on that result being durable. Default false.
   *
   * The result that starts it waits for up to a second, or 25 ms if somebody waits for that result. A task that takes
   * longer, is retried, writes a chunk or stores a checkpoint is stored like any other. After a crash, the event is
   * handled again with `isUncertain` in its context. So don't use it if you need a record of each task that may have
   * run, as an undo does.
   */
  readonly eager?: boolean | undefined;
  /**
   * @internal The task continues from the checkpoint of the previous task with this name. So readers keep that task's chunks, up to
   * the checkpoint.
   */
  readonly resumes?: boolean | undefined;
  /** Sends a request instead of calling `runTask`. The reply is the task's result. */
  readonly request?: TaskRequest | undefined;
  /** Starts nothing. Redrives the dead letter of this task's `staysOpen` request, or discards it if false. Pass no other field. */
  readonly redrive?: boolean | undefined;
}

/**
 * A request that a task sends.
 *
 * It is emitted with the commit, and its reply is kept through pauses and restarts. To a `memory` topic, it needs a
 * `timeoutMs`. A failure has a request's reason as its `code`. After `timeout`, `cancelled` or `duplicate`, the event
 * may still take effect.
 *
 * To withdraw a queued request, give its event a `withdrawid`, and later emit any event with that value as `withdraws`.
 * That holds for 90 days. A handler with tasks still gets the request, but not its redrive.
 *
 * Its key has at most 4,096 characters, and its reply 4 MB. The log warns daily of a request that is a day old and has
 * no timeout.
 */
export interface TaskRequest {
  readonly topic: TopicRef;
  readonly event: EventInit;
  /** The pipeline that replies, if several read the topic. */
  readonly pipeline?: string | undefined;
  /** As for an emitted event. */
  readonly idFrom?: string | undefined;
  /**
   * If the event becomes a dead letter, `onTask` gets the code `dead-letter`, but the task stays open, and a redrive
   * replies.
   *
   * `onTask` gets that outcome under the name `<name>#dead-letter`. If the letter is discarded, the task ends as
   * `discarded`.
   */
  readonly staysOpen?: boolean | undefined;
  /** How often you have sent it before with this `idFrom`. It then has a new id, and the first one in `redriveof`. Default 0. */
  readonly repeat?: number | undefined;
}

/**
 * A result's `tasks`, by name. A setting aborts the task of that name, and starts after it has ended. `null` only
 * aborts it.
 *
 * The aborted task's outcome has the code `cancelled`. Neither `cancel` nor `state: null` aborts a task, but `setState`
 * can.
 */
export type TaskSettings<Data = unknown> = Readonly<Record<string, TaskSetting<Data> | null | undefined>>;

/** The first argument of `runTask`. */
export interface Task<Data = unknown> {
  readonly name: string;
  readonly key: string;
  /** The `data` of its setting. */
  readonly data: Data;
}

/** The second argument of `runTask`. */
export interface TaskContext<State = unknown> {
  /** The same in every attempt, also after a restart. Use it as an idempotency key. */
  readonly id: string;
  /** Aborts when the task times out or is aborted, its key is erased or moves, or a stop's timeout expires. */
  readonly signal: AbortSignal;
  /** The attempt number, starting at 1. */
  readonly attempt: number;
  /** A copy of the key's committed state, from the start of this attempt. An `eager` task gets the state of its result. */
  readonly state?: State | undefined;
  /** Reads the key's entries, if the handler declares them. */
  readonly entries: Entries;
  /**
   * Adds a JSON chunk to the key's stream, for `runtime.stream`. It returns at once, and does nothing once this attempt
   * is over.
   *
   * Quick chunks are committed together, every 200 ms. It throws for a chunk of over 1,048,576 characters of JSON, or
   * if 16,777,216 characters are uncommitted: `await checkpoint(…)` waits for their commit. A result with `stream:
   * null` discards the key's chunks.
   */
  readonly write: (chunk: unknown) => void;
  /** Stores JSON for the next attempt, and resolves once that is durable. Rejects if this attempt is over. */
  readonly checkpoint: (value: unknown) => Promise<void>;
  /** The last checkpoint of an earlier attempt, or undefined. */
  readonly resumed: unknown;
}

/** Why a task has no result. It has the name, message, stack and causes of what was thrown, but not its class. */
export interface TaskError extends Error {
  /** `timeout`, `cancelled`, `crashed`, `invalid-result`, `write-refused`, a request's reason, or the `code` of the thrown error. */
  readonly code?: string | number;
  /**
   * True if an attempt may have taken effect: it was aborted or interrupted, or its result could not be stored.
   *
   * That includes a task that was due during a restart or a rebalance.
   */
  readonly isUncertain: boolean;
}

/** The first argument of `onTask`. */
export type TaskOutcome<Result = unknown, Data = unknown> = Task<Data> & {
  readonly id: string;
  /** After a failure: its last checkpoint, if it has one. */
  readonly checkpoint?: unknown;
  /** The number of its last attempt. */
  readonly attempt: number;
} & (
    | { readonly result: Result; readonly error?: undefined }
    | { readonly result?: undefined; readonly error: TaskError }
  );
