/**
 * A budget for memory that a server holds on behalf of its clients, such as requests that have not arrived completely.
 *
 * Over the budget, the clients that were silent for the longest time are evicted. Refusing the newcomer instead would let clients
 * that never finish lock out all others. The client that was active last is never evicted, so one request may exceed the budget alone.
 */

export class EvictingBudget<Holder> {
  readonly #max: number;
  readonly #evict: (holder: Holder) => void;
  /** In the order of their last activity. */
  readonly #held = new Map<Holder, number>();
  #total = 0;

  /** @param evict  must free the holder's memory, which no longer counts toward the budget */
  constructor(max: number, evict: (holder: Holder) => void) {
    this.#max = max;
    this.#evict = evict;
  }

  /** The total of all holders. */
  get total(): number {
    return this.#total;
  }

  /** Marks the holder as active and sets its total to `amount`. Evicts others until the budget is met. */
  hold(holder: Holder, amount: number): void {
    this.release(holder);
    if (amount === 0) return;
    this.#held.set(holder, amount);
    this.#total += amount;
    if (this.#total <= this.#max) return;
    for (const oldest of this.#held.keys()) {
      if (oldest === holder || this.#total <= this.#max) return;
      this.release(oldest);
      this.#evict(oldest);
    }
  }

  release(holder: Holder): void {
    const amount = this.#held.get(holder);
    if (amount === undefined) return;
    this.#held.delete(holder);
    this.#total -= amount;
  }
}
