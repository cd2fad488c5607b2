/**
 * The earliest time among the rows that one partition of a table has left, from each offset on (E716).
 *
 * It has one time for each block of rows, and only for the blocks that are earlier than all that follow them. So the times rise, and the
 * first block that is not over has the answer.
 */

const BLOCK_ROWS = 256;

export interface TimedRow {
  readonly offset: number;
  readonly timeMs: number;
}

export class RowTimes {
  /** The first offset that it does not know. */
  scannedTo: number;
  readonly #blocks: { readonly end: number; readonly earliestMs: number }[] = [];
  /** The index of the first block that is not over. */
  #first = 0;

  constructor(from: number) {
    this.scannedTo = from;
  }

  /** Adds the rows up to the offset `next`. */
  add(rows: readonly TimedRow[], next: number): void {
    for (let at = 0; at < rows.length; at += BLOCK_ROWS) {
      const earliestMs = Math.min(...rows.slice(at, at + BLOCK_ROWS).map(({ timeMs }) => timeMs));
      while ((this.#blocks.at(-1)?.earliestMs ?? Number.NaN) >= earliestMs) this.#blocks.pop();
      this.#first = Math.min(this.#first, this.#blocks.length);
      this.#blocks.push({ end: rows[at + BLOCK_ROWS]?.offset ?? next, earliestMs });
    }
    this.scannedTo = next;
  }

  /** No row from this offset to `scannedTo` is earlier. The offsets of your calls have to rise. */
  earliestMsFrom(offset: number): number {
    while ((this.#blocks[this.#first]?.end ?? Infinity) <= offset) this.#first += 1;
    return this.#blocks[this.#first]?.earliestMs ?? Infinity;
  }
}
