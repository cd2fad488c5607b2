/** The column in which a table that keeps its rows marks the sent ones: how to recognize one, and how to read and set it. */

import type { SqlDatabase, SqlStatement } from '../../handlers/sql/connection.ts';
import { plain, type Row, SECONDS_MAX } from './columns.ts';

/** The usual names of such a column, such as `processedAt`, `published_on_utc` and `isSent`. Case and underscores are ignored. */
const USUAL_NAME =
  /^(is|was|date)?(processed|published|sent|dispatched|delivered|relayed|handled)(at|on|date|time|timestamp)?(utc)?$/;
const UNSENT = /^(null|false|0)$/;

interface Kind {
  /** Matches a value of such a column, as a string. */
  readonly pattern: RegExp;
  readonly unsent: (column: string) => string;
  readonly mark: (nowMs: number, sample: number) => string;
}

const isNullOrZero = (column: string): string => `(${column} IS NULL OR ${column} = 0)`;
const TIME: Kind = {
  pattern: /^\d{4}-\d\d-\d\d/,
  unsent: (column) => `${column} IS NULL`,
  mark: () => 'CURRENT_TIMESTAMP',
};
const KINDS: readonly Kind[] = [
  TIME,
  { pattern: /^(true|false)$/, unsent: (column) => `${column} IS NOT TRUE`, mark: () => 'TRUE' },
  { pattern: /^[01]$/, unsent: isNullOrZero, mark: () => '1' },
  {
    pattern: /^\d{9,13}$/,
    unsent: isNullOrZero,
    mark: (nowMs, sample) => String(Math.floor(sample < SECONDS_MAX ? nowMs / 1000 : nowMs)),
  },
];

/** The first of these columns that looks like another relay's mark, and is set in one of the rows. */
export function findSentColumn(columns: readonly string[], rows: readonly Row[]): string | undefined {
  return columns
    .filter((column) => USUAL_NAME.test(column.toLowerCase().replaceAll('_', '')))
    .find((column) => rows.some((row) => !UNSENT.test(String(plain(row[column])))));
}

export class SentColumn {
  readonly #table: string;
  /** Without quotes. */
  readonly name: string;
  /** As statements name it. */
  #spelling: string;
  /** A value of the column, which shows its kind. Until there is one, it counts as a time. */
  #sample: string | null = null;
  #kind = TIME;

  constructor(table: string, column: string) {
    this.#table = table;
    this.#spelling = column;
    this.name = column.replace(/["`]/g, '');
  }

  /** The condition for rows that are still to be sent. */
  get unsent(): string {
    return this.#kind.unsent(this.#spelling);
  }

  /** What follows SET. */
  assignment(nowMs: number): string {
    return `${this.#spelling} = ${this.#kind.mark(nowMs, Number(this.#sample))}`;
  }

  /** Call it before each use. @throws Error for a column such as a status, in which every row would look sent */
  async examine(database: SqlDatabase): Promise<void> {
    if (this.#sample !== null) return;
    const [row] = await this.#readSample(database);
    if (row === undefined) return;
    const sample = String(plain(Object.values(row)[0]));
    const kind = KINDS.find(({ pattern }) => pattern.test(sample));
    if (kind === undefined)
      throw new Error(
        `expected a time or a boolean in sentColumn ${this.name}, found ${JSON.stringify(sample.slice(0, 40))}`,
      );
    [this.#sample, this.#kind] = [sample, kind];
  }

  /** PostgreSQL finds a name with capitals, such as Prisma's `processedAt`, only in quotes. */
  async #readSample(database: SqlDatabase): Promise<readonly Row[]> {
    try {
      return await database.query(this.#sampling(this.#spelling));
    } catch (error) {
      const quoted = `"${this.name}"`;
      const rows = await database.query(this.#sampling(quoted)).catch(() => Promise.reject(error));
      this.#spelling = quoted;
      return rows;
    }
  }

  /** Without the `t.`, SQLite and MySQL would take an unknown name in quotes for a string. */
  #sampling(column: string): SqlStatement {
    const sql = `SELECT t.${column} FROM ${this.#table} t WHERE t.${column} IS NOT NULL ORDER BY id LIMIT 1`;
    return { sql, params: [] };
  }
}
