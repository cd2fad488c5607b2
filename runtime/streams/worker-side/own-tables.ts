/** The tables of a stream on this thread, with their copies on disk. remote-tables.ts stands for them on the app's thread. */

import { READ_ENTRY } from '../../../core/events/backfill/read-record.ts';
import { FEEDERS_ENTRY, type LoggedChange, STEP_LIST_ENTRY } from '../../../core/events/operators/state-log.ts';
import { StateFullError, type StateTable } from '../../../core/events/operators/state-table.ts';
import { StoreReadError } from '../../../core/events/store/ordered-store.ts';
import { forgetKeyPartitions } from '../../../core/hooks/keyed-operators.ts';
import type { OperatorLink } from '../../../core/hooks/operator-host.ts';
import { asError } from '../../../core/kit/errors.ts';
import type { LargeState } from '../../pipelines/base/pipeline-status.ts';
import { unlessFailed } from '../operators/held-clocks.ts';
import { type LogPlace, largeStateOf, PartitionCopy, type TablesOptions } from '../tables/partition-copy.ts';
import type { CopyPlan } from '../tables/table-host.ts';
import { tableMemory } from '../tables/table-memory.ts';
import { openCopy } from '../tables/table-restore.ts';
import type { CopyHealth, CopyNews, StepsOrigin, TableCalls, TableSummary } from '../threads/protocol.ts';

export class OwnTables implements TableCalls {
  readonly #links: readonly OperatorLink[];
  readonly #options: Parameters<typeof openCopy>[1];
  /** A checkpoint or a commit may still name one that is closed. */
  readonly #copies = new Map<number, PartitionCopy>();
  /** They lack a restored change, so their position must stay. */
  readonly #incomplete = new WeakSet<PartitionCopy>();
  #isClosed = false;

  constructor(links: readonly OperatorLink[], tables: TablesOptions, { config, storeDirectory }: StepsOrigin) {
    this.#links = links;
    this.#options = { ...tables, directory: storeDirectory, pipeline: config.storedName };
  }

  get largeState(): LargeState | null {
    return largeStateOf([...this.#copies.values()], { hasLog: true });
  }

  /** See `sendChanges`. */
  checkedNameOf(at: number): string | null {
    return this.#options.guardsValues ? (this.#options.operators[at] ?? null) : null;
  }

  copyOf(table: number): PartitionCopy {
    const copy = this.#copies.get(table);
    if (copy === undefined) throw new RangeError('its partition is being loaded again');
    return copy;
  }

  newsOf(copy: PartitionCopy): CopyNews {
    const { state } = copy;
    const summaries = unlessFailed(state, () => state.tables.map((table, at) => this.#summaryOf(table, at)));
    return { summaries, ...healthOf(copy) };
  }

  async open(table: number, plan: CopyPlan, place: LogPlace): ReturnType<TableCalls['open']> {
    const copy = new PartitionCopy(plan.partition, await openCopy(plan, this.#options, place), this.#options);
    this.#copies.set(table, copy);
    if (this.#isClosed) await this.close(table);
    // A growth may have given keys other partitions.
    forgetKeyPartitions();
    return { ...healthOf(copy), plan, reached: copy.reached, hasStore: copy.hasStore };
  }

  openEmpty(table: number, partition: number): void {
    this.#copies.set(table, new PartitionCopy(partition, null, this.#options));
  }

  restore(table: number, changes: readonly LoggedChange[]): void {
    const copy = this.copyOf(table);
    try {
      for (const change of changes) copy.state.restore(change);
    } catch (error) {
      this.#incomplete.add(copy);
      tableOf(copy).failure ??= asError(error);
    }
  }

  async catchUp(table: number): Promise<CopyHealth> {
    await tableMemory.makeRoom();
    return healthOf(this.copyOf(table));
  }

  summarize(table: number): CopyNews {
    return this.newsOf(this.copyOf(table));
  }

  settle(table: number, how: Parameters<TableCalls['settle']>[1]): void {
    const copy = this.#copies.get(table);
    if (how !== 'undo') copy?.state[how]();
    else for (const table of copy?.state.tables ?? []) table.undoTo(0);
  }

  onCommitted(table: number, id: string): void {
    this.#copies.get(table)?.onCommitted(id);
  }

  moveTo(table: number, position: PartitionCopy['reached']): void {
    const copy = this.#copies.get(table);
    if (copy !== undefined && !this.#incomplete.has(copy)) copy.moveTo(position);
  }

  forgetFull(table: number): void {
    const copy = this.#copies.get(table);
    if (copy?.state.failure instanceof StateFullError) copy.forget(copy.state.failure);
  }

  async write(table: number, how: 'save' | 'purge'): Promise<CopyHealth> {
    const copy = this.#copies.get(table);
    await copy?.[how]();
    return healthOf(copy ?? { problem: null, hasUnsaved: false, failure: null });
  }

  async close(table: number): Promise<void> {
    const copy = this.#copies.get(table);
    this.#copies.delete(table);
    await copy?.close();
  }

  async closeAll(): Promise<void> {
    this.#isClosed = true;
    for (const table of this.#copies.keys()) await this.close(table);
  }

  #summaryOf(table: StateTable, at: number): TableSummary {
    const { timed, steps } = (this.#links[at] as OperatorLink).operator;
    return {
      size: table.size,
      bytes: table.bytes,
      changedBytes: table.changedBytes,
      outlook: timed?.outlook(table) ?? null,
      parts: steps?.outlines.map(({ hasState }, at) => (hasState ? steps.sizeOf(at, table) : null)) ?? [],
      feeders: table.get(FEEDERS_ENTRY),
      stepList: table.get(STEP_LIST_ENTRY),
      readRecord: table.get(READ_ENTRY),
    };
  }
}

function tableOf({ state }: PartitionCopy): StateTable {
  return state.tables[0] as StateTable;
}

function healthOf({ problem, hasUnsaved, failure }: Pick<PartitionCopy, keyof CopyHealth>): CopyHealth {
  const kind = failure instanceof StateFullError ? 'full' : failure instanceof StoreReadError ? 'read' : 'damage';
  return { problem, hasUnsaved, failure: failure && { kind, message: failure.message } };
}
