/**
 * A map and a set for entries that come and go quickly. They behave like `Map` and `Set`, also if they change during a loop.
 *
 * V8 replaces a Map's table after a few deletes, and leaves the entries in the one that it drops. Once a table is in the old generation,
 * all later ones are allocated there. They stay until a full collection, and so does everything that they held. So we move the entries to
 * a new Map from time to time, which starts young.
 */

/** A new Map for every entry would cost more than it saves. */
const DELETES_PER_MAP = 32;

export class TransientMap<Key, Value> {
  #map = new Map<Key, Value>();
  #deletes = 0;
  /** A loop that is in progress would not see the changes of a new Map. */
  #loops = 0;

  get size(): number {
    return this.#map.size;
  }

  /** The value of the oldest entry. */
  get first(): Value | undefined {
    return this.#map.size === 0 ? undefined : this.#map.values().next().value;
  }

  has(key: Key): boolean {
    return this.#map.has(key);
  }

  get(key: Key): Value | undefined {
    return this.#map.get(key);
  }

  set(key: Key, value: Value): void {
    // A large map waits longer, so that each delete pays for at most half a copied entry.
    if (this.#deletes >= DELETES_PER_MAP + 2 * this.#map.size && this.#loops === 0) this.#renew();
    this.#map.set(key, value);
  }

  delete(key: Key): boolean {
    const wasThere = this.#map.delete(key);
    if (wasThere) this.#deletes += 1;
    return wasThere;
  }

  clear(): void {
    this.#map.clear();
  }

  keys(): Iterable<Key> {
    return this.#map.size === 0 ? NOTHING : this.#loop((map) => map.keys());
  }

  values(): Iterable<Value> {
    return this.#map.size === 0 ? NOTHING : this.#loop((map) => map.values());
  }

  entries(): Iterable<[Key, Value]> {
    return this.#loop((map) => map.entries());
  }

  *#loop<Item>(itemsOf: (map: Map<Key, Value>) => Iterable<Item>): Iterable<Item> {
    this.#loops += 1;
    try {
      yield* itemsOf(this.#map);
    } finally {
      this.#loops -= 1;
    }
  }

  #renew(): void {
    const map = new Map<Key, Value>();
    // `new Map(other)` would allocate a pair for each entry.
    this.#map.forEach((value, key) => void map.set(key, value));
    this.#map = map;
    this.#deletes = 0;
  }
}

const NOTHING: readonly never[] = [];

export class TransientSet<Item> extends TransientMap<Item, Item> {
  add(item: Item): void {
    this.set(item, item);
  }

  [Symbol.iterator](): Iterator<Item> {
    return this.values()[Symbol.iterator]();
  }
}
