/**
 * The tables of one partition, with their copy on disk and its position in the change log (E570).
 *
 * The copy has at least all changes before its position, and only committed ones. Reading a change twice does no harm, so a save that
 * has later changes too is as good, if the log still has the last of them (`unreadId`).
 */

import { PartitionState } from '../../../core/events/operators/partition-state.ts';
import type { Room, StateTable } from '../../../core/events/operators/state-table.ts';
import { TableCopy } from '../../../core/events/operators/table-copy.ts';
import { TableParts } from '../../../core/events/operators/table-parts.ts';
import { NEW_STORE, type StorePosition } from '../../../core/events/state/store-trust.ts';
import { type OrderedStore, StoreDamageError, StoreReadError } from '../../../core/events/store/ordered-store.ts';
import { InvariantViolation } from '../../../core/kit/assert.ts';
import { asError, messageOf } from '../../../core/kit/errors.ts';
import { SerialQueue } from '../../../core/kit/serial-queue.ts';
import type { Seams } from '../../events/shared/seams.ts';
import { isTurnOver, takeTurn } from '../../kit/take-turn.ts';
import { reportToTests, runsExpensiveChecks } from '../../kit/test-checks.ts';
import { threadBudget } from '../../kit/thread-memory.ts';
import type { LargeState } from '../../pipelines/base/pipeline-status.ts';
import { type CachedTables, tableMemory } from './table-memory.ts';

const MIB = 1 << 20;
const PIECE_BYTES = MIB / 8;
/** The store writes once it holds this much. Many changes then share the write of a page. */
const unsavedBytesMax = (): number => Math.min(24 * MIB, threadBudget.limitBytes / 16);

export interface TablesOptions {
  /** The names in the change log of all operators, and of those with state. */
  readonly operators: readonly string[];
  readonly stateful: readonly string[];
  readonly guardsValues: boolean;
  /** Whether its first operator is a stream, whose table has a part for each step. */
  readonly hasParts?: boolean;
  readonly seams: Seams;
}

export interface CopyPosition extends StorePosition {
  /** The partition of a split change log that the offsets belong to. Default 0. The name is stored. */
  readonly home?: number;
}

/** Where a restore finds a partition's entries. */
export interface LogPlace {
  readonly logPartition: number;
  /** All live entries are at this offset or later. */
  readonly offset: number;
}

/** What is saved with the store. */
interface Saved {
  /** Null: the change log has no offsets, so the next start cannot use the copy. */
  readonly position: CopyPosition | null;
  /** The entries of each operator with state. */
  readonly sizes: readonly (readonly [operator: string, size: number])[];
  /** In a stream: the entries of each step, by their prefix. */
  readonly parts?: Readonly<Record<string, number>> | undefined;
}

/** @returns false if the store has to be emptied, because it follows other operators, or has no position from that place on */
export function canContinue(
  { mark }: OrderedStore,
  { stateful, hasParts }: TablesOptions,
  place: LogPlace | null,
): boolean {
  if (mark === null) return true;
  const { position, sizes, parts }: Partial<Saved> = JSON.parse(mark);
  if (hasParts && parts === undefined && sizes?.some(([, size]) => size > 0)) return false;
  if (position == null) return false;
  // Entries without a record to look for would fit any log.
  if (position.anchor === null && position.unreadId === null && sizes?.some(([, size]) => size > 0)) return false;
  if (place !== null && ((position.home ?? 0) !== place.logPartition || position.next < place.offset)) return false;
  return sizes?.length === stateful.length && sizes.every(([name]) => stateful.includes(name));
}

/** The operators that have entries in the store, and that the pipeline no longer has. */
export function removedIn({ mark }: OrderedStore, { stateful }: TablesOptions): readonly string[] {
  const { sizes = [] }: Partial<Saved> = JSON.parse(mark ?? '{}');
  return sizes.flatMap(([name, size]) => (size > 0 && !stateful.includes(name) ? name : []));
}

/** What restores, commits and checkpoints use of a copy, whichever thread has its tables. */
export interface LoadedCopy extends Omit<PartitionCopy, 'canEvict' | 'shrink'> {
  /** On another thread: resolves once that has applied the restored changes, and has room for more. Never rejects. */
  catchUp?(): Promise<void>;
  /** On another thread: fetches what the app's thread needs to know of a table that is fully restored. Never rejects. */
  summarize?(): Promise<void>;
}

export class PartitionCopy implements CachedTables {
  readonly state: PartitionState;
  /** How much of the change log the tables have. Null if that has no offsets. */
  reached: CopyPosition | null;
  /** Where a restore without this copy would have begun, when it was loaded. */
  firstOffset = 0;
  /** Why the copy cannot be opened or written now. */
  problem: string | null;
  /** A commit was fenced, but an earlier attempt of it may be in the log. So the position must not move. */
  mayLackCommit = false;
  /** The store has failed in a save, and has to be opened again. */
  #damage: Error | null = null;
  /** Whether the store has changes that are not in its file. */
  #isChanged = false;
  #isClosed = false;
  /** The last event that the tables have. */
  #lastId: string | null = null;
  /** Those two, as of the beginning of the last complete flush. */
  #flushed: { readonly position: CopyPosition | null; readonly lastId: string | null };
  readonly #store: OrderedStore | null;
  readonly #copies: ReadonlyMap<string, TableCopy>;
  readonly #options: TablesOptions;
  readonly #queue = new SerialQueue();

  /** @param store  or why it cannot be opened. Null if these tables live in memory by design */
  constructor(partition: number, store: OrderedStore | string | null, options: TablesOptions) {
    const opened = typeof store === 'string' ? null : store;
    const saved: Saved | null = JSON.parse(opened?.mark ?? 'null');
    const sizes = new Map(saved?.sizes);
    this.#options = options;
    this.#store = opened;
    this.problem = typeof store === 'string' ? store : null;
    this.reached = saved?.position ?? NEW_STORE;
    this.#flushed = { position: this.reached, lastId: null };
    const { operators, stateful, guardsValues, hasParts } = options;
    const isStream = (name: string): boolean => hasParts === true && name === operators[0];
    const partsOf = (name: string) => (isStream(name) ? new TableParts(saved?.parts) : undefined);
    this.#copies = new Map(
      opened === null
        ? []
        : stateful.map((name) => [name, new TableCopy(opened, name, sizes.get(name) ?? 0, partsOf(name))]),
    );
    this.state = new PartitionState(partition, operators, (name) => ({
      room: this.#room,
      isCramped: () => tableMemory.isCramped(),
      guardsValues,
      hasParts: isStream(name),
      copy: this.#copies.get(name),
    }));
    tableMemory.join(this);
  }

  /** The partition of the change log that it follows. */
  get logPartition(): number {
    return this.reached?.home ?? 0;
  }

  get hasStore(): boolean {
    return this.#store !== null;
  }

  /** Why these tables cannot be used now. */
  get failure(): Error | null {
    return this.#damage ?? this.state.failure;
  }

  get hasUnsaved(): boolean {
    return (
      this.reached?.next !== this.#flushed.position?.next || this.state.tables.some(({ hasUnsaved }) => hasUnsaved)
    );
  }

  /** The tables have taken the changes up to the event with this id. */
  onCommitted(id: string): void {
    this.#lastId = id;
    this.reached &&= { ...this.reached, unreadId: id };
  }

  moveTo(position: CopyPosition | null): void {
    this.reached = position;
  }

  /** Lets the tables try again after this lack of room. */
  forget(full: Error): void {
    for (const table of this.state.tables) if (table.failure === full) table.failure = null;
  }

  canEvict(table: StateTable): boolean {
    return this.#store !== null && this.problem === null && this.#damage === null && !table.isPinned;
  }

  readonly #room = (table: StateTable, bytes: number): Room => {
    if (this.canEvict(table) || tableMemory.hasRoom(bytes)) return 'free';
    return table.isPinned || (this.problem === null && this.#damage === null) ? 'full' : 'outage';
  };

  /** Never rejects. */
  shrink(share: number): Promise<void> {
    return this.#attempt(async (store) => {
      await this.#flush(store);
      for (const table of this.state.tables) await this.#inTurns(table.evict(share * table.bytes));
    });
  }

  /** Writes all that is committed. Never rejects. */
  save(): Promise<void> {
    return this.#attempt(async (store) => {
      await this.#flush(store);
      if (this.#isChanged) await this.#write(store);
    });
  }

  /** Removes the bytes of deleted entries from the files. If that fails, it deletes them, and the tables are restored. */
  async purge(): Promise<void> {
    let isPurged = false;
    await this.save();
    await this.#attempt(async (store) => {
      if (this.problem === null) await store.purge();
      isPurged = this.problem === null;
    });
    if (isPurged) return;
    await this.#queue.run(async () => {
      if (this.#store === null || this.#isClosed) return;
      this.#damage ??= new StoreDamageError('an erase could not rewrite it');
      // A running batch must not take the empty store for the truth.
      for (const table of this.state.tables) table.failure ??= this.#damage;
      await this.#store.clear();
    });
  }

  /** Saves nothing. Never rejects. */
  async close(): Promise<void> {
    tableMemory.leave(this);
    if (runsExpensiveChecks()) await this.#attempt(async () => this.#check());
    this.#isClosed = true;
    await this.#queue.run(() => this.#store?.close()).catch(() => {}); // the next opening reports a lasting problem
  }

  #check(): void {
    for (const table of this.state.tables) table.check();
  }

  async #attempt(work: (store: OrderedStore) => Promise<void>): Promise<void> {
    const store = this.#store;
    if (store === null) return;
    await this.#queue.run(async () => {
      if (this.#isClosed || this.#isBroken) return;
      try {
        await work(store);
      } catch (error) {
        this.#onFailure(error);
      }
    });
  }

  get #isBroken(): boolean {
    return this.failure !== null && isFaultOfStore(this.failure);
  }

  #onFailure(error: unknown): void {
    if (error instanceof InvariantViolation) reportToTests(error);
    if (isFaultOfStore(error)) {
      this.#damage = asError(error);
      return;
    }
    const text = `the copy of its operators' state cannot be saved, so that state stays in memory: ${messageOf(error)}`;
    if (this.problem === null) this.#options.seams.log.warn(text);
    this.problem = text;
  }

  async #flush(store: OrderedStore): Promise<void> {
    // A store that cannot write would only hold the changes a second time.
    if (this.problem !== null) await this.#write(store);
    const flushed = { position: this.reached, lastId: this.#lastId };
    for (const table of this.state.tables) {
      if (!table.hasUnsaved) continue;
      for (const _ of table.save()) {
        if (store.unsavedBytes > Math.min(unsavedBytesMax(), store.unsavedBytesMax ?? Infinity))
          await this.#write(store);
        else if (isTurnOver(this.#options.seams.clock)) await takeTurn();
      }
      this.#isChanged = true;
    }
    this.#isChanged ||= summaryOf(flushed.position) !== summaryOf(this.#flushed.position);
    this.#flushed = flushed;
    if (store.unsavedBytes > tableMemory.unsavedBytesEach(unsavedBytesMax())) await this.#write(store);
  }

  async #write(store: OrderedStore): Promise<void> {
    while (store.prepareSave?.(PIECE_BYTES) === true) await takeTurn(this.#options.seams.clock);
    const { position, lastId } = this.#flushed;
    const saved: Saved = {
      position: position === null || lastId === this.#lastId ? position : { ...position, unreadId: this.#lastId },
      sizes: [...this.#copies].map(([name, { size }]) => [name, size]),
      parts: [...this.#copies.values()][0]?.parts?.entries(),
    };
    this.#isChanged = true;
    await store.save(JSON.stringify(saved));
    this.#isChanged = false;
    this.problem = null;
  }

  async #inTurns(pieces: Iterable<void>): Promise<void> {
    for (const _ of pieces) if (isTurnOver(this.#options.seams.clock)) await takeTurn();
  }
}

/** Without the time of the read, which alone is not worth a write. */
function summaryOf(position: CopyPosition | null): string {
  return JSON.stringify({ ...position, atMs: 0 });
}

/** After such an error, the tables have to be loaded again. */
export function isFaultOfStore(error: unknown): boolean {
  return error instanceof StoreDamageError || error instanceof StoreReadError || error instanceof InvariantViolation;
}

/** Null unless those of these tables that cannot leave memory near the heap's limit. */
export function largeStateOf(copies: readonly PartitionCopy[], { hasLog }: { hasLog: boolean }): LargeState | null {
  const fixed = copies.flatMap((copy) => copy.state.tables.filter((table) => !copy.canEvict(table)));
  const bytes = fixed.reduce((sum, table) => sum + table.bytes, 0);
  if (bytes === 0 || !tableMemory.areNearLimit(bytes)) return null;
  const isPinned = fixed.some((table) => table.isPinned);
  const of = !hasLog ? 'operators' : isPinned ? 'pinned' : 'no-copy';
  return { of, bytes, limit: `the limit of the heap (${Math.round(threadBudget.limitBytes / MIB)} MiB)` };
}
