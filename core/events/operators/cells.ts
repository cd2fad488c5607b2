/**
 * The entries of a state table as live objects (E725). A *cell* is the only copy of its entry in memory, and a step may keep it as a handle.
 *
 * A *family* finds the cells that share a prefix without their names: by time (time-index.ts), or by key (cell-rows.ts). It has every such
 * cell that is in memory, and the table tells it of each that comes or goes, by whatever way. A cell that a family adds gets its name only
 * when somebody could ask for that, or when its batch ends. So one that comes and goes in between costs little more than its object.
 */

import { shareNumbers } from '../../kit/shared-numbers.ts';
import type { FirstKey, StateStore } from './state-store.ts';

const [LISTED, STORED, PINNED] = [1, 2, 4];

/**
 * A handle is valid while its cell has a value. Once it is deleted or evicted, look it up again. Only a pinned cell is always valid.
 * Never change a value in place. All members but `value`, `set` and the place in its family are the table's.
 */
export class Cell<Value = unknown> {
  declare value: Value | undefined;
  declare family: Family;
  /** Its place in its family. Each kind uses some of these, and a step may note in the others what its name says. */
  declare row: string;
  declare timeMs: number;
  declare rest: string;
  declare tail: string;
  /** Its name in the table. Null while only its family knows it. */
  declare name: string | null;
  declare bytes: number;
  /** The batch that has last changed it, and has not undone that. */
  declare changedIn: number;
  /** Whether it had no value before that batch. */
  declare wasAbsent: boolean;
  /** Whether `bytes` is a guess, or that of an earlier value. */
  declare isUnmeasured: boolean;
  /** Since `evict` last came by. */
  declare isUsed: boolean;
  /** What only concerns a cell with a name shares one field. */
  declare private flags: number;

  constructor(family: Family) {
    this.value = undefined;
    this.family = family;
    this.row = '';
    this.timeMs = 0;
    this.rest = '';
    this.tail = '';
    this.name = null;
    this.bytes = 0;
    this.changedIn = 0;
    this.wasAbsent = true;
    this.isUnmeasured = false;
    this.isUsed = false;
    this.flags = 0;
  }

  /** Whether the sorted keys have its name. */
  get isListed(): boolean {
    return (this.flags & LISTED) !== 0;
  }

  set isListed(is: boolean) {
    this.flags = is ? this.flags | LISTED : this.flags & ~LISTED;
  }

  /** Whether the copy has its name. */
  get isStored(): boolean {
    return (this.flags & STORED) !== 0;
  }

  set isStored(is: boolean) {
    this.flags = is ? this.flags | STORED : this.flags & ~STORED;
  }

  /** It never leaves memory, even without a value. */
  get isPinned(): boolean {
    return (this.flags & PINNED) !== 0;
  }

  set isPinned(is: boolean) {
    this.flags = is ? this.flags | PINNED : this.flags & ~PINNED;
  }

  /** @param value  undefined deletes it @throws StateFullError, and changes nothing then */
  set(value: Value | undefined): void {
    const { table, part } = this.family;
    // A hot cell changes many times in a batch, and only the first time concerns the table.
    if (value === undefined || this.value === undefined || this.changedIn !== table.batch)
      return table.change(this, value);
    const { journal, journalEnd } = table;
    journal[journalEnd] = this;
    journal[journalEnd + 1] = this.value;
    journal[journalEnd + 2] = this.changedIn;
    table.journalEnd = journalEnd + 3;
    part.changes += 1;
    this.value = value;
    this.isUnmeasured = true;
  }
}

shareNumbers(new Cell(null as never), 'timeMs');

/** The entries of one step (table-parts.ts). */
export class TablePart {
  readonly prefix: string;
  entries = 0;
  /** How many of those are only in the table's copy. */
  onDisk = 0;
  bytes = 0;
  /** Counts the changes of its entries. */
  changes = 0;
  /** Those of them by which a timer has got another oldest entry, or a plain cell has come or gone. */
  headChanges = 0;
  /** Each has a prefix of its own. */
  readonly families: Family[] = [];
  plain: PlainCells | null = null;
  readonly firstKeys: FirstKey[] = [];

  constructor(prefix = '') {
    this.prefix = prefix;
  }

  /** Call it when a plain cell comes or goes. One after the first of a range changes nothing. */
  onKeyChanged(changed: string): void {
    this.headChanges += 1;
    for (const first of this.firstKeys) {
      const { isKnown, from, below, key } = first;
      if (isKnown && (key === undefined ? changed < below : changed <= key) && changed >= from) first.isKnown = false;
    }
  }
}

/** What cells and families use of their table. state-table.ts explains these. */
export interface CellTable extends Pick<StateStore, 'range'> {
  readonly batch: number;
  readonly journal: unknown[];
  journalEnd: number;
  family<Kind extends Family>(prefix: string, create: (place: FamilyPlace) => Kind): Kind;
  change(cell: Cell, value: unknown): void;
  named(name: string): Cell | undefined;
  load(from: string, below: string, max: number): void;
  loadPage(from: string, below: string, max: number): string | undefined;
}

export interface FamilyPlace {
  readonly table: CellTable;
  readonly part: TablePart;
  /** With that of its part. */
  readonly prefix: string;
}

/** The table calls its methods. A cell *comes* when it gets a value, also from the disk or by an undo, and *goes* when it is deleted. */
export abstract class Family {
  readonly table: CellTable;
  readonly part: TablePart;
  readonly prefix: string;
  /** Those that have come since it last gave names. Some may have gone again. */
  readonly unnamed: Cell[] = [];
  /** Those with a name whose coming or going the sorted keys have yet to follow. */
  readonly unlisted = new Set<Cell>();
  /** The guess for a new cell: about the most that its latest cells have measured. */
  usualBytes = 256;

  constructor({ table, part, prefix }: FamilyPlace) {
    this.table = table;
    this.part = part;
    this.prefix = prefix;
  }

  /** Reads the cell's place from a name with the prefix. @returns false if the name is of something else */
  abstract claim(cell: Cell, name: string): boolean;
  /** The reverse. */
  abstract nameOf(cell: Cell): string;
  abstract onCome(cell: Cell): void;
  abstract onGo(cell: Cell): void;
  /** It had a value, and is now only on disk. */
  abstract onEvicted(cell: Cell): void;
  /** A deleted cell with a name stays in memory until nothing can bring it back. Its family may not add a second cell for that name. */
  abstract onDeleted(cell: Cell): void;
  abstract onForgotten(cell: Cell): void;
}

/** The cells of a part that no other family has. They are found by their names. */
export class PlainCells extends Family {
  /** A new family takes over its share of these too. */
  readonly deleted = new Set<Cell>();

  claim(): boolean {
    return true;
  }

  nameOf(cell: Cell): string {
    return cell.name as string;
  }

  onCome(cell: Cell): void {
    if (this.deleted.size > 0) this.deleted.delete(cell);
    this.part.onKeyChanged(cell.name as string);
  }

  onGo(cell: Cell): void {
    this.part.onKeyChanged(cell.name as string);
  }

  onEvicted(): void {}

  onDeleted(cell: Cell): void {
    this.deleted.add(cell);
  }

  onForgotten(cell: Cell): void {
    this.deleted.delete(cell);
  }
}

/** A table, or the entries after a prefix in one. The engine gives every operator and step such a state. */
export interface CellStore extends StateStore {
  readonly table: CellTable;
  readonly prefix: string;
  /** See `opened`. */
  readonly handles: Map<unknown, unknown>;
  /** The pinned cell of a name that no family has. Use it only for a few constant names. */
  cell<Value>(name: string): Cell<Value>;
}

/** Makes the object that a step keeps for one state, such as its handles. That must stay right through undos, erases and growths. */
export type Opener<Opened> = (state: CellStore) => Opened;

/** The one object of this opener for this state. */
export function opened<Opened>(state: StateStore, open: Opener<Opened>): Opened {
  const { handles } = state as CellStore;
  let known = handles.get(open) as Opened | undefined;
  if (known === undefined) {
    known = open(state as CellStore);
    handles.set(open, known);
  }
  return known;
}

/** Opens the pinned cell of a constant name. */
export function pinned<Value>(name: string): Opener<Cell<Value>> {
  return (state) => state.cell(name);
}

/** Sorts after all names with this prefix, which may not be empty. */
export function pastPrefix(prefix: string): string {
  return prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1);
}
