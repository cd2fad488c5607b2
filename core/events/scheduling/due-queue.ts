/**
 * A queue by due time: the earliest item first, and items with the same time in the order in which they were added.
 *
 * A binary heap, because thousands may wait, and each is added and removed once. The caller provides the time, and bounds the
 * size.
 */

interface Entry<Item> {
  readonly dueMs: number;
  readonly turn: number;
  readonly item: Item;
}

export class DueQueue<Item> {
  readonly #heap: Entry<Item>[] = [];
  #turn = 0;

  get size(): number {
    return this.#heap.length;
  }

  /** When the next item is due; null if the queue is empty. */
  get nextMs(): number | null {
    return this.#heap[0]?.dueMs ?? null;
  }

  add(dueMs: number, item: Item): void {
    this.#turn += 1;
    this.#heap.push({ dueMs, turn: this.#turn, item });
    this.#rise(this.#heap.length - 1);
  }

  /** Removes all items that are due by then, in order. */
  takeDue(nowMs: number): readonly Item[] {
    const due: Item[] = [];
    for (let first = this.#heap[0]; first !== undefined && first.dueMs <= nowMs; first = this.#heap[0]) {
      due.push(first.item);
      const last = this.#heap.pop();
      if (last === undefined || last === first) continue;
      this.#heap[0] = last;
      this.#sink(0);
    }
    return due;
  }

  #rise(from: number): void {
    let at = from;
    while (at > 0) {
      const parent = (at - 1) >>> 1;
      if (!this.#isBefore(at, parent)) return;
      this.#swap(at, parent);
      at = parent;
    }
  }

  #sink(from: number): void {
    let at = from;
    for (;;) {
      let least = at;
      for (const child of [2 * at + 1, 2 * at + 2]) if (this.#isBefore(child, least)) least = child;
      if (least === at) return;
      this.#swap(at, least);
      at = least;
    }
  }

  #isBefore(a: number, b: number): boolean {
    const first = this.#heap[a];
    const second = this.#heap[b];
    if (first === undefined || second === undefined) return false;
    return first.dueMs < second.dueMs || (first.dueMs === second.dueMs && first.turn < second.turn);
  }

  #swap(a: number, b: number): void {
    const first = this.#heap[a];
    const second = this.#heap[b];
    if (first === undefined || second === undefined) return;
    this.#heap[a] = second;
    this.#heap[b] = first;
  }
}
