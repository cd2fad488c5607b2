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
const WRITTEN_AT_ONCE = 32;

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

/** A label with the beginnings of its entries' names. */
interface IndexedLabel {
  readonly value: string;
  readonly counted: string;
  readonly withValue: string;
  readonly withAny: string;
}

type IndexedLabels = ReadonlyMap<string, IndexedLabel>;

/** Keys that change together mostly have the same labels, so the returned function reuses what it can of its last result. */
function labelReader(): (text: string) => IndexedLabels {
  let last = { text: '', labels: new Map<string, IndexedLabel>() };
  return (text) => {
    if (text === last.text) return last.labels;
    const parsed: Labels = text === '' ? {} : JSON.parse(text);
    const labels = new Map<string, IndexedLabel>();
    for (const [name, value = ''] of Object.entries(parsed)) {
      const known = last.labels.get(name);
      labels.set(name, known?.value === value ? known : indexedLabel(name, value));
    }
    last = { text, labels };
    return labels;
  };
}

function indexedLabel(name: string, value: string): IndexedLabel {
  const counted = json(name) + json(value);
  return { value, counted, withValue: `L${counted}`, withAny: `A${json(name)}` };
}

export class LabelIndex {
  readonly #store: OrderedStore;
  readonly #counts: StoredCounts;
  /** By key: the labels that the store has, and the current ones. */
  readonly #changed = new Map<string, { readonly before: string; readonly after: string }>();
  #lastAsked: { readonly name: string; readonly value: string; readonly has: boolean } | null = null;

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
    this.#lastAsked = null;
    const [readBefore, readAfter] = [labelReader(), labelReader()];
    const kept = this.#changed.size - count;
    for (const [key, { before, after }] of this.#changed) {
      if (this.#changed.size <= kept) break;
      this.#write(key, readBefore(before), readAfter(after));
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

  /** Cheap enough to ask for each of many keys. */
  hasValue(name: string, value: string): boolean {
    this.flush();
    const last = this.#lastAsked;
    if (last?.name === name && last.value === value) return last.has;
    this.#lastAsked = { name, value, has: this.countOf(name, value) > 0 };
    return this.#lastAsked.has;
  }

  countOf(name: string, value: string): number {
    this.flush();
    return Number(this.#store.get(`C${json(name)}${json(value)}`));
  }

  #write(key: string, before: IndexedLabels, after: IndexedLabels): void {
    for (const [name, label] of before) {
      if (after.get(name)?.value !== label.value) this.#set(key, label, -1);
      if (!after.has(name)) this.#store.set(label.withAny + key, null);
    }
    for (const [name, label] of after) {
      if (before.get(name)?.value === label.value) continue;
      this.#set(key, label, 1);
      // `add` is cheaper, but replaces nothing.
      if (before.has(name)) this.#store.set(label.withAny + key, label.value);
      else this.#store.add(label.withAny + key, label.value);
    }
  }

  #set(key: string, { withValue, counted }: IndexedLabel, sign: 1 | -1): void {
    if (sign > 0) this.#store.add(withValue + key, '');
    else this.#store.set(withValue + key, null);
    this.#counts.add(counted, sign);
  }
}
