/**
 * A large total is copied once for each batch. `add` then changes that copy, the draft, in place.
 *
 * The draft remembers its values. If an event is undone, it gets back to the earlier total by adding those again to the total that it
 * began with (E549). It ends with its batch, so a total that waits for its commit never changes.
 */

import type { RunningBatch } from '../../../core/events/operators/state-table.ts';
import { copyOf } from '../../../core/events/operators/state-values.ts';
import { invariant } from '../../../core/kit/assert.ts';
import { type Item, type LentValue, withOwnValue } from '../item.ts';
import type { StepState } from '../step.ts';
import { storable } from '../stored.ts';
import { hasMembers, OwnedJson } from './owned-json.ts';

export type Add = (total: unknown, value: unknown, item: Item) => unknown;

export interface Drafted {
  /** Store it as it is, and give it to no function. */
  readonly total: unknown;
  /** The same total for `keep`. Null if it is no draft any more, so that nothing changes it. */
  readonly lent: LentValue | null;
}

/** A smaller total is copied for each value, and its `add` never runs again. */
const LARGE_MEMBERS = 128;

/**
 * Adds the item to a large total.
 * @param before  as it is stored
 * @returns null if it has done nothing, because the total has to be copied for each value
 * @throws if `add` does, or its result cannot be stored
 */
export function addToDraft(add: Add, before: unknown, item: Item, state: StepState): Drafted | null {
  if (typeof before !== 'object' || before === null) return null;
  const { runningBatch: batch } = state;
  if (batch === null) return null;
  const draft = (batch.notes.get(before) as Draft | undefined) ?? Draft.open(add, before, batch);
  return draft?.add(item) ?? null;
}

/** The total after so many of the draft's values. Nothing changes it. */
interface Base {
  readonly count: number;
  readonly total: unknown;
}

class Draft {
  readonly #add: Add;
  readonly #batch: RunningBatch;
  readonly #owned: OwnedJson;
  readonly #items: Item[] = [];
  readonly #first: Base;
  /** That of the last undo, so that many undos don't each add all values again. */
  #latest: Base;
  #total: unknown;
  #lent: Version | null = null;

  static open(add: Add, stored: object, batch: RunningBatch): Draft | null {
    if (!hasMembers(stored, LARGE_MEMBERS)) return null;
    const owned = new OwnedJson();
    const total = owned.take(stored);
    return total === undefined ? null : new Draft({ add, batch, owned, stored, total });
  }

  constructor(parts: { add: Add; batch: RunningBatch; owned: OwnedJson; stored: object; total: unknown }) {
    this.#add = parts.add;
    this.#batch = parts.batch;
    this.#owned = parts.owned;
    this.#first = { count: 0, total: parts.stored };
    this.#latest = this.#first;
    this.#total = parts.total;
  }

  add(item: Item): Drafted {
    const [before, count] = [this.#total as object, this.#items.length];
    // Before the first value, the state does not have the draft.
    if (count > 0) this.#batch.onUndo(this, () => this.#restore(before, count));
    this.#batch.notes.delete(before);
    this.#lent?.beforeChange(before);
    this.#lent = null;
    this.#items.push(withOwnValue(item));
    const returned = this.#add(before, item.value, item);
    const total = this.#owned.take(returned);
    if (typeof total !== 'object' || total === null) return { total: storable(returned, 'the total'), lent: null };
    this.#continueWith(total);
    this.#lent = new Version(this, count + 1, this.#owned.charsMax);
    return { total, lent: this.#lent };
  }

  /** Don't change it. */
  totalAfter(count: number): unknown {
    // If `add` throws this time, a newer total has to do.
    return count === this.#items.length ? this.#total : (this.#addedAgain(count) ?? this.#total);
  }

  #continueWith(total: object): void {
    this.#total = total;
    this.#batch.notes.set(total, this);
  }

  /** The state has this object again, so it gets its content back. @returns false if that has failed */
  #restore(total: object, count: number): boolean {
    invariant(count < this.#items.length, 'E549: an undo takes a draft back, never forward', { count });
    const again = this.#addedAgain(count);
    if (again === undefined || !Object.isExtensible(total) || Array.isArray(again) !== Array.isArray(total))
      return false;
    for (const name of Object.keys(total)) Reflect.deleteProperty(total, name);
    Object.defineProperties(total, Object.getOwnPropertyDescriptors(copyOf(again) ?? {}));
    this.#items.length = count;
    this.#lent = null;
    this.#latest = { count, total: again };
    this.#continueWith(total);
    return true;
  }

  /** Undefined if `add` does not do what it did the first time. */
  #addedAgain(count: number): unknown {
    const base = this.#latest.count <= count ? this.#latest : this.#first;
    const owned = new OwnedJson();
    let total = owned.take(base.total);
    try {
      for (const item of this.#items.slice(base.count, count)) {
        const own = withOwnValue(item);
        if (total !== undefined) total = owned.take(this.#add(total, own.value, own));
      }
      return total;
    } catch {
      return undefined;
    }
  }
}

/** The draft after so many values. */
class Version implements LentValue {
  readonly charsMax: number;
  readonly #draft: Draft;
  readonly #count: number;
  #isAwaited = false;
  #copy: unknown;

  constructor(draft: Draft, count: number, charsMax: number) {
    this.charsMax = charsMax;
    this.#draft = draft;
    this.#count = count;
  }

  read(): unknown {
    this.#isAwaited = false;
    return this.#copy ?? this.#draft.totalAfter(this.#count);
  }

  expectRead(): void {
    this.#isAwaited = true;
  }

  /** One event may add to a key several times. A copy saves adding all values again. */
  beforeChange(total: unknown): void {
    if (this.#isAwaited) this.#copy = copyOf(total);
  }
}
