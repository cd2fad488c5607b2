/**
 * What a handle does if the worker lacks its job or workflow: a deploy has removed it, or has not brought it yet (E441). On Kafka, it
 * does the same while no worker of another pool responds.
 *
 * The handle sends the few settings that a read needs, and the worker reads the stored topics with them. A cancel is stored for each
 * selected key, as `cancel(key)` does.
 */

import { isUnknownCall } from '../compat/runs/complete-calls.ts';
import type { CancelOptions, ListOptions, RunSelection, StartOptions } from './arguments.ts';
import { propertiesOf } from './errors.ts';
import type { RunPhase, WorkflowRun } from './run-state.ts';

const CANCELS_AT_ONCE = 1000;
const NO_RUNS = { waiting: 0, delayed: 0, running: 0, suspended: 0, held: 0, done: 0, failed: 0, cancelled: 0 };

/** The settings of a definition that decide what its unhandled events will do. */
export interface ReadSettings {
  readonly name: string;
  readonly startOn: string;
  /** Set for a job, and only for a job. */
  readonly ifOpen?: StartOptions['ifOpen'];
  readonly cancelOn?: string | undefined;
  readonly version?: number | undefined;
  readonly restart?: boolean | undefined;
}

export interface AbsentQuery extends ListOptions, Pick<CancelOptions, 'undo'> {
  /** `cancel` asks for the keys on which a cancel would act. `pause` reads no runs. */
  readonly type: 'counts' | 'list' | 'cancel' | 'pause' | 'snapshots';
}

export interface AbsentPage {
  readonly isPaused: boolean;
  readonly counts: Partial<Record<RunPhase, number>>;
  readonly runs: { readonly key: string; readonly run: WorkflowRun }[];
  readonly keys: string[];
  /** For a workflow's `check`. */
  readonly snapshots?: (readonly [key: string, snapshot: unknown])[];
  /** The `after` of the next page. Null for the last one. */
  readonly next: string | null;
}

type Names = Readonly<Record<'pipeline' | 'topic', string>>;

/** They resolve with null if the names are wrong, or nothing can be stored for them. */
export interface AbsentMethods {
  peekAbsent?(request: Names & AbsentQuery & ReadSettings): Promise<unknown>;
  peekAbsentKey?(request: Names & ReadSettings & { readonly key: string; readonly query: object }): Promise<unknown>;
  pauseAbsent?(request: Names & { readonly isPaused: boolean }): Promise<unknown>;
}

/** Whether the app has the pipeline, and only its workers are missing. Otherwise its name may be wrong. */
export function lacksWorker(error: unknown): boolean {
  const { code, workers } = propertiesOf(error);
  return code === 'UNKNOWN_PIPELINE' && workers !== undefined;
}

export class AbsentQueue {
  readonly #runtime: AbsentMethods;
  readonly #names: Names;
  readonly #settings: ReadSettings;
  readonly #error: unknown;

  /** @param error  of the usual call. It is thrown again unless it means that the pipeline is absent, and the worker can help */
  constructor(runtime: AbsentMethods, names: Names, settings: ReadSettings | undefined, error: unknown) {
    if (settings === undefined || propertiesOf(error).code !== 'UNKNOWN_PIPELINE') throw error;
    this.#runtime = runtime;
    this.#names = names;
    this.#settings = settings;
    this.#error = error;
  }

  /** What a worker would respond to a query about this key. */
  async peek(key: string, query: object): Promise<unknown> {
    const request = { ...this.#names, ...this.#settings, key, query };
    return propertiesOf(await this.#responseTo(this.#runtime.peekAbsentKey?.(request))).value;
  }

  async counts(): Promise<Record<RunPhase, number>> {
    const sum = { ...NO_RUNS };
    for await (const { counts } of this.#pages({ type: 'counts' }))
      for (const phase of Object.keys(sum) as RunPhase[]) sum[phase] += counts[phase] ?? 0;
    return sum;
  }

  async *list(which: Omit<AbsentQuery, 'type'>): AsyncIterable<AbsentPage['runs'][number]> {
    for await (const { runs } of this.#pages({ ...which, type: 'list' })) yield* runs;
  }

  async *snapshots(): AsyncIterable<readonly [key: string, snapshot: unknown]> {
    for await (const { snapshots = [] } of this.#pages({ type: 'snapshots' })) yield* snapshots;
  }

  /** @returns how many */
  async cancel(which: RunSelection & CancelOptions, storeCancel: (key: string) => Promise<void>): Promise<number> {
    const { prefix, status, phase, undo } = which;
    let count = 0;
    for await (const { keys } of this.#pages({ type: 'cancel', prefix, status, phase, undo })) {
      count += keys.length;
      while (keys.length > 0) await Promise.all(keys.splice(0, CANCELS_AT_ONCE).map(storeCancel));
    }
    return count;
  }

  async isPaused(): Promise<boolean> {
    return (await this.#page({ type: 'pause' })).isPaused;
  }

  async setPaused(isPaused: boolean): Promise<void> {
    await this.#responseTo(this.#runtime.pauseAbsent?.({ ...this.#names, isPaused }));
  }

  async *#pages(query: AbsentQuery): AsyncIterable<AbsentPage> {
    let after: string | null | undefined = query.after;
    do {
      const page: AbsentPage = await this.#page({ ...query, after });
      yield page;
      after = page.next;
    } while (after !== null);
  }

  async #page(query: AbsentQuery): Promise<AbsentPage> {
    const request = { ...this.#names, ...this.#settings, ...query };
    return (await this.#responseTo(this.#runtime.peekAbsent?.(request))) as AbsentPage;
  }

  /** A hand-written runtime lacks these calls, and so does an older worker. */
  async #responseTo(call: Promise<unknown> | undefined): Promise<unknown> {
    const response = await call?.catch((error: unknown) => {
      throw isUnknownCall(error) ? this.#error : error;
    });
    if (response === undefined || response === null) throw this.#error;
    return response;
  }
}
