/** The cells whose committed values a table's copy lacks, oldest first. Each has that value itself, because a map would allocate for each. */

import { type Cell, FLAGS } from './cells.ts';

/** So many cells that have left the list may stay in its array, beyond as many as it has. */
const SLACK = 1024;

export class UnsavedCells {
  size = 0;
  #cells: Cell[] = [];
  /** The earlier ones are taken. */
  #at = 0;

  /** Only for a cell that it lacks. */
  add(cell: Cell, value: unknown): void {
    cell.committed = value;
    if (this.#cells.length > 2 * this.size + SLACK) this.#compact();
    cell.flags |= FLAGS.unsaved;
    this.#cells.push(cell);
    this.size += 1;
  }

  delete(cell: Cell): void {
    if ((cell.flags & FLAGS.unsaved) === 0) return;
    cell.flags &= ~FLAGS.unsaved;
    cell.committed = undefined;
    this.size -= 1;
    if (this.size === 0) this.#compact();
  }

  /** Undefined if it is empty. */
  first(): Cell | undefined {
    const cells = this.#cells;
    while (this.#at < cells.length && ((cells[this.#at] as Cell).flags & FLAGS.unsaved) === 0) this.#at += 1;
    return cells[this.#at];
  }

  #compact(): void {
    // A cell that has left and come again is in there twice.
    this.#cells = this.size === 0 ? [] : [...new Set(this.#cells.filter(({ flags }) => (flags & FLAGS.unsaved) !== 0))];
    this.#at = 0;
  }
}
