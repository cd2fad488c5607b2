/**
 * The entries of a state that share a prefix and a suffix, such as the pieces of one aggregate.
 *
 * A step has them in its cache (batch-cache.ts), so each is read once and written once in a batch. Without a cache, as in an operator of
 * the rc file, each call goes to the table.
 */

import type { BatchCache, Cached, CacheKind, StateStore } from './state-store.ts';
import { entryBytes } from './state-values.ts';

/** Its names are without the prefix and the suffix. */
export type Slots = Pick<StateStore, 'get' | 'put' | 'delete' | 'range'>;

/** A range sorts up to so many in memory. With more, the table's order is cheaper. */
const SORTED_MAX = 8;

/** @param suffix  begins with `\0`, which no name has then. A prefix always comes with the same suffix */
export function slotsIn(state: StateStore, prefix: string, suffix = ''): Slots {
  return state.cache?.of(ALL_SLOTS).of(prefix, suffix) ?? new StoredSlots(state, prefix, suffix);
}

/** Says that the table has no entry with this prefix, so nothing has to look there. */
export function beginSlots(state: StateStore, prefix: string, suffix = ''): void {
  state.cache?.of(ALL_SLOTS).of(prefix, suffix).beginEmpty();
}

/** Call it before you use these entries through the state. @param changes  `drop` if you only want to delete them all */
export function uncacheSlots(state: StateStore, prefix: string, changes: 'write' | 'drop'): void {
  state.cache?.peek(ALL_SLOTS)?.peek(prefix)?.uncache(changes);
}

class StoredSlots implements Slots {
  readonly #state: StateStore;
  readonly #prefix: string;
  readonly #suffix: string;

  constructor(state: StateStore, prefix: string, suffix: string) {
    this.#state = state;
    this.#prefix = prefix;
    this.#suffix = suffix;
  }

  get(name: string): unknown {
    return this.#state.get(this.#prefix + name + this.#suffix);
  }

  put(name: string, value: unknown): void {
    this.#state.put(this.#prefix + name + this.#suffix, value);
  }

  delete(name: string): void {
    this.#state.delete(this.#prefix + name + this.#suffix);
  }

  range(from: string, below: string, max?: number): ReturnType<Slots['range']> {
    return this.#between(this.#prefix + from, this.#prefix + below, max);
  }

  first(max: number): ReturnType<Slots['range']> {
    const prefix = this.#prefix;
    const pastPrefix = prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1);
    return this.#between(prefix, pastPrefix, max);
  }

  bytesOf(name: string, value: unknown): number {
    return entryBytes(name, value) + this.#prefix.length + this.#suffix.length;
  }

  #between(from: string, below: string, max: number | undefined): ReturnType<Slots['range']> {
    const start = this.#prefix.length;
    const trailing = this.#suffix.length;
    return this.#state
      .range(from, below, max)
      .map(([name, value]) => [name.slice(start, name.length - trailing), value]);
  }
}

interface Slot {
  value: unknown;
  /** What the table has. */
  readonly stored: unknown;
}

class CachedSlots implements Slots {
  readonly #stored: StoredSlots;
  readonly #cache: BatchCache;
  /** Null once they are used in the table again. */
  #slots: Map<string, Slot> | null = new Map();
  /** Whether each entry of the table has a slot. */
  #hasAll = false;

  constructor(stored: StoredSlots, cache: BatchCache) {
    this.#stored = stored;
    this.#cache = cache;
  }

  beginEmpty(): void {
    this.#hasAll = true;
  }

  get(name: string): unknown {
    return this.#slots === null ? this.#stored.get(name) : this.#slotIn(this.#slots, name).value;
  }

  put(name: string, value: unknown): void {
    if (this.#slots === null) return this.#stored.put(name, value);
    const slot = this.#slotIn(this.#slots, name);
    const { value: before, stored } = slot;
    if (value === before) return;
    const growth = Number(value !== undefined) - Number(before !== undefined);
    const bytes = growth === 0 ? 0 : growth * this.#stored.bytesOf(name, value ?? before);
    const undo = (): void => {
      slot.value = before;
    };
    this.#cache.onChange(undo, Number(value !== stored) - Number(before !== stored), bytes);
    slot.value = value;
  }

  delete(name: string): void {
    if (this.#slots === null) this.#stored.delete(name);
    else this.put(name, undefined);
  }

  range(from: string, below: string, max = Infinity): ReturnType<Slots['range']> {
    if (!this.#hasAll) this.#loadIfFew();
    if (this.#slots === null || !this.#hasAll || this.#slots.size > SORTED_MAX) {
      this.uncache('write');
      return this.#stored.range(from, below, max);
    }
    const found: [string, unknown][] = [];
    for (const [name, { value }] of this.#slots)
      if (value !== undefined && name >= from && name < below) found.push([name, value]);
    return found.length < 2 && max > 0 ? found : found.sort(([a], [b]) => (a < b ? -1 : 1)).slice(0, max);
  }

  uncache(changes: 'write' | 'drop'): void {
    const slots = this.#slots;
    if (slots === null) return;
    let [entries, bytes] = [0, 0];
    for (const [name, { value, stored }] of slots) {
      const growth = Number(value !== undefined) - Number(stored !== undefined);
      entries += Number(value !== stored);
      bytes += growth === 0 ? 0 : growth * this.#stored.bytesOf(name, value ?? stored);
    }
    const undo = (): void => {
      this.#slots = slots;
    };
    this.#cache.onChange(undo, -entries, -Math.max(0, bytes));
    if (changes === 'write') this.flush();
    this.#slots = null;
  }

  flush(): void {
    for (const [name, { value, stored }] of this.#slots ?? []) {
      if (value === stored) continue;
      if (value === undefined) this.#stored.delete(name);
      else this.#stored.put(name, value);
    }
  }

  #slotIn(slots: Map<string, Slot>, name: string): Slot {
    let slot = slots.get(name);
    if (slot === undefined) {
      const stored = this.#hasAll ? undefined : this.#stored.get(name);
      slot = { value: stored, stored };
      slots.set(name, slot);
    }
    return slot;
  }

  #loadIfFew(): void {
    if (this.#slots === null) return;
    const entries = this.#stored.first(SORTED_MAX + 1);
    if (entries.length > SORTED_MAX) return;
    for (const [name, stored] of entries) if (!this.#slots.has(name)) this.#slots.set(name, { value: stored, stored });
    this.#hasAll = true;
  }
}

class AllSlots implements Cached {
  readonly #byPrefix = new Map<string, CachedSlots>();
  readonly #state: StateStore;
  readonly #cache: BatchCache;

  constructor(state: StateStore, cache: BatchCache) {
    this.#state = state;
    this.#cache = cache;
  }

  of(prefix: string, suffix: string): CachedSlots {
    let slots = this.#byPrefix.get(prefix);
    if (slots === undefined) {
      slots = new CachedSlots(new StoredSlots(this.#state, prefix, suffix), this.#cache);
      // After an undo, the prefix may come with another suffix.
      this.#cache.onChange(() => this.#byPrefix.delete(prefix), 0);
      this.#byPrefix.set(prefix, slots);
    }
    return slots;
  }

  peek(prefix: string): CachedSlots | undefined {
    return this.#byPrefix.get(prefix);
  }

  flush(): void {
    for (const slots of this.#byPrefix.values()) slots.flush();
  }
}

const ALL_SLOTS: CacheKind<AllSlots> = { create: (state, cache) => new AllSlots(state, cache) };
