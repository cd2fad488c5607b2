/**
 * The `sql` handler: executes an SQL statement for each event, with one database transaction per batch.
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
 * `driver` is a module whose default export opens your database.
 *
 *     // my-sqlite.mjs
 *     import Database from 'better-sqlite3';
 *
 *     export default ({ file }) => {
 *       const db = new Database(file);
 *       db.defaultSafeIntegers(true); // keeps 64-bit numbers
 *       const run = db.transaction((list) => list.forEach(({ sql, params }) => db.prepare(sql).run(...params)));
 *       return {
 *         query: async ({ sql, params }) => db.prepare(sql).all(...params),
 *         transaction: async (statements) => run(statements),
 *         close: async () => db.close(),
 *       };
 *     };
 *
 * For PostgreSQL, with a `connection` such as `{ "host": "db", "user": "shop", "password": "…" }`:
 *
 *     // my-postgres.mjs
 *     import pg from 'pg';
 *
 *     export default async (connection) => {
 *       const client = new pg.Client({ connectionTimeoutMillis: 5000, ...connection });
 *       client.on('error', () => {}); // the next query reports it
 *       // As strings, JSON keeps its 64-bit numbers, a time without a zone is read as UTC, and a date stays a date.
 *       for (const type of ['JSON', 'JSONB', 'TIMESTAMP', 'DATE']) client.setTypeParser(pg.types.builtins[type], String);
 *       await client.connect();
 *       const query = async ({ sql, params }) => {
 *         let count = 0;
 *         return (await client.query(sql.replaceAll('?', () => `$${++count}`), params)).rows;
 *       };
 *       const transaction = async (statements) => {
 *         try {
 *           await client.query('BEGIN');
 *           for (const statement of statements) await query(statement);
 *           await client.query('COMMIT');
 *         } catch (error) {
 *           await client.query('ROLLBACK').catch(() => {});
 *           throw error;
 *         }
 *       };
 *       return { query, transaction, close: () => client.end() };
 *     };
 *
 * While the database is unavailable, even at startup, events wait without using up attempts, and the handler calls your function again to
 * reconnect. That includes an outage behind PgBouncer, and a server that a failover has made read-only. Events also wait for a locked
 * SQLite file. A statement that the database rejects is retried.
 *
 * Each event is written exactly once: the handler records it in the table `handled`, in the same transaction, and skips events that it
 * finds there. If the table exists, the handler needs only SELECT, INSERT and DELETE on it.
 *
 * | situation | result |
 * |---|---|
 * | an event is redelivered after a crash or a seek | skipped, if it is among the last 100,000 offsets of its partition |
 * | the topic is created again, moves to Kafka, or is a `memory` topic that restarts | its events count as new, even though their offsets repeat |
 * | operators emit a result because time has passed | skipped for 7 days, if its id and data are the same |
 * | a handler emits an event again, after a restore or a seek | skipped, among the same 100,000. So is an unchanged event that is forwarded to a `log` topic again after a restore |
 * | you [reprocess](changing-streams.md#reprocess) this pipeline, or one that feeds it | written again |
 * | you restore a backup | new events are written. Rows of events that the restore has lost stay in your table |
 * | you go back to a plain copy of the data directory | delete the pipeline's rows from the table first, or new events at old offsets are skipped |
 */

import { setTimeout as delay } from 'node:timers/promises';
import {
  type CloudEvent,
  checked,
  defineHandler,
  fields,
  json,
  list,
  optional,
  type PluginLog,
  partOf,
  text,
  UnavailableError,
} from 'threadkeeper/plugin';
import { Connection, loadDriver, type SqlValue } from './connection.ts';
import { HandledTable } from './handled-table.ts';

/** The name is inserted into statements. */
const PLAIN_NAME = /^[A-Za-z_][A-Za-z0-9_]*$/;
/** How long the start waits for a database that does not respond. */
const START_MS = 3000;

/** It has no default: we may not add a table to your database unasked, and only you know whether a repeat does harm. */
const { otherwise: _, ...handledTable } = {
  ...optional(checked(text(), (table) => (PLAIN_NAME.test(table) ? null : 'a table name of letters, digits and _'))),
  expected: 'a table name such as handled_events, or null if a repeated statement does no harm',
};

const options = fields({
  /** A package, or a path relative to the configuration file. */
  driver: text(),
  /** Passed to the driver. */
  connection: json({}),
  /** The SQL statement, with `?` for each parameter. */
  statement: text(),
  /** Parts of the event, such as `data.total`. Objects become JSON, booleans become 0 or 1, and absent parts become null. */
  params: list(text()),
  /** The table that records handled events. It is created if necessary. With `null`, there is none, so an event may be written twice. */
  handled: handledTable,
});

export default defineHandler({
  name: 'sql',
  options,
  flow: ({ handled }) => ({ skipsRepeats: handled !== null }),
  async create({ driver, connection: settings, statement, params, handled: table }, context) {
    const open = await loadDriver(driver, context.directory);
    const handled = table === null ? null : new HandledTable(table, context);
    const connection = new Connection(
      () => open(settings),
      async (database) => await handled?.ensure(database),
    );
    await start(connection, context.log);
    let isSkipping = false;
    return {
      async handleBatch(_events, deliveries) {
        await connection.use(async (database) => {
          const { fresh, notes } = (await handled?.unhandled(database, deliveries)) ?? { fresh: deliveries, notes: [] };
          const skipped = deliveries.length - fresh.length;
          if (skipped > 0 && !isSkipping) context.log.info(`sql: skipping events that ${table} lists as handled`);
          isSkipping = skipped > 0;
          if (fresh.length === 0) return;
          const rows = fresh.map(({ event }) => ({
            sql: statement,
            params: params.map((part) => columnValue(event, part)),
          }));
          await database.transaction([...rows, ...notes]);
        }, deliveries[0]?.signal);
        return undefined;
      },
      close: () => connection.close(),
    };
  },
});

/** A configuration error fails the start. An unavailable or slow database does not. */
async function start(connection: Connection, log: PluginLog): Promise<void> {
  const waiting = new AbortController();
  const silence = delay(START_MS, 'the database has not responded yet', { signal: waiting.signal });
  try {
    const problem = await Promise.race([connection.start(), silence]);
    if (problem !== undefined) log.warn(`sql: ${problem}; events wait for it`);
  } catch (error) {
    if (!(error instanceof UnavailableError)) throw error;
    log.warn(`sql: ${error.message}; events wait for it`);
  } finally {
    waiting.abort();
  }
}

function columnValue(event: CloudEvent, part: string): SqlValue {
  const value = partOf(event, part);
  if (value === undefined || value === null) return null;
  if (typeof value === 'string' || typeof value === 'number') return value;
  return typeof value === 'boolean' ? Number(value) : JSON.stringify(value);
}
