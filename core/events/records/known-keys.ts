/**
 * Gives the same string for the same bytes of a key. Each step finds its state by the key. A string that was used before has its hash
 * already, and is compared by its address.
 *
 * Bound: `SLOTS` keys, each of at most 63 bytes (header-pattern.ts). A key replaces the one that has its slot.
 */

const SLOTS = 4096;

export class KnownKeys {
  readonly #keys = Array.from({ length: SLOTS }, () => '');

  /** The bytes have to be ASCII. */
  at(bytes: Buffer, from: number, to: number): string {
    let hash = 0;
    for (let at = from; at < to; at += 1) hash = (Math.imul(hash, 31) + (bytes[at] as number)) | 0;
    const slot = (Math.imul(hash, 0x9e3779b1) >>> 16) % SLOTS;
    const known = this.#keys[slot] as string;
    let isKnown = known.length === to - from;
    for (let at = from; isKnown && at < to; at += 1) isKnown = known.charCodeAt(at - from) === bytes[at];
    if (isKnown) return known;
    const key = bytes.toString('latin1', from, to);
    this.#keys[slot] = key;
    return key;
  }

  /** For an erase. */
  clear(): void {
    this.#keys.fill('');
  }

  has(key: string): boolean {
    return this.#keys.includes(key);
  }
}

/** Those of the ranges that this thread has opened. Only operators get ranges, and they meet the same keys again and again. */
export const RANGE_KEYS = new KnownKeys();
