/**
 * Finds and counts keys by their labels. It is derived from the keys' records, and exists only in the local store (E174).
 *
 *     L<JSON name><JSON value><key>                the keys with a value
 *     A<JSON name><key>              <value>       the keys with any value
 *     C<JSON name><JSON value>       <count>
 */

import { type KeyRange, namesIn, type OrderedStore } from '../store/ordered-store.ts';
import type { LabelFilter, Labels } from './labels.ts';

const { stringify: json } = JSON;

export class LabelIndex {
  readonly #store: OrderedStore;

  constructor(store: OrderedStore) {
    this.#store = store;
  }

  update(key: string, before: Labels | undefined, after: Labels | undefined): void {
    if (before === after) return;
    for (const [name, value] of Object.entries(before ?? {})) {
      if (after?.[name] !== value) this.#set(key, name, value, -1);
      if (!Object.hasOwn(after ?? {}, name)) this.#store.set(`A${json(name)}${key}`, null);
    }
    for (const [name, value] of Object.entries(after ?? {}))
      if (before?.[name] !== value) this.#set(key, name, value, 1);
  }

  /** The keys in a range that have the rarest of these labels. `matches` checks the others. */
  candidates(where: LabelFilter, range: KeyRange): string[] {
    const [rarest] = Object.entries(where)
      .map(([name, value]) =>
        value === true
          ? { prefix: `A${json(name)}`, count: Number.MAX_VALUE }
          : { prefix: `L${json(name)}${json(value)}`, count: this.#countOf(name, value) },
      )
      .sort((a, b) => a.count - b.count);
    return rarest === undefined ? [] : namesIn(this.#store, rarest.prefix, range);
  }

  matches(key: string, where: LabelFilter): boolean {
    return Object.entries(where).every(([name, wanted]) => {
      const value = this.labelOf(key, name);
      return wanted === true ? value !== null : value === wanted;
    });
  }

  labelOf(key: string, name: string): string | null {
    return this.#store.get(`A${json(name)}${key}`);
  }

  /** How many keys have each value, for the first `limit` values. */
  counts(name: string, limit: number): Map<string, number> {
    const values = namesIn(this.#store, `C${json(name)}`, { from: '"', before: '#', limit }).map((one): string =>
      JSON.parse(one),
    );
    return new Map(values.map((value) => [value, this.#countOf(name, value)]));
  }

  #countOf(name: string, value: string): number {
    return Number(this.#store.get(`C${json(name)}${json(value)}`));
  }

  #set(key: string, name: string, value: string, sign: 1 | -1): void {
    const count = this.#countOf(name, value) + sign;
    this.#store.set(`L${json(name)}${json(value)}${key}`, sign > 0 ? '' : null);
    if (sign > 0) this.#store.set(`A${json(name)}${key}`, value);
    this.#store.set(`C${json(name)}${json(value)}`, count > 0 ? String(count) : null);
  }
}
