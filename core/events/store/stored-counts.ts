/** Counts in an ordered store. A count of 0 has no entry. Changes gather in memory until `flush`, because many cancel each other. */

import type { OrderedStore } from './ordered-store.ts';

const CHANGED_MAX = 1024;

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
    if (this.#changes.size > CHANGED_MAX) this.flush();
  }

  flush(): void {
    for (const [name, more] of this.#changes) {
      if (more === 0) continue;
      const at = this.#prefix + name;
      const count = Number(this.#store.get(at)) + more;
      this.#store.set(at, count > 0 ? String(count) : null);
    }
    this.#changes.clear();
  }
}
