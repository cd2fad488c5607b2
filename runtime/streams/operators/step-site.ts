/**
 * Where a pipeline's operators run and have their tables. All that touches a table or calls an operator goes through here, so the
 * scheduler, the hold and the commit don't know on which thread that happens.
 *
 * `LocalSite` does the work. A worker thread has one too, and streams/threads brings it the calls.
 */

import type { KeySelection } from '../../../core/events/envelope/key-selection.ts';
import type { PartitionState } from '../../../core/events/operators/partition-state.ts';
import type { StateTable } from '../../../core/events/operators/state-table.ts';
import type { ThreadStatus } from '../../../core/events/operators/stream-status.ts';
import {
  applyEdit,
  entriesIn,
  type NamePage,
  type TableEdit,
  type TableEntries,
} from '../../../core/events/operators/table-edit.ts';
import { RANGE_KEYS } from '../../../core/events/records/known-keys.ts';
import type { InspectedItem } from '../../../core/hooks/operator.ts';
import { TextCache } from '../../../core/kit/text-cache.ts';
import type { RunnerLoad } from '../../pipelines/base/handler/handler-runner.ts';
import { type Applied, Applier } from './applier.ts';
import type { BatchOutput } from './batch-output.ts';
import { type Batch, type BatchResult, runBatch } from './batch-run.ts';
import { EntryErase } from './entry-erase.ts';
import type { StepParts } from './step-parts.ts';

/** A tick of one partition. See `OperatorHost.tick`. */
export interface Tick {
  readonly nowMs: number;
  readonly runningMs: number;
  readonly only?: readonly number[];
  /** The size that the output may reach. */
  readonly roomMax: number;
}

export interface TickResult {
  readonly outcome: Applied;
  /** Also if that only waits for its target. */
  readonly hasMoreDue: boolean;
}

/** The table of the operator at this position. */
export interface TablePlace {
  readonly state: PartitionState;
  readonly at: number;
}

export interface StepSite {
  /** Whether each partition has its own batches, which run side by side. Otherwise one batch runs at a time. */
  readonly isParallel: boolean;
  /** See `WaitingResults`. */
  readonly outage: string | null;
  holdsTick(partition: number): boolean;
  /** See `runBatch`. */
  batch(batch: Batch): Promise<BatchResult | null>;
  /** Adds to the output. */
  tick(state: PartitionState, tick: Tick, output: BatchOutput): Promise<TickResult>;
  /** Deletes some entries of the keys. @returns false if it has no more @throws with the state as it was */
  erase(state: PartitionState, keys: KeySelection): Promise<boolean>;
  /** For a stream's table. See `applyEdit`. @throws with a part of it applied */
  edit(state: PartitionState, edit: TableEdit): Promise<string | null>;
  /** For a stream's table, while nothing else runs. */
  entries(state: PartitionState, page: NamePage): Promise<TableEntries>;
  /** These two are as in `Operator`. */
  inspect(place: TablePlace, key: string, max: number): Promise<readonly InspectedItem[]>;
  countDue(place: TablePlace, toMs: number, max: number): Promise<number>;
  /** The rest is only for worker threads, and is as in `HandlerRunner`. */
  readonly load?: Pick<RunnerLoad, 'slots' | 'running' | 'restarts' | 'threadProblem'>;
  readonly threads?: readonly ThreadStatus[];
  ready?(): Promise<void>;
  close?(): Promise<void>;
}

export class LocalSite implements StepSite {
  readonly isParallel = false;
  readonly #parts: StepParts;
  readonly #applier: Applier;
  readonly #erases = new WeakMap<KeySelection, EntryErase>();

  constructor(parts: StepParts) {
    this.#parts = parts;
    this.#applier = new Applier(parts);
  }

  get outage(): string | null {
    return this.#parts.waitingResults.outage;
  }

  holdsTick(partition: number): boolean {
    return this.#parts.waitingResults.holdsTick(partition);
  }

  async batch(batch: Batch): Promise<BatchResult | null> {
    const result = await runBatch(batch, this.#parts, this.#applier);
    for (const state of batch.states.values()) if (!result?.output.states.has(state.partition)) state.skip();
    return result;
  }

  async tick(state: PartitionState, { nowMs, runningMs, only, roomMax }: Tick, output: BatchOutput) {
    const { chain, closing } = this.#parts;
    let act = () => chain.tick(state, nowMs, runningMs, only);
    if (output.results?.isCareful) act = await output.results.withoutRefused(act, state);
    const options = { state, offset: -1, output, roomMax };
    const outcome = this.#applier.tick(act, options);
    if (this.#applier.isCut) await this.#applier.finish(act, options, () => closing.signal.aborted);
    if (!output.states.has(state.partition)) state.skip();
    return { outcome, hasMoreDue: chain.hasMoreDue || this.#parts.waitingResults.hasLoneWaits(state.partition) };
  }

  async erase(state: PartitionState, keys: KeySelection): Promise<boolean> {
    const { chain, changesMax, seams } = this.#parts;
    const erase = this.#erases.get(keys) ?? new EntryErase({ keys, chain, changesMax, clock: seams.clock });
    this.#erases.set(keys, erase);
    chain.movers.forgetKeys();
    // A worker thread has its own.
    RANGE_KEYS.clear();
    TextCache.clearAll();
    this.#parts.waitingResults.releaseKeys(state.partition);
    const undo = state.savepoint();
    try {
      return await erase.deleteSome(state);
    } catch (error) {
      undo();
      throw error;
    }
  }

  async edit(state: PartitionState, edit: TableEdit): Promise<string | null> {
    return applyEdit(state.tables[0] as StateTable, edit);
  }

  async entries(state: PartitionState, page: NamePage): Promise<TableEntries> {
    return entriesIn(state.tables[0] as StateTable, page);
  }

  async inspect({ state, at }: TablePlace, key: string, max: number): Promise<readonly InspectedItem[]> {
    return [...(this.#parts.links[at]?.operator.inspect?.(key, state.tables[at] as StateTable, max) ?? [])];
  }

  async countDue({ state, at }: TablePlace, toMs: number, max: number): Promise<number> {
    return this.#parts.links[at]?.operator.countDue?.(state.tables[at] as StateTable, toMs, max) ?? 0;
  }
}
