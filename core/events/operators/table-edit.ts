/** A change of a table that no event causes, and a read of its entries. Both are plain data, because the table may be on another thread. */

import type { StateTable } from './state-table.ts';

export interface NameRange {
  readonly from: string;
  readonly below: string;
}

/** The first `max` entries of a range. */
export interface NamePage extends NameRange {
  readonly max: number;
}

export type TableEntries = readonly (readonly [name: string, value: unknown])[];

export interface TableEdit {
  /** A value that is undefined deletes its entry. */
  readonly puts?: TableEntries;
  readonly drop?: NamePage;
}

/** @returns where the rest of `drop` begins. Null if nothing is left of it @throws the table's errors */
export function applyEdit(table: StateTable, { puts = [], drop }: TableEdit): string | null {
  for (const [name, value] of puts) table.put(name, value);
  if (drop === undefined) return null;
  const names = namesIn(table, drop);
  for (const name of names) table.delete(name);
  return names.length < drop.max ? null : `${names.at(-1)}\0`;
}

/** It adds nothing to memory. Never change the values. */
export function entriesIn(table: StateTable, page: NamePage): TableEntries {
  return namesIn(table, page).map((name) => [name, table.peek(name)]);
}

function namesIn(table: StateTable, { from, below, max }: NamePage): readonly string[] {
  return table.names(from, max).filter((name) => name < below);
}
