/** Reads runs with only the calls that every runtime and every release has. A read shows only what is handled, and a wait is a request. */

import type { Observable } from 'rxjs';
import type { ListOptions } from '../../runs/arguments.ts';
import { COMMANDS, type RunOutcome } from '../../runs/commands.ts';
import { countWork } from '../../runs/counts.ts';
import { propertiesOf } from '../../runs/errors.ts';
import type { InternalCalls, Names, ResultOptions, RunsRuntime, Waited, WaitOptions } from '../../runs/queue.ts';
import { eventOf, nameOfKey, WORKER_WAIT_MS } from '../../runs/queue.ts';
import type { RunQuery, WantedRun } from '../../runs/reader.ts';
import type { RunPhase, WorkflowRun } from '../../runs/run-state.ts';
import { labelsOf, type RunFilter } from '../../runs/selected.ts';

export type AnyRuntime = RunsRuntime &
  Partial<InternalCalls> & { commandRuns?(pipeline: string, decision: object): Promise<number> };

export function isUnknownCall(error: unknown): boolean {
  return propertiesOf(propertiesOf(error).cause).code === 'UNKNOWN_REQUEST';
}

export class BasicRuns {
  readonly runtime: AnyRuntime;
  readonly pipeline: string;
  readonly topic: string;

  constructor(runtime: AnyRuntime, { pipeline, topic }: Names) {
    this.runtime = runtime;
    this.pipeline = pipeline;
    this.topic = topic;
  }

  async get(key: string): Promise<unknown> {
    return started(await this.runtime.stateOf(this.pipeline, key));
  }

  /** Follows `runs`, or the key's state if the worker does not know that call. */
  follow(key: string, runs: Observable<unknown> | undefined): Observable<unknown> {
    const states = this.runtime.stateOf$(this.pipeline, key);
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

  /** Reads all candidates, and filters them here. With `phase`, each run has only its status and its phase. */
  async *list(shown: 'run' | 'phase', which: RunFilter & Pick<ListOptions, 'prefix' | 'after'>) {
    const { prefix, after, phase } = which;
    const range = { ...(prefix && { prefix }), after, where: labelsOf(which) };
    for await (const { key, state } of this.#states(range, this.runtime.peek && { type: shown })) {
      const run = started(state);
      if (run !== undefined && (phase === undefined || phaseOf(run) === phase)) yield { key, run };
    }
  }

  async *#states(range: object, query: RunQuery | undefined) {
    let hasBegun = false;
    try {
      for await (const one of this.runtime.states(this.pipeline, { ...range, query })) {
        hasBegun = true;
        yield one;
      }
    } catch (error) {
      // An older worker refuses the parameter `query`. Any other wrong parameter is refused again.
      if (hasBegun || !(error instanceof TypeError)) throw error;
      yield* this.runtime.states(this.pipeline, range);
    }
  }

  async countByPhase(): Promise<Record<RunPhase, number>> {
    const work = await countWork(this.runtime, this.pipeline);
    const counts = { ...work, waiting: 0, delayed: 0, running: 0, suspended: 0 };
    for await (const { run } of this.list('phase', { status: 'running' })) counts[phaseOf(run)] += 1;
    return counts;
  }

  async waitFor(key: string, query: RunQuery, wait: WaitOptions): Promise<Waited<unknown>> {
    if (query.type === 'result') return await this.#outcome(key, query.wanted ?? {}, wait);
    if (query.type !== 'cancel') return { value: await this.get(key), waitedMs: 0 };
    // The published cancel and this request must not both act: see `isCommandFor`.
    const data = { ...wait.conditions, unless: { pipeline: this.pipeline } };
    return { value: await this.request(key, COMMANDS.cancel, data, { timeoutMs: wait.waitMs }), waitedMs: 0 };
  }

  request(key: string, type: string, data: object, options: ResultOptions = {}): Promise<unknown> {
    return this.runtime.request(this.topic, eventOf(key, type, data), { ...options, pipeline: this.pipeline });
  }

  /** Without a run's number, the reply comes at once. */
  async #outcome(key: string, { run, isNamed }: WantedRun, { waitMs, signal }: WaitOptions): Promise<Waited<unknown>> {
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
    throw new RangeError(`${nameOfKey(this.pipeline, key)} no longer has its result`);
  }
}

function started(state: unknown): WorkflowRun | undefined {
  return propertiesOf(state).status === 'not-started' ? undefined : (state as WorkflowRun | undefined);
}

function phaseOf({ status, phase }: WorkflowRun): RunPhase {
  if (phase !== undefined) return phase;
  if (status !== 'running' && status !== 'not-started') return status;
  throw new RangeError("the worker's release does not know the phases of open runs: select them by status");
}
