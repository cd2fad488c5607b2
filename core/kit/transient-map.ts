/**
 * A map for entries that come and go quickly.
 *
 * V8 links each table that a Map has outgrown to the next one. Once one of them is in the old generation, all later tables survive until
 * a full collection, and so does everything that they held. So new entries go to a new Map whenever the one before the last is empty.
 */

/** A new Map for every entry would cost more than it saves. */
const DELETES_PER_MAP = 16;

export class TransientMap<Key, Value extends object> {
  #older = new Map<Key, Value>();
  #newer = new Map<Key, Value>();
  #deletes = 0;

  get(key: Key): Value | undefined {
    return this.#newer.get(key) ?? this.#older.get(key);
  }

  set(key: Key, value: Value): void {
    (this.#older.has(key) ? this.#older : this.#newer).set(key, value);
  }

  delete(key: Key): void {
    if (!this.#older.delete(key)) this.#newer.delete(key);
    this.#deletes += 1;
    if (this.#older.size > 0 || this.#deletes < DELETES_PER_MAP) return;
    this.#deletes = 0;
    this.#older = this.#newer;
    this.#newer = new Map();
  }

  /** A copy, oldest first. */
  values(): Value[] {
    return [...this.#older.values(), ...this.#newer.values()];
  }

  clear(): void {
    this.#older.clear();
    this.#newer.clear();
  }
}
