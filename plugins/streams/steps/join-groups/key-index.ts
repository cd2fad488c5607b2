/**
 * Leads from the hash of a key to the positions of its values: a hash table with linear probing, in which a hash may repeat.
 *
 * It is one typed array, so it takes 16 to 64 bytes for each value, and none of the heap.
 */

const SLOTS_MIN = 256;
const FREE = 0;

export class KeyIndex {
  /** For each slot: the hash, and the position plus one. At most half of them are taken. */
  #slots: Int32Array;
  #size = 0;

  /** @param expected  how many positions it takes without growing */
  constructor(expected = 0) {
    this.#slots = new Int32Array(2 * 2 ** Math.ceil(Math.log2(Math.max(SLOTS_MIN, 2 * expected))));
  }

  /** @param position  a whole number below 2³⁰ */
  add(hash: number, position: number): void {
    if (4 * this.#size >= this.#slots.length) this.#resize(2 * this.#slots.length);
    this.#place(hash, position + 1);
    this.#size += 1;
  }

  /** Those of other keys with this hash too. */
  positionsOf(hash: number): readonly number[] {
    const [slots, positions] = [this.#slots, [] as number[]];
    for (let at = this.#homeOf(hash); slots[at + 1] !== FREE; at = this.#next(at))
      if (slots[at] === hash) positions.push((slots[at + 1] as number) - 1);
    return positions;
  }

  /** Does nothing if it lacks that position. */
  delete(hash: number, position: number): void {
    const slots = this.#slots;
    let gap = this.#homeOf(hash);
    for (; slots[gap + 1] !== position + 1 || slots[gap] !== hash; gap = this.#next(gap))
      if (slots[gap + 1] === FREE) return;
    // A search ends at a free slot, so each later one whose home is not behind the gap moves into it.
    const mask = slots.length - 1;
    for (let at = this.#next(gap); slots[at + 1] !== FREE; at = this.#next(at)) {
      if (((at - this.#homeOf(slots[at] as number)) & mask) < ((at - gap) & mask)) continue;
      slots[gap] = slots[at] as number;
      slots[gap + 1] = slots[at + 1] as number;
      gap = at;
    }
    slots[gap + 1] = FREE;
    this.#size -= 1;
    if (slots.length > 2 * SLOTS_MIN && 16 * this.#size < slots.length) this.#resize(slots.length / 2);
  }

  #place(hash: number, stored: number): void {
    let at = this.#homeOf(hash);
    while (this.#slots[at + 1] !== FREE) at = this.#next(at);
    this.#slots[at] = hash;
    this.#slots[at + 1] = stored;
  }

  #resize(length: number): void {
    const before = this.#slots;
    this.#slots = new Int32Array(length);
    for (let at = 0; at < before.length; at += 2)
      if (before[at + 1] !== FREE) this.#place(before[at] as number, before[at + 1] as number);
  }

  #homeOf(hash: number): number {
    return (hash << 1) & (this.#slots.length - 1);
  }

  #next(at: number): number {
    return (at + 2) & (this.#slots.length - 1);
  }
}
