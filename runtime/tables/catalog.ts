/** The table `_tables`, in which the writer keeps what it knows of each table. It changes in the same transaction as the rows. */

import type { DatabaseSync } from 'node:sqlite';
import { columnsOfSummary, sourceText, type TableColumn, type TableSpec } from '../../core/events/tables/spec.ts';
import type { TableStatus } from '../../core/events/tables/status.ts';

/** A file with another number is built again. Raise it when the same source and definition would give other rows. */
export const FILE_FORMAT = 1;

export const CREATE_CATALOG = `
  create table _tables (name text primary key, state text not null, spec text not null, derived text not null);
  create table _erasing (number integer primary key);
  pragma user_version = ${FILE_FORMAT}`;

/** A table or a summary. */
export interface CatalogEntry {
  readonly name: string;
  /** Its own name, or that of a summary's table. */
  readonly table: string;
  readonly isBuilt: boolean;
  readonly columns: readonly TableColumn[];
}

/** Call it in the transaction of your statement. */
export function readCatalog(database: DatabaseSync): readonly CatalogEntry[] {
  const stored = database.prepare(`select spec, state ->> 'isBuilt' isBuilt from _tables`).all();
  return stored.flatMap(({ spec, isBuilt }) =>
    entriesOf(JSON.parse(String(spec))).map((entry) => ({ ...entry, isBuilt: isBuilt === 1 })),
  );
}

/** What `status` says of a table that has no file. */
export function unusedStatus(spec: TableSpec): TableStatus {
  const [table, ...others] = entriesOf(spec);
  const summaries = others.map(({ name, columns }) => ({ name, columns }));
  const columns = table?.columns ?? [];
  return { name: spec.name, from: sourceText(spec), state: 'unused', columns, summaries, rows: 0, bytes: 0, lag: 0 };
}

/** The table, and then its summaries. */
export function entriesOf({ name: table, columns, summaries }: TableSpec): readonly Omit<CatalogEntry, 'isBuilt'>[] {
  return [
    { name: table, table, columns: columns.map(({ name, type }) => ({ name, type })) },
    ...summaries.map((summary) => ({ name: summary.name, table, columns: columnsOfSummary(summary) })),
  ];
}
