/**
 * Computes the columns with `as`. Each is a statement of its own, so one that fails costs only its cell. In a generated column, it
 * would fail the row.
 */

import { constants, DatabaseSync, type StatementSync } from 'node:sqlite';
import { cellOf, type Fitted, UNFIT } from '../../core/events/tables/cells.ts';
import type { TableSettings } from '../../core/events/tables/settings.ts';
import { type ColumnSpec, specOf, type TableSpec } from '../../core/events/tables/spec.ts';
import { ConfigError, messageOf } from '../../core/kit/errors.ts';
import { rewrittenExpression } from '../../core/kit/sql/analysis.ts';
import { type Cell, DECLARED_TYPES, quoted } from '../../core/kit/sql/columns.ts';
import { instantOf } from '../../core/kit/sql/instants.ts';
import { QueryError } from '../../core/kit/sql/query-error.ts';
import { addFunctions } from '../kit/sql/functions.ts';

interface Computed {
  readonly column: ColumnSpec;
  readonly at: number;
  /** The places of the columns that it reads. */
  readonly inputs: readonly number[];
  readonly statement: StatementSync;
}

/** SQLite notices the present time only when it computes a row. */
const PRESENT_TIME = /'(now|localtime|utc|subsec(ond)?)'|\b(date|time|datetime|julianday|unixepoch)\s*\(\s*\)/i;
const SAMPLES = { text: null, integer: 1, real: 1, boolean: 1, time: '2000-01-01T00:00:00.000Z', json: null };

/** @throws ConfigError for an `as` that is wrong */
export function checkExpressions(tables: Readonly<Record<string, TableSettings>>, origin: string): void {
  const problems = Object.entries(tables).flatMap(([name, settings]) => {
    try {
      new ComputedColumns(specOf(name, settings)).close();
      return [];
    } catch (error) {
      if (!(error instanceof ColumnError)) throw error;
      const expected = 'an SQL expression over the other columns, which gives the same result each time';
      return {
        origin,
        key: `tables.${name}.columns.${error.column}.as`,
        expected,
        found: `an error: ${error.message}`,
      };
    }
  });
  if (problems.length > 0) throw new ConfigError(problems);
}

class ColumnError extends Error {
  readonly column: string;

  constructor(column: string, message: string) {
    super(message);
    this.column = column;
  }
}

export class ComputedColumns {
  readonly #columns: readonly ColumnSpec[];
  readonly #database = new DatabaseSync(':memory:');
  /** Each comes after those that it reads. */
  readonly #inOrder: Computed[] = [];

  /** @throws ColumnError for an expression that is wrong */
  constructor({ columns }: TableSpec) {
    this.#columns = columns;
    addFunctions(this.#database);
    for (const at of columns.keys()) this.#add(at, []);
  }

  /** Fills their cells. @param invalid  gets the names of those that fail */
  fill(cells: Cell[], invalid: string[]): void {
    for (const computed of this.#inOrder) {
      const cell = cellFrom(computed, cells);
      if (cell === UNFIT) invalid.push(computed.column.name);
      else cells[computed.at] = cell;
    }
  }

  close(): void {
    this.#database.close();
  }

  /** @param readers  the columns that wait for this one */
  #add(at: number, readers: readonly number[]): void {
    const column = this.#columns[at];
    if (column?.as === undefined || this.#inOrder.some((known) => known.at === at)) return;
    if (readers.includes(at)) throw new ColumnError(column.name, 'it depends on itself');
    const computed = this.#compile(column, at);
    for (const input of computed.inputs) this.#add(input, [...readers, at]);
    this.#inOrder.push(computed);
  }

  #compile(column: ColumnSpec, at: number): Computed {
    const { as = '', name } = column;
    try {
      if (PRESENT_TIME.test(as))
        throw new Error("it depends on the present time or the machine's zone: use that in your query");
      const others = this.#columns.filter((other) => other !== column && other.builtIn !== 'invalid');
      const inputs = this.#columnsReadBy(as, others);
      const given = inputs.map(
        ({ name, type }) => `${type === 'json' ? '?' : `cast(? as ${DECLARED_TYPES[type]})`} ${quoted(name)}`,
      );
      const sql = `select ${rewrittenExpression(as, others)} from (select ${given.join(', ') || '1'})`;
      const statement = this.#database.prepare(sql, { readBigInts: true, returnArrays: true });
      checkZones(statement, inputs);
      return { column, at, inputs: inputs.map((input) => this.#columns.indexOf(input)), statement };
    } catch (error) {
      throw new ColumnError(name, messageOf(error));
    }
  }

  /** As a generated column, SQLite refuses subqueries, aggregates, parameters and functions such as `random`. */
  #columnsReadBy(expression: string, others: readonly ColumnSpec[]): readonly ColumnSpec[] {
    const database = this.#database;
    const names = others.map(({ name }) => quoted(name)).join(', ');
    database.exec('drop table if exists t');
    database.prepare(`create table t (${names}, "\n" as (${expression}\n))`).run();
    const read = new Set<string | null>();
    database.setAuthorizer((action, _table, name) => {
      if (action === constants.SQLITE_READ) read.add(name);
      return constants.SQLITE_OK;
    });
    database.prepare(`select (${expression}\n) from t`);
    database.setAuthorizer(null);
    return others.filter(({ name }) => read.has(name));
  }
}

/** A misspelt zone would otherwise make each row invalid, and nothing would say why. */
function checkZones(statement: StatementSync, inputs: readonly ColumnSpec[]): void {
  try {
    statement.get(...inputs.map(({ type }) => SAMPLES[type]));
  } catch (error) {
    // Other failures may be due to the samples. Only that of a zone has Temporal's error as its cause.
    if (error instanceof QueryError && error.cause !== undefined) throw error;
  }
}

function cellFrom({ column: { type }, inputs, statement }: Computed, cells: readonly Cell[]): Fitted {
  try {
    const value = statement.get(...inputs.map((at) => cells[at] ?? null))?.[0];
    if (typeof value !== 'string' || value === '') return value instanceof Uint8Array ? UNFIT : cellOf(type, value);
    // SQLite's own times have no offset, and its JSON is text.
    if (type === 'time') return instantOf(value) ?? UNFIT;
    return cellOf(type, type === 'json' ? JSON.parse(value) : value);
  } catch {
    return UNFIT;
  }
}
