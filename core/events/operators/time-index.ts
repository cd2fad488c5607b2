/**
 * Entries of an operator's table that expire by time. Their names are `<prefix><time><separator><rest>`, so they sort by time, and
 * finding what is due reads nothing else.
 *
 * Bound: one event or tick takes at most `DUE_MAX` entries from an index, because it has to fit into one transaction (E35). So an entry
 * may still be stored after its time, and no result may depend on that.
 */

import { invariant } from '../../kit/assert.ts';
import { timeKey, timeOfKey } from './event-clock.ts';
import type { StateStore } from './state-table.ts';

export const DUE_MAX = 200;

/** Later than any date, and within what `timeKey` can sort. */
const END_OF_TIME_MS = 8e15;
const TIME_LENGTH = timeKey(0).length;

export interface TimedEntry {
  readonly timeMs: number;
  /** What follows the time in its name. */
  readonly rest: string;
  readonly value: unknown;
}

export interface DueEntries {
  /** Oldest first. */
  readonly entries: readonly TimedEntry[];
  /** The time of the last one; -Infinity if there is none. */
  readonly reachedMs: number;
  /** The bound was reached, so more may be due. */
  readonly hasMore: boolean;
}

export const NOTHING_DUE: DueEntries = { entries: [], reachedMs: Number.NEGATIVE_INFINITY, hasMore: false };

/** See `StateStore.firstKey`, which a user's own store lacks. */
export function firstKeyIn(state: StateStore, from: string, below: string): string | undefined {
  return state.firstKey === undefined ? state.range(from, below, 1)[0]?.[0] : state.firstKey(from, below);
}

/** The object holds only the layout. Each partition's entries are in its table. */
export class TimeIndex {
  readonly #prefix: string;
  readonly #separator: string;
  readonly #end: string;
  /** The first entry rarely changes between two events, and parsing it is slow. */
  #first = { name: '', timeMs: Number.NaN };

  constructor({ prefix, separator = '\u0000' }: { readonly prefix: string; readonly separator?: string }) {
    this.#prefix = prefix;
    this.#separator = separator;
    this.#end = this.#after(END_OF_TIME_MS);
  }

  nameOf(timeMs: number, rest: string): string {
    return this.#prefix + timeKey(timeMs) + this.#separator + rest;
  }

  /** What follows the time in a name; null if the name is not of this index. */
  restOf(name: string): string | null {
    return name.startsWith(this.#prefix) ? this.#restOf(name) : null;
  }

  /** The oldest entries. It changes nothing. */
  peek(state: StateStore, max: number): readonly TimedEntry[] {
    const entries = state.range(this.#prefix, this.#end, max);
    return entries.map(([name, value]) => ({ timeMs: this.#timeOf(name), rest: this.#restOf(name), value }));
  }

  /** The time of the oldest entry; Infinity if there is none. */
  firstMs(state: StateStore): number {
    const name = firstKeyIn(state, this.#prefix, this.#end);
    if (name === undefined) return Number.POSITIVE_INFINITY;
    if (name !== this.#first.name) this.#first = { name, timeMs: this.#timeOf(name) };
    return this.#first.timeMs;
  }

  /** What follows the time in the name of the oldest entry. It is quicker than `peek`. */
  firstRest(state: StateStore): string | undefined {
    return this.firstMs(state) === Infinity ? undefined : this.#restOf(this.#first.name);
  }

  /** Each time that has entries, ascending. It reads one entry for each. */
  *times(state: StateStore): Iterable<number> {
    let name = state.range(this.#prefix, this.#end, 1)[0]?.[0];
    while (name !== undefined) {
      const timeMs = this.#timeOf(name);
      yield timeMs;
      name = state.range(this.#after(timeMs), this.#end, 1)[0]?.[0];
    }
  }

  /** How many entries are due at that time, up to `max`. */
  countDue(state: StateStore, untilMs: number, max: number): number {
    return state.range(this.#prefix, this.#after(Math.min(untilMs, END_OF_TIME_MS)), max).length;
  }

  /** Deletes and returns the oldest entries, up to and including `untilMs`. */
  takeDue(state: StateStore, untilMs: number, max = DUE_MAX): DueEntries {
    const lastMs = Math.min(Math.round(untilMs), END_OF_TIME_MS);
    // Usually nothing is due. Asking for the first entry saves building a name for that time.
    if (state.firstKey !== undefined && this.firstMs(state) > lastMs) return NOTHING_DUE;
    const limit = Math.min(max, DUE_MAX);
    const entries = state.range(this.#prefix, this.#after(lastMs), limit).map(([name, value]) => {
      const timeMs = this.#timeOf(name);
      invariant(!(timeMs > lastMs), 'E35: no entry expires before its time');
      state.delete(name);
      return { timeMs, rest: this.#restOf(name), value };
    });
    return { entries, reachedMs: entries.at(-1)?.timeMs ?? NOTHING_DUE.reachedMs, hasMore: entries.length === limit };
  }

  /** Like `takeDue`, for only the oldest entry. */
  takeFirst(state: StateStore, untilMs: number): TimedEntry | undefined {
    const timeMs = this.firstMs(state);
    if (timeMs === Infinity || timeMs > Math.round(untilMs)) return undefined;
    const { name } = this.#first;
    const value = state.get(name);
    state.delete(name);
    return { timeMs, rest: this.#restOf(name), value };
  }

  /** Sorts after the entries of this time, and before all later ones. */
  #after(timeMs: number): string {
    return this.#prefix + timeKey(timeMs + 1);
  }

  #timeOf(name: string): number {
    return timeOfKey(name.slice(this.#prefix.length, this.#prefix.length + TIME_LENGTH));
  }

  #restOf(name: string): string {
    return name.slice(this.#prefix.length + TIME_LENGTH + this.#separator.length);
  }
}
