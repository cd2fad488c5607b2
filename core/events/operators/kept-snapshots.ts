/**
 * The snapshots of a table's large values, kept from one batch to the next, so that an event which only reads pays nothing for undo (E32).
 *
 * Nothing tells us of a change in place. A proxy would, but it is another object than the stored one, and `structuredClone` refuses it.
 * A copy is another object too, and a frozen value cannot be thawed. A snapshot at `put` comes too late. So we keep the snapshot
 * until the value is put again, or another entry is put with a changed part of it.
 *
 * An operator may also change a value and never put it. The change log lacks that change, but an undo should not take it back:
 * - A snapshot is compared with its value ever more rarely. After one difference, the table keeps no more snapshots.
 * - If an undo finds a difference first, the undone call runs once more, to show which objects it changes itself (`Doubts`).
 * Such a change is lost only if a failed call changes the same object, or a commit is refused, before a comparison has seen it.
 * Bound: the values of `BYTES_MAX`, or a single one. The oldest snapshot goes first.
 */

import { type Contents, hasItems, setContents, ValueSnapshot } from './value-snapshot.ts';

const BYTES_MAX = 8 << 20;
/** A snapshot is compared at its first reuse, and again whenever it has been used so many times as often. */
const CHECK_FACTOR = 8;

interface Kept {
  readonly snapshot: ValueSnapshot;
  readonly bytes: number;
  uses: number;
  checkAt: number;
}

export class KeptSnapshots {
  /** Of the values. */
  bytes = 0;
  readonly #kept = new Map<unknown, Kept>();
  /** The contents of all snapshots that may be used without a comparison. Null if there is no such snapshot. */
  #objects: WeakMap<object, readonly unknown[]> | null = null;
  /** The values that were put, and may share one of those objects. */
  readonly #puts = new Set<object>();
  #isOn = true;

  keep(value: object, snapshot: ValueSnapshot, bytes: number): void {
    if (!this.#isOn) return;
    this.forget(value);
    for (const oldest of this.#kept.keys()) {
      if (this.bytes + bytes <= BYTES_MAX) break;
      this.forget(oldest);
    }
    this.#kept.set(value, { snapshot, bytes, uses: 0, checkAt: 1 });
    this.bytes += bytes;
  }

  /** Undefined if the value needs a new snapshot. */
  reuse(value: object): ValueSnapshot | undefined {
    if (!this.#kept.has(value)) return undefined;
    this.followPuts();
    const kept = this.#kept.get(value);
    if (kept === undefined) return undefined;
    kept.uses += 1;
    if (kept.uses < kept.checkAt) return kept.snapshot;
    if (kept.snapshot.isOutdated) return void this.turnOff();
    kept.checkAt *= CHECK_FACTOR;
    this.#objects ??= new WeakMap();
    if (kept.uses === 1) for (const [object, items] of kept.snapshot.contents) this.#objects.set(object, items);
    return kept.snapshot;
  }

  onPut(value: unknown): void {
    this.forget(value);
    if (this.#objects !== null && typeof value === 'object' && value !== null) this.#puts.add(value);
  }

  /** Call it at the end of a batch. A walk at each `put` would be too dear for a large value. */
  followPuts(): void {
    const known = this.#objects;
    if (known === null) return;
    for (const value of this.#puts) {
      for (const object of new ValueSnapshot(value).contents.keys()) {
        const items = known.get(object);
        if (items !== undefined && !hasItems(object, items)) return this.#forgetAll();
      }
    }
    this.#puts.clear();
  }

  forget(value: unknown): void {
    const kept = this.#kept.size === 0 ? undefined : this.#kept.get(value);
    if (kept === undefined) return;
    this.#kept.delete(value);
    this.bytes -= kept.bytes;
    if (this.#kept.size === 0) this.#forgetAll();
  }

  /** For a table whose values change without a `put`. */
  turnOff(): void {
    this.#isOn = false;
    this.#forgetAll();
  }

  #forgetAll(): void {
    this.#kept.clear();
    this.#puts.clear();
    this.#objects = null;
    this.bytes = 0;
  }
}

/** What undos have taken back with kept snapshots. Either the undone calls have made these changes, or earlier ones that count. */
export class Doubts {
  /** While the undone calls run again. Only a new snapshot can show what they change. */
  isResolving = false;
  readonly #changes = new Map<object, { readonly items: readonly unknown[]; readonly by: KeptSnapshots }>();

  get isEmpty(): boolean {
    return this.#changes.size === 0;
  }

  add(undone: Contents, by: KeptSnapshots): void {
    for (const [object, items] of undone) this.#changes.set(object, { items, by });
  }

  /** @param undone  what a new snapshot has taken back, so that the call has certainly changed it */
  explain(undone: Contents): void {
    for (const object of undone.keys()) this.#changes.delete(object);
  }

  /** Makes the changes again that no call has explained. */
  redo(): void {
    for (const [object, { items, by }] of this.#changes) {
      setContents(object, items);
      by.turnOff();
    }
    this.clear();
  }

  clear(): void {
    if (!this.isEmpty) this.#changes.clear();
  }
}
