/**
 * A queue by due time: the earliest item first, and items with the same time in the order in which they were added.
 *
 * A binary heap whose items carry their own position. So a million of them need no wrappers, and an item can be moved or
 * removed, as a timer is. The caller provides the time, and bounds the size.
 */

/** The queue writes these fields. An item can be in only one queue. */
export interface DueItem {
  dueMs: number;
  order: number;
  /** -1 while it is in no queue. */
  heapPosition: number;
}

export class DueQueue<Item extends DueItem> {
  readonly #heap: Item[] = [];
  /** All items, in no particular order. Don't change the queue while you use them. */
  readonly items: readonly Item[] = this.#heap;
  #order = 0;

  get size(): number {
    return this.#heap.length;
  }

  /** The item that is due first. */
  get first(): Item | undefined {
    return this.#heap[0];
  }

  /** Adds the item, or moves it if it is in the queue. */
  add(dueMs: number, item: Item): void {
    this.remove(item);
    this.#order += 1;
    item.dueMs = dueMs;
    item.order = this.#order;
    this.#heap.push(item);
    this.#rise(item, this.#heap.length - 1);
  }

  /** Does nothing if the item is not in the queue. */
  remove(item: Item): void {
    const at = item.heapPosition;
    if (at < 0) return;
    item.heapPosition = -1;
    const last = this.#heap.pop();
    if (last === undefined || last === item) return;
    this.#rise(last, at);
    this.#sink(last, last.heapPosition);
  }

  /** Removes the first item if it is due by then. */
  takeDue(nowMs: number): Item | undefined {
    const { first } = this;
    if (first === undefined || first.dueMs > nowMs) return undefined;
    this.remove(first);
    return first;
  }

  #rise(item: Item, from: number): void {
    let at = from;
    while (at > 0) {
      const parent = this.#heap[(at - 1) >>> 1];
      if (parent === undefined || !isBefore(item, parent)) break;
      const free = parent.heapPosition;
      this.#put(parent, at);
      at = free;
    }
    this.#put(item, at);
  }

  #sink(item: Item, from: number): void {
    let at = from;
    for (;;) {
      const left = this.#heap[2 * at + 1];
      const right = this.#heap[2 * at + 2];
      const child = left !== undefined && right !== undefined && isBefore(right, left) ? right : left;
      if (child === undefined || !isBefore(child, item)) break;
      const free = child.heapPosition;
      this.#put(child, at);
      at = free;
    }
    this.#put(item, at);
  }

  #put(item: Item, at: number): void {
    this.#heap[at] = item;
    item.heapPosition = at;
  }
}

function isBefore(a: DueItem, b: DueItem): boolean {
  return a.dueMs < b.dueMs || (a.dueMs === b.dueMs && a.order < b.order);
}
