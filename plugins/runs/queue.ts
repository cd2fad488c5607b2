/**
 * Sends a handle's queries to the worker, where reader.ts responds.
 *
 * A hand-written runtime may lack `peek`, and so does an older worker during a deploy. They get the calls of earlier releases instead:
 * a read then shows only what is handled, and the wait for a result is a request.
 */

import type { Observable } from 'rxjs';
import type { Entry, EventInit, TopicRef } from '../../core/hooks/index.ts';
import { isUnknownCall } from '../compat/runs/complete-calls.ts';
import { COMMANDS, type RunOutcome } from './commands.ts';
import { propertiesOf } from './errors.ts';
import type { AwaitedOutcome, EventPlace, RunBeforeEvents, RunQuery, WantedRun } from './reader.ts';
import type { RunChange, RunCounts, WorkflowRun } from './run-state.ts';

/** What `runsOf` needs. An app, any other runtime and a test topology have it. */
export interface RunsRuntime {
  publish(topic: TopicRef, event: EventInit): Promise<void>;
  request(
    topic: string,
    event: EventInit,
    options: Omit<ResultOptions, 'id'> & { readonly pipeline: string },
  ): Promise<unknown>;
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
    readonly tasks?: { readonly running: number; readonly isPaused?: boolean | undefined } | undefined;
    readonly problemKeys?: number | undefined;
    readonly work?:
      | (Pick<RunCounts, 'waiting' | 'delayed' | 'running' | 'uncountedPartitions'> & { readonly failed?: number })
      | undefined;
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

/** The options of `result`. A timeout or an abort does not cancel the run. */
export interface ResultOptions {
  /** Waits for the run of the start with this `id`, and rejects if that start was dropped. Default: the key's latest start. */
  readonly id?: string | undefined;
  /** Default: no limit. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** What the runtimes of this release have too. */
interface Peeking {
  peek(pipeline: string, key: string, query: RunQuery): Promise<unknown>;
  peekUntil(pipeline: string, key: string, query: RunQuery, options: WaitOptions): Promise<Waited<unknown>>;
  peek$(pipeline: string, key: string, query: RunQuery): Observable<unknown>;
  peekChanges$(pipeline: string, query: RunQuery): Observable<unknown>;
  deadLetters(pipeline: string): Promise<readonly Letter[]> | readonly Letter[];
  status(): unknown;
}

interface Letter {
  readonly event: unknown;
  readonly cause: { readonly message: string };
}

interface WaitOptions {
  readonly waitMs: number;
  readonly signal?: AbortSignal | undefined;
}

interface Waited<Value> {
  readonly value: Value;
  /** By the runtime's clock, which may be virtual. */
  readonly waitedMs: number;
}

/** How long a short call waits for a worker, which may be down. */
export const WORKER_WAIT_MS = 2000;

export class RunQueries {
  readonly runtime: RunsRuntime;
  readonly pipeline: string;
  readonly topic: string;
  readonly #peeking: Peeking | undefined;

  constructor(runtime: RunsRuntime & Partial<Peeking>, { pipeline, topic }: Record<'pipeline' | 'topic', string>) {
    this.runtime = runtime;
    this.pipeline = pipeline;
    this.topic = topic;
    // A runtime has all of these methods or none.
    this.#peeking = runtime.peek === undefined ? undefined : (runtime as Peeking);
  }

  async run(key: string): Promise<WorkflowRun | undefined> {
    return (await this.#peekRun(key, { type: 'run' })) as WorkflowRun | undefined;
  }

  async runBeforeEvents(key: string): Promise<RunBeforeEvents> {
    const found = await this.#peekRun(key, { type: 'run', namesUnhandled: true });
    const isRun = propertiesOf(found).unhandled === undefined;
    return (isRun ? { run: found } : found) as RunBeforeEvents;
  }

  /** Waits up to `waitMs` for the event that `runBeforeEvents` has named. */
  async runAfter(key: string, after: EventPlace, options: WaitOptions): Promise<Pick<RunBeforeEvents, 'run'>> {
    const waited = await this.#peeking?.peekUntil(this.pipeline, storedKey(key), { type: 'run', after }, options);
    return { run: waited?.value as WorkflowRun | undefined };
  }

  async #peekRun(key: string, query: RunQuery): Promise<unknown> {
    return await this.#either(
      (runtime) => runtime.peek(this.pipeline, storedKey(key), query),
      async () => started(await this.runtime.stateOf<WorkflowRun>(this.pipeline, key)),
    );
  }

  run$(key: string): Observable<WorkflowRun | undefined> {
    const states = this.runtime.stateOf$<WorkflowRun>(this.pipeline, key);
    const runs = this.#peeking?.peek$(this.pipeline, storedKey(key), { type: 'run' }) as typeof states | undefined;
    // Reuses the source's class, so that workflow threads need not load RxJS.
    return new (states.constructor as typeof Observable)((subscriber) => {
      const follow = (source: typeof states): void =>
        subscriber.add(
          source.subscribe({
            next: (run) => subscriber.next(started(run)),
            error: (error) => (source !== states && isUnknownCall(error) ? follow(states) : subscriber.error(error)),
            complete: () => subscriber.complete(),
          }),
        );
      follow(runs ?? states);
    });
  }

  changes$(): Observable<RunChange> {
    if (this.#peeking === undefined) throw new TypeError('changes$ needs a runtime with peekChanges$');
    return this.#peeking.peekChanges$(this.pipeline, { type: 'changes' }) as Observable<RunChange>;
  }

  /** With `phase`, each run has only its status and its phase. An older worker lists runs without one. */
  async *runs(type: 'run' | 'phase', options: object): AsyncIterable<{ key: string; run: WorkflowRun }> {
    const list = (query?: RunQuery) => this.runtime.states<WorkflowRun>(this.pipeline, { ...options, query });
    let after: string | undefined;
    try {
      for await (const { key, state } of list(this.#peeking && { type })) {
        after = key;
        if (isStarted(state)) yield { key, run: state };
      }
    } catch (error) {
      // An older worker refuses the parameter `query`. Any other wrong parameter is refused again.
      if (after !== undefined || !(error instanceof TypeError)) throw error;
      for await (const { key, state } of list()) if (isStarted(state)) yield { key, run: state };
    }
  }

  /** Waits up to `waitMs` for a run's end. @returns no value if the worker has not responded by then */
  async outcome(
    key: string,
    wanted: WantedRun | undefined,
    options: WaitOptions,
  ): Promise<Waited<AwaitedOutcome | undefined>> {
    return await this.#either(
      async (runtime) =>
        (await runtime.peekUntil(
          this.pipeline,
          storedKey(key),
          { type: 'result', wanted },
          options,
        )) as Waited<AwaitedOutcome>,
      () => this.#requestOutcome(key, wanted ?? {}, options),
    );
  }

  /** Lets the worker notice a cancel that is stored, and waits for it unless it is behind a backlog. */
  async afterCancel(key: string, data: object, signal?: AbortSignal): Promise<void> {
    await this.#either<unknown>(
      (runtime) =>
        runtime.peekUntil(this.pipeline, storedKey(key), { type: 'cancel' }, { waitMs: WORKER_WAIT_MS, signal }),
      () => this.request(key, COMMANDS.cancel, data, { timeoutMs: WORKER_WAIT_MS }),
    );
  }

  /** Whether work waits for a pipeline of this name, which the worker does not have yet, or no longer has. */
  async isAwaited(): Promise<boolean> {
    const { leftBehind } = propertiesOf(await this.#peeking?.status());
    return Array.isArray(leftBehind) && leftBehind.some(({ pipeline }) => pipeline === this.pipeline);
  }

  /** Why the key's last event of this type, and with this id if you pass one, is a dead letter. Undefined if it has none. */
  async refusalOf(key: string, type: string, id?: string): Promise<string | undefined> {
    const isStart = (letter: Letter): boolean => {
      const event = propertiesOf(letter.event);
      const hasId = id === undefined || id === (event.redriveof ?? event.id);
      return event.partitionkey === key && event.type === type && hasId;
    };
    return (await this.#peeking?.deadLetters(this.pipeline))?.findLast(isStart)?.cause.message;
  }

  request(key: string, type: string, data: object, options: ResultOptions = {}): Promise<unknown> {
    return this.runtime.request(this.topic, eventOf(key, type, data), { ...options, pipeline: this.pipeline });
  }

  nameOf(key: string): string {
    return `key ${JSON.stringify(key)} of ${this.pipeline}`;
  }

  /** Tries `peek` each time, because a newer worker may have taken over. */
  async #either<Result>(now: (runtime: Peeking) => Promise<Result>, earlier: () => Promise<Result>): Promise<Result> {
    if (this.#peeking === undefined) return await earlier();
    try {
      return await now(this.#peeking);
    } catch (error) {
      if (!isUnknownCall(error)) throw error;
      return await earlier();
    }
  }

  /** Without a run's number, the reply comes at once. */
  async #requestOutcome(
    key: string,
    { run, isNamed }: WantedRun,
    { waitMs, signal }: WaitOptions,
  ): Promise<Waited<AwaitedOutcome | undefined>> {
    if (isNamed) throw new RangeError("the worker's release cannot find a run by its start: call result without an id");
    const timeoutMs = run === undefined ? Math.max(waitMs, WORKER_WAIT_MS) : Math.max(waitMs, 1);
    let outcome: RunOutcome;
    try {
      outcome = (await this.request(key, COMMANDS.result, { run }, { timeoutMs, signal })) as RunOutcome;
    } catch (error) {
      if (propertiesOf(error).reason !== 'timeout') throw error;
      return { value: undefined, waitedMs: timeoutMs };
    }
    const { entry } = outcome;
    if (entry === undefined) return { value: { ...outcome, wanted: { run: outcome.run } }, waitedMs: 0 };
    for await (const one of this.runtime.entries<RunOutcome>(this.pipeline, key, { prefix: entry, limit: 1 }))
      if (one.name === entry) return { value: { ...outcome, value: one.value.value }, waitedMs: 0 };
    throw new RangeError(`${this.nameOf(key)} no longer has its result`);
  }
}

export function eventOf(key: string, type: string, data: unknown): EventInit {
  checkKey(key);
  return { type, partitionkey: key, ...(data !== undefined && { data }) };
}

export function checkKey(key: string): void {
  if (typeof key !== 'string' || key === '')
    throw new TypeError(`expected a run's key as a string, found ${JSON.stringify(key)}`);
}

/** A topic stores its keys as UTF-8, which replaces half of a surrogate pair. */
export function storedKey(key: string): string {
  return typeof key === 'string' ? Buffer.from(key).toString() : key;
}

function started(run: WorkflowRun | undefined): WorkflowRun | undefined {
  return isStarted(run) ? run : undefined;
}

function isStarted(run: WorkflowRun | undefined): run is WorkflowRun {
  return run !== undefined && run.status !== 'not-started';
}
