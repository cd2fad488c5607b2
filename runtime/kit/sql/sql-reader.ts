/**
 * Runs users' statements on a connection: it guards them, applies the rules of comparisons, and binds their parameters.
 *
 * A statement passes three guards. Its tokens have to be one `select`. SQLite's authorizer allows only reading. And each table that its
 * program opens has to be visible, because the authorizer misses tables that are joined with `using` or `natural`.
 */

import { constants, type DatabaseSync, type SQLInputValue, type StatementSync } from 'node:sqlite';
import { messageOf } from '../../../core/kit/errors.ts';
import { analyze } from '../../../core/kit/sql/analysis.ts';
import { type ColumnType, foldedName, isLargeInteger, quoted, typeDeclaredAs } from '../../../core/kit/sql/columns.ts';
import type { Column } from '../../../core/kit/sql/comparisons.ts';
import { type Kind, kindDeclaredAs, kindOfString, kindOfType } from '../../../core/kit/sql/kinds.ts';
import { missingTable, QueryError } from '../../../core/kit/sql/query-error.ts';
import { Statement } from '../../../core/kit/sql/tokens.ts';
import { addFunctions } from './functions.ts';
import type { Parameter, SqlRequest } from './requests.ts';
import { resultCodeOf } from './sqlite-errors.ts';

/** A statement with its parameters, ready to run. */
export interface Select {
  /** The tables that it reads. */
  readonly tables: readonly string[];
  /** Its result may change with the time alone. */
  readonly usesNow: boolean;
  /** Only a table's own column has a type. */
  readonly columns: readonly { readonly name: string; readonly type: ColumnType | null }[];
  /** Each row is a list, because two columns may have one name. Integers are bigints. @throws QueryError, or SQLite's for a fault */
  rows(): Iterable<readonly unknown[]>;
}

export interface ReaderOptions {
  /** Whether statements may read this table of the schema. */
  readonly isVisible: (table: string) => boolean;
  /** Default: SQLite's, a gigabyte. */
  readonly cellBytesMax?: number;
}

interface Prepared extends Omit<Select, 'rows'> {
  readonly program: StatementSync;
}

const CACHED_MAX = 200;
const ALLOWED_ACTIONS = [
  constants.SQLITE_SELECT,
  constants.SQLITE_READ,
  constants.SQLITE_FUNCTION,
  constants.SQLITE_RECURSIVE,
];
/** SQLite's only functions that load code or take pointers. */
const REFUSED_FUNCTIONS = ['load_extension', 'fts3_tokenizer'];
/** The other virtual tables describe the file. */
const TABLE_FUNCTIONS = /^jsonb?_(?:each|tree)$/i;
const JSON_COLUMNS = 'key value type atom id parent fullkey path'
  .split(' ')
  .map((name): Column => ({ name, kind: 'any' }));
/** SQLite's primary result codes for which the statement is to blame. */
const MISTAKES = Object.values({ ERROR: 1, TOOBIG: 18, MISMATCH: 20, AUTH: 23, RANGE: 25 });

export class SqlReader {
  readonly #database: DatabaseSync;
  readonly #isVisible: (table: string) => boolean;
  readonly #schemaVersion: StatementSync;
  /** By the statement, and the kinds of its parameters. */
  readonly #cache = new Map<string, Prepared>();
  #cachedVersion: unknown;
  /** The owner of the connection may do anything in between. */
  #isGuarding = false;

  constructor(database: DatabaseSync, { isVisible, cellBytesMax }: ReaderOptions) {
    this.#database = database;
    this.#isVisible = isVisible;
    if (cellBytesMax !== undefined) database.limits.length = cellBytesMax;
    addFunctions(database);
    database.setAuthorizer((action, _, name) => {
      const isRefusedCall = action === constants.SQLITE_FUNCTION && REFUSED_FUNCTIONS.includes(name ?? '');
      const isAllowed = !this.#isGuarding || (ALLOWED_ACTIONS.includes(action) && !isRefusedCall);
      return isAllowed ? constants.SQLITE_OK : constants.SQLITE_DENY;
    });
    this.#schemaVersion = database.prepare('pragma schema_version');
  }

  /** @throws QueryError */
  prepare(request: SqlRequest): Select {
    const { program, tables, usesNow, columns } = this.#cached(request);
    const hidden = tables.find((table) => !this.#isVisible(table));
    if (hidden !== undefined) throw missingTable(hidden);
    const parameters = Object.values(request.parameters);
    return {
      tables,
      columns,
      usesNow: usesNow || parameters.some(([type, text]) => type === 'text' && /^now$/i.test(text)),
      rows: () => rowsOfProgram(program, request),
    };
  }

  #cached(request: SqlRequest): Prepared {
    const version = this.#schemaVersion.get()?.schema_version;
    if (version !== this.#cachedVersion || this.#cache.size >= CACHED_MAX) this.#cache.clear();
    this.#cachedVersion = version;
    const kinds = new Map(Object.entries(request.parameters).map(([name, one]) => [name, kindOfParameter(one)]));
    return this.#cache.getOrInsertComputed(JSON.stringify([request.sql, ...kinds]), () => {
      try {
        return this.#compile(request.sql, kinds);
      } catch (error) {
        throw asQueryError(error);
      }
    });
  }

  #compile(written: string, kinds: ReadonlyMap<string, Kind>): Prepared {
    const statement = new Statement(written);
    // Only a read makes the connection load a schema that another one has changed.
    this.#database.exec('select 1 from sqlite_schema limit 0');
    // Mistakes and the names of columns come from the text as it was written.
    const described = this.#guarded(written).columns();
    checkParameters([...statement.parameters.values()], [...kinds.keys()]);
    const analysis = analyze(statement, {
      columnsOf: (table) => this.#columnsOf(table),
      kindOfParameter: (name) => kinds.get(name) ?? 'any',
    });
    const program = this.#guarded(analysis.sql);
    program.setReturnArrays(true);
    program.setReadBigInts(true);
    program.setAllowUnknownNamedParameters(true);
    const columns = described.map(({ name, type: declared }, at) => {
      const type = typeDeclaredAs(declared);
      // For a union, SQLite names the type of only one side.
      return { name, type: type !== null && kindOfType(type) === analysis.kinds[at] ? type : null };
    });
    return { program, columns, tables: this.#tablesOf(analysis.sql), usesNow: analysis.usesNow };
  }

  #guarded(sql: string): StatementSync {
    this.#isGuarding = true;
    try {
      return this.#database.prepare(sql);
    } finally {
      this.#isGuarding = false;
    }
  }

  #columnsOf(table: string): readonly Column[] {
    const listed = "select name from pragma_table_list(?) where type in ('table', 'view')";
    const name = this.#database.prepare(listed).get(table)?.name;
    if (name === undefined && TABLE_FUNCTIONS.test(table)) return JSON_COLUMNS;
    if (typeof name !== 'string' || name.startsWith('sqlite_') || !this.#isVisible(name)) throw missingTable(table);
    const columns = this.#database.prepare('select name, type from pragma_table_xinfo(?)').all(name);
    return columns.map(({ name, type }) => ({ name: foldedName(String(name)), kind: kindDeclaredAs(String(type)) }));
  }

  #tablesOf(sql: string): readonly string[] {
    const schemas = this.#database.prepare('select seq, name from pragma_database_list').all();
    const opened = this.#database
      .prepare(`explain ${sql}`)
      .all()
      .filter(({ opcode }) => opcode === 'OpenRead' || opcode === 'ReopenIdx');
    const tables = opened.map(({ p2: rootPage = null, p3: index }) => {
      const schema = quoted(String(schemas.find(({ seq }) => seq === index)?.name));
      const found = this.#database.prepare(`select tbl_name from ${schema}.sqlite_schema where rootpage = ?`);
      const name = found.get(rootPage)?.tbl_name;
      if (typeof name !== 'string') throw missingTable('sqlite_schema');
      return name;
    });
    return [...new Set(tables)];
  }
}

function kindOfParameter([type, text]: Parameter): Kind {
  if (type === 'text') return kindOfString(text);
  if (type === 'json') return 'jsonText';
  if (type === 'integer' && isLargeInteger(text)) return 'largeInteger';
  return type === 'null' ? type : kindOfType(type);
}

/** SQLite would take NULL for a missing one. An object may have more members than the statement names. */
function checkParameters(wanted: readonly string[], given: readonly string[]): void {
  const numbered = wanted.filter(isNumber);
  if (numbered.length > 0 && numbered.length < wanted.length)
    throw new QueryError('the statement has both ? and named parameters: use one kind');
  const missing = wanted.find((name) => !given.includes(name));
  if (missing !== undefined)
    throw new QueryError(`parameter ${missing} is missing: pass it in ${isNumber(missing) ? 'a list' : 'an object'}`);
  const extra = given.find((name) => isNumber(name) && !wanted.includes(name));
  if (extra !== undefined)
    throw new QueryError(`the statement has no place for parameter ${extra}. A ? inside quotes is only text`);
}

function isNumber(name: string): boolean {
  return /^\d+$/.test(name);
}

function* rowsOfProgram(program: StatementSync, { parameters }: SqlRequest): Generator<readonly unknown[]> {
  const bound = Object.entries(parameters).map(([name, one]) => [name, boundValue(one)] as const);
  const isList = bound.every(([name]) => isNumber(name));
  try {
    const rows = isList
      ? program.iterate(...bound.map(([, value]) => value))
      : program.iterate(Object.fromEntries(bound));
    // The types of `node:sqlite` don't know of `setReturnArrays`.
    yield* rows as Iterable<unknown> as Iterable<readonly unknown[]>;
  } catch (error) {
    throw asQueryError(error);
  }
}

function boundValue([type, text]: Parameter): SQLInputValue {
  if (type === 'integer' || type === 'boolean') return BigInt(text);
  if (type === 'real') return Number(text);
  return type === 'null' ? null : text;
}

function asQueryError(error: unknown): unknown {
  if (!MISTAKES.includes(resultCodeOf(error) ?? 0)) return error;
  const message = messageOf(error);
  const [, table] = /^no such table: (.+)$/s.exec(message) ?? [];
  const advice = message === 'string or blob too big' ? ': add a limit, or select less' : '';
  return new QueryError(message + advice, { cause: error, missingTable: table });
}
