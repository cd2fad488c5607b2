/**
 * A queue whose head moves without shifting the array, so push and shift take amortized constant time. Removed items
 * are released immediately, and the array does not grow with throughput, even if the queue is never empty.
 */

/** How many empty slots are tolerated at the head, so that the array is only trimmed when it pays off. */
const COMPACT_AT = 1024;

export class Fifo<Item> {
  /** Only this class sets it. */
  size = 0;
  #items: (Item | undefined)[] = [];
  #head = 0;

  push(item: Item): void {
    this.#items.push(item);
    this.size += 1;
  }

  /** The oldest item, or the one `place` positions after it. */
  peek(place = 0): Item | undefined {
    return this.#items[this.#head + place];
  }

  shift(): Item | undefined {
    const item = this.#items[this.#head];
    if (item === undefined) return undefined;
    this.#items[this.#head] = undefined;
    this.#head += 1;
    this.size -= 1;
    if (this.#head === this.#items.length) {
      this.#items = [];
      this.#head = 0;
    } else if (this.#head >= COMPACT_AT && this.#head * 2 >= this.#items.length) {
      this.#items = this.#items.slice(this.#head);
      this.#head = 0;
    }
    return item;
  }

  /** What is in the queue, oldest first. The queue must not change meanwhile. */
  *items(): IterableIterator<Item> {
    for (let at = this.#head; at < this.#items.length; at++) {
      const item = this.#items[at];
      if (item !== undefined) yield item;
    }
  }

  /** Empties the queue and returns what was in it, oldest first. */
  drain(): Item[] {
    const items = [...this.items()];
    this.#items = [];
    this.#head = 0;
    this.size = 0;
    return items;
  }
}
