/** A read-only connection to the file of the tables. Each statement sees one state of it, and never a table that is half built. */

import { DatabaseSync, type StatementSync } from 'node:sqlite';
import { type PlainError, toPlainError } from '../kit/bus/plain-error.ts';
import { preciseMs } from '../kit/clock.ts';
import { ANSWER_BYTES_MAX, answerOf, type SqlAnswer } from '../kit/sql/answers.ts';
import type { SqlRequest } from '../kit/sql/requests.ts';
import { SqlReader } from '../kit/sql/sql-reader.ts';

const CACHE_KIB = 16 << 10;
/** Only a writer that opens or closes the file locks readers out. */
const LOCK_WAIT_MS = 5000;

export interface QueryTask {
  readonly request: SqlRequest;
  /** For each name that a statement may read, the table that it belongs to. */
  readonly owners: ReadonlyMap<string, string>;
  /** The tables that have all that the caller must see. */
  readonly synced: readonly string[];
}

export interface QueryOutcome {
  readonly tables: readonly string[];
  readonly usesNow: boolean;
  /** Null if it has not run, because one of its tables is not synced, or is being built. */
  readonly answer: SqlAnswer | null;
}

export type ReaderTask = { readonly file: string; readonly query: QueryTask | null };
/** Without a query, the bytes of each table and summary. Errors travel as values, so that they keep their fields. */
export type ReaderReply =
  | { readonly outcome: QueryOutcome; readonly runMs: number }
  | { readonly bytes: ReadonlyMap<string, number>; readonly runMs: number }
  | { readonly error: PlainError };

export class TableReader {
  #connection: Connection | undefined;

  run({ file, query }: ReaderTask): ReaderReply {
    try {
      this.#connection ??= new Connection(file);
      const startMs = preciseMs();
      const result =
        query === null ? { bytes: this.#connection.measure() } : { outcome: this.#connection.query(query) };
      return { ...result, runMs: preciseMs() - startMs };
    } catch (error) {
      return { error: toPlainError(error) };
    }
  }

  close(): void {
    this.#connection?.database.close();
    this.#connection = undefined;
  }
}

class Connection {
  readonly database: DatabaseSync;
  readonly #reader: SqlReader;
  readonly #isBuilt: StatementSync;
  #owners: QueryTask['owners'] = new Map();

  constructor(file: string) {
    this.database = new DatabaseSync(file, { readOnly: true, timeout: LOCK_WAIT_MS });
    this.database.exec(`pragma cache_size = -${CACHE_KIB}`);
    this.#isBuilt = this.database.prepare(`select 1 from _tables where name = ? and state ->> 'isBuilt'`);
    const isVisible = (name: string): boolean => this.#owners.has(name);
    this.#reader = new SqlReader(this.database, { isVisible, cellBytesMax: ANSWER_BYTES_MAX });
  }

  query({ request, owners, synced }: QueryTask): QueryOutcome {
    this.#owners = owners;
    this.database.exec('begin');
    try {
      const select = this.#reader.prepare(request);
      const tables = [...new Set(select.tables.map((name) => owners.get(name) ?? name))];
      const isReady = tables.every((table) => synced.includes(table) && this.#isBuilt.get(table) !== undefined);
      return { tables, usesNow: select.usesNow, answer: isReady ? answerOf(select) : null };
    } finally {
      if (this.database.isTransaction) this.database.exec('rollback');
    }
  }

  /** It reads each page of the file. */
  measure(): ReadonlyMap<string, number> {
    const sql = `select tbl_name name, sum(pgsize) bytes from dbstat('main', 1) join sqlite_schema using (name) group by 1`;
    const rows = this.database.prepare(sql).all();
    return new Map(rows.map(({ name, bytes }) => [String(name), Number(bytes)]));
  }
}
