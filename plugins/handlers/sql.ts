/**
 * The `sql` handler: executes a statement for each event, a batch in one transaction of your database.
 *
 *     {
 *       "use": "sql",
 *       "options": {
 *         "driver": "./my-sqlite.mjs",
 *         "connection": { "file": "shop.db" },
 *         "statement": "INSERT INTO orders VALUES (?, ?)",
 *         "params": ["id", "data.total"],
 *         "handled": "handled_events"
 *       }
 *     }
 *
 * You bring the database: `driver` is a module whose default export opens it.
 *
 *     // my-sqlite.mjs
 *     import Database from 'better-sqlite3';
 *
 *     export default ({ file }) => {
 *       const db = new Database(file);
 *       const run = db.transaction((list) => list.forEach(({ sql, params }) => db.prepare(sql).run(...params)));
 *       return {
 *         query: async ({ sql, params }) => db.prepare(sql).all(...params),
 *         transaction: async (statements) => run(statements),
 *         close: async () => db.close(),
 *       };
 *     };
 *
 * With `handled`, exactly once: the handler notes each event in a table, in the same transaction. An event is recognised within the last
 * 100,000 places of its partition. Without it, at least once.
 */

import { isAbsolute, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import {
  type CloudEvent,
  checked,
  type Delivery,
  defineHandler,
  fields,
  json,
  list,
  optional,
  partOf,
  text,
} from 'threadkeeper/plugin';

/** The name is inserted into statements. */
const PLAIN_NAME = /^[A-Za-z_][A-Za-z0-9_]*$/;

const options = fields({
  /** Path from the configuration's directory, or a package. */
  driver: text(),
  /** Handed to the driver. */
  connection: json({}),
  /** With `?` for each parameter. */
  statement: text(),
  /** Parts of the event, such as `data.total`; objects become JSON, flags 0 and 1, absent parts null. */
  params: list(text()),
  /** Name of the table that notes handled events; created if it is missing. */
  handled: optional(
    checked(text(), (table) => (PLAIN_NAME.test(table) ? null : 'a table name of letters, digits and _')),
  ),
});

export default defineHandler({
  name: 'sql',
  options,
  async create({ driver, connection, statement, params, handled: table }, { directory, pipeline, topic }) {
    const database = await openDatabase(driver, connection, directory);
    const handled = table === null ? null : await HandledTable.open(database, { table, pipeline, topic });
    return {
      async handleBatch(_events, deliveries) {
        const fresh = handled === null ? deliveries : await handled.fresh(deliveries);
        if (fresh.length === 0) return undefined;
        const rows = fresh.map(({ event }) => ({
          sql: statement,
          params: params.map((part) => columnValue(event, part)),
        }));
        await database.transaction([...rows, ...(handled?.notes(fresh) ?? [])]);
        return undefined;
      },
      close: () => database.close(),
    };
  },
});

function columnValue(event: CloudEvent, part: string): SqlValue {
  const value = partOf(event, part);
  if (value === undefined || value === null) return null;
  if (typeof value === 'string' || typeof value === 'number') return value;
  return typeof value === 'boolean' ? Number(value) : JSON.stringify(value);
}

type SqlValue = string | number | null;

interface SqlStatement {
  readonly sql: string;
  /** In the order of the question marks. */
  readonly params: readonly SqlValue[];
}

/** What a driver module provides for a database. Methods reject with the database's error, having changed nothing. */
interface SqlDatabase {
  /** Rows as objects, column to value. */
  query(statement: SqlStatement): Promise<readonly Readonly<Record<string, unknown>>[]>;
  /** All statements or none. */
  transaction(statements: readonly SqlStatement[]): Promise<void>;
  close(): Promise<void>;
}

/** @param driver  a path (beginning with a dot or a slash) or a package @throws Error that names what the module lacks */
async function openDatabase(driver: string, connection: unknown, directory: string): Promise<SqlDatabase> {
  const isPath = driver.startsWith('.') || isAbsolute(driver);
  const module: unknown = await import(isPath ? pathToFileURL(resolve(directory, driver)).href : driver);
  const open = typeof module === 'object' && module !== null && 'default' in module ? module.default : undefined;
  if (typeof open !== 'function') throw new Error(`driver ${driver}: expected a function as its default export`);
  const database: unknown = await open(connection);
  if (!isDatabase(database))
    throw new Error(`driver ${driver}: expected an object with query, transaction and close from its function`);
  return database;
}

function isDatabase(value: unknown): value is SqlDatabase {
  if (typeof value !== 'object' || value === null) return false;
  return ['query', 'transaction', 'close'].every((name) => typeof Reflect.get(value, name) === 'function');
}

export const WINDOW = 100_000;
/** Offsets between two removals of old rows. */
const PRUNE_EVERY = 1000;

interface HandledPlace {
  /** A plain identifier, because it is inserted into statements. */
  readonly table: string;
  readonly pipeline: string;
  readonly topic: string;
}

/**
 * A table in the database that lists the events it has already received: one row for each of the last `WINDOW` of a partition.
 *
 * Rows are written in the same transaction as the events, so an event is in both tables or in neither. There is one row for each
 * event, not one offset for each partition, because a retried event may arrive after later ones with other keys. The primary key
 * refuses a second row if two threads ever handle the same event.
 * Bound: an event that is repeated more than `WINDOW` offsets after it is handled again.
 */
class HandledTable {
  readonly #database: SqlDatabase;
  readonly #place: HandledPlace;
  /** By partition: the newest offset at the last removal. */
  readonly #pruned = new Map<number, number>();

  private constructor(database: SqlDatabase, place: HandledPlace) {
    this.#database = database;
    this.#place = place;
  }

  /** Creates the table if it does not exist. */
  static async open(database: SqlDatabase, place: HandledPlace): Promise<HandledTable> {
    const { table } = place;
    const columns = 'pipeline VARCHAR(255), topic VARCHAR(255), part INTEGER, position BIGINT';
    const key = 'PRIMARY KEY (pipeline, topic, part, position)';
    await database.transaction([{ sql: `CREATE TABLE IF NOT EXISTS ${table} (${columns}, ${key})`, params: [] }]);
    return new HandledTable(database, place);
  }

  /** The deliveries that are not in the table. */
  async fresh(deliveries: readonly Delivery[]): Promise<readonly Delivery[]> {
    const done = new Set<string>();
    for (const [partition, { from, to }] of rangesOf(deliveries)) {
      for (const position of await this.#positions(partition, from, to)) done.add(`${partition}/${position}`);
    }
    return deliveries.filter(({ partition, offset }) => !done.has(`${partition}/${offset}`));
  }

  /** The statements that record these deliveries, and sometimes remove old rows. */
  notes(deliveries: readonly Delivery[]): readonly SqlStatement[] {
    const { table, pipeline, topic } = this.#place;
    const inserts = deliveries.map(({ partition, offset }) => ({
      sql: `INSERT INTO ${table} (pipeline, topic, part, position) VALUES (?, ?, ?, ?)`,
      params: [pipeline, topic, partition, offset],
    }));
    return [...inserts, ...this.#removals(deliveries)];
  }

  #removals(deliveries: readonly Delivery[]): readonly SqlStatement[] {
    const { table, pipeline, topic } = this.#place;
    return [...rangesOf(deliveries)].flatMap(([partition, { to }]) => {
      if (to - (this.#pruned.get(partition) ?? 0) < PRUNE_EVERY) return [];
      this.#pruned.set(partition, to);
      return {
        sql: `DELETE FROM ${table} WHERE pipeline = ? AND topic = ? AND part = ? AND position < ?`,
        params: [pipeline, topic, partition, to - WINDOW],
      };
    });
  }

  async #positions(partition: number, from: number, to: number): Promise<readonly number[]> {
    const { table, pipeline, topic } = this.#place;
    const rows = await this.#database.query({
      sql: `SELECT position FROM ${table} WHERE pipeline = ? AND topic = ? AND part = ? AND position BETWEEN ? AND ?`,
      params: [pipeline, topic, partition, from, to],
    });
    return rows.map(({ position }) => Number(position));
  }
}

function rangesOf(
  deliveries: readonly Delivery[],
): ReadonlyMap<number, { readonly from: number; readonly to: number }> {
  const ranges = new Map<number, { from: number; to: number }>();
  for (const { partition, offset } of deliveries) {
    const known = ranges.get(partition);
    if (known === undefined) ranges.set(partition, { from: offset, to: offset });
    else {
      known.from = Math.min(known.from, offset);
      known.to = Math.max(known.to, offset);
    }
  }
  return ranges;
}
