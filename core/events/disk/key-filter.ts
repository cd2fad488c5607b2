/** Any number of keys in 2 MiB. It never misses one. With a million keys, it takes 6 % of the others for members. */

import { ringHash } from '../../kit/placement/hash-ring.ts';

export class KeyFilter {
  readonly #bits = new Uint8Array(2 ** 21);

  add(key: string): void {
    const bit = bitOf(key);
    this.#bits[bit >>> 3] = (this.#bits[bit >>> 3] ?? 0) | (1 << (bit & 7));
  }

  mayHave(key: string): boolean {
    const bit = bitOf(key);
    return ((this.#bits[bit >>> 3] ?? 0) & (1 << (bit & 7))) !== 0;
  }
}

/** The low bits choose the partition. */
function bitOf(key: string): number {
  return ringHash(key) >>> 8;
}
