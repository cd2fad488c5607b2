/** One table's share of an ordered store, and the ranges of it that the table has in memory. */

import { namesFrom, type OrderedStore } from '../store/ordered-store.ts';
import type { TableParts } from './table-parts.ts';

/** An operator reads a few ranges again and again, such as the windows that close next. Those of single keys come and go. */
const LOADED_MAX = 16;

interface LoadedRange {
  readonly from: string;
  below: string;
}

export class TableCopy {
  /** How many entries it has. */
  size: number;
  /** The same for each step of a stream. */
  readonly parts: TableParts | undefined;
  readonly #store: OrderedStore;
  readonly #prefix: string;
  /** The one that was used last comes first. */
  #loaded: LoadedRange[] = [];

  constructor(store: OrderedStore, operator: string, size: number, parts?: TableParts) {
    this.#store = store;
    this.#prefix = `${JSON.stringify(operator)}:`;
    this.size = size;
    this.parts = parts;
  }

  get(key: string): unknown {
    const text = this.#store.get(this.#prefix + key);
    return text === null ? undefined : JSON.parse(text);
  }

  /** @param value  undefined deletes the key */
  set(key: string, value: unknown, entry: 'new' | 'stored'): void {
    const isStored = entry === 'stored';
    const text = value === undefined ? null : (JSON.stringify(value) ?? 'null');
    const name = this.#prefix + key;
    if (isStored || text === null || !this.#store.add(name, text)) this.#store.set(name, text);
    const growth = Number(value !== undefined) - Number(isStored);
    this.size += growth;
    if (growth !== 0 && this.parts !== undefined) this.parts.of(key).entries += growth;
  }

  namesFrom(from: string): Iterable<string> {
    return namesFrom(this.#store, this.#prefix, from);
  }

  /** The table has all keys from this one to before the result. */
  loadedBelow(from: string): string {
    return this.#loadedAround(from)?.below ?? from;
  }

  onLoaded(from: string, below: string): void {
    const known = this.#loadedAround(from);
    if (known !== undefined) known.below = below;
    else if (this.#loaded.unshift({ from, below }) > LOADED_MAX) this.#loaded.pop();
  }

  onEvicted(): void {
    this.#loaded.length = 0;
  }

  #loadedAround(key: string): LoadedRange | undefined {
    const at = this.#loaded.findIndex(({ from, below }) => from <= key && key < below);
    if (at > 0) this.#loaded.unshift(...this.#loaded.splice(at, 1));
    return at < 0 ? undefined : this.#loaded[0];
  }
}
