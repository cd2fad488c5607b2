/**
 * Writes a partition's live entries again once its part of a split change log has grown to several times their number, so that a restore
 * can begin there (E574).
 *
 *     note where the log ends ─▶ each batch takes a page of entries along ─▶ the last page is committed ─▶ restores begin at that end
 *
 * A page is part of a batch. So it has the batch's order and its fence, and no event waits for the whole table.
 */

import type { EntryPlace, PartitionState } from '../../../core/events/operators/partition-state.ts';
import type { LoggedChange } from '../../../core/events/operators/state-log.ts';
import { copyOf } from '../../../core/events/operators/state-values.ts';
import type { StateTopic } from '../../pipelines/base/state/state-topic.ts';
import type { LoadedCopy, TablesOptions } from './partition-copy.ts';

/** It begins when the log has so many records for each live entry, and at least so many in all. */
const DUE = { timesLive: 3, recordsMin: 2000 };
const FIRST: EntryPlace = { table: 0, key: '' };

export interface RewritePage {
  readonly state: PartitionState;
  readonly entries: readonly LoggedChange[];
  readonly rewrite: Rewrite;
  readonly from: EntryPlace;
  /** Null after the last one. */
  readonly next: EntryPlace | null;
}

interface Rewrite {
  readonly copy: LoadedCopy;
  /** Where the log ended before the first page. */
  readonly offset: number;
  /** The records of `Growth` at that time. */
  readonly recordsBefore: number;
  /** Where the next page begins, after those that are on their way, and after those that are committed. */
  staged: EntryPlace | null;
  committed: EntryPlace;
}

/** One partition's log. */
interface Growth {
  /** How many a restore would read. */
  records: number;
  rewrite: Rewrite | 'starting' | null;
}

interface RewritesOptions {
  readonly topic: StateTopic;
  readonly tables: TablesOptions;
  readonly signal: AbortSignal;
}

export class Rewrites {
  readonly #options: RewritesOptions;
  readonly #logs = new WeakMap<PartitionState, Growth>();

  constructor(options: RewritesOptions) {
    this.#options = options;
  }

  /** The entries that the running batch takes along. @param room  how many more records its transaction can have */
  pageOf(states: readonly PartitionState[], room: number): RewritePage | null {
    for (const state of states) {
      const { rewrite = null } = this.#logs.get(state) ?? {};
      if (rewrite === null || rewrite === 'starting' || rewrite.staged === null) continue;
      try {
        return this.#read(rewrite, rewrite.staged, room);
      } catch (error) {
        // The partition is restored before its next batch.
        if (state.failure === null) throw error;
      }
    }
    return null;
  }

  #read(rewrite: Rewrite, from: EntryPlace, room: number): RewritePage | null {
    const { state } = rewrite.copy;
    const page = state.pageFrom(from, room);
    if (page === null) return null;
    const { guardsValues } = this.#options.tables;
    const entries = guardsValues ? page.entries.map((one) => ({ ...one, value: copyOf(one.value) })) : page.entries;
    return { state, entries, rewrite, from, next: page.next };
  }

  /** @returns what to call once the batch is committed or refused */
  onStaged(given: RewritePage | null): (isCommitted: boolean) => void {
    // An earlier batch may have been refused since the page was read.
    const page = given !== null && given.from === given.rewrite.staged ? given : null;
    if (page !== null) page.rewrite.staged = page.next;
    return (isCommitted) => {
      if (page === null) return;
      if (!isCommitted) page.rewrite.staged = page.rewrite.committed;
      else if (page.from !== page.rewrite.committed) return;
      else if (page.next === null) this.#end(page.rewrite);
      else page.rewrite.committed = page.next;
    };
  }

  /** A commit has added so many records to the partition's log. */
  onWritten(copy: LoadedCopy, records: number): void {
    if (copy.logPartition === 0) return;
    const { state, reached, firstOffset } = copy;
    const log = this.#logs.get(state) ?? { records: (reached?.next ?? 0) - firstOffset, rewrite: null };
    this.#logs.set(state, log);
    log.records += records;
    if (log.rewrite !== null || log.records < DUE.recordsMin) return;
    if (log.records >= DUE.timesLive * state.tables.reduce((sum, { size }) => sum + size, 0))
      void this.#begin(copy, log);
  }

  async #begin(copy: LoadedCopy, log: Growth): Promise<void> {
    const { topic, signal } = this.#options;
    const recordsBefore = log.records;
    log.rewrite = 'starting';
    // The pipeline reports a topic that cannot be read, and the next commit tries again.
    const offset = await topic.changeLog?.endOf(copy.logPartition, signal).catch(() => undefined);
    log.rewrite = offset === undefined ? null : { copy, offset, recordsBefore, staged: FIRST, committed: FIRST };
  }

  #end({ copy, offset, recordsBefore }: Rewrite): void {
    const { topic, tables } = this.#options;
    const log = this.#logs.get(copy.state);
    this.#logs.set(copy.state, { records: (log?.records ?? 0) - recordsBefore, rewrite: null });
    // Without it, a restore only reads more.
    topic.changeLog?.setStart(copy.logPartition, { offset, operators: tables.stateful }).catch(() => {});
  }
}
