/** `runsOf`: one handle for the runs of a workflow or a job. It checks a call's arguments, and leaves the rest to its backend. */

import type { Observable } from 'rxjs';
import { ENDED_STATUSES } from '../../core/events/entries/run-kind.ts';
import {
  defineTopic,
  hasCode,
  type StreamChunk,
  type StreamEnd,
  type StreamHold,
  type TopicRef,
} from '../../core/hooks/index.ts';
import {
  type CancelOptions,
  check,
  checkCommand,
  checkedId,
  checkKey,
  checkListOptions,
  checkRemoval,
  checkStartOptions,
  type ListOptions,
  type RetryRunOptions,
  type RunSelection,
  type RunStreamOptions,
  refusePromise,
  type SendOptions,
  type StartOptions,
  withoutUndo,
} from './arguments.ts';
import { awaitResult, within } from './await-result.ts';
import type { BackendFor, RunsBackend } from './backend.ts';
import { backendOf, checkRuntime, queueOf } from './backend-of.ts';
import type { CheckReport } from './check.ts';
import type { RunPlugin } from './definition.ts';
import { propertiesOf } from './errors.ts';
import type { Names, Queue, ResultOptions, RunsRuntime } from './queue.ts';
import { eventOf, isAwaited, lacksWorker, nameOfKey, WORKER_WAIT_MS } from './queue.ts';
import { isShownRefusal, REDRIVE_ADVICE } from './refused-start.ts';
import { keyFor, newId, withKeyAndId } from './repeatable.ts';
import { FINAL_ADVICE } from './retry-run.ts';
import type { RunChange, RunCounts, RunPhase, WorkflowRun } from './run-state.ts';
import { retryOfKey, selectionToCancel, selectionToRetry } from './selected.ts';
import { storeInOrder, withCarriedStart } from './send-with-start.ts';
import { type KeptEvent, keepEvent, keepStart } from './start-data.ts';
import { type EventSchemas, type SentData, topicForEvent } from './typed-events.ts';

type Definition = Pick<RunPlugin, 'startOn' | 'runs'>;
type End = StreamEnd<(typeof ENDED_STATUSES)[number]>;

/** Returns the handle for the runs of a workflow with `events`. Its `send` takes only those. */
export function runsOf<Data, Result, Events extends EventSchemas>(
  runtime: RunsRuntime,
  definition: RunPlugin<Data, Result> & { readonly events: Events },
  names?: { readonly pipeline?: string; readonly topic?: string },
): TypedRuns<Events, Data, Result>;
/**
 * Returns the handle for the runs of a workflow or a job. It opens nothing.
 *
 *     const mails = runsOf(app, mail);
 *     const { key } = await mails.start({ to: 'ada' });
 *     await mails.result(key);
 *
 * @param names  if its pipeline or topic is not named as `defineApp` would
 */
export function runsOf<Data, Result>(
  runtime: RunsRuntime,
  definition: RunPlugin<Data, Result>,
  names?: { readonly pipeline?: string; readonly topic?: string },
): RunsHandle<Data, Result>;
export function runsOf<Data, Result>(
  runtime: RunsRuntime,
  definition: RunPlugin<Data, Result>,
  names: { readonly pipeline?: string; readonly topic?: string } = {},
): RunsHandle<Data, Result> {
  if (definition?.runs === undefined)
    throw new TypeError('runsOf needs a runtime, and what defineJob or defineWorkflow returns');
  checkRuntime('runsOf', runtime);
  check('runsOf', names, ['pipeline', 'topic']);
  const { pipeline = definition.name, topic = definition.readsTopic ?? definition.name } = names;
  return new RunsHandle(runtime, definition, { pipeline, topic });
}

/** What `runsOf` returns. It starts, reads and changes runs. */
export class RunsHandle<Data = unknown, Result = unknown> {
  readonly #queue: Queue;
  readonly #backend: BackendFor<keyof RunsHandle> & RunsBackend;
  readonly #definition: Definition;
  /** The topic with the schema of `input`, so that `start` rejects invalid data in the caller's process. */
  readonly #startTopic: TopicRef;
  /** Holds each key's last start until it is stored. A later `result` waits for that, so that it finds the new run. */
  readonly #storing = new Map<string, Promise<void>>();

  /** @internal Use `runsOf`. */
  constructor(runtime: RunsRuntime, definition: Definition, names: Names) {
    const input = definition.runs?.input;
    this.#queue = queueOf(runtime, names, definition.runs);
    this.#backend = backendOf(this.#queue);
    this.#definition = definition;
    this.#startTopic = input === undefined ? names.topic : defineTopic(names.topic, input);
  }

  /**
   * Resolves once the start is stored, also while no worker runs. If the outcome is unknown, the error has a `key` and an `id`: repeat
   * the call with those, and it counts once.
   * @throws TypeError if the data has a promise
   * @throws EventDataError if the data does not match `input`; RangeError if the data or the key is too large to run
   */
  async start(
    ...[data, options = {}]: undefined extends Data
      ? [data?: Data, options?: StartOptions]
      : [data: Data, options?: StartOptions]
  ): Promise<{ readonly key: string }> {
    const { startOn: type = 'start', runs } = this.#definition;
    checkStartOptions(options, runs?.isJob);
    const givenId = checkedId('start', options.id);
    const { key = keyFor(givenId) } = options;
    const id = givenId ?? this.#newId();
    const event = { ...eventOf(key, type, data), id, ...attributesOf(options) };
    const kept = keepStart(event, this.#queue, runs?.input !== undefined);
    const onSettled = options.key === undefined ? undefined : this.#noteStoring(key);
    try {
      await this.#storeStart(options.key, kept);
    } catch (error) {
      throw withKeyAndId(error, { key, id });
    } finally {
      onSettled?.();
    }
    return { key };
  }

  #newId(): string {
    return this.#queue.runtime.newEventId?.() ?? newId();
  }

  /** @param key  undefined if the handle has made the key, which then has no earlier events */
  #storeStart(key: string | undefined, kept: KeptEvent): Promise<void> {
    if (key === undefined) return this.#backend.start(this.#startTopic, kept);
    return storeInOrder({ runtime: this.#queue.runtime, key: kept.event.partitionkey }, kept.event, (event) =>
      this.#backend.start(this.#startTopic, { ...kept, event }),
    );
  }

  /** Adds the key to `#storing` until you call the returned function. A `then` on the publish would cut its async stack trace. */
  #noteStoring(key: string): () => void {
    const { promise: storing, resolve: settle } = Promise.withResolvers<void>();
    this.#storing.set(key, storing);
    return () => {
      if (this.#storing.get(key) === storing) this.#storing.delete(key);
      settle();
    };
  }

  /**
   * Waits for the run that the key's latest earlier start has led to, also through restarts. With `id`, it waits for the run of that start.
   *
   * A later start does not change which run that is: a replaced run keeps its outcome for five minutes, up to 100 for each key. A
   * start that was refused, or that `ifOpen: 'ignore'` has dropped, rejects with `failed`. An erase rejects with `cancelled`. A run
   * that has ended gives its result even with a `timeoutMs` of 0.
   *
   * An `id` that the key does not know rejects with a `RangeError`, and one whose outcome is gone with `cancelled`.
   * @throws RequestError with `failed` and the run's error as its `cause`, `cancelled` or `timeout`; RangeError if the key has no run
   */
  async result(key: string, options: ResultOptions = {}): Promise<Result> {
    const { timeoutMs, ...others } = { ...options };
    // `Infinity` is what is left of a deadline that was never set.
    check('result', timeoutMs === Infinity ? others : options, ['timeoutMs', 'signal', 'id']);
    checkKey(key);
    const id = checkedId('result', options.id);
    const awaited = { key, id, startOn: this.#definition.startOn ?? 'start', storing: this.#storing.get(key) };
    const result = awaitResult(this.#queue, { ...awaited, backend: this.#backend }, options);
    this.#queue.runtime.watchResult?.({ pipeline: this.#queue.pipeline, key }, result);
    // `Result` is the type of what `run` has returned.
    return (await result.catch(this.#explain)) as Result;
  }

  /**
   * Returns the key's run, or undefined if it has none. It reflects each `start`, `cancel` and `retry` that has resolved. After a `send`,
   * it waits up to a second for the run to take the event, unless the pipeline is paused or has a backlog.
   */
  async get(key: string): Promise<WorkflowRun<Result> | undefined> {
    return (await this.#backend.get(key).catch(this.#explain)) as WorkflowRun<Result> | undefined;
  }

  readonly #explain = async (error: unknown): Promise<never> => {
    const { message } = propertiesOf(error);
    if (!hasCode(error, 'UNKNOWN_PIPELINE') || lacksWorker(error)) throw error;
    const advice = (await isAwaited(this.#queue))
      ? 'Its starts are stored: ask again once a worker has it'
      : `Its starts go to topic ${this.#queue.topic}. If a pipeline with another name runs them, name it: runsOf(app, definition, { pipeline })`;
    throw Object.assign(propertiesOf(error), { message: `${message}. ${advice}` });
  };

  /** Emits what `get` returns, and then each change. */
  get$(key: string): Observable<WorkflowRun<Result> | undefined> {
    return this.#backend.get$(key) as Observable<WorkflowRun<Result> | undefined>;
  }

  /**
   * Emits from now on, for all keys: when an attempt fails, and when a run is held or ends. It misses what happens while it reconnects.
   *
   * The last failed attempt comes once, as the run's end, which is after its `onFailure`.
   */
  get changes$(): Observable<RunChange> {
    return this.#backend.changes$();
  }

  /**
   * Stores an event for the run's `waitFor`. Another event with the same key, type and `id` changes nothing. If the outcome is unknown,
   * the error has the `key` and the `id` with which to repeat the call. With `start`, the event starts a run if none is open. An event that no
   * run reads becomes a dead letter.
   * @throws TypeError if the data has a promise
   * @throws RangeError if the workflow has `events` without this type; EventDataError if the data does not match its schema there
   */
  send(key: string, type: string, data: unknown, options: SendOptions<Data> | undefined): Promise<void>;
  /** Stores an event for the run's `waitFor`, with a new id. */
  send(key: string, type: string, data?: unknown): Promise<void>;
  async send(key: string, type: string, data?: unknown, options: SendOptions<Data> = {}): Promise<void> {
    // A bound `send` may be passed to `map`, which gives it an index.
    if (typeof options !== 'number') check('send', options, ['id', 'start']);
    const topic = topicForEvent(this.#queue.topic, this.#definition.runs?.events, type);
    refusePromise('send', data);
    const id = checkedId('send', options.id) ?? this.#newId();
    const { start } = options;
    const to = { definition: this.#definition, startTopic: this.#startTopic };
    const store = start === undefined ? this.#backend.send : this.#backend.start;
    let onSettled: (() => void) | undefined;
    try {
      const given = { ...eventOf(key, type, data), id };
      const event = start === undefined ? given : withCarriedStart(given, start, to);
      if (start !== undefined) onSettled = this.#noteStoring(key);
      await storeInOrder({ runtime: this.#queue.runtime, key }, event, (ready) => store(topic, keepEvent(ready)));
    } catch (error) {
      throw withKeyAndId(error, { key, id });
    } finally {
      onSettled?.();
    }
  }

  /** Cancels the key's earlier starts: a job that has not begun never does. It is stored also while no worker runs, and does not wait for the undo. */
  cancel(key: string, options?: CancelOptions): Promise<void>;
  /**
   * Cancels the matching runs whose starts were stored before the call: by default, the unfinished ones. For jobs, it resolves once that
   * decision is stored. `get`, `list` and `counts` agree from then on, and `changes$` follows.
   * @returns how many
   */
  cancel(which: RunSelection & CancelOptions, options?: CancelOptions): Promise<number>;
  async cancel(which: string | (RunSelection & CancelOptions), options: CancelOptions = {}): Promise<unknown> {
    check('cancel', withoutUndo(options), ['keepRunning', 'undo']);
    if (typeof which !== 'string') {
      checkCommand('cancel', withoutUndo(which));
      return (await this.#backend.cancelAll(selectionToCancel({ ...which, ...options }))).count;
    }
    await this.#backend.cancel(which, { ...options });
    try {
      await within(WORKER_WAIT_MS, undefined, (signal) =>
        this.#backend.awaitCancel(which, { waitMs: WORKER_WAIT_MS, signal }),
      );
    } catch (error) {
      // After any other error, the stored cancel still counts.
      const mayBeMisnamed = hasCode(error, 'UNKNOWN_PIPELINE') || hasCode(error, 'NO_RUNS');
      if (mayBeMisnamed && !(await isAwaited(this.#queue))) throw error;
    }
    return undefined;
  }

  /**
   * Continues held runs and failed jobs, as `retryRun` does. With a key, or a job's `{ phase: 'delayed' }`, it also ends the backoff
   * after a failed attempt.
   *
   * It never ends a `delayMs`, a sleep, or a wait that uses no attempt. A selection leaves out a run whose work has succeeded, but whose
   * result could not be stored.
   * @returns how many
   * @throws RangeError if you name a key that has nothing to retry
   */
  async retry(which: string | RunSelection, options: RetryRunOptions = {}): Promise<number> {
    // `retry` may be passed to `map`, which gives it an index.
    if (typeof options === 'object') check('retry', options, this.#definition.runs?.isJob ? [] : ['version']);
    const { version } = { ...options };
    if (version !== undefined && !(Number.isSafeInteger(version) && version >= 1))
      throw new RangeError(`retry needs a whole number from 1 as its version, found ${JSON.stringify(version)}`);
    if (typeof which !== 'string') {
      checkCommand('retry', which);
      return (await this.#backend.retryAll(selectionToRetry(this.#queue.isJob, { ...which, version }))).count;
    }
    if (await this.#backend.retry(which, retryOfKey(version))) return 1;
    const run = await this.get(which);
    const name = nameOfKey(this.#queue.pipeline, which);
    if (run === undefined) throw new RangeError(`${name} has no run`);
    if (isShownRefusal(run)) throw new RangeError(`${name} ${REDRIVE_ADVICE}`);
    if (run.status === 'failed' && !run.isJob) throw new RangeError(`${name} ${FINAL_ADVICE}`);
    const other =
      version === undefined ? ', or end a backoff' : ', or give an open run another version that its steps fit';
    throw new RangeError(`${name} is ${run.status}: you can only retry a held run or a failed job${other}`);
  }

  /** Lists the matching runs in the order of their keys. It reads only those, a page at a time. */
  async *list(which: ListOptions = {}): AsyncIterable<{ readonly key: string; readonly run: WorkflowRun<Result> }> {
    checkListOptions(which);
    yield* this.#backend.list(which) as AsyncIterable<{ key: string; run: WorkflowRun<Result> }>;
  }

  /**
   * Counts work, and the runs that are held or have ended. It reads no runs, so it costs the same for any backlog.
   *
   * `waiting` also includes cancels and other calls that no worker has handled yet, and jobs whose `delayMs` is over. For a job, that
   * also holds with `by`. While a job's whole pipeline is paused, it counts what the unhandled calls will do, for up to 10,000 keys.
   */
  counts(): Promise<RunCounts>;
  /** Counts the runs in each phase. */
  counts(options: { readonly by: 'phase' }): Promise<Readonly<Record<RunPhase, number>>>;
  async counts(options?: { readonly by: 'phase' }): Promise<RunCounts> {
    if (options !== undefined) check('counts', options, ['by']);
    const { by } = propertiesOf(options);
    if (by !== undefined && by !== 'phase') throw new RangeError(`counts can count by phase, found ${String(by)}`);
    return await this.#backend.counts(by);
  }

  /** No step starts until `resume`, also after a restart. Starts, cancels and reads continue. */
  async pause(): Promise<void> {
    await this.#backend.pause();
  }

  /** Ends a pause. */
  async resume(): Promise<void> {
    await this.#backend.resume();
  }

  /** Says whether the queue is paused: by `pause`, on the web page, or with its whole pipeline. */
  async isPaused(): Promise<boolean> {
    return await this.#backend.isPaused();
  }

  /**
   * Emits what the run's steps `write`, from its start, and last its status. Then it completes.
   *
   * The chunk `end` says that one step has ended, and `ended` that the run has.
   */
  stream<Chunk = unknown>(key: string): Observable<StreamChunk<Chunk> | End>;
  /** With `holds`, it also says when the run is held, and when it continues. */
  stream<Chunk = unknown>(key: string, options: RunStreamOptions): Observable<StreamChunk<Chunk> | StreamHold | End>;
  stream(key: string, options?: RunStreamOptions): Observable<unknown> {
    return this.#backend.stream(key, streamOptionsOf(options));
  }

  /** Returns the run's stream as server-sent events. After the end, `EventSource` stops asking. Check first that the user may read this key. */
  streamResponse(key: string, request: Request, options?: RunStreamOptions): Response {
    return this.#backend.streamResponse(key, request, streamOptionsOf(options));
  }

  /**
   * Deletes ended runs now, as if their `keepMs` were over, so their keys forget their ids too. It spares open runs, later ones, and
   * those that an open parent still needs. If it rejects, some runs may be left: call it again.
   *
   * It first waits until the queue has handled earlier starts, retries and cancels, and gives callers of `result` and `stream` up to
   * five seconds for their response. It leaves a parent's children. A run's start stays in its topic, and so do its dead letters: to
   * remove a person's data, erase the key.
   * @returns how many it has deleted
   */
  async remove(which: string | RunSelection): Promise<number> {
    if (typeof which === 'string') checkKey(which);
    else checkRemoval(which);
    return await this.#backend.remove(which);
  }

  /**
   * Replays each open run with this handle's workflow, and reports those that a deploy of it would hold. It runs no step, writes
   * nothing, and does not start your app. On a data directory, it needs a running worker.
   * @param settings  `options` takes the place of the workflow's `options` in this process's configuration
   * @throws TypeError for a job, or if the workflow takes options that this process does not know
   */
  async check(settings: { readonly options?: unknown } = {}): Promise<CheckReport> {
    check('check', settings, ['options']);
    const { pipeline, topic } = this.#queue;
    const checkRuns = this.#definition.runs?.check;
    if (checkRuns === undefined)
      throw new TypeError('check needs what defineWorkflow returns. A job is never replayed');
    const handler = 'options' in settings ? settings : undefined;
    return await this.#backend.check((source) => checkRuns({ pipeline, topic, source, handler }));
  }
}

/** What `runsOf` returns for a workflow with `events`. */
export interface TypedRuns<Events extends EventSchemas, Data = unknown, Result = unknown>
  extends RunsHandle<Data, Result> {
  /** Like `RunsHandle.send`, for one of the workflow's `events`. */
  send<Type extends keyof Events & string>(
    key: string,
    type: Type,
    data: SentData<Events[Type]>,
    options?: SendOptions<Data>,
  ): Promise<void>;
  /** You can leave the data out if its schema accepts `undefined`. */
  send<Type extends keyof Events & string>(
    key: string,
    type: Type & (undefined extends SentData<Events[Type]> ? unknown : never),
  ): Promise<void>;
}

/** As numbers, attributes have only 32 bits. So the delay and the attempts travel as strings. */
function attributesOf({ priority, delayMs, attempts, ifOpen }: StartOptions): Readonly<Record<string, unknown>> {
  const attributes: Record<string, unknown> = {};
  if (priority !== undefined) attributes.priority = priority;
  if (delayMs !== undefined) attributes.workflowdelayms = String(delayMs);
  if (attempts !== undefined) attributes.workflowattempts = String(attempts);
  if (ifOpen !== undefined) attributes.workflowifopen = ifOpen;
  return attributes;
}

/** `stream` may be passed to `map`, which gives it an index. */
function streamOptionsOf(options: RunStreamOptions | undefined) {
  if (typeof options === 'object') check('stream', options, ['holds']);
  return { untilStatus: ENDED_STATUSES, ...(options?.holds === true && { holds: true }) };
}
