/**
 * Runs one statement. SQLite's own errors say which tables it names, so we parse no `from`. Topics are copied last, so that a mistake
 * shows before a long copy.
 *
 * It handles no signal: a handler would run only after the statement, and Ctrl-C has to end that at once.
 */

import { nearestNames } from '../../../core/kit/nearest-name.ts';
import { foldedName, quoted } from '../../../core/kit/sql/columns.ts';
import { QueryError } from '../../../core/kit/sql/query-error.ts';
import type { AdminClient } from '../../kit/admin/admin-client.ts';
import { requestOf } from '../../kit/sql/requests.ts';
import { type Select, SqlReader } from '../../kit/sql/sql-reader.ts';
import { UsageError } from '../base/asking.ts';
import { Copies } from './copies.ts';
import { type CopiedSource, choiceOf, type DeclaredSource, isDeclared, type NamedSource, type Names } from './names.ts';
import { ROW_BYTES_MAX, type Row } from './results.ts';
import { COLUMNS, openRows, type RowPage } from './rows.ts';
import { TableFile } from './table-file.ts';
import { checkTimesApply, type Times } from './times.ts';

export interface App {
  readonly client: AdminClient;
  readonly names: Names;
  readonly times: Times;
}

interface Named {
  readonly source: CopiedSource;
  /** Null once they are copied. */
  pages: AsyncIterable<RowPage> | null;
  columns: readonly string[];
  /** Without values, a table's fields are unknown. */
  mayHaveAnyField: boolean;
}

/** @throws UsageError for a mistake in the statement */
export async function select(sql: string, app: App): Promise<{ columns: readonly string[]; rows: Iterable<Row> }> {
  const { columns, rows } = await new Preparation(sql, app).finish();
  return { columns: columns.map(({ name }) => name), rows: rows() };
}

/** Gives SQLite what a statement lacks, until it accepts the statement. */
class Preparation {
  readonly #sql: string;
  readonly #app: App;
  readonly #copies = new Copies();
  readonly #file: TableFile;
  readonly #named: Named[] = [];
  readonly #declared: DeclaredSource[] = [];
  #reader = this.#newReader();

  constructor(sql: string, app: App) {
    this.#sql = sql;
    this.#app = app;
    this.#file = new TableFile(app.client, this.#copies.database);
  }

  async finish(): Promise<Select> {
    await this.#accepted();
    checkTimesApply(this.#app.times, this.#sources());
    await this.#copy(this.#named);
    if (this.#declared.length > 0) await this.#file.begin(this.#declared);
    // The new columns may have made a name ambiguous, and a reader does not notice changes in an attached file.
    this.#reader = this.#newReader();
    return await this.#accepted();
  }

  #newReader(): SqlReader {
    const isVisible = (table: string) => this.#sources().some(({ sqlName }) => sqlName === table);
    return new SqlReader(this.#copies.database, { isVisible, cellBytesMax: ROW_BYTES_MAX });
  }

  #sources(): readonly NamedSource[] {
    return [...this.#declared, ...this.#named.map(({ source }) => source)];
  }

  async #accepted(): Promise<Select> {
    for (;;) {
      const attempt = this.#attempt();
      if (!(attempt instanceof QueryError)) return attempt;
      if (await this.#supply(attempt)) continue;
      const { message } = attempt;
      const declared = this.#declared.flatMap(({ columns }) => columns.map(({ name }) => name));
      const columns = [...new Set([...declared, ...this.#named.flatMap((one) => one.columns)])];
      throw new UsageError(message + adviceOn(message, { sql: this.#sql, columns, names: this.#app.names }));
    }
  }

  #attempt(): Select | QueryError {
    try {
      return this.#reader.prepare(requestOf(this.#sql));
    } catch (error) {
      if (error instanceof QueryError) return error;
      throw error;
    }
  }

  /** @returns whether it has added something that may help */
  async #supply({ message, missingTable }: QueryError): Promise<boolean> {
    const source = missingTable === undefined ? null : sourceOf(missingTable, this.#sql, this.#app.names);
    if (source !== null && !this.#sources().includes(source)) {
      await this.#add(source);
      return true;
    }
    // A table's columns are known only from its values.
    const unknown = this.#named.filter(({ source, pages }) => source.kind !== 'topic' && pages !== null);
    await this.#copy(unknown);
    return unknown.length > 0 || this.#addField(message);
  }

  async #add(source: NamedSource): Promise<void> {
    if (isDeclared(source)) {
      this.#declared.push(source);
      return await this.#file.attach(this.#declared);
    }
    this.#copies.create(source);
    const pages = await openRows(this.#app.client, source, this.#app.times);
    this.#named.push({ source, pages, columns: Object.keys(COLUMNS[source.kind]), mayHaveAnyField: false });
  }

  async #copy(some: readonly Named[]): Promise<void> {
    for (const one of some) {
      if (one.pages === null) continue;
      const { rows, columns } = await this.#copies.fill(one.source, one.pages);
      Object.assign(one, { pages: null, columns, mayHaveAnyField: rows === 0 && one.source.kind !== 'topic' });
    }
  }

  /** A statement that works for a table with rows has to work while it has none. */
  #addField(mistake: string): boolean {
    const [, joined] = /^cannot join using column (.+) - column not present/s.exec(mistake) ?? [];
    const name = joined ?? missingColumnIn(mistake);
    if (name === undefined) return false;
    const { database } = this.#copies;
    for (const one of this.#named) {
      if (!one.mayHaveAnyField || one.columns.map(foldedName).includes(foldedName(name))) continue;
      const table = quoted(one.source.sqlName);
      database.exec(`alter table ${table} add column ${quoted(name)}`);
      const attempt = this.#attempt();
      if (joined !== undefined || !(attempt instanceof QueryError) || attempt.message !== mistake) {
        one.columns = [...one.columns, name];
        return true;
      }
      database.exec(`alter table ${table} drop column ${quoted(name)}`);
    }
    return false;
  }
}

function missingColumnIn(mistake: string): string | undefined {
  const [, inQuotes, plain] = /^no such column: (?:"(.+)" - should|(?:.+\.)?(.+))/s.exec(mistake) ?? [];
  return inQuotes ?? plain;
}

/** SQLite takes `orders.paid` for a table of the database `orders`. */
function sourceOf(name: string, sql: string, names: Names): NamedSource | null {
  return name.includes('.') && names.unquotedIn(sql) === name && !sql.includes(quoted(name)) ? null : names.find(name);
}

function adviceOn(
  mistake: string,
  { sql, columns, names }: { readonly sql: string; readonly columns: readonly string[]; readonly names: Names },
): string {
  const column = missingColumnIn(mistake);
  if (column === undefined) {
    const unquoted = names.unquotedIn(sql);
    if (unquoted !== null) return `. Put the name in double quotes: ${quoted(unquoted)}`;
    const [, word] = /^near "(\w+)": syntax error/.exec(mistake) ?? [];
    return word === undefined ? '' : `. If ${word} is a name, put it in double quotes`;
  }
  const near = nearestNames(column, columns).filter((name) => name !== column);
  if (near.length > 0) return `. Did you mean ${choiceOf(near)}?`;
  const holders = ['data', 'value'].filter((name) => columns.includes(name)).map((name) => `${name}->>'${column}'`);
  const fields = holders.length === 0 ? '' : `. For a field, write ${holders.join(' or ')}`;
  return columns.length === 0 ? '' : `. The columns are ${columns.join(', ')}${fields}`;
}
