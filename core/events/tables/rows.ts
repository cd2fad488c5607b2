/** Turns an event into a row of a table. The writer adds the columns with `as`, and fills `invalid`. */

import { isoTime } from '../../kit/iso-time.ts';
import type { Cell } from '../../kit/sql/columns.ts';
import { keyOf } from '../envelope/envelope.ts';
import { eventTimeOf, type StoredEvent } from '../envelope/event-selection.ts';
import { cellOf, UNFIT } from './cells.ts';
import type { BuiltIn, TableSpec } from './spec.ts';

/** What becomes of one row. Except with `all`, it replaces the row of its key, or in a history that of its window. */
export interface Row {
  readonly key: string | null;
  /** Where a topic has its event. */
  readonly partition?: number;
  readonly offset?: number;
  /** A row of a history without these, and without cells, deletes all windows of its key. */
  readonly start?: string;
  readonly end?: string;
  /** In the order of the columns. Null deletes the row. */
  readonly cells: Cell[] | null;
  /** The columns whose values did not fit. */
  readonly invalid: string[];
  /** Compaction removes such an event, although no later one has its key. */
  readonly isTombstone?: boolean;
}

/** The value of an event that cannot be decoded, or that its topic's schema refuses. It fits no column. */
export const UNREADABLE = Symbol('unreadable');

/** @param value  the event's data, as its topic's schema has read it @returns null if the event changes no row */
export function rowOfEvent(
  spec: TableSpec,
  stored: StoredEvent,
  partition: number,
  value = dataIn(stored),
): Row | null {
  const { event, offset } = stored;
  const key = keyOf(event);
  const isTombstone = dataIn(stored) === null;
  if (spec.kind === 'latest' && key === null) return null;
  if (spec.kind === 'latest' && isTombstone) return { key, cells: null, invalid: [] };
  const invalid: string[] = [];
  const builtIns = { key, time: isoTime(eventTimeOf(stored)), type: event.type, id: event.id, partition, offset };
  return { key, partition, offset, cells: cellsOf(spec, value, builtIns, invalid), invalid, isTombstone };
}

export function dataIn({ event }: StoredEvent): unknown {
  return event.data ?? (event.data_base64 === undefined ? null : UNREADABLE);
}

/** @param invalid  gets the columns whose values do not fit */
export function cellsOf(
  spec: TableSpec,
  value: unknown,
  builtIns: Partial<Record<BuiltIn, Cell>>,
  invalid: string[],
): Cell[] {
  return spec.columns.map(({ name, type, path, builtIn }) => {
    if (path === undefined) return builtIn === undefined ? null : (builtIns[builtIn] ?? null);
    const cell = value === UNREADABLE ? UNFIT : cellOf(type, path.reduce(fieldOf, value));
    if (cell !== UNFIT) return cell;
    invalid.push(name);
    return null;
  });
}

/** A column may have a name such as `constructor`. */
function fieldOf(value: unknown, name: string): unknown {
  return typeof value === 'object' && value !== null && Object.hasOwn(value, name) ? Reflect.get(value, name) : null;
}
