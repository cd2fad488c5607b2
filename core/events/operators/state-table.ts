/**
 * The state of one operator in one partition: a table of JSON values, sorted by key, that records changes since the last
 * commit.
 *
 * Every uncommitted change can be undone, because its batch may fail and run again. A journal records the old values, so a
 * savepoint costs nothing, and undoing only what was changed. `changes` returns what a change log needs to rebuild the table
 * elsewhere: a value, or undefined for a deleted key.
 * Bound: `entriesMax` keys, and the memory that `hasRoom` allows. Adding more throws, and the event that needs it fails.
 */

import { SortedKeys } from '../state/sorted-keys.ts';
import { noLimits, type TimeLimits } from './time-limits.ts';

export interface StateStore {
  /** Returns the value, or undefined. Don't mutate it. */
  get(key: string): unknown;
  /**
   * @param value  any JSON value, not undefined
   * @throws RangeError if the table is full
   */
  put(key: string, value: unknown): void;
  /** Does nothing if there is no such key. */
  delete(key: string): void;
  /**
   * Returns a snapshot of the entries from `from` (inclusive) to `below` (exclusive), sorted by UTF-16 code units.
   * @param max  the maximum number of entries. Default: all
   */
  range(from: string, below: string, max?: number): readonly (readonly [key: string, value: unknown])[];
  /** @internal The length of that range, without reading it. */
  countRange?(from: string, below: string): number;
  /** @internal What the engine tells `EventClock`. */
  readonly limits?: Readonly<TimeLimits>;
}

/** The state of operators that declare themselves stateless. */
export const NO_STATE: StateStore = Object.freeze({
  get: () => undefined,
  put(key: string): never {
    throw new TypeError(`${JSON.stringify(key)}: this operator is declared stateless and cannot store values`);
  },
  delete: () => {},
  range: () => [],
});

interface StateChange {
  readonly key: string;
  /** JSON. Undefined: the key was deleted. */
  readonly value: unknown;
}

const STATE_ENTRIES_MAX = 1_000_000;
/** Measuring a value costs more than storing it, so only one in so many is measured. */
const SAMPLE_EVERY = 64;
const ENTRY_BYTES = 150;

/** One uncommitted change: the key's previous value, or undefined. */
interface Undo {
  readonly key: string;
  readonly value: unknown;
  /** Whether this is the key's first change since the last commit. */
  readonly isFirst: boolean;
}

export class StateTable implements StateStore {
  readonly limits = noLimits();
  readonly #entriesMax: number;
  readonly #values = new Map<string, unknown>();
  readonly #keys = new SortedKeys();
  /** Keys that were changed since the last commit, even if they have their old value again. */
  readonly #changed = new Set<string>();
  #journal: Undo[] = [];
  /** The journals of batches that wait for their commit, oldest first. */
  #sealed: Undo[][] = [];

  readonly #hasRoom: () => boolean;
  #writes = 0;
  #meanBytes = 0;

  constructor(entriesMax: number = STATE_ENTRIES_MAX, hasRoom: () => boolean = () => true) {
    this.#entriesMax = entriesMax;
    this.#hasRoom = hasRoom;
  }

  /** An estimate of the memory that it takes. */
  get bytes(): number {
    return this.#values.size * this.#meanBytes;
  }

  get size(): number {
    return this.#values.size;
  }

  get(key: string): unknown {
    return this.#values.get(key);
  }

  put(key: string, value: unknown): void {
    const before = this.#values.get(key);
    if (before === undefined && this.#values.size >= this.#entriesMax) {
      throw new RangeError(`the state is full (${this.#entriesMax} entries): no room for ${JSON.stringify(key)}`);
    }
    if (before === undefined && !this.#hasRoom()) {
      throw new RangeError(
        `the state of operators takes half of the heap's limit: raise --max-old-space-size, or keep less`,
      );
    }
    this.#remember(key, before);
    this.#sample(key, value);
    this.#set(key, value);
  }

  #sample(key: string, value: unknown): void {
    if (value === undefined || this.#writes++ % SAMPLE_EVERY !== 0) return;
    const bytes = ENTRY_BYTES + key.length + 2 * (JSON.stringify(value)?.length ?? 0);
    this.#meanBytes += (bytes - this.#meanBytes) / Math.min(16, 1 + Math.floor(this.#writes / SAMPLE_EVERY));
  }

  delete(key: string): void {
    const before = this.#values.get(key);
    if (before === undefined) return;
    this.#remember(key, before);
    this.#set(key, undefined);
  }

  range(from: string, below: string, max = Number.POSITIVE_INFINITY): readonly (readonly [string, unknown])[] {
    return this.#keys.between(from, below, max).map((key) => [key, this.#values.get(key)] as const);
  }

  countRange(from: string, below: string): number {
    return this.#keys.count(from, below);
  }

  /** All keys, in no order. */
  names(): readonly string[] {
    return [...this.#values.keys()];
  }

  /** Sets a committed value, from a change log. */
  restore({ key, value }: StateChange): void {
    this.#sample(key, value);
    this.#set(key, value);
  }

  /** Number of keys that changed since the last commit. */
  get changedKeys(): number {
    return this.#changed.size;
  }

  /** Changes since the last commit, in the order in which the keys were first changed. */
  changes(): readonly StateChange[] {
    return [...this.#changed].map((key) => ({ key, value: this.#values.get(key) }));
  }

  /** Marks the current state, for `undoTo`. */
  savepoint(): Savepoint {
    return { length: this.#journal.length };
  }

  /** Returns to the savepoint. Savepoints are valid until the next commit or rollback, or until an earlier savepoint is undone. */
  undoTo({ length }: Savepoint): void {
    for (let undo = this.#journal.length - 1; undo >= length; undo -= 1) this.#undo(this.#journal[undo]);
    this.#journal.length = Math.min(length, this.#journal.length);
  }

  /** Ends a batch: its changes wait for their commit, and the next batch builds on them. Marks end here too. */
  seal(): void {
    this.#sealed.push(this.#journal);
    this.#changed.clear();
    this.#journal = [];
  }

  /** The changes of the oldest batch are durable. */
  commit(): void {
    if (this.#sealed.length === 0) this.seal();
    this.#sealed.shift();
  }

  /** Returns to the state of the last commit. */
  rollback(): void {
    this.#journal = [...this.#sealed.flat(), ...this.#journal];
    this.#sealed = [];
    this.undoTo({ length: 0 });
  }

  #undo(undo: Undo | undefined): void {
    if (undo === undefined) return;
    this.#set(undo.key, undo.value);
    if (undo.isFirst) this.#changed.delete(undo.key);
  }

  #remember(key: string, value: unknown): void {
    const { size } = this.#changed;
    this.#journal.push({ key, value, isFirst: this.#changed.add(key).size > size });
  }

  #set(key: string, value: unknown): void {
    if (value === undefined) {
      this.#keys.delete(key);
      this.#values.delete(key);
    } else {
      const { size } = this.#values;
      if (this.#values.set(key, value).size > size) this.#keys.add(key);
    }
  }
}

/** A position in the journal. */
export interface Savepoint {
  readonly length: number;
}
