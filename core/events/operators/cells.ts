/**
 * The entries of a state table as live objects (E725). A *cell* is the only copy of its entry in memory, and a step may keep it as a handle.
 *
 * A *family* finds the cells that share a prefix without their names: by time (time-index.ts), or by key (cell-rows.ts). It has every such
 * cell that is in memory, and the table tells it of each that comes or goes, by whatever way. A cell that a family adds gets its name only
 * when somebody could ask for that, or when its batch ends. So one that comes and goes in between costs little, and its object is reused.
 *
 * A value that a step has made in this batch, and that nothing else may hold on to, is a *draft*. Only a draft changes in place (E549).
 */

import { shareNumbers } from '../../kit/shared-numbers.ts';
import type { FirstKey, StateStore } from './state-store.ts';

const NO_NAMES: readonly string[] = [];

/** The bits of `Cell.flags`. */
export const FLAGS = {
  /** The sorted keys have its name. */
  listed: 1,
  /** The copy has its name. */
  stored: 2,
  /** It never leaves memory, even without a value. */
  pinned: 4,
  /** It is in its family's `unnamed`. */
  unnamed: 8,
  /** It is in its family's `spares`. */
  spare: 16,
  /** The copy lacks its committed value. */
  unsaved: 32,
  /** It had no value before the batch that has last changed it. */
  wasAbsent: 64,
  /** Its `bytes` is a guess, or that of an earlier value. */
  unmeasured: 128,
  /** Since `evict` last came by. */
  used: 256,
} as const;

/**
 * A handle is valid while its cell has a value. Once it is deleted or evicted, look it up again. Only a pinned cell is always valid.
 * A family by time may reuse a deleted cell in a later event, so check the place of one that you hold for longer.
 * Change only a draft in place. All fields but `value`, `draft` and the place in its family are the table's.
 */
export class Cell<Value = unknown> {
  declare value: Value | undefined;
  /** Set while the value is a draft: what its step has noted with it. Any other change, an undo of that, and the end of the batch clear it. */
  declare draft: unknown;
  declare family: Family;
  /** Its place in its family. Each kind uses some of these, and a step may note in the others what its name says. */
  declare row: string;
  declare timeMs: number;
  declare rest: string;
  declare tail: string;
  /** Its name in the table. Null while only its family knows it. */
  declare name: string | null;
  /** Its committed value, while the copy lacks that. */
  declare committed: unknown;
  declare bytes: number;
  /** The batch that has last changed it, and has not undone that. */
  declare changedIn: number;
  /** A table may have millions of cells, so their marks share one field. */
  declare flags: number;

  constructor(family: Family) {
    this.value = undefined;
    this.draft = undefined;
    this.family = family;
    this.row = '';
    this.timeMs = 0;
    this.rest = '';
    this.tail = '';
    this.name = null;
    this.committed = undefined;
    this.bytes = 0;
    this.changedIn = 0;
    this.flags = FLAGS.wasAbsent;
  }

  get isStored(): boolean {
    return (this.flags & FLAGS.stored) !== 0;
  }

  /**
   * @param value  undefined deletes it
   * @param draft  makes the value a draft, if the table allows those
   * @throws StateFullError, and changes nothing then
   */
  set(value: Value | undefined, draft?: unknown): void {
    const { table, part } = this.family;
    // A hot cell changes many times in a batch, and only the first time concerns the table.
    if (value === undefined || this.value === undefined || this.changedIn !== table.batch) table.change(this, value);
    else {
      const { journal } = table;
      journal[table.journalEnd++] = this;
      journal[table.journalEnd++] = this.value;
      journal[table.journalEnd++] = this.changedIn;
      part.changes += 1;
      this.value = value;
      this.flags |= FLAGS.unmeasured;
    }
    this.draft = table.isExact || table.guardsValues ? undefined : draft;
  }

  /**
   * Call it before you change fields of its draft, or of one or two objects in there. An undo restores them. No outlook may depend on them.
   * @param names  of an array, such as `'0'`
   */
  beforeEdit(object: object, names: readonly string[], other = object, otherNames = NO_NAMES): void {
    const { table } = this.family;
    const { journal } = table;
    for (let at = 0; at < names.length + otherNames.length; at += 1) {
      const owner = (at < names.length ? object : other) as Record<string, unknown>;
      const name = (at < names.length ? names[at] : otherNames[at - names.length]) as string;
      journal[table.journalEnd++] = owner;
      journal[table.journalEnd++] = owner[name];
      journal[table.journalEnd++] = name;
    }
    this.flags |= FLAGS.unmeasured;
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
  /** Counts the changes that have come by a name, by a restore or by an undo. */
  namedChanges = 0;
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
  readonly isExact: boolean;
  readonly guardsValues: boolean;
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
  /** Cells that have come and gone in earlier events of this batch, for a family that reuses them. */
  readonly spares: Cell[] | null = null;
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
