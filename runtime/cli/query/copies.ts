/** The SQLite database into which `query` copies. Without a path, it is SQLite's unnamed temporary file, which no kill leaves behind. */

import { DatabaseSync } from 'node:sqlite';
import { isRecord } from '../../../core/events/envelope/envelope.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import { resultCodeOf } from '../../events/store/sqlite-errors.ts';
import { progressOf } from '../base/progress.ts';
import { foldedName, type NamedSource, quoted } from './names.ts';
import { COLUMNS, type RowPage } from './rows.ts';

const FIELDS_MAX = 200;
/** A call of the library costs more than a small row. */
const ROWS_PER_INSERT = 64;
/** Larger pages need fewer writes and reads. */
const PAGE_BYTES = 32 << 10;
const CACHE_KIB = 16 << 10;
/** A copy that takes longer shows its progress. */
const QUIET_ROWS = 200_000;
const COLUMN_TYPES: Readonly<Record<string, string>> = {
  value: '',
  data: '',
  partial: 'integer',
  partition: 'integer',
  offset: 'integer',
};
/** SQLite's primary result codes. */
const DISK_FAULTS = Object.values({ IOERR: 10, FULL: 13, CANTOPEN: 14 });

export class Copies {
  readonly database = new DatabaseSync(':memory:');

  constructor(path = '') {
    // A sort uses as much memory as the main database's cache.
    this.database.exec(`pragma temp_store = file; pragma cache_size = -${CACHE_KIB}`);
    this.database.prepare('attach ? as copy').run(path);
    // A journal on disk could stay behind, and `node:sqlite` ignores `off`. New pages don't enter a journal, so it stays small.
    this.database.exec(`pragma copy.journal_mode = memory; pragma copy.page_size = ${PAGE_BYTES}`);
    this.database.exec(`pragma copy.cache_size = -${CACHE_KIB}`);
  }

  create({ sqlName, kind }: NamedSource): void {
    const columns = COLUMNS[kind].map((name) => `${quoted(name)} ${COLUMN_TYPES[name] ?? 'text'}`);
    this.database.exec(`create table copy.${quoted(sqlName)} (${columns.join(', ')})`);
  }

  /** @returns how many rows it has copied, and the table's columns */
  async fill(source: NamedSource, pages: AsyncIterable<RowPage>) {
    const [table, width] = [`copy.${quoted(source.sqlName)}`, COLUMNS[source.kind].length];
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
    for (const name of fields.names) {
      const path = `'$."${name.replaceAll("'", "''")}"'`;
      this.database.exec(`alter table ${table} add column ${quoted(name)} as (value ->> ${path})`);
    }
    this.database.exec('commit');
    return { rows, columns: [...COLUMNS[source.kind], ...fields.names] };
  }
}

/** The top-level fields of a table's values that get a column. You read the others through `value`. */
export class Fields {
  /** By their names in SQL. Null if that name is taken, or would stand for several fields. */
  readonly #found: Map<string, string | null>;

  constructor({ kind }: NamedSource) {
    this.#found = new Map(COLUMNS[kind].map((name) => [name, null]));
  }

  get names(): readonly string[] {
    // A JSON path of older versions of SQLite cannot have these characters.
    return [...this.#found.values()].filter((name) => name !== null).filter((name) => /^[^"\\\p{Cc}]+$/u.test(name));
  }

  add(value: unknown): void {
    if (!isRecord(value)) return;
    for (const name in value) {
      if (this.#found.get(name) === name) continue;
      const folded = foldedName(name);
      const known = this.#found.get(folded);
      if (known === undefined && this.#found.size < FIELDS_MAX) this.#found.set(folded, name);
      else if (known !== undefined && known !== name) this.#found.set(folded, null);
    }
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
