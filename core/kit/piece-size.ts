/**
 * Learns how many items fit into a piece of work that cannot stop midway, such as a commit (E374). An item may take a microsecond or a
 * millisecond, so no fixed number suits all pipelines. While pieces take no time, the limit only rises.
 */

/** For work whose cost varies so much that one quick piece says little about the next. */
interface Caution {
  /** The limit until a piece was timed. */
  readonly first?: number;
  /** The factor by which a piece may exceed the one before it, up to 2. */
  readonly growth?: number;
}

export class PieceSize {
  /** The most items that the next piece should have. */
  max: number;
  readonly #min: number;
  readonly #growth: number;

  /** @param min  below this size, the fixed cost of a piece would outweigh its items */
  constructor(min: number, { first = Infinity, growth = 2 }: Caution = {}) {
    this.max = first;
    this.#min = min;
    this.#growth = growth;
  }

  /** The size changes by a factor of two at most, because a garbage collection can make any piece look slow. */
  onDone(items: number, { tookMs, allowedMs }: { readonly tookMs: number; readonly allowedMs: number }): void {
    if (items < this.#min) return;
    const fitting = Math.floor((items * allowedMs) / tookMs);
    if (tookMs > allowedMs) this.max = Math.max(this.#min, Math.floor(items / 2), fitting);
    else this.max = Math.max(this.max, Math.min(Math.ceil(this.#growth * items), fitting));
  }
}
