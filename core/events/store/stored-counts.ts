/** Counts in an ordered store. A count of 0 has no entry. Changes gather in memory until `flush`, because many cancel each other. */

import type { OrderedStore } from './ordered-store.ts';

const CHANGED_MAX = 1024;
const WRITTEN_AT_ONCE = 32;

export class StoredCounts {
  readonly #store: OrderedStore;
  readonly #prefix: string;
  readonly #changes = new Map<string, number>();

  constructor(store: OrderedStore, prefix: string) {
    this.#store = store;
    this.#prefix = prefix;
  }

  add(name: string, more: number): void {
    this.#changes.set(name, (this.#changes.get(name) ?? 0) + more);
    if (this.#changes.size > CHANGED_MAX) this.flush(WRITTEN_AT_ONCE);
  }

  /** @param names  how many of those that have changed first. Default: all */
  flush(names = Infinity): void {
    const kept = this.#changes.size - names;
    for (const [name, more] of this.#changes) {
      if (this.#changes.size <= kept) return;
      this.#changes.delete(name);
      if (more === 0) continue;
      const at = this.#prefix + name;
      const count = Number(this.#store.get(at)) + more;
      this.#store.set(at, count > 0 ? String(count) : null);
    }
  }
}
