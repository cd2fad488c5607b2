/** A queue that gives out its lowest item first, and equal items in the order in which they came. */

export class SortedQueue<Item> {
  /** In descending order, so the next item is last. */
  readonly #items: Item[] = [];
  readonly #compare: (a: Item, b: Item) => number;

  constructor(compare: (a: Item, b: Item) => number) {
    this.#compare = compare;
  }

  /** @param index  how many lower items to pass over */
  peek(index = 0): Item | undefined {
    return this.#items.at(-1 - index);
  }

  shift(): void {
    this.#items.pop();
  }

  add(item: Item): void {
    let [low, high] = [0, this.#items.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#compare(this.#items[middle] ?? item, item) > 0) low = middle + 1;
      else high = middle;
    }
    this.#items.splice(low, 0, item);
  }
}
