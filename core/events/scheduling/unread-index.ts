/**
 * Finds a key's events among those that a pipeline has not read yet, in one partition.
 *
 * The index keeps only a hash of the key and an offset, 12 bytes for each event. So it holds no data that an erase would have to
 * remove. Two keys can have the same hash, so the caller reads the events, and checks their keys.
 */

import { ringHash } from '../../kit/placement/hash-ring.ts';

const CAPACITY_MIN = 64;

export class UnreadIndex {
  #hashes = new Uint32Array(0);
  #offsets = new Float64Array(0);
  /** The entries in use are those from `#first` to before `#end`. */
  #first = 0;
  #end = 0;

  get size(): number {
    return this.#end - this.#first;
  }

  /** Offsets must ascend. */
  add(key: string, offset: number): void {
    if (this.#end === this.#hashes.length) this.#resize(Math.max(CAPACITY_MIN, 2 * this.size));
    this.#hashes[this.#end] = ringHash(key);
    this.#offsets[this.#end] = offset;
    this.#end += 1;
  }

  /** Ascending. A few may belong to other keys. */
  offsetsOf(key: string): number[] {
    const hash = ringHash(key);
    const hashes = this.#hashes.subarray(this.#first, this.#end);
    const found: number[] = [];
    for (let at = hashes.indexOf(hash); at >= 0; at = hashes.indexOf(hash, at + 1))
      found.push(this.#offsets[this.#first + at] ?? 0);
    return found;
  }

  dropBefore(offset: number): void {
    while (this.size > 0 && (this.#offsets[this.#first] ?? 0) < offset) this.#first += 1;
    if (this.#hashes.length > Math.max(CAPACITY_MIN, 4 * this.size)) this.#resize(2 * this.size);
  }

  #resize(capacity: number): void {
    const hashes = new Uint32Array(capacity);
    const offsets = new Float64Array(capacity);
    hashes.set(this.#hashes.subarray(this.#first, this.#end));
    offsets.set(this.#offsets.subarray(this.#first, this.#end));
    this.#end = this.size;
    this.#first = 0;
    this.#hashes = hashes;
    this.#offsets = offsets;
  }
}
