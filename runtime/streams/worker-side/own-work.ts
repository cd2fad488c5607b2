/** Runs a stream's batches, ticks, erases and looks on this thread, with the same `LocalSite` as the app's thread, and packs the replies. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { KeySelection, type SelectedKeys } from '../../../core/events/envelope/key-selection.ts';
import type { PartitionState } from '../../../core/events/operators/partition-state.ts';
import type { NamePage, TableEdit, TableEntries } from '../../../core/events/operators/table-edit.ts';
import type { KeptChanges } from '../../../core/events/results/kept-changes.ts';
import type { InspectedItem } from '../../../core/hooks/operator.ts';
import type { Prepared } from '../../../core/hooks/step-calls.ts';
import { preciseMs } from '../../kit/clock.ts';
import { periodicChecks } from '../../kit/periodic-checks.ts';
import { hasThrown } from '../operators/applier.ts';
import { type BatchOutput, emptyOutput, encodeKept } from '../operators/batch-output.ts';
import type { FailedEvent } from '../operators/batch-run.ts';
import { failureIn } from '../operators/failed-events.ts';
import { unlessFailed } from '../operators/held-clocks.ts';
import type { StepParts } from '../operators/step-parts.ts';
import { plainThrowOf } from '../operators/step-reports.ts';
import { LocalSite, type Tick } from '../operators/step-site.ts';
import { tableMemory } from '../tables/table-memory.ts';
import type { BatchDone, SentBatch, TickDone, Work, WorkCalls, WorkDone } from '../threads/protocol.ts';
import { receiveInput } from '../threads/sent-events.ts';
import { sendChanges, sendOutput } from '../threads/sent-output.ts';
import type { OwnTables } from './own-tables.ts';
import type { Place, Surroundings } from './surroundings.ts';

/** For an event that has ended this thread twice. Its batch fails it before any step. */
const NOTHING_PREPARED: Prepared = { bytes: 0, failure: { error: new Error('it has ended its thread') } };

interface WorkOptions {
  readonly parts: StepParts;
  readonly tables: OwnTables;
  readonly prepared: Map<number, Prepared>;
  readonly surroundings: Surroundings;
  readonly link: Place['link'];
}

export class OwnWork implements WorkCalls {
  readonly #options: WorkOptions;
  readonly #site: LocalSite;
  /** The site continues its search for as long as it gets the same object. */
  #erased = new KeySelection({ keys: [] });

  constructor(options: WorkOptions) {
    this.#options = options;
    this.#site = new LocalSite(options.parts);
  }

  batch(work: Work, { inputs: sent, msMax }: SentBatch): Promise<WorkDone<BatchDone>> {
    const { prepared, parts } = this.#options;
    const { signal } = parts.closing;
    periodicChecks.noteWork();
    return this.#run(work, async (state) => {
      const inputs = sent.map((one) => ({
        ...one,
        events: receiveInput(one.events),
        prepared: one.prepared?.map((id) => prepared.get(id) ?? NOTHING_PREPARED),
      }));
      const states = new Map([[state.partition, state]]);
      const result = await this.#site.batch({ inputs, states, msMax, isVoid: () => signal.aborted });
      if (result === null) throw signal.reason;
      const { done, failed, discarded, output } = result;
      return [{ done, discarded, failed: failed.map(sentFailureOf) }, output];
    });
  }

  tick(work: Work, tick: Tick): Promise<WorkDone<TickDone>> {
    return this.#run<TickDone>(work, async (state) => {
      const output = emptyOutput(this.#options.parts.refused?.begin('tick'));
      const isHeld = tick.only === undefined && this.#site.holdsTick(state.partition);
      if (isHeld) return [{ outcome: 'outage', hasMoreDue: false }, output];
      const { outcome, hasMoreDue } = await this.#site.tick(state, tick, output);
      return [{ outcome: hasThrown(outcome) ? { failure: failureIn(outcome.error) } : outcome, hasMoreDue }, output];
    });
  }

  erase(work: Work, keys: SelectedKeys | null): Promise<WorkDone<boolean>> {
    if (keys !== null) this.#erased = new KeySelection(keys);
    return this.#run(work, async (state) => {
      const hasFound = await this.#site.erase(state, this.#erased).catch((error: unknown) => {
        if (state.failure === null) throw error;
        return false;
      });
      return [hasFound, emptyOutput()];
    });
  }

  correct(corrections: Parameters<WorkCalls['correct']>[0]): void {
    this.#options.surroundings.corrections?.set(corrections);
  }

  edit(work: Work, edit: TableEdit): Promise<WorkDone<{ readonly next: string | null }>> {
    return this.#run(work, async (state) => [{ next: await this.#site.edit(state, edit) }, emptyOutput()]);
  }

  entries(table: number, page: NamePage): Promise<TableEntries> {
    return this.#site.entries(this.#options.tables.copyOf(table).state, page);
  }

  async inspect(table: number, at: number, key: string, max: number): Promise<readonly InspectedItem[]> {
    const { state } = this.#options.tables.copyOf(table);
    // The next batch may change a value in place before the reply leaves.
    return JSON.parse(JSON.stringify(await this.#site.inspect({ state, at }, key, max)));
  }

  countDue(table: number, at: number, toMs: number, max: number): Promise<number> {
    return this.#site.countDue({ state: this.#options.tables.copyOf(table).state, at }, toMs, max);
  }

  release(event: number): void {
    this.#options.prepared.delete(event);
  }

  async #run<Result>(
    work: Work,
    act: (state: PartitionState) => Promise<readonly [Result, BatchOutput]>,
  ): Promise<WorkDone<Result>> {
    const { tables, surroundings } = this.#options;
    // The last reply leaves first, in case this work ends the thread.
    await nextTurn();
    await tableMemory.makeRoom();
    const startedMs = preciseMs();
    const copy = tables.copyOf(work.table);
    const { state } = copy;
    const { pageFrom, facts } = work;
    surroundings.begin(work);
    for (const [at, { limits }] of state.tables.entries()) Object.assign(limits, work.limits[at]);
    const [result, output] = await act(state);
    const kept = await this.#encodeKept(output, work);
    const changes = state.tables.map((table) => table.changes());
    const count = changes.reduce((sum, { length }) => sum + length, 0);
    return {
      result,
      output: sendOutput(output, kept),
      changes: changes.map((own, at) => sendChanges(own, tables.checkedNameOf(at))),
      page:
        pageFrom && output.states.size > 0
          ? unlessFailed(state, () => state.pageFrom(pageFrom, facts.recordsMax - count))
          : null,
      ...tables.newsOf(copy),
      reports: surroundings.reports,
      remarks: surroundings.remarks,
      largeState: tables.largeState,
      outage: this.#site.outage,
      tookMs: preciseMs() - startedMs,
    };
  }

  /** Only the app's thread knows what fits into a store in memory, and only this one can make the dead letter of a value. */
  async #encodeKept(output: BatchOutput, { facts }: Work): Promise<KeptChanges | undefined> {
    const { link, parts } = this.#options;
    if (output.kept === null || !facts.checksRoom) return encodeKept(output, () => {}, parts);
    const records = output.kept.texts();
    const faults = await link.ask('checkRoom', records);
    const refused = new Map(
      records.flatMap(([key, text], at) => (faults[at] ? [[`${key}\n${text}`, faults[at]]] : [])),
    );
    const check = (key: string, text: string | null): void => {
      const fault = refused.size === 0 ? undefined : refused.get(`${key}\n${text}`);
      if (fault !== undefined) throw new RangeError(fault);
    };
    return encodeKept(output, check, parts);
  }
}

function sentFailureOf({ delivery: _, thrown, ...failed }: FailedEvent): BatchDone['failed'][number] {
  return thrown === undefined ? failed : { ...failed, thrown: plainThrowOf(thrown) };
}
