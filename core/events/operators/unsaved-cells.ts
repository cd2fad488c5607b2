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
    const cells = this.#cells;
    let end = 0;
    // A cell that has left and come again is in there twice. So each loses its flag until all are seen.
    for (let at = 0; at < cells.length && end < this.size; at += 1) {
      const cell = cells[at] as Cell;
      if ((cell.flags & FLAGS.unsaved) !== 0) cells[end++] = cell;
      cell.flags &= ~FLAGS.unsaved;
    }
    cells.length = end;
    for (let at = 0; at < end; at += 1) (cells[at] as Cell).flags |= FLAGS.unsaved;
    this.#at = 0;
  }
}
