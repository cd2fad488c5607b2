/** `runsOf`: one handle for the runs of a workflow or a job. It only uses the methods that every kind of runtime has. */

import type { Observable } from 'rxjs';
import {
  defineTopic,
  type EventInit,
  type StreamChunk,
  type StreamEnd,
  type StreamHold,
  type TopicRef,
} from '../../core/hooks/index.ts';
import { commandAll } from '../compat/runs/command-each.ts';
import {
  type CancelOptions,
  check,
  checkedId,
  checkListOptions,
  checkPrefix,
  checkSelection,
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
import type { CheckMethods, CheckReport, CheckSource } from './check.ts';
import { COMMANDS } from './commands.ts';
import { countByPhase, countWork } from './counts.ts';
import { type RunPlugin, WEEK_MS } from './definition.ts';
import { propertiesOf } from './errors.ts';
import { freshRun } from './fresh-run.ts';
import { listRuns } from './lists.ts';
import {
  checkKey,
  eventOf,
  type ResultOptions,
  RunQueries,
  type RunsRuntime,
  storedKey,
  WORKER_WAIT_MS,
} from './queue.ts';
import { isShownRefusal, REDRIVE_ADVICE } from './refused-start.ts';
import { removeRuns } from './removal.ts';
import { keyFor, newId, withKeyAndId } from './repeatable.ts';
import type { RunChange, RunCounts, RunPhase, WorkflowRun } from './run-state.ts';
import { cancelledStatuses, endsBackoffs, retriedStatuses, retryOfKey } from './selected.ts';
import { storeInOrder, withCarriedStart } from './send-with-start.ts';
import { type KeptEvent, keepEvent, keepStart } from './start-data.ts';
import { type AbsentMethods, AbsentQueue, lacksWorker } from './stored-runs.ts';
import { type EventSchemas, type SentData, topicForEvent } from './typed-events.ts';

const ENDS = ['done', 'failed', 'cancelled'] as const;

type Definition = Pick<RunPlugin, 'startOn' | 'runs'>;
type End = StreamEnd<(typeof ENDS)[number]>;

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
  check('runsOf', names, ['pipeline', 'topic']);
  const { pipeline = definition.name, topic = definition.readsTopic ?? definition.name } = names;
  return new RunsHandle(runtime, definition, { pipeline, topic });
}

/** A test topology has these methods, and other runtimes don't. */
interface TopologyMethods {
  /** Returns an id that follows from the topology's seed, so that a test repeats exactly. */
  newEventId?(): string;
  /** Lets the topology print why a result does not come. */
  watchResult?(run: { readonly pipeline: string; readonly key: string }, result: Promise<unknown>): void;
}

/** A runtime has this method if its calls pass no transport, which would turn all data into JSON. */
interface DirectMethods {
  keepsInstances?(topic: string): boolean;
}

/** Starts, reads and changes runs. `runsOf` returns a `RunsHandle`, which has all of this and more. */
export class Runs<Data = unknown, Result = unknown> {
  readonly #runtime: RunsRuntime & TopologyMethods & DirectMethods & AbsentMethods;
  readonly #queries: RunQueries;
  readonly #definition: Definition;
  readonly #pipeline: string;
  readonly #topic: string;
  /** The topic with the schema of `input`, so that `start` rejects invalid data in the caller's process. */
  readonly #startTopic: TopicRef;
  /** Holds each key's last start until it is stored. A later `result` waits for that, so that it finds the new run. */
  readonly #storing = new Map<string, Promise<void>>();

  /** @internal Use `runsOf`. */
  constructor(runtime: RunsRuntime, definition: Definition, { pipeline, topic }: Record<'pipeline' | 'topic', string>) {
    const input = definition.runs?.input;
    this.#runtime = runtime;
    this.#queries = new RunQueries(runtime, { pipeline, topic });
    this.#definition = definition;
    this.#pipeline = pipeline;
    this.#topic = topic;
    this.#startTopic = input === undefined ? topic : defineTopic(topic, input);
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
    const destination = { hasInput: runs?.input !== undefined, keepsInstances: this.#keepsInstances };
    const stored = this.#storeStart(options.key, keepStart(event, destination));
    const onSettled = options.key === undefined ? undefined : this.#noteStoring(key);
    try {
      await stored;
    } catch (error) {
      throw withKeyAndId(error, { key, id });
    } finally {
      onSettled?.();
    }
    return { key };
  }

  readonly #keepsInstances = (): boolean => this.#runtime.keepsInstances?.(this.#topic) === true;

  #newId(): string {
    return this.#runtime.newEventId?.() ?? newId();
  }

  /** @param key  undefined if the handle has made the key, which then has no earlier events */
  #storeStart(key: string | undefined, kept: KeptEvent): Promise<void> {
    if (key === undefined) return this.#store(this.#startTopic, kept);
    return storeInOrder({ runtime: this.#runtime, key: kept.event.partitionkey }, kept.event, (event) =>
      this.#store(this.#startTopic, { ...kept, event }),
    );
  }

  /** @param mayAwait  whether the event may wait for a worker that nobody has seen yet */
  async #store(topic: TopicRef, { event, again }: KeptEvent, mayAwait?: () => Promise<boolean>): Promise<void> {
    try {
      await this.#runtime.publish(topic, event);
    } catch (error) {
      if (propertiesOf(error).name !== 'RangeError' || (await mayAwait?.()) === false) throw error;
      // No worker has this pipeline yet. These attributes ask the runtime to create its topic.
      const awaited = { awaitedby: this.#pipeline, ...(this.#definition.runs?.isJob && { awaitedkeepms: WEEK_MS }) };
      await this.#runtime.publish(topic, { ...again(), ...awaited });
    }
  }

  /** Adds the key to `#storing` until you call the returned function. A `then` on the publish would cut its async stack trace. */
  #noteStoring(key: string): () => void {
    let settle: () => void;
    const storing = new Promise<void>((resolve) => (settle = resolve));
    this.#storing.set(key, storing);
    return () => {
      if (this.#storing.get(key) === storing) this.#storing.delete(key);
      settle();
    };
  }

  /**
   * Waits for the run that the key's latest earlier start has led to, also through restarts. With `id`, it waits for the run of that start.
   * @throws RequestError with `failed` and the run's error as its `cause`, `cancelled` or `timeout`; RangeError if the key has no run
   */
  async result(key: string, options: ResultOptions = {}): Promise<Result> {
    const { timeoutMs, ...others } = { ...options };
    // `Infinity` is what is left of a deadline that was never set.
    check('result', timeoutMs === Infinity ? others : options, ['timeoutMs', 'signal', 'id']);
    checkKey(key);
    const id = checkedId('result', options.id);
    const awaited = { key, id, startOn: this.#definition.startOn ?? 'start', storing: this.#storing.get(key) };
    const readStored = (error: unknown, query: object) => this.#absent(error).peek(storedKey(key), query);
    const result = awaitResult(this.#queries, { ...awaited, readStored }, options);
    this.#runtime.watchResult?.({ pipeline: this.#queries.pipeline, key }, result);
    // `Result` is the type of what `run` has returned.
    return (await result.catch(this.#explain)) as Result;
  }

  /**
   * Returns the key's run, or undefined if it has none. It reflects each `start`, `cancel` and `retry` that has resolved. After a `send`,
   * it waits up to a second for the run to take the event, unless the pipeline is paused or has a backlog.
   */
  async get(key: string): Promise<WorkflowRun<Result> | undefined> {
    // A topology's `send` has already handled all that it can, and a wait would move its clock.
    const isTopology = this.#runtime.watchResult !== undefined;
    const run = isTopology ? this.#queries.run(key) : freshRun(this.#queries, key);
    const readStored = (error: unknown) =>
      lacksWorker(error) ? this.#absent(error).peek(storedKey(key), { type: 'run' }) : this.#explain(error);
    return (await run.catch(readStored)) as WorkflowRun<Result> | undefined;
  }

  readonly #explain = async (error: unknown): Promise<never> => {
    const { code, message } = propertiesOf(error);
    if (code !== 'UNKNOWN_PIPELINE' || lacksWorker(error)) throw error;
    const advice = (await this.#queries.isAwaited())
      ? 'Its starts are stored: ask again once a worker has it'
      : `Its starts go to topic ${this.#topic}. If a pipeline with another name runs them, name it: runsOf(app, definition, { pipeline })`;
    throw Object.assign(propertiesOf(error), { message: `${message}. ${advice}` });
  };

  /** Returns access to a queue that the worker lacks. If the error has another cause, it is thrown again. */
  #absent(error: unknown): AbsentQueue {
    const names = { pipeline: this.#pipeline, topic: this.#topic };
    return new AbsentQueue(this.#runtime, names, this.#definition.runs?.settings, error);
  }

  /** Emits what `get` returns, and then each change. */
  get$(key: string): Observable<WorkflowRun<Result> | undefined> {
    return this.#queries.run$(key) as Observable<WorkflowRun<Result> | undefined>;
  }

  /** Emits from now on, for all keys: when an attempt fails, and when a run is held or ends. It misses what happens while it reconnects. */
  get changes$(): Observable<RunChange> {
    return this.#queries.changes$();
  }

  /**
   * Stores an event for the run's `waitFor`. Another event with the same key, type and `id` changes nothing. If the outcome is unknown,
   * the error has the `key` and the `id` with which to repeat the call. With `start`, the event starts a run if none is open.
   * @throws TypeError if the data has a promise
   * @throws RangeError if the workflow has `events` without this type; EventDataError if the data does not match its schema there
   */
  send(key: string, type: string, data: unknown, options: SendOptions<Data> | undefined): Promise<void>;
  /** Stores an event for the run's `waitFor`, with a new id. */
  send(key: string, type: string, data?: unknown): Promise<void>;
  async send(key: string, type: string, data?: unknown, options: SendOptions<Data> = {}): Promise<void> {
    // A bound `send` may be passed to `map`, which gives it an index.
    if (typeof options !== 'number') check('send', options, ['id', 'start']);
    const topic = topicForEvent(this.#topic, this.#definition.runs?.events, type);
    refusePromise('send', data);
    const id = checkedId('send', options.id) ?? this.#newId();
    try {
      const event = { ...eventOf(key, type, data), id };
      if (options.start === undefined) await this.#storeForRun(event, topic);
      else await this.#storeWithStart(event, options.start, topic);
    } catch (error) {
      throw withKeyAndId(error, { key, id });
    }
  }

  /** Stores an event or a cancel. Unlike a start, it may wait for a missing pipeline only if other work already does. */
  #storeForRun(event: EventInit, topic: TopicRef = this.#topic): Promise<void> {
    return storeInOrder({ runtime: this.#runtime, key: event.partitionkey }, event, (ready) =>
      this.#store(topic, keepEvent(ready), () => this.#queries.isAwaited()),
    );
  }

  async #storeWithStart(given: EventInit, start: NonNullable<SendOptions['start']>, topic: TopicRef): Promise<void> {
    const [runtime, key] = [this.#runtime, String(given.partitionkey)];
    const event = withCarriedStart(given, start, {
      runtime,
      definition: this.#definition,
      startTopic: this.#startTopic,
    });
    const onSettled = this.#noteStoring(key);
    try {
      await storeInOrder({ runtime, key }, event, (ready) => this.#store(topic, keepEvent(ready)));
    } finally {
      onSettled();
    }
  }

  /** Cancels the key's earlier starts: a job that has not begun never does. It is stored also while no worker runs, and does not wait for the undo. */
  cancel(key: string, options?: CancelOptions): Promise<void>;
  /** Cancels the matching runs whose starts were stored before the call: by default, the unfinished ones, and failed ones without a `version`. @returns how many */
  cancel(which: RunSelection & CancelOptions, options?: CancelOptions): Promise<number>;
  async cancel(which: string | (RunSelection & CancelOptions), options: CancelOptions = {}): Promise<unknown> {
    check('cancel', withoutUndo(options), ['keepRunning', 'undo']);
    if (typeof which !== 'string') {
      checkSelection('cancel', withoutUndo(which), ['keepRunning', 'undo']);
      checkPrefix('cancel', which);
      const usual = cancelledStatuses(this.#definition.runs?.isJob);
      const selection = { ...which, ...options };
      return await commandAll(this.#queries, COMMANDS.cancel, selection, usual).catch((error: unknown) =>
        this.#cancelAbsent(error, selection),
      );
    }
    const to = { pipeline: this.#pipeline };
    const fallback = { ...options, unless: to };
    await this.#storeForRun(eventOf(which, COMMANDS.cancel, { ...options, to }));
    const notify = (signal?: AbortSignal) => this.#queries.afterCancel(which, fallback, signal);
    await within(WORKER_WAIT_MS, undefined, notify).catch(async (error: unknown) => {
      if (lacksWorker(error)) return;
      // A RangeError means that no pipeline has this name. After any other error, the stored cancel still counts.
      if (propertiesOf(error).name === 'RangeError' && !(await this.#queries.isAwaited())) throw error;
    });
    return undefined;
  }

  #cancelAbsent(error: unknown, which: RunSelection & CancelOptions): Promise<number> {
    const { phase, undo } = which;
    // A run that was selected as waiting may begin in a worker that arrives meanwhile.
    const keepRunning = which.keepRunning || (phase !== undefined && phase !== 'held');
    const data = { keepRunning, undo, to: { pipeline: this.#pipeline } };
    return this.#absent(error).cancel(which, (key) =>
      this.#store(this.#topic, keepEvent(eventOf(key, COMMANDS.cancel, data))),
    );
  }

  /**
   * Continues held runs and failed jobs, as `retryRun` does. With a key, or a job's `{ phase: 'delayed' }`, it also ends the backoff
   * after a failed attempt.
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
      checkSelection('retry', which, []);
      checkPrefix('retry', which);
      const endsBackoff = endsBackoffs(this.#definition.runs?.isJob, which);
      return await commandAll(
        this.#queries,
        COMMANDS.retry,
        { ...which, version, endsBackoff },
        retriedStatuses(version),
      );
    }
    if (await this.#queries.request(which, COMMANDS.retry, retryOfKey(version))) return 1;
    const run = await this.get(which);
    const name = this.#queries.nameOf(which);
    if (run === undefined) throw new RangeError(`${name} has no run`);
    if (isShownRefusal(run)) throw new RangeError(`${name} ${REDRIVE_ADVICE}`);
    const other =
      version === undefined ? ', or end a backoff' : ', or give an open run another version that its steps fit';
    throw new RangeError(`${name} is ${run.status}: you can only retry a held run or a failed job${other}`);
  }

  /** Lists the matching runs in the order of their keys. It reads only those, a page at a time. */
  async *list(which: ListOptions = {}): AsyncIterable<{ readonly key: string; readonly run: WorkflowRun<Result> }> {
    checkListOptions(which);
    type Listed = AsyncIterable<{ key: string; run: WorkflowRun<Result> }>;
    let { after } = which;
    try {
      for await (const one of listRuns(this.#queries, which) as Listed) {
        after = one.key;
        yield one;
      }
    } catch (error) {
      yield* this.#absent(error).list({ ...which, after, reverse: which.reverse || undefined }) as Listed;
    }
  }

  /** Counts work, and the runs that are held or have ended. It reads no runs, so it costs the same for any backlog. */
  counts(): Promise<RunCounts>;
  /** Counts the runs in each phase. */
  counts(options: { readonly by: 'phase' }): Promise<Readonly<Record<RunPhase, number>>>;
  async counts(options?: { readonly by: 'phase' }): Promise<RunCounts> {
    const { by } = propertiesOf(options);
    if (by !== undefined && by !== 'phase') throw new RangeError(`counts can count by phase, found ${String(by)}`);
    try {
      const kind = { isJob: this.#definition.runs?.isJob };
      return await (by ? countByPhase(this.#queries, kind) : countWork(this.#runtime, this.#pipeline, kind));
    } catch (error) {
      const { suspended, ...counts } = await this.#absent(error).counts();
      return { ...counts, ...(by === 'phase' && { suspended }) };
    }
  }

  /** No step starts until `resume`, also after a restart. Starts, cancels and reads continue. */
  async pause(): Promise<void> {
    try {
      await this.#runtime.pause(this.#pipeline, { only: 'tasks' });
    } catch (error) {
      await this.#absent(error).setPaused(true);
    }
  }

  /** Ends a pause. */
  async resume(): Promise<void> {
    try {
      await this.#runtime.resume(this.#pipeline);
    } catch (error) {
      await this.#absent(error).setPaused(false);
    }
  }

  /** Says whether the queue is paused: by `pause`, on the web page, or with its whole pipeline. */
  async isPaused(): Promise<boolean> {
    try {
      const { state, tasks } = await this.#runtime.statusOf(this.#pipeline);
      return state === 'paused' || tasks?.isPaused === true;
    } catch (error) {
      return await this.#absent(error).isPaused();
    }
  }

  /** Emits what the run's steps `write`, from its start, and last its status. Then it completes. */
  stream<Chunk = unknown>(key: string): Observable<StreamChunk<Chunk> | End>;
  /** With `holds`, it also says when the run is held, and when it continues. */
  stream<Chunk = unknown>(key: string, options: RunStreamOptions): Observable<StreamChunk<Chunk> | StreamHold | End>;
  stream(key: string, options?: RunStreamOptions): Observable<unknown> {
    return this.#runtime.stream(this.#pipeline, key, streamOptionsOf(options));
  }

  /** Returns the run's stream as server-sent events. After the end, `EventSource` stops asking. Check first that the user may read this key. */
  streamResponse(key: string, request: Request, options?: RunStreamOptions): Response {
    return this.#runtime.streamResponse(this.#pipeline, key, request, streamOptionsOf(options));
  }
}

/** What `runsOf` returns. Your tests may fake `Runs`, so new methods are added here. */
export class RunsHandle<Data = unknown, Result = unknown> extends Runs<Data, Result> {
  readonly #runtime: RunsRuntime & CheckMethods;
  readonly #definition: Definition;
  readonly #names: Record<'pipeline' | 'topic', string>;

  /** @internal Use `runsOf`. */
  constructor(runtime: RunsRuntime, definition: Definition, names: Record<'pipeline' | 'topic', string>) {
    super(runtime, definition, names);
    this.#runtime = runtime;
    this.#definition = definition;
    this.#names = names;
  }

  /**
   * Deletes ended runs now, as if their `keepMs` were over, so their keys forget their ids too. It spares open runs, later ones, and
   * those that an open parent still needs. If it rejects, some runs may be left: call it again.
   * @returns how many it has deleted
   */
  async remove(which: string | RunSelection): Promise<number> {
    return await removeRuns(this.#runtime, this.#names.pipeline, which);
  }

  /**
   * Replays each open run with this handle's workflow, and reports those that a deploy of it would hold. It runs no step, writes
   * nothing, and does not start your app. On a data directory, it needs a running worker.
   * @param settings  `options` takes the place of the workflow's `options` in this process's configuration
   * @throws TypeError for a job, or if the workflow takes options that this process does not know
   */
  async check(settings: { readonly options?: unknown } = {}): Promise<CheckReport> {
    check('check', settings, ['options']);
    const checkRuns = this.#definition.runs?.check;
    if (checkRuns === undefined)
      throw new TypeError('check needs what defineWorkflow of this release returns. A job is never replayed');
    const handler = 'options' in settings ? settings : undefined;
    const read = (source: CheckSource) => checkRuns({ ...this.#names, source, handler });
    return await (this.#runtime.withoutStart?.(read) ?? read(this.#runtime));
  }
}

/** What `runsOf` returns for a workflow with `events`. */
export interface TypedRuns<Events extends EventSchemas, Data = unknown, Result = unknown>
  extends RunsHandle<Data, Result> {
  /** Like `Runs.send`, for one of the workflow's `events`. */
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

/** `stream` may be passed to `map`, which gives it an index. An older worker refuses `holds` even if it is false. */
function streamOptionsOf(options: RunStreamOptions | undefined) {
  if (typeof options === 'object') check('stream', options, ['holds']);
  return { untilStatus: ENDS, ...(options?.holds === true && { holds: true }) };
}
