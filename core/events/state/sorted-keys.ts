/**
 * A set of strings in ascending order (UTF-16 code units) that is cheap to change even when large: it consists of
 * chunks of at most `CHUNK_MAX`, so that a new key moves few others. Finding takes two binary searches.
 */

import { lowerBound } from '../store/ordered-store.ts';

const CHUNK_MAX = 512;

export class SortedKeys {
  /** No chunk is empty, unless it is the only one. */
  readonly #chunks: string[][] = [[]];

  /** Does nothing if the key exists. */
  add(key: string): void {
    const index = this.#chunkOf(key);
    const chunk = this.#chunks[index] ?? [];
    const place = lowerBound(chunk, key);
    if (chunk[place] === key) return;
    chunk.splice(place, 0, key);
    if (chunk.length > CHUNK_MAX) this.#chunks.splice(index + 1, 0, chunk.splice(CHUNK_MAX >>> 1));
  }

  /** Does nothing if the key does not exist. */
  delete(key: string): void {
    const index = this.#chunkOf(key);
    const chunk = this.#chunks[index] ?? [];
    const place = lowerBound(chunk, key);
    if (chunk[place] !== key) return;
    chunk.splice(place, 1);
    if (chunk.length === 0 && this.#chunks.length > 1) this.#chunks.splice(index, 1);
  }

  /** Keys from `from` to before `below`, at most `max`. @param below  null: to the end */
  between(from: string, below: string | null, max: number): readonly string[] {
    const found: string[] = [];
    for (let index = this.#chunkOf(from); index < this.#chunks.length; index += 1) {
      const chunk = this.#chunks[index] ?? [];
      for (let place = lowerBound(chunk, from); place < chunk.length; place += 1) {
        const key = chunk[place] ?? '';
        if ((below !== null && key >= below) || found.length >= max) return found;
        found.push(key);
      }
    }
    return found;
  }

  /** How many keys `between` would find. It reads only the lengths of their chunks. */
  count(from: string, below: string): number {
    if (from >= below) return 0;
    const [first, last] = [this.#chunkOf(from), this.#chunkOf(below)];
    let count = lowerBound(this.#chunks[last] ?? [], below) - lowerBound(this.#chunks[first] ?? [], from);
    for (let index = first; index < last; index += 1) count += this.#chunks[index]?.length ?? 0;
    return count;
  }

  /** The last chunk that does not begin after the key. The key is in it, or belongs in it. */
  #chunkOf(key: string): number {
    let low = 0;
    let high = this.#chunks.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if ((this.#chunks[middle]?.[0] ?? '') <= key) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}
