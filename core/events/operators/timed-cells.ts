/**
 * Cells in the order of their `timeMs`, and then of their `rest`, which is that of their names. Most come last and go first, and that takes
 * no search. They lie in chunks, so that one in between moves few others.
 */

import { Cell, Family, FLAGS } from './cells.ts';

const CHUNK_MAX = 256;
/** The first cell gets a chunk of its own, so nothing is added to this one. */
const NO_CELLS: Cell[] = [];

export class TimedCells {
  first: Cell | undefined = undefined;
  /** No cell is later. */
  latestMs = -Infinity;
  size = 0;
  /** No chunk is empty, unless it is the only one. */
  readonly #chunks: Cell[][] = [NO_CELLS];
  /** The chunk of the last `#search`. */
  #at = 0;

  find(timeMs: number, rest: string): Cell | undefined {
    const place = this.#search(timeMs, rest);
    const cell = (this.#chunks[this.#at] as Cell[])[place];
    return cell?.timeMs === timeMs && cell.rest === rest ? cell : undefined;
  }

  /** Only for a place that it does not have. */
  add(cell: Cell): void {
    const chunks = this.#chunks;
    this.#at = chunks.length - 1;
    const isLast = cell.timeMs > this.latestMs;
    const place = isLast ? (chunks[this.#at] as Cell[]).length : this.#search(cell.timeMs, cell.rest);
    const chunk = chunks[this.#at] as Cell[];
    if (isLast) this.latestMs = cell.timeMs;
    if (this.size === 0) chunks[0] = [cell];
    else if (place === chunk.length) chunk.push(cell);
    else chunk.splice(place, 0, cell);
    if (place === 0 && this.#at === 0) this.first = cell;
    if (chunk.length > CHUNK_MAX) chunks.splice(this.#at + 1, 0, chunk.splice(CHUNK_MAX >>> 1));
    this.size += 1;
  }

  /** Only for a cell that it has. */
  delete(cell: Cell): void {
    const chunks = this.#chunks;
    this.#at = 0;
    const place = cell === this.first ? 0 : this.#search(cell.timeMs, cell.rest);
    const chunk = chunks[this.#at] as Cell[];
    if (place === 0) chunk.shift();
    else {
      // `splice` would make an array of it.
      for (let at = place + 1; at < chunk.length; at += 1) chunk[at - 1] = chunk[at] as Cell;
      chunk.pop();
    }
    if (chunk.length === 0 && chunks.length > 1) chunks.splice(this.#at, 1);
    this.first = (chunks[0] as Cell[])[0];
    this.size -= 1;
  }

  /** Both times count. */
  between(fromMs: number, toMs: number, max: number): Cell[] {
    const chunks = this.#chunks;
    const { first } = this;
    if (first === undefined || first.timeMs > toMs || max === 0) return [];
    // Most rows have one cell, and an array that grows takes room for many.
    if (this.size === 1) return first.timeMs < fromMs ? [] : [first];
    const found: Cell[] = [];
    this.#at = 0;
    let place = fromMs <= first.timeMs ? 0 : this.#search(fromMs, '');
    for (let at = this.#at; at < chunks.length; at += 1, place = 0) {
      for (const chunk = chunks[at] as Cell[]; place < chunk.length; place += 1) {
        const cell = chunk[place] as Cell;
        if (cell.timeMs > toMs || found.length >= max) return found;
        found.push(cell);
      }
    }
    return found;
  }

  /** How many `between` would find. It reads only the lengths of their chunks. */
  count(fromMs: number, toMs: number): number {
    if (fromMs > toMs) return 0;
    let count = -this.#search(fromMs, '');
    const firstAt = this.#at;
    count += this.#search(toMs + 1, '');
    for (let at = firstAt; at < this.#at; at += 1) count += (this.#chunks[at] as Cell[]).length;
    return count;
  }

  /** The first place that is not before this one, in the chunk `#at`. It is past a chunk's end only in the last one. */
  #search(timeMs: number, rest: string): number {
    const chunks = this.#chunks;
    let at = chunks.length - 1;
    let chunk = chunks[at] as Cell[];
    this.#at = at;
    const last = chunk[chunk.length - 1];
    if (last === undefined || last.timeMs < timeMs) return chunk.length;
    for (let low = 0; low < at;) {
      const middle = (low + at) >>> 1;
      chunk = chunks[middle] as Cell[];
      const cell = chunk[chunk.length - 1] as Cell;
      if (cell.timeMs < timeMs || (cell.timeMs === timeMs && cell.rest < rest)) low = middle + 1;
      else at = middle;
    }
    this.#at = at;
    chunk = chunks[at] as Cell[];
    let place = chunk.length;
    for (let low = 0; low < place;) {
      const middle = (low + place) >>> 1;
      const cell = chunk[middle] as Cell;
      if (cell.timeMs < timeMs || (cell.timeMs === timeMs && cell.rest < rest)) low = middle + 1;
      else place = middle;
    }
    return place;
  }
}

/** `timeKey` gives all earlier times the same text. */
export const FIRST_MS = -1e15;
/** Later than any date, and within what `timeKey` can sort. */
export const END_OF_TIME_MS = 8e15;
export const TIME_LENGTH = 16;

const TIME_TEXT = /\d{16}/y;

/** Parses the `timeKey` at this position. Returns NaN for any other text. */
export function timeAt(name: string, position: number): number {
  TIME_TEXT.lastIndex = position;
  const timeMs = TIME_TEXT.test(name) ? Number(name.slice(position, position + TIME_LENGTH)) + FIRST_MS : Number.NaN;
  return timeMs <= END_OF_TIME_MS ? timeMs : Number.NaN;
}

/** A family whose cells have a time in their names. */
export abstract class TimedFamily extends Family {
  override readonly spares: Cell[] = [];
  /** All entries before this time are in memory. */
  protected edgeMs = -Infinity;
  /** No deleted cell with a name is later. New cells usually are, so the family need not remember those. */
  #deletedUntilMs = -Infinity;

  onDeleted({ timeMs }: Cell): void {
    if (timeMs > this.#deletedUntilMs) this.#deletedUntilMs = timeMs;
  }

  onForgotten(): void {}

  /** For a place at which it has no cell. @param isNew  false if the disk may have one */
  add<Value>(row: string, givenMs: number, rest: string, value: Value, isNew = false): Cell<Value> {
    const cell = this.spares.pop() ?? new Cell(this);
    cell.flags &= ~FLAGS.spare;
    cell.row = row;
    // The event's own number needs no new box.
    cell.timeMs = givenMs;
    if (!Number.isInteger(givenMs) || givenMs < FIRST_MS) cell.timeMs = Math.max(FIRST_MS, Math.round(givenMs));
    cell.rest = rest;
    cell.tail = '';
    const { timeMs } = cell;
    const isUnique = (isNew || timeMs < this.edgeMs) && timeMs > this.#deletedUntilMs && timeMs <= END_OF_TIME_MS;
    const own = isUnique ? cell : (this.table.named(this.nameOf(cell)) ?? cell);
    this.table.change(own, value);
    return own as Cell<Value>;
  }
}
