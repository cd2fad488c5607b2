/**
 * Finds and counts keys by their labels. It is derived from the keys' records, and exists only in the local store (E174).
 *
 *     L<JSON name><JSON value><key>                the keys with a value
 *     A<JSON name><key>              <value>       the keys with any value
 *     C<JSON name><JSON value>       <count>
 *
 * A busy key changes its labels far more often than anybody lists them. So changes gather in memory until a read or `flush`.
 */

import { type KeyRange, namesIn, type OrderedStore } from '../store/ordered-store.ts';
import { StoredCounts } from '../store/stored-counts.ts';
import type { LabelFilter, Labels } from './labels.ts';

const { stringify: json } = JSON;
const CHANGED_MAX = 1024;
/** Writing them all at once would hold the thread for tens of milliseconds. */
const WRITTEN_AT_ONCE = 128;

/** Selects keys by an index. */
export interface KeyFilter {
  /** The first keys in the range that may match. Fewer than its limit means that no more follow. */
  candidates(range: KeyRange): string[];
  matches(key: string): boolean;
}

/** Where a key is in the order of a label's values. */
export function positionOf(value: string, key = ''): string {
  return json(value) + key;
}

export function keyAt(position: string): string {
  return position.replace(/^"(?:[^"\\]|\\.)*"/, '');
}

function labelsIn(text: string): Labels {
  return text === '' ? {} : JSON.parse(text);
}

export class LabelIndex {
  readonly #store: OrderedStore;
  readonly #counts: StoredCounts;
  /** By key: the labels that the store has, and the current ones. */
  readonly #changed = new Map<string, { readonly before: string; readonly after: string }>();

  constructor(store: OrderedStore) {
    this.#store = store;
    this.#counts = new StoredCounts(store, 'C');
  }

  /** The labels are JSON, or empty. */
  update(key: string, before: string, after: string): void {
    if (before === after) return;
    this.#changed.set(key, { before: this.#changed.get(key)?.before ?? before, after });
    if (this.#changed.size > CHANGED_MAX) this.flush(WRITTEN_AT_ONCE);
  }

  /** @param count  of the keys that have changed first. Default: all */
  flush(count = Infinity): void {
    if (this.#changed.size === 0) return;
    const kept = this.#changed.size - count;
    for (const [key, { before, after }] of this.#changed) {
      if (this.#changed.size <= kept) break;
      this.#write(key, labelsIn(before), labelsIn(after));
      this.#changed.delete(key);
    }
    this.#counts.flush();
  }

  /** @param where  at least one label */
  filter(where: LabelFilter): KeyFilter {
    return { candidates: (range) => this.candidates(where, range), matches: (key) => this.matches(key, where) };
  }

  /** The keys in a range that have the rarest of these labels. `matches` checks the others. */
  candidates(where: LabelFilter, range: KeyRange): string[] {
    this.flush();
    const [rarest] = Object.entries(where)
      .map(([name, value]) =>
        value === true
          ? { prefix: `A${json(name)}`, count: Number.MAX_VALUE }
          : { prefix: `L${json(name)}${json(value)}`, count: this.countOf(name, value) },
      )
      .sort((a, b) => a.count - b.count);
    return rarest === undefined ? [] : namesIn(this.#store, rarest.prefix, range);
  }

  /** The positions in a range of all keys with a label, in the order of its values. */
  positions(name: string, range: KeyRange): string[] {
    this.flush();
    return namesIn(this.#store, `L${json(name)}`, range);
  }

  matches(key: string, where: LabelFilter): boolean {
    return Object.entries(where).every(([name, wanted]) => {
      const value = this.labelOf(key, name);
      return wanted === true ? value !== null : value === wanted;
    });
  }

  labelOf(key: string, name: string): string | null {
    this.flush();
    return this.#store.get(`A${json(name)}${key}`);
  }

  /** How many keys have each value, for the first `limit` values. */
  counts(name: string, limit: number): Map<string, number> {
    this.flush();
    const values = namesIn(this.#store, `C${json(name)}`, { from: '"', before: '#', limit }).map((one): string =>
      JSON.parse(one),
    );
    return new Map(values.map((value) => [value, this.countOf(name, value)]));
  }

  countOf(name: string, value: string): number {
    this.flush();
    return Number(this.#store.get(`C${json(name)}${json(value)}`));
  }

  #write(key: string, before: Labels, after: Labels): void {
    for (const name in before) {
      const value = before[name] ?? '';
      if (after[name] !== value) this.#set(key, name, value, -1);
      if (!Object.hasOwn(after, name)) this.#store.set(`A${json(name)}${key}`, null);
    }
    for (const name in after) {
      const value = after[name] ?? '';
      if (before[name] === value) continue;
      this.#set(key, name, value, 1);
      // `add` is cheaper, but replaces nothing.
      if (Object.hasOwn(before, name)) this.#store.set(`A${json(name)}${key}`, value);
      else this.#store.add(`A${json(name)}${key}`, value);
    }
  }

  #set(key: string, name: string, value: string, sign: 1 | -1): void {
    const label = json(name) + json(value);
    if (sign > 0) this.#store.add(`L${label}${key}`, '');
    else this.#store.set(`L${label}${key}`, null);
    this.#counts.add(label, sign);
  }
}
