/**
 * Families whose cells lie in *rows*, such as the members of a set, or the sessions of a key (cells.ts). A step finds a row by its id, and
 * a cell in there by its own name or by its time, so it builds no name of the table.
 *
 * A row has only its cells in memory, and goes with the last one. It is *whole* once it knows that the disk has no others.
 */

import { Cell, Family, type FamilyPlace, FLAGS, type Opener, pastPrefix } from './cells.ts';
import { timeKey } from './event-clock.ts';
import { FIRST_MS, TIME_LENGTH, TimedCells, TimedFamily, timeAt } from './timed-cells.ts';

const SEPARATOR = '\u0000';
/** A row of up to so many entries comes from the disk as a whole. */
const SMALL_ROW = 8;

/** What follows the prefix in a name. No part but the last may have a `\0`. */
export type RowNames = '<name>' | '<row>\0<name>' | '<row>\0<name>\0<tail>';

interface NamedRow {
  readonly cells: Map<string, Cell>;
  deleted: Map<string, Cell> | null;
  isWhole: boolean;
}

/** With the names `<name>`, there is one row, whose id is `''`. All cells of a row have the same tail. */
export class NamedRows extends Family {
  readonly #names: RowNames;
  readonly #rows = new Map<string, NamedRow>();
  /** See `begin`. */
  #begun: string | null = null;
  /** The cells of a row often get their names together. */
  #lastId: string | null = null;
  #lastLead = '';

  static opener(ownPrefix: string, names: RowNames): Opener<NamedRows> {
    return ({ table, prefix }) => table.family(prefix + ownPrefix, (place) => new NamedRows(place, names));
  }

  constructor(place: FamilyPlace, names: RowNames) {
    super(place);
    this.#names = names;
  }

  /** Says that the table has nothing in this row, so that nothing has to look on disk. */
  begin(id: string): void {
    this.#begun = id;
  }

  /** The cell of an entry that exists. */
  find<Value>(id: string, name: string, tail = ''): Cell<Value> | undefined {
    const row = this.#rows.get(id);
    let cell = row?.cells.get(name);
    if (cell === undefined && this.part.onDisk > 0 && !(row?.isWhole ?? id === this.#begun))
      cell = this.table.named(this.#nameAt(id, name, tail));
    if (cell?.value === undefined) return undefined;
    cell.flags |= FLAGS.used;
    return cell as Cell<Value>;
  }

  /** Only for an entry that `find` has just missed. */
  add<Value>(id: string, name: string, value: Value, tail = ''): Cell<Value> {
    const cell = this.#rows.get(id)?.deleted?.get(name) ?? new Cell(this);
    cell.row = id;
    cell.rest = name;
    cell.tail = tail;
    this.table.change(cell, value);
    return cell as Cell<Value>;
  }

  /** @param value  undefined deletes the entry */
  put(id: string, name: string, value: unknown, tail = ''): void {
    const known = this.find(id, name, tail);
    if (known !== undefined) known.set(value);
    else if (value !== undefined) this.add(id, name, value, tail);
  }

  /** The names and values from `from` to before `below`. Only for names without a tail. */
  range(id: string, from: string, below: string, max = Infinity): readonly (readonly [name: string, value: unknown])[] {
    const row = this.#rows.get(id);
    const lead = this.#leadOf(id);
    if ((this.part.onDisk > 0 && row?.isWhole !== true) || (row?.cells.size ?? 0) > SMALL_ROW)
      return this.table.range(lead + from, lead + below, max).map(([name, value]) => [name.slice(lead.length), value]);
    const found: [string, unknown][] = [];
    for (const { rest, value } of row?.cells.values() ?? [])
      if (rest >= from && rest < below) found.push([rest, value]);
    return found.sort(([a], [b]) => (a < b ? -1 : 1)).slice(0, max);
  }

  /** Deletes up to `max` entries of a row, in any order. @returns how many */
  clear(id: string, max: number): number {
    const known = this.#rows.get(id);
    if (this.part.onDisk > 0 && known?.isWhole !== true && (known?.cells.size ?? 0) < max)
      this.table.range(this.#leadOf(id), pastPrefix(this.#leadOf(id)), max);
    let count = 0;
    for (const cell of this.#rows.get(id)?.cells.values() ?? []) {
      if (count === max) break;
      this.table.change(cell, undefined);
      count += 1;
    }
    return count;
  }

  claim(cell: Cell, name: string): boolean {
    const start = this.prefix.length;
    const rowEnd = this.#names === '<name>' ? start - 1 : name.indexOf(SEPARATOR, start);
    const end = this.#names === '<row>\0<name>\0<tail>' ? name.indexOf(SEPARATOR, rowEnd + 1) : name.length;
    if (rowEnd < 0 || end < 0) return false;
    cell.row = name.slice(start, Math.max(start, rowEnd));
    cell.rest = name.slice(rowEnd + 1, end);
    cell.tail = name.slice(end + 1);
    return true;
  }

  nameOf({ row, rest, tail }: Cell): string {
    return this.#nameAt(row, rest, tail);
  }

  onCome(cell: Cell): void {
    const row = this.#rows.get(cell.row) ?? this.#addRow(cell.row);
    row.deleted?.delete(cell.rest);
    row.cells.set(cell.rest, cell);
  }

  onGo(cell: Cell): void {
    const row = this.#rows.get(cell.row) as NamedRow;
    row.cells.delete(cell.rest);
    if (row.cells.size === 0 && cell.name === null && !row.deleted?.size) this.#rows.delete(cell.row);
  }

  onEvicted(cell: Cell): void {
    const row = this.#rows.get(cell.row) as NamedRow;
    row.cells.delete(cell.rest);
    row.isWhole = false;
    if (this.#begun === cell.row) this.#begun = null;
    if (row.cells.size === 0 && !row.deleted?.size) this.#rows.delete(cell.row);
  }

  onDeleted(cell: Cell): void {
    const row = this.#rows.get(cell.row) ?? this.#addRow(cell.row);
    row.deleted ??= new Map();
    row.deleted.set(cell.rest, cell);
  }

  onForgotten(cell: Cell): void {
    const row = this.#rows.get(cell.row);
    row?.deleted?.delete(cell.rest);
    if (row?.cells.size === 0 && !row.deleted?.size) this.#rows.delete(cell.row);
  }

  #addRow(id: string): NamedRow {
    const row = { cells: new Map(), deleted: null, isWhole: id === this.#begun || this.part.onDisk === 0 };
    this.#rows.set(id, row);
    return row;
  }

  #leadOf(id: string): string {
    this.#lastId = id;
    this.#lastLead = this.#names === '<name>' ? this.prefix : this.prefix + id + SEPARATOR;
    return this.#lastLead;
  }

  #nameAt(id: string, name: string, tail: string): string {
    if (this.#names === '<name>') return this.prefix + name;
    const lead = id === this.#lastId ? this.#lastLead : this.#leadOf(id);
    return this.#names === '<row>\0<name>' ? lead + name : `${lead}${name}${SEPARATOR}${tail}`;
  }
}

/** What follows the prefix in a name. In the first form, the id may have a `\0`. In the second one, only the rest may. */
export type TimedNames = '<row>\0<time>' | '<row>\0<time>\0<rest>';

class TimedRow extends TimedCells {
  isWhole = false;
}

const NO_CELLS: readonly Cell[] = [];

export class TimedRows extends TimedFamily {
  readonly #hasRests: boolean;
  readonly #rows = new Map<string, TimedRow>();

  static opener(ownPrefix: string, names: TimedNames): Opener<TimedRows> {
    return ({ table, prefix }) => table.family(prefix + ownPrefix, (place) => new TimedRows(place, names));
  }

  constructor(place: FamilyPlace, names: TimedNames) {
    super(place);
    this.#hasRests = names === '<row>\0<time>\0<rest>';
  }

  /** In the order of their names. Both times count. */
  between<Value>(id: string, fromMs: number, toMs: number, max = Infinity): readonly Cell<Value>[] {
    if (this.part.onDisk > 0) this.#load(id, fromMs, toMs, max);
    const cells = this.#rows.get(id)?.between(Math.round(fromMs), Math.round(toMs), max) ?? NO_CELLS;
    for (let at = 0; at < cells.length; at += 1) (cells[at] as Cell).flags |= FLAGS.used;
    return cells as readonly Cell<Value>[];
  }

  /** The cell of a row that has exactly one. Null for an empty row, and undefined if you have to ask `between`. */
  only<Value>(id: string): Cell<Value> | null | undefined {
    const row = this.#rows.get(id);
    if (this.part.onDisk > 0 && row?.isWhole !== true) return undefined;
    if (row?.first === undefined) return null;
    row.first.flags |= FLAGS.used;
    return row.size === 1 ? (row.first as Cell<Value>) : undefined;
  }

  /** Whether `between` would find at least so many. */
  hasAtLeast(id: string, fromMs: number, toMs: number, count: number): boolean {
    if (this.part.onDisk > 0) this.#load(id, fromMs, toMs, Infinity);
    const row = this.#rows.get(id);
    return row !== undefined && row.size >= count && row.count(Math.round(fromMs), Math.round(toMs)) >= count;
  }

  /** The cell of an entry that exists. @param timeMs  a whole number */
  find<Value>(id: string, timeMs: number, rest: string): Cell<Value> | undefined {
    const row = this.#rows.get(id);
    let cell = row?.find(timeMs, rest);
    if (cell === undefined && this.part.onDisk > 0 && row?.isWhole !== true)
      cell = this.table.named(this.nameOf({ row: id, timeMs, rest }));
    return cell?.value === undefined ? undefined : (cell as Cell<Value>);
  }

  /** Adds or replaces an entry. */
  put<Value>(id: string, timeMs: number, rest: string, value: Value): Cell<Value> {
    const ownMs = Math.max(FIRST_MS, Math.round(timeMs));
    const row = this.#rows.get(id);
    const known = row === undefined || ownMs > row.latestMs ? undefined : row.find(ownMs, rest);
    known?.set(value);
    const isNew = this.part.onDisk === 0 || row?.isWhole === true;
    return (known as Cell<Value> | undefined) ?? this.add(id, timeMs, rest, value, isNew);
  }

  claim(cell: Cell, name: string): boolean {
    const start = this.prefix.length;
    const end = this.#hasRests ? name.indexOf(SEPARATOR, start) : name.length - TIME_LENGTH - 1;
    const timeMs = end >= start && name[end] === SEPARATOR ? timeAt(name, end + 1) : Number.NaN;
    if (Number.isNaN(timeMs) || (this.#hasRests && name[end + TIME_LENGTH + 1] !== SEPARATOR)) return false;
    cell.row = name.slice(start, end);
    cell.timeMs = timeMs;
    cell.rest = name.slice(end + TIME_LENGTH + 2);
    return true;
  }

  nameOf({ row, timeMs, rest }: Pick<Cell, 'row' | 'timeMs' | 'rest'>): string {
    return this.prefix + row + SEPARATOR + timeKey(timeMs) + (this.#hasRests ? SEPARATOR + rest : '');
  }

  onCome(cell: Cell): void {
    let row = this.#rows.get(cell.row);
    if (row === undefined) {
      row = new TimedRow();
      row.isWhole = this.part.onDisk === 0;
      this.#rows.set(cell.row, row);
    }
    row.add(cell);
  }

  onGo(cell: Cell): void {
    const row = this.#rows.get(cell.row) as TimedRow;
    if (row.size === 1) this.#rows.delete(cell.row);
    else row.delete(cell);
  }

  onEvicted(cell: Cell): void {
    (this.#rows.get(cell.row) as TimedRow).isWhole = false;
    this.onGo(cell);
  }

  /** The cost of a large row does not grow with its entries outside the span. */
  #load(id: string, fromMs: number, toMs: number, max: number): void {
    const known = this.#rows.get(id);
    if (known?.isWhole === true) return;
    const lead = this.prefix + id + SEPARATOR;
    // The digits of a time sort before the colon.
    const isSmall =
      (known?.size ?? 0) < SMALL_ROW && this.table.loadPage(`${lead}0`, `${lead}:`, SMALL_ROW) === undefined;
    const row = this.#rows.get(id);
    if (!isSmall) this.table.load(lead + timeKey(fromMs), `${lead}${timeKey(toMs)}\u0001`, max);
    else if (row !== undefined) row.isWhole = true;
  }
}
