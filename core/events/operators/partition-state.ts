/**
 * The state of all operators of a pipeline in one partition: one table for each. They share their savepoints and commits.
 *
 * Partitions share no state, so a partition can move with its state. Entries of the change log for operators that the
 * pipeline no longer has are ignored.
 */

import type { ChangedTable } from './joined-changes.ts';
import { Doubts } from './kept-snapshots.ts';
import type { LoggedChange } from './state-log.ts';
import { type Savepoint, StateTable, type TableOptions } from './state-table.ts';
import { bytesOf } from './state-values.ts';

const NAMES_AT_ONCE = 256;
const PAGE = { entriesMax: 2000, bytesMax: 1 << 20 };

/** Entries are ordered by the position of their operator, and then by their key. */
export interface EntryPlace {
  readonly table: number;
  readonly key: string;
}

export interface EntryPage {
  readonly entries: readonly LoggedChange[];
  /** Null after the last one. */
  readonly next: EntryPlace | null;
}

/** A savepoint of each table. */
export type Savepoints = Savepoint | readonly Savepoint[];

export class PartitionState {
  readonly partition: number;
  /** Indexed by the operator's position in the pipeline. */
  readonly tables: readonly StateTable[];
  /** Set if there is just one, as for a stream. Each event then asks that instead. */
  readonly only: StateTable | null;
  readonly doubts = new Doubts();
  readonly #operators: readonly string[];

  /** @param operators  their names in the change log, each unique */
  constructor(partition: number, operators: readonly string[], optionsOf?: (operator: string) => TableOptions) {
    this.partition = partition;
    this.#operators = operators;
    this.tables = operators.map((operator) => new StateTable(optionsOf?.(operator), this.doubts));
    this.only = this.tables.length === 1 ? (this.tables[0] as StateTable) : null;
  }

  /** See `StateTable.failure`. */
  get failure(): Error | null {
    for (const { failure } of this.tables) if (failure !== null) return failure;
    return null;
  }

  /** See `StateTable.sharedValues`. */
  get sharedValues(): number {
    let count = 0;
    for (const { sharedValues } of this.tables) count += sharedValues;
    return count;
  }

  /** Keys that changed since the last commit, over all operators. */
  get changedKeys(): number {
    let count = 0;
    for (const { changedKeys } of this.tables) count += changedKeys;
    return count;
  }

  /**
   * @returns a function that restores the current state; valid until the next commit or rollback, or until an earlier
   * savepoint is restored
   */
  savepoint(): () => void {
    const savepoints = this.savepoints();
    return () => this.undoTo(savepoints);
  }

  /** Like `savepoint`, but for `undoTo`. Each event takes them, and a stream has one table, so that makes no object. */
  savepoints(): Savepoints {
    return this.only?.savepoint() ?? this.tables.map((table) => table.savepoint());
  }

  undoTo(savepoints: Savepoints): void {
    const each = (this.tables.length === 1 ? [savepoints] : savepoints) as readonly Savepoint[];
    for (const [index, table] of this.tables.entries()) table.undoTo(each[index] as Savepoint);
  }

  /** See `StateTable.isExact`. */
  exactly<Result>(act: () => Result): Result {
    for (const table of this.tables) table.isExact = true;
    try {
      return act();
    } finally {
      for (const table of this.tables) table.isExact = false;
    }
  }

  /** Runs a call, and undoes all of it. */
  tryOut(act: () => unknown): void {
    const undo = this.savepoint();
    try {
      act();
    } catch {
      // The real call deals with it.
    } finally {
      undo();
    }
  }

  /** After an undo: brings back what that has taken from earlier calls. @param undone  runs again only if there are `doubts` */
  resolveDoubts(undone: () => unknown): void {
    if (this.doubts.isEmpty) return;
    this.doubts.isResolving = true;
    this.tryOut(undone);
    this.doubts.isResolving = false;
    this.doubts.redo();
  }

  /** See `StateTable.endEvent`. */
  endEvent(): void {
    for (const table of this.tables) table.endEvent();
  }

  /** Changes since the last commit. */
  changes(): readonly LoggedChange[] {
    return this.changedTables().flatMap(({ partition, operator, changes }) =>
      changes.map(({ key, value }) => ({ partition, operator, key, value })),
    );
  }

  /** The same, by table. */
  changedTables(): readonly ChangedTable[] {
    const { partition } = this;
    return this.tables
      .map((table, index) => ({ partition, operator: this.#operators[index] ?? '', changes: table.changes() }))
      .filter(({ changes }) => changes.length > 0);
  }

  /** All entries from this place on, as they are now. It adds nothing to memory. Never change their values. */
  *entriesFrom(from: EntryPlace): Generator<readonly [EntryPlace, LoggedChange]> {
    const { partition } = this;
    for (const [index, table] of this.tables.entries()) {
      const operator = this.#operators[index] ?? '';
      let names = index < from.table ? [] : table.names(index === from.table ? from.key : '', NAMES_AT_ONCE);
      for (; names.length > 0; names = table.names(`${names.at(-1)}\0`, NAMES_AT_ONCE))
        for (const key of names)
          yield [
            { table: index, key },
            { partition, operator, key, value: table.peek(key) },
          ];
    }
  }

  /** The first of those, at most `max`. Null if they are on another thread, which sends them with its next batch. */
  pageFrom(from: EntryPlace, max: number): EntryPage | null {
    const entries: LoggedChange[] = [];
    let bytes = 0;
    for (const [place, entry] of this.entriesFrom(from)) {
      if (entries.length >= Math.min(max, PAGE.entriesMax) || bytes >= PAGE.bytesMax) return { entries, next: place };
      entries.push(entry);
      bytes += bytesOf(entry.value);
    }
    return { entries, next: null };
  }

  /** See `StateTable.seal`. */
  seal(): void {
    for (const table of this.tables) table.seal();
  }

  skip(): void {
    for (const table of this.tables) table.skip();
  }

  commit(): void {
    for (const table of this.tables) table.commit();
  }

  rollback(): void {
    for (const table of this.tables) table.rollback();
  }

  /** Applies an entry of the change log, as committed. */
  restore({ operator, key, value }: LoggedChange): void {
    this.tables[this.#operators.indexOf(operator)]?.restore({ key, value });
  }
}
