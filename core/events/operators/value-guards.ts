/**
 * Snapshots of the values that an operator may change in place. An undo takes such a change back, and the copy on disk never gets it too
 * early (E32). kept-snapshots.ts says why they are snapshots, and what a large one costs.
 */

import type { Cell } from './cells.ts';
import { type Doubts, KeptSnapshots } from './kept-snapshots.ts';
import { ValueSnapshot } from './value-snapshot.ts';

/** A larger snapshot serves a whole batch. */
const LARGE_ITEMS = 512;
/** From this size on, the next event of the batch compares a snapshot with its value, and takes no new one. */
const RECENT_ITEMS = 32;
const RECENT_MAX = 1024;
const RANGE_SNAPSHOTS_BYTES = 2 << 20;

/** What a value contained when an operator got it. The table's journal has these. */
export interface Read {
  readonly cell: Cell;
  readonly snapshot: ValueSnapshot;
  /** A `recent` one is from an earlier read, and has been compared. A `kept` one has not. */
  readonly origin: 'new' | 'recent' | 'kept';
}

/** What the guards need of their table. */
interface GuardedTable {
  sharedValues: number;
  readonly isExact: boolean;
  /** Called before an operator gets a value that no snapshot has since the last savepoint. */
  beforeLending(cell: Cell): void;
}

export class ValueGuards {
  /** Each savepoint, undo and batch begins a new step. */
  step = 1;
  readonly #table: GuardedTable;
  readonly #doubts: Doubts;
  readonly #kept = new KeptSnapshots();
  /** The step in which an operator has last got each cell. */
  readonly #readIn = new Map<Cell, number>();
  /** The snapshots that serve the whole batch. */
  readonly #guarded = new Map<Cell, ValueSnapshot>();
  /** Those of them that are large, by value. */
  readonly #large = new Map<object, ValueSnapshot>();
  /** This batch's snapshots of values that are neither small nor large, until they are put. */
  readonly #recent = new Map<unknown, ValueSnapshot>();
  /** Of the values that ranges have taken a snapshot of in this batch. */
  #rangeBytes = 0;

  constructor(table: GuardedTable, doubts: Doubts) {
    this.#table = table;
    this.#doubts = doubts;
  }

  get bytes(): number {
    return this.#kept.bytes;
  }

  snapshotOf(value: object): ValueSnapshot | undefined {
    return this.#large.get(value);
  }

  /** For the rest of the batch, a range takes no snapshots. */
  stopRanges(): void {
    this.#rangeBytes = RANGE_SNAPSHOTS_BYTES;
  }

  /**
   * A range may have the whole table, at each event. So its values get one snapshot in a batch, and only so many of them.
   * @returns what the journal has to record
   */
  guard(cell: Cell, by: 'get' | 'range'): Read | null {
    const { value } = cell;
    if (typeof value !== 'object' || value === null || this.#readIn.get(cell) === this.step) return null;
    const earlier = this.#guarded.get(cell);
    if (earlier !== undefined && !this.#table.isExact && (by === 'range' || earlier.size > LARGE_ITEMS)) {
      this.#table.sharedValues += 1;
      return null;
    }
    this.#table.beforeLending(cell);
    if (by === 'range' && this.#rangeBytes >= RANGE_SNAPSHOTS_BYTES) return null;
    if (by === 'range') this.#rangeBytes += cell.bytes;
    const read = this.#readOf(cell, value);
    const { snapshot } = read;
    this.#readIn.set(cell, this.step);
    if (earlier !== undefined) return read;
    if (by === 'range' || snapshot.size > LARGE_ITEMS) this.#guarded.set(cell, snapshot);
    if (snapshot.size > LARGE_ITEMS) this.#large.set(value, snapshot);
    return read;
  }

  #readOf(cell: Cell, value: object): Read {
    if (this.#doubts.isResolving) return { cell, snapshot: new ValueSnapshot(value), origin: 'new' };
    const kept = this.#table.isExact ? undefined : this.#kept.reuse(value);
    if (kept !== undefined) return { cell, snapshot: kept, origin: 'kept' };
    const recent = this.#recent.size === 0 ? undefined : this.#recent.get(value);
    if (recent?.isOutdated === false) return { cell, snapshot: recent, origin: 'recent' };
    const snapshot = new ValueSnapshot(value);
    if (snapshot.size > LARGE_ITEMS) this.#kept.keep(value, snapshot, cell.bytes);
    else if (snapshot.size > RECENT_ITEMS && this.#recent.size < RECENT_MAX) this.#recent.set(value, snapshot);
    return { cell, snapshot, origin: 'new' };
  }

  /** Call it before an operator puts or deletes a value. */
  beforePut(cell: Cell, value: unknown, { isLarge }: { readonly isLarge: boolean }): void {
    // A snapshot of each large replacement would be too dear. But a call that only resolves doubts must leave no trace in one.
    if (this.#guarded.size > 0 && value !== cell.value && (!isLarge || this.#doubts.isResolving))
      this.#guarded.delete(cell);
    this.#kept.onPut(value);
    if (this.#recent.size > 0) this.#recent.delete(value);
  }

  /** Call it when the table lets go of a value. */
  forget(value: unknown): void {
    this.#kept.forget(value);
  }

  restore({ snapshot, origin }: Read): void {
    const undone = snapshot.restore();
    if (origin === 'kept') this.#doubts.add(undone, this.#kept);
    else this.#doubts.explain(undone);
  }

  /** Whether an undo of the whole batch needs it. */
  outlastsEvent({ cell, snapshot, origin }: Read): boolean {
    return origin === 'recent' || this.#guarded.get(cell) === snapshot || snapshot.isOutdated;
  }

  endBatch(): void {
    this.#kept.followPuts();
    this.beginAnew();
  }

  /** After an undo, each value needs a new snapshot. */
  beginAnew(): void {
    for (const known of [this.#readIn, this.#guarded, this.#large, this.#recent]) if (known.size > 0) known.clear();
    this.#rangeBytes = 0;
    this.step += 1;
  }
}
