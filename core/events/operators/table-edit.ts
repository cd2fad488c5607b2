/** A change of a table that no event causes. It is plain data, because the table may be on another thread. */

import type { StateTable } from './state-table.ts';

export interface NameRange {
  readonly from: string;
  readonly below: string;
}

export interface TableEdit {
  /** A value that is undefined deletes its entry. */
  readonly puts?: readonly (readonly [name: string, value: unknown])[];
  /** Deletes the first `max` entries of this range. */
  readonly drop?: NameRange & { readonly max: number };
}

/** @returns where the rest of `drop` begins. Null if nothing is left of it @throws the table's errors */
export function applyEdit(table: StateTable, { puts = [], drop }: TableEdit): string | null {
  for (const [name, value] of puts) table.put(name, value);
  if (drop === undefined) return null;
  const names = table.names(drop.from, drop.max).filter((name) => name < drop.below);
  for (const name of names) table.delete(name);
  return names.length < drop.max ? null : `${names.at(-1)}\0`;
}
