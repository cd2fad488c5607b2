/**
 * A database for the `sql` handler's tests: tables in memory behind the handler's interface, with just the statements that it
 * sends, all or nothing, and a primary key that is enforced. Fails on demand.
 */

interface Statement {
  readonly sql: string;
  readonly params: readonly (string | number | null)[];
}

type Row = Readonly<Record<string, string | number | null>>;

interface Table {
  readonly columns: readonly string[];
  readonly hasKey: boolean;
  rows: Row[];
}

/** Patterns of LIKE end with their only wildcard. */
function holds(condition: string, row: Row, param: string | number | null): boolean {
  const [, column = '', operator] = /^(\w+) (.+) \?$/.exec(condition) ?? [];
  if (operator === '=') return row[column] === param;
  if (operator === '<') return Number(row[column]) < Number(param);
  return String(row[column]).startsWith(String(param).slice(0, -1)) === (operator === 'LIKE');
}

export class TableDatabase {
  #tables = new Map<string, Table>();
  /** The next transaction is refused with this. */
  failure: Error | null = null;

  constructor(tables: Readonly<Record<string, readonly string[]>>) {
    for (const [name, columns] of Object.entries(tables)) {
      this.#tables.set(name, { columns, hasKey: false, rows: [] });
    }
  }

  rows(table: string): readonly Row[] {
    return this.#tables.get(table)?.rows ?? [];
  }

  async query({ sql, params }: Statement): Promise<readonly Row[]> {
    const [, name = ''] = /^SELECT position FROM (\w+) WHERE /.exec(sql) ?? [];
    const [pipeline, topic, part] = params.slice(0, -2);
    const [from = 0, to = 0] = params.slice(-2);
    return this.rows(name).filter(
      (row) =>
        row.pipeline === pipeline &&
        row.topic === topic &&
        (part === undefined || row.part === part) &&
        Number(row.position) >= Number(from) &&
        Number(row.position) <= Number(to),
    );
  }

  async transaction(statements: readonly Statement[]): Promise<void> {
    const before = new Map([...this.#tables].map(([name, table]) => [name, { ...table, rows: [...table.rows] }]));
    try {
      if (this.failure !== null) throw this.failure;
      for (const statement of statements) this.#run(statement);
    } catch (error) {
      this.#tables = before;
      throw error;
    } finally {
      this.failure = null;
    }
  }

  async close(): Promise<void> {}

  #run({ sql, params }: Statement): void {
    const created = /^CREATE TABLE IF NOT EXISTS (\w+) \(.*PRIMARY KEY \(([^)]*)\)\)$/.exec(sql);
    if (created !== null) return this.#create(created[1] ?? '', (created[2] ?? '').split(', '));
    const inserted = /^INSERT INTO (\w+) \(([^)]*)\) VALUES/i.exec(sql);
    if (inserted !== null) return this.#insert(inserted[1] ?? '', (inserted[2] ?? '').split(', '), params);
    const removed = /^DELETE FROM (\w+) WHERE (.*)$/.exec(sql);
    if (removed === null) throw new Error(`not a statement of this database: ${sql}`);
    const table = this.#table(removed[1] ?? '');
    const conditions = (removed[2] ?? '').split(' AND ');
    table.rows = table.rows.filter((row) => !conditions.every((one, at) => holds(one, row, params[at] ?? null)));
  }

  #create(name: string, columns: readonly string[]): void {
    if (!this.#tables.has(name)) this.#tables.set(name, { columns, hasKey: true, rows: [] });
  }

  #insert(name: string, columns: readonly string[], params: Statement['params']): void {
    const table = this.#table(name);
    const row = Object.fromEntries(columns.map((column, index) => [column, params[index] ?? null]));
    const isThere = table.rows.some((other) => table.columns.every((column) => other[column] === row[column]));
    if (table.hasKey && isThere) throw new Error(`a second row with the primary key of ${name}`);
    table.rows.push(row);
  }

  #table(name: string): Table {
    const table = this.#tables.get(name);
    if (table === undefined) throw new Error(`no such table: ${name}`);
    return table;
  }
}
