/**
 * A queue by due time: the earliest item first, and items with the same time in the order in which they were added.
 *
 * A binary heap whose items carry their own position. So a million of them need no wrappers, and an item can be moved or
 * removed, as a timer is. The caller provides the time, and bounds the size.
 */

/** The queue writes these fields. An item can be in only one queue. */
export interface DueItem {
  dueMs: number;
  turn: number;
  /** -1 while it is in no queue. */
  heapIndex: number;
}

export class DueQueue<Item extends DueItem> {
  #heap: Item[] = [];
  #turn = 0;

  get size(): number {
    return this.#heap.length;
  }

  /** The item that is due first. */
  get first(): Item | undefined {
    return this.#heap[0];
  }

  /** The items that are due first, in order. Looks at no more than twice as many. */
  earliest(count: number): readonly Item[] {
    const found: Item[] = [];
    const candidates = this.#heap.slice(0, 1);
    for (let item = candidates.pop(); item !== undefined && found.length < count; item = candidates.pop()) {
      found.push(item);
      candidates.push(...this.#heap.slice(2 * item.heapIndex + 1, 2 * item.heapIndex + 3));
      candidates.sort((a, b) => (isBefore(a, b) ? 1 : -1));
    }
    return found;
  }

  /** Adds the item, or moves it if it is in the queue. */
  add(dueMs: number, item: Item): void {
    this.remove(item);
    this.#turn += 1;
    item.dueMs = dueMs;
    item.turn = this.#turn;
    this.#heap.push(item);
    this.#rise(item, this.#heap.length - 1);
  }

  /** Does nothing if the item is not in the queue. */
  remove(item: Item): void {
    const at = item.heapIndex;
    if (at < 0) return;
    item.heapIndex = -1;
    const last = this.#heap.pop();
    if (last === undefined || last === item) return;
    this.#rise(last, at);
    this.#sink(last, last.heapIndex);
  }

  /** Removes the first item if it is due by then. */
  takeDue(nowMs: number): Item | undefined {
    const { first } = this;
    if (first === undefined || first.dueMs > nowMs) return undefined;
    this.remove(first);
    return first;
  }

  /** Removes the items that match. @returns them, in no particular order */
  takeWhere(matches: (item: Item) => boolean): Item[] {
    const taken = this.#heap.filter(matches);
    for (const item of taken) this.remove(item);
    return taken;
  }

  #rise(item: Item, from: number): void {
    let at = from;
    while (at > 0) {
      const parent = this.#heap[(at - 1) >>> 1];
      if (parent === undefined || !isBefore(item, parent)) break;
      const free = parent.heapIndex;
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
      const free = child.heapIndex;
      this.#put(child, at);
      at = free;
    }
    this.#put(item, at);
  }

  #put(item: Item, at: number): void {
    this.#heap[at] = item;
    item.heapIndex = at;
  }
}

function isBefore(a: DueItem, b: DueItem): boolean {
  return a.dueMs < b.dueMs || (a.dueMs === b.dueMs && a.turn < b.turn);
}
