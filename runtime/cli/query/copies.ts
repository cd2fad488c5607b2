/** The SQLite database into which `query` copies. Without a path, it is SQLite's unnamed temporary file, which no kill leaves behind. */

import { DatabaseSync } from 'node:sqlite';
import { messageOf } from '../../../core/kit/errors.ts';
import { DECLARED_TYPES, quoted } from '../../../core/kit/sql/columns.ts';
import { resultCodeOf } from '../../kit/sql/sqlite-errors.ts';
import { progressOf } from '../base/progress.ts';
import { Fields } from './fields.ts';
import type { CopiedSource } from './names.ts';
import { COLUMNS, type RowPage } from './rows.ts';

/** A call of the library costs more than a small row. */
const ROWS_PER_INSERT = 64;
/** Larger pages need fewer writes and reads. */
const PAGE_BYTES = 32 << 10;
const CACHE_KIB = 16 << 10;
/** A copy that takes longer shows its progress. */
const QUIET_ROWS = 200_000;
/** SQLite's primary result codes. */
const DISK_FAULTS = Object.values({ IOERR: 10, FULL: 13, CANTOPEN: 14 });

export class Copies {
  readonly database: DatabaseSync;

  constructor(path = '') {
    this.database = new DatabaseSync(path);
    // A journal on disk could stay behind. New pages don't enter a journal, so it stays small.
    this.database.exec(`pragma journal_mode = memory; pragma page_size = ${PAGE_BYTES}`);
    this.database.exec(`pragma cache_size = -${CACHE_KIB}`);
  }

  create({ sqlName, kind }: CopiedSource): void {
    const columns = Object.entries(COLUMNS[kind]).map(([name, type]) => `${quoted(name)} ${DECLARED_TYPES[type]}`);
    this.database.exec(`create table ${quoted(sqlName)} (${columns.join(', ')})`);
  }

  /** @returns how many rows it has copied, and the table's columns */
  async fill(source: CopiedSource, pages: AsyncIterable<RowPage>) {
    const [table, width] = [quoted(source.sqlName), Object.keys(COLUMNS[source.kind]).length];
    const row = `(${Array(width).fill('?').join(', ')})`;
    const inserting = (rows: number) => this.database.prepare(`insert into ${table} values ${Array(rows).fill(row)}`);
    const [insertOne, insertMany] = [inserting(1), inserting(ROWS_PER_INSERT)];
    const fields = new Fields(source);
    const progress = progressOf((rows: number) => `copied ${rows.toLocaleString('en')} rows of ${source.sqlName}`);
    let rows = 0;
    this.database.exec('begin');
    try {
      for await (const { cells, values } of pages) {
        const many = width * ROWS_PER_INSERT;
        let at = 0;
        for (; at + many <= cells.length; at += many) insertMany.run(...cells.slice(at, at + many));
        for (; at < cells.length; at += width) insertOne.run(...cells.slice(at, at + width));
        for (const value of values) fields.add(value);
        rows += cells.length / width;
        if (rows >= QUIET_ROWS) progress.show(rows);
      }
    } finally {
      if (rows >= QUIET_ROWS) progress.end();
    }
    for (const [name, declared] of fields.columns) {
      const path = `'$."${name.replaceAll("'", "''")}"'`;
      this.database.exec(`alter table ${table} add column ${quoted(name)} ${declared} as (value ->> ${path})`);
    }
    this.database.exec('commit');
    return { rows, columns: [...Object.keys(COLUMNS[source.kind]), ...fields.columns.keys()] };
  }
}

/** Says what to do about a full disk. Other errors stay as they are. @param file  null for the temporary database */
export function withDiskAdvice(error: unknown, file: string | null): unknown {
  if (!DISK_FAULTS.includes(resultCodeOf(error) ?? 0)) return error;
  // TMPDIR would work too, but commands also look for the app's socket there.
  const variable = process.platform === 'win32' ? 'TMP' : 'SQLITE_TMPDIR';
  const folder = process.env[variable] ?? process.env.TMPDIR ?? '/var/tmp';
  const [place, other] = file === null ? [`its temporary copy in ${folder}`, `set ${variable} to`] : [file, 'choose'];
  const advice = `Free some space, ${other} a folder on another disk, or copy less with --since and --until`;
  return new Error(`query cannot write ${place}: ${messageOf(error)}. ${advice}`, { cause: error });
}
