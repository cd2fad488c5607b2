/** `runsOf`: one handle for the runs of a workflow or a job. It only uses the methods that every kind of runtime has. */

import { randomBytes } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import type { Observable } from 'rxjs';
import {
  defineTopic,
  type Entry,
  type EventInit,
  RequestError,
  type StreamChunk,
  type StreamEnd,
  type TopicRef,
} from '../../core/hooks/index.ts';
import type { RunOutcome } from '../runs/commands.ts';
import { COMMANDS, type Conditions } from '../runs/commands.ts';
import type { RunPlugin } from '../runs/definition.ts';
import { propertiesOf } from '../runs/errors.ts';
import { faultInOptions } from '../runs/options.ts';
import { isShownRefusal, REDRIVE_ADVICE } from '../runs/refused-start.ts';
import type { WorkflowRun } from '../runs/run-state.ts';

const ENDS = ['done', 'failed', 'cancelled'] as const;
const STATUSES: readonly unknown[] = ['running', 'held', ...ENDS];
const COMMANDS_AT_ONCE = 200;
/** How long a short call waits for a worker, which may be down. */
const WORKER_WAIT_MS = 2000;
/** `result` asks again after this time, and after a pause if the worker is away. */
const ASK = { againMs: 3_600_000, pauseMs: 250 };

/** What `runsOf` needs. An app, any other runtime and a test topology have it. */
export interface RunsRuntime {
  publish(topic: TopicRef, event: EventInit): Promise<void>;
  request(topic: string, event: EventInit, options: ResultOptions & { readonly pipeline: string }): Promise<unknown>;
  catchUp(pipeline: string): Promise<Readonly<Record<string, number>>>;
  stateOf<State>(pipeline: string, key: string): Promise<State | undefined>;
  stateOf$<State>(pipeline: string, key: string): Observable<State | undefined>;
  states<State>(
    pipeline: string,
    options: object,
  ): AsyncIterable<{ readonly key: string; readonly state: State | undefined }>;
  entries<Value>(pipeline: string, key: string, options: object): AsyncIterable<Entry<Value>>;
  countStates(pipeline: string, options: { readonly by: string }): Promise<Record<string, number>>;
  statusOf(pipeline: string): Promise<{
    readonly state: string;
    readonly running?: number | undefined;
    readonly tasks?: { readonly running: number } | undefined;
    readonly problemKeys?: number | undefined;
    readonly work?: (Pick<RunCounts, 'waiting' | 'delayed' | 'running'> & { readonly failed?: number }) | undefined;
  }>;
  pause(pipeline: string, options: { readonly only: 'tasks' }): Promise<void>;
  resume(pipeline: string): Promise<void>;
  stream(pipeline: string, key: string, options: { readonly untilStatus: readonly string[] }): Observable<unknown>;
  streamResponse(
    pipeline: string,
    key: string,
    request: Request,
    options: { readonly untilStatus: readonly string[] },
  ): Response;
}

/** The options of `start`. */
export interface StartOptions {
  /** Default: a new key, which sorts by time. */
  readonly key?: string | undefined;
  /** The run begins so long after its start was stored. */
  readonly delayMs?: number | undefined;
  /** From 1 (first) to 5. Default 3. */
  readonly priority?: number | undefined;
  /** For a job: replaces `retry.attempts`. */
  readonly attempts?: number | undefined;
}

/** The options of `result`. Neither cancels the run. */
export interface ResultOptions {
  /** Default: no limit. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Selects runs. `running` includes those that wait or are delayed. */
export interface RunSelection {
  readonly prefix?: string | undefined;
  readonly status?: 'running' | 'held' | 'done' | 'failed' | 'cancelled' | undefined;
}

/** The options of `cancel`. */
export interface CancelOptions {
  /** Spares the runs that are in a step. Default false. */
  readonly keepRunning?: boolean | undefined;
}

/** What `counts` returns. The first three count work, as `status` does: a run that only waits for an event is in none. */
export type RunCounts = Readonly<
  Record<'waiting' | 'delayed' | 'running' | 'held' | 'done' | 'failed' | 'cancelled', number>
>;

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
  names: { readonly pipeline?: string; readonly topic?: string } = {},
): Runs<Data, Result> {
  if (definition?.runs === undefined)
    throw new TypeError('runsOf needs a runtime, and what defineJob or defineWorkflow returns');
  check('runsOf', names, ['pipeline', 'topic']);
  const { pipeline = definition.name, topic = definition.readsTopic ?? definition.name } = names;
  return new Runs(runtime, definition, { pipeline, topic });
}

/** What `runsOf` returns. */
export class Runs<Data = unknown, Result = unknown> {
  readonly #runtime: RunsRuntime;
  readonly #definition: RunPlugin;
  readonly #pipeline: string;
  readonly #topic: string;
  /** The topic with the schema of `input`, so that `start` rejects invalid data in the caller's process. */
  readonly #startTopic: TopicRef;

  /** @internal Use `runsOf`. */
  constructor(runtime: RunsRuntime, definition: RunPlugin, { pipeline, topic }: Record<'pipeline' | 'topic', string>) {
    const input = definition.runs?.input;
    this.#runtime = runtime;
    this.#definition = definition;
    this.#pipeline = pipeline;
    this.#topic = topic;
    this.#startTopic = input === undefined ? topic : defineTopic(topic, input);
  }

  /** Resolves once the start is stored, also while no worker runs. @throws EventDataError if the data does not match `input` */
  async start(
    ...[data, options = {}]: undefined extends Data
      ? [data?: Data, options?: StartOptions]
      : [data: Data, options?: StartOptions]
  ): Promise<{ readonly key: string }> {
    const { startOn: type = 'start', runs } = this.#definition;
    check('start', options, ['key', 'delayMs', 'priority', ...(runs?.isJob ? ['attempts'] : [])]);
    const { key = newKey(), delayMs, priority, attempts } = options;
    if (priority !== undefined && ![1, 2, 3, 4, 5].includes(priority))
      throw new RangeError(`start needs a priority from 1 (first) to 5, found ${priority}`);
    // As numbers, attributes have only 32 bits.
    const more = { priority, workflowdelayms: delayMs?.toString(), workflowattempts: attempts?.toString() };
    const attributes = Object.fromEntries(Object.entries(more).filter(([, value]) => value !== undefined));
    await this.#runtime.publish(this.#startTopic, { ...eventOf(key, type, data), ...attributes });
    return { key };
  }

  /**
   * Waits for the run that the key's latest earlier start has led to, also through restarts.
   * @throws RequestError with `failed`, `cancelled` or `timeout`; RangeError if the key has no run
   */
  async result(key: string, options: ResultOptions = {}): Promise<Result> {
    check('result', options, ['timeoutMs', 'signal']);
    const { timeoutMs = Infinity, signal } = options;
    const deadline = { leftMs: timeoutMs, signal };
    // A timeout of 0 does not wait for the run, but still waits for the worker's response.
    let outcome = timeoutMs === 0 ? await this.#ask(key, undefined, { leftMs: WORKER_WAIT_MS, signal }) : undefined;
    while (outcome === undefined || outcome.status === 'open') {
      if (deadline.leftMs <= 0) throw await this.#timeoutError(key, timeoutMs, outcome);
      outcome = (await this.#ask(key, outcome?.run, deadline)) ?? outcome;
    }
    const { status, error, entry } = outcome;
    if (status === 'missing') throw await this.#missingError(key);
    if (status !== 'done') throw new RequestError(status, `${this.#nameOf(key)} is ${status}: ${error}`);
    // `Result` is the type of what `run` has returned.
    if (entry === undefined) return outcome.value as Result;
    for await (const { name, value } of this.#runtime.entries<RunOutcome>(this.#pipeline, key, {
      prefix: entry,
      limit: 1,
    }))
      if (name === entry) return value.value as Result;
    throw new RangeError(`${this.#nameOf(key)} no longer has its result`);
  }

  /** Undefined until the key's start is handled. */
  async get(key: string): Promise<WorkflowRun<Result> | undefined> {
    return started(await this.#runtime.stateOf<WorkflowRun<Result>>(this.#pipeline, key));
  }

  /** Emits what `get` returns, and then each change. */
  get$(key: string): Observable<WorkflowRun<Result> | undefined> {
    const source = this.#runtime.stateOf$<WorkflowRun<Result>>(this.#pipeline, key);
    // Reuses the source's class, so that workflow threads need not load RxJS.
    return new (source.constructor as typeof Observable)((subscriber) =>
      source.subscribe({
        next: (run) => subscriber.next(started(run)),
        error: (error) => subscriber.error(error),
        complete: () => subscriber.complete(),
      }),
    );
  }

  /** Stores an event for the run's `waitFor`. */
  async send(key: string, type: string, data?: unknown): Promise<void> {
    await this.#runtime.publish(this.#topic, eventOf(key, type, data));
  }

  /** Cancels the key's earlier starts. It is stored also while no worker runs, and does not wait for the undo. */
  cancel(key: string, options?: CancelOptions): Promise<void>;
  /** Cancels the matching runs whose starts were stored before the call: by default, the unfinished ones, and failed ones without a `version`. @returns how many */
  cancel(which: RunSelection & CancelOptions, options?: CancelOptions): Promise<number>;
  async cancel(which: string | (RunSelection & CancelOptions), options: CancelOptions = {}): Promise<unknown> {
    check('cancel', options, ['keepRunning']);
    if (typeof which !== 'string') {
      checkSelection('cancel', which, ['keepRunning']);
      // A retry would rewind a failed run without a `version`. Emptying a queue keeps its failed jobs.
      const usual = ['held', 'running', ...(this.#definition.runs?.isJob ? [] : ['failed'])];
      return await this.#commandAll(COMMANDS.cancel, { ...which, ...options }, usual);
    }
    const to = { pipeline: this.#pipeline };
    await this.send(which, COMMANDS.cancel, { ...options, to });
    // So a `resume` after this call cannot overtake it.
    await this.#request(which, COMMANDS.cancel, { ...options, unless: to }, { timeoutMs: WORKER_WAIT_MS }).catch(
      (error: unknown) => {
        // There is no such pipeline. After any other error, the stored cancel still counts.
        if (propertiesOf(error).name === 'RangeError') throw error;
      },
    );
    return undefined;
  }

  /**
   * Continues held runs and failed jobs, as `retryRun` does.
   * @returns how many
   * @throws RangeError if you name a key that has nothing to retry
   */
  async retry(which: string | RunSelection): Promise<number> {
    if (typeof which !== 'string') {
      checkSelection('retry', which, []);
      return await this.#commandAll(COMMANDS.retry, which, ['failed', 'held']);
    }
    if (await this.#request(which, COMMANDS.retry, {})) return 1;
    const run = await this.get(which);
    if (run && isShownRefusal(run)) throw new RangeError(`${this.#nameOf(which)} ${REDRIVE_ADVICE}`);
    throw new RangeError(
      `${this.#nameOf(which)} ${run ? `is ${run.status}: you can only retry a held run or a failed job` : 'has no run'}`,
    );
  }

  /** In the order of their keys, a page at a time. */
  async *list(
    which: RunSelection & { readonly after?: string | undefined } = {},
  ): AsyncIterable<{ readonly key: string; readonly run: WorkflowRun<Result> }> {
    checkSelection('list', which, ['after']);
    const { status, ...range } = which;
    for await (const { key, state } of this.#runtime.states<WorkflowRun<Result>>(this.#pipeline, {
      ...range,
      where: status && { status },
    })) {
      const run = started(state);
      if (run !== undefined) yield { key, run };
    }
  }

  /** It reads no runs, so it costs the same for any backlog. */
  async counts(): Promise<RunCounts> {
    const [{ work, tasks, running: events = 0 }, { held = 0, done = 0, failed = 0, cancelled = 0 }] = await Promise.all(
      [this.#runtime.statusOf(this.#pipeline), this.#runtime.countStates(this.#pipeline, { by: 'status' })],
    );
    const { waiting = 0, delayed = 0, running = 0 } = work ?? {};
    // A job runs only in its task. `work` also has the events around it, and the work of other processes.
    const between = this.#definition.runs?.isJob ? Math.max(0, Math.min(events, running - (tasks?.running ?? 0))) : 0;
    return { waiting: waiting + between, delayed, running: running - between, held, done, failed, cancelled };
  }

  /** No step starts until `resume`, also after a restart. Starts, cancels and reads continue. */
  async pause(): Promise<void> {
    await this.#runtime.pause(this.#pipeline, { only: 'tasks' });
  }

  /** Ends a pause. */
  async resume(): Promise<void> {
    await this.#runtime.resume(this.#pipeline);
  }

  /** Emits what the run's steps `write`, from its start, and last its status. Then it completes. */
  stream<Chunk = unknown>(key: string): Observable<StreamChunk<Chunk> | StreamEnd<'done' | 'failed' | 'cancelled'>> {
    // `Chunk` is the caller's claim about the JSON.
    return this.#runtime.stream(this.#pipeline, key, { untilStatus: ENDS }) as Observable<never>;
  }

  /** The same as server-sent events. After the end, `EventSource` stops asking. Check first that the user may read this key. */
  streamResponse(key: string, request: Request): Response {
    return this.#runtime.streamResponse(this.#pipeline, key, request, { untilStatus: ENDS });
  }

  /** Subtracts the time that it waits from `deadline.leftMs`. @returns undefined if the caller has to ask again */
  async #ask(
    key: string,
    run: number | undefined,
    deadline: { leftMs: number; readonly signal: AbortSignal | undefined },
  ): Promise<RunOutcome | undefined> {
    const { leftMs, signal } = deadline;
    const [timeoutMs, sinceMs] = [Math.ceil(Math.min(leftMs, ASK.againMs)), performance.now()];
    let outcome: RunOutcome | undefined;
    try {
      // results.ts has replied.
      outcome = (await this.#request(key, COMMANDS.result, { run }, { timeoutMs, signal })) as RunOutcome;
    } catch (error) {
      if (propertiesOf(error).reason === 'timeout') {
        // The runtime's clock may be virtual.
        deadline.leftMs -= timeoutMs;
        return undefined;
      }
      if (!(await this.#isAway(error))) throw error;
    }
    if (outcome === undefined || (outcome.status === 'open' && run !== undefined)) await pause(ASK.pauseMs);
    deadline.leftMs -= performance.now() - sinceMs;
    return outcome;
  }

  /** Whether the worker may come back. A runtime that has closed in this process does not. */
  async #isAway(error: unknown): Promise<boolean> {
    const { code, reason } = propertiesOf(error);
    if (reason !== 'closed') return code === 'UNREACHABLE' || code === 'CONNECTION_LOST';
    return await this.#runtime.statusOf(this.#pipeline).then(
      ({ state }) => state !== 'closed',
      (next) => propertiesOf(next).reason !== 'closed' && this.#isAway(next),
    );
  }

  /** A start leaves no state if it fails before it reaches the handler, or its workflow has no `version`. */
  async #missingError(key: string): Promise<RangeError> {
    const status = await Promise.race([
      this.#runtime.statusOf(this.#pipeline).catch(() => undefined),
      pause(WORKER_WAIT_MS, undefined, { ref: false }),
    ]);
    const hasLetters = (status?.work?.failed ?? 0) > (status?.problemKeys ?? 0);
    const hint = hasLetters ? ". If you have started one, look for it in the pipeline's dead letters" : '';
    return new RangeError(`${this.#nameOf(key)} has no run${hint}`);
  }

  async #timeoutError(key: string, timeoutMs: number, outcome: RunOutcome | undefined): Promise<RequestError> {
    // The worker may have gone since.
    const run =
      outcome &&
      (await Promise.race([this.get(key).catch(() => {}), pause(WORKER_WAIT_MS, undefined, { ref: false })]));
    const why = run?.status === 'held' ? `. It is held: ${run.error}` : outcome ? '' : '. No worker has responded';
    return new RequestError('timeout', `${this.#nameOf(key)} has not ended within ${timeoutMs} ms${why}`);
  }

  /** @param usual  the statuses that it looks at, unless the selection has one */
  async #commandAll(
    type: string,
    { prefix, ...conditions }: RunSelection & Conditions,
    usual: readonly string[],
  ): Promise<number> {
    const ends = await this.#runtime.catchUp(this.#pipeline);
    // Unless you name their status, runs that have given up on purpose are not retried.
    const labels = type === COMMANDS.retry && conditions.status === undefined && { problem: true };
    const keys: string[] = [];
    let count = 0;
    const flush = async (): Promise<void> => {
      const replies = await Promise.all(
        keys.splice(0).map((key) => this.#request(key, type, { ...conditions, ends }, { timeoutMs: ASK.againMs })),
      );
      count += replies.filter(Boolean).length;
    };
    for (const status of conditions.status === undefined ? usual : [conditions.status])
      for await (const { key } of this.#runtime.states(this.#pipeline, {
        prefix,
        where: { status, ...labels },
        raw: true,
      }))
        if (keys.push(key) === COMMANDS_AT_ONCE) await flush();
    await flush();
    return count;
  }

  #request(key: string, type: string, data: object, options: ResultOptions = {}): Promise<unknown> {
    return this.#runtime.request(this.#topic, eventOf(key, type, data), { ...options, pipeline: this.#pipeline });
  }

  #nameOf(key: string): string {
    return `key ${JSON.stringify(key)} of ${this.#pipeline}`;
  }
}

function eventOf(key: string, type: string, data: unknown): EventInit {
  if (typeof key !== 'string' || key === '')
    throw new TypeError(`expected a run's key as a string, found ${JSON.stringify(key)}`);
  return { type, partitionkey: key, ...(data !== undefined && { data }) };
}

function started<Run extends WorkflowRun>(run: Run | undefined): Run | undefined {
  return run?.status === 'not-started' ? undefined : run;
}

function check(method: string, options: unknown, known: readonly string[]): void {
  const fault = faultInOptions(options, known);
  if (fault !== null) throw new TypeError(`${method} ${fault}`);
}

/** A misspelled filter would select everything. */
function checkSelection(method: string, which: RunSelection, more: readonly string[]): void {
  if (typeof which !== 'object' || which === null || Array.isArray(which))
    throw new TypeError(`${method} needs ${method === 'list' ? '' : 'a key, or '}{ prefix, status }`);
  check(method, which, ['prefix', 'status', ...more]);
  if (which.status !== undefined && !STATUSES.includes(which.status))
    throw new RangeError(
      `${method} has no status ${which.status}: use ${STATUSES.join(', ')}. Runs that wait are running, and keepRunning cancels only those`,
    );
}

let lastKeyTime = 0;

/** It has no slash, which would make it a tenant's. */
function newKey(): string {
  lastKeyTime = Math.max(lastKeyTime + 1, 1000 * Date.now());
  return `${lastKeyTime.toString(36).padStart(11, '0')}-${randomBytes(6).toString('hex')}`;
}
