/**
 * Decides which of the events that `consume` has read may start. Events start in the order of their arrival, except that a key's
 * events wait while a call has one of them. Events without a key wait for nothing.
 */

export interface Batching {
  /** A call gets at most this many events. */
  readonly max: number;
  /** A call gets a smaller batch once the oldest event has waited this long. */
  readonly ms: number;
}

export type NextCall<Item> =
  | { readonly type: 'start'; readonly items: readonly Item[] }
  | { readonly type: 'wait'; readonly ms: number }
  | { readonly type: 'none' };

export class WorkQueue<Item extends { readonly key: string | null }> {
  readonly #batching: Batching;
  /** With the time of their arrival, oldest first. */
  readonly #waiting = new Map<Item, number>();
  readonly #busyKeys = new Set<string | null>();

  constructor(batching: Batching) {
    this.#batching = batching;
  }

  /** The number of events that have not started. */
  get size(): number {
    return this.#waiting.size;
  }

  add(item: Item, nowMs: number): void {
    this.#waiting.set(item, nowMs);
  }

  /** Forgets the waiting events that fail the test. */
  keep(isKept: (item: Item) => boolean): void {
    for (const item of this.#waiting.keys()) if (!isKept(item)) this.#waiting.delete(item);
  }

  /** @param mayStart  must give the same answer for all events of a key */
  next(nowMs: number, mayStart: (item: Item) => boolean): NextCall<Item> {
    const { max, ms } = this.#batching;
    const items: Item[] = [];
    let oldestMs: number | null = null;
    for (const [item, arrivedMs] of this.#waiting) {
      if (this.#busyKeys.has(item.key) || !mayStart(item)) continue;
      oldestMs ??= arrivedMs;
      if (items.push(item) === max) break;
    }
    if (oldestMs === null) return { type: 'none' };
    if (items.length < max && nowMs < oldestMs + ms) return { type: 'wait', ms: oldestMs + ms - nowMs };
    for (const item of items) {
      this.#waiting.delete(item);
      if (item.key !== null) this.#busyKeys.add(item.key);
    }
    return { type: 'start', items };
  }

  /** The call with these events has ended. */
  end(items: readonly Item[]): void {
    for (const { key } of items) this.#busyKeys.delete(key);
  }
}
