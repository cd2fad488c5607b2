/**
 * The `outbox` generator: turns each row that your application commits to a table into one event.
 *
 *     { "use": "outbox", "options": { "driver": "./my-postgres.mjs", "connection": { "host": "db", "user": "shop" } } }
 *
 * Insert the row in the same transaction as your own data, and you get both or neither:
 *
 *     CREATE TABLE outbox (id BIGSERIAL PRIMARY KEY, type TEXT NOT NULL, partitionkey TEXT, data TEXT);
 *
 *     BEGIN;
 *     INSERT INTO orders VALUES (42, 'tea');
 *     INSERT INTO outbox (type, partitionkey, data) VALUES ('placed', '42', '{"item": "tea"}');
 *     COMMIT;
 *
 * `driver` is the same module as for the `sql` handler. The generator deletes each row after its event is stored, so it also finds a row
 * whose transaction commits late. It needs SELECT and DELETE on the table, a `log` or `kafka` topic, and the overflow policy `wait`. Give
 * each pipeline its own table. While the database is unavailable or the table is missing, it retries, and `status` shows the cause.
 *
 * | column | value |
 * |---|---|
 * | `id` | the event's id. It must never repeat (in SQLite, use `AUTOINCREMENT`). Rows that are committed are read in this order. With random ids, rows that have a key wait until you set `orderColumn` |
 * | `data` | JSON in a string, or an object or array in a JSON column. Without this column, the data is an object with the table's other columns |
 * | `type`, `partitionkey`, `subject`, `time`, `notbefore`, `expiresat`, `priority`, `traceparent` | the event's attributes. Only `type` is required. A time without a zone is in UTC, and a number is seconds or milliseconds since 1970 |
 *
 * Where a column is absent, other spellings count: `partition_key`, `notBefore` and the like, `event_type`, `payload` or `event_data`, and
 * `aggregate_id` for the key. All other columns that have a value are in the attribute `columns`, as a JSON object in a string.
 *
 * **If your table keeps its rows**, and marks the sent ones in a column such as `processedAt`, name that column in `sentColumn`. The
 * generator then skips marked rows, and sets the column instead of deleting. It needs UPDATE in place of DELETE, and an index such as
 * `CREATE INDEX ON outbox (id) WHERE processed_at IS NULL`. Stop your old relay first, or both send the new rows.
 *
 * | the column has | a row is unsent if it is | the generator sets it to |
 * |---|---|---|
 * | times, or no value yet | NULL | `CURRENT_TIMESTAMP` |
 * | booleans, or 0 and 1 | NULL or false | true |
 * | seconds or milliseconds since 1970 | NULL or 0 | the time, in the same unit |
 *
 * Without that option, such rows would be sent again and deleted. So if a column has a name like `processedAt`,
 * `published` or `sent_on`, the generator stops at the first value in it, and `status` says why. Set `sentColumn` to that column, or to
 * `null` to send and delete all rows.
 *
 * A row that is not a valid event becomes a dead letter. If it has more than 64 KiB,
 * it stays in the table instead, and `status` names it. If the dead-letter topic refuses a smaller one, it stays and the generator fails.
 * If you restore a backup of Threadkeeper, the events after it are lost like any others, because their rows are gone. With
 * [`acknowledge`](backups.md#lose-nothing-that-was-acknowledged), a row stays until the backup has its event.
 */

import {
  checked,
  defineGenerator,
  type Field,
  fields,
  json,
  number,
  optional,
  type StepContext,
  text,
} from 'threadkeeper/plugin';
import { Connection, loadDriver, type SqlDatabase } from '../../handlers/sql/connection.ts';
import { reasonOf } from '../../handlers/sql/faults.ts';
import { OutboxTable, type Receipt, receiptsIn } from './rows.ts';

/** The names are inserted into statements. */
const TABLE_NAME = /^(?:(["`]?)[A-Za-z_]\w*\1\.)?(["`]?)[A-Za-z_]\w*\2$/;
const COLUMN_NAME = /^(["`]?)[A-Za-z_]\w*\1$/;
const RETRY_MS = 1000;
/** A connection that a firewall has dropped never responds. */
const TIMEOUT_MS = 30_000;

const columnName = optional(
  checked(text(), (column) => (COLUMN_NAME.test(column) ? null : 'a column name of letters, digits and _')),
);
/** Tells null from an option that is not set. */
const columnOrNone: Field<string | null | undefined> = { ...columnName, otherwise: { value: undefined } };

const options = fields({
  /** A package, or a path relative to the configuration file. */
  driver: text(),
  /** Passed to the driver. */
  connection: json({}),
  /** Name of the table, optionally with its schema. PostgreSQL needs quotes for capitals, as in Prisma's `"Outbox"`. */
  table: checked(text('outbox'), (table) =>
    TABLE_NAME.test(table) ? null : 'a table name of letters, digits and _, which may be in quotes',
  ),
  /** The column that marks a row as sent, in a table that keeps its rows. `null`: no such column, whatever the names suggest. */
  sentColumn: columnOrNone,
  /** For a table with random ids: the column by which rows are read, such as a sequence or `created_at`. Equal values go by id. `id`: any order will do. */
  orderColumn: columnName,
  /** Milliseconds between two reads of an empty table. */
  everyMs: number({ min: 1, max: 2 ** 31 - 1, otherwise: 250 }),
});

export default defineGenerator({
  name: 'outbox',
  acknowledges: true,
  options,
  async *generate({ driver, connection: settings, table, sentColumn, orderColumn, everyMs }, context) {
    const open = await loadDriver(driver, context.directory);
    const connection = new Connection(
      () => open(settings),
      async () => {},
    );
    const outbox = new OutboxTable({ table, sentColumn, orderColumn }, context);
    const hint = /^[\w.]*[A-Z]\w*$/.test(table)
      ? ' (in PostgreSQL, put a table name with capitals in double quotes)'
      : '';
    // The checkpoint is committed with the events. So after a crash, their rows are deleted instead of read again.
    let stored: readonly Receipt[] = receiptsIn(context.checkpoint);
    try {
      for (;;) {
        const next = (database: SqlDatabase) => outbox.next(database, stored);
        const { events, receipts } = await persistently(connection, next, context, hint);
        const { problem } = outbox;
        context.report?.(problem === null ? { state: 'ok' } : { state: 'degraded', detail: problem });
        if (receipts.length + stored.length > 0) {
          stored = receipts;
          yield { events, checkpoint: { stored } };
        }
        if (events.length === 0) await context.clock.wait(everyMs, context.signal);
      }
    } finally {
      await connection.close();
    }
  },
});

/** Retries every failure: a migration may still create the table. A restart would fail `/readyz`, although the rows are safe. */
async function persistently<Result>(
  connection: Connection,
  work: (database: SqlDatabase) => Promise<Result>,
  { clock, signal, report }: StepContext,
  hint: string,
): Promise<Result> {
  for (;;) {
    signal.throwIfAborted();
    const attempt = new AbortController();
    const end = (): void => attempt.abort();
    signal.addEventListener('abort', end);
    const timeout = clock
      .wait(TIMEOUT_MS, attempt.signal)
      .then(() => Promise.reject(new Error(`no response for ${TIMEOUT_MS} ms`)));
    try {
      return await Promise.race([connection.use(work, attempt.signal), timeout]);
    } catch (error) {
      if (signal.aborted || report === undefined) throw error;
      report({ state: 'degraded', detail: `rows wait in the outbox: ${reasonOf(error)}${hint}` });
    } finally {
      signal.removeEventListener('abort', end);
      end();
    }
    await clock.wait(RETRY_MS, signal);
  }
}
