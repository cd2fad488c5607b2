/** Reads the rows of an outbox table, and deletes or marks those whose events or dead letters are stored. */

import { createHash } from 'node:crypto';
import { type EventInit, type StepContext, UndecodedEvent } from 'threadkeeper/plugin';
import { oldContentOf } from '../../compat/generators/old-checkpoints.ts';
import type { SqlDatabase } from '../../handlers/sql/connection.ts';
import { Columns, idOf, plain, type Row } from './columns.ts';
import { findSentColumn, SentColumn } from './sent-column.ts';

/** A row whose event is stored. The digest protects a new row with the same id, in a table that was created again. */
export type Receipt = readonly [id: string, digest: string];

interface Batch {
  readonly events: (EventInit | UndecodedEvent)[];
  readonly receipts: Receipt[];
}

interface Settings {
  readonly table: string;
  /** Undefined: the user has not said whether the table has one. */
  readonly sentColumn: string | null | undefined;
  /** Null: the ids must have an order. */
  readonly orderColumn: string | null;
}

/** Their receipts must fit into a checkpoint, and their ids into a statement. */
const ROWS_MAX = 200;
/** A dead letter that is too large for its topic is stored without its event. So a larger invalid row stays in the table. */
const LETTER_BYTES_MAX = 64 << 10;
const READ_AGAIN_MS = 60_000;
/** Integers, UUIDs of version 7, and ULIDs. */
const ORDERED_ID = /^(-?\d+|[\da-f]{8}-[\da-f]{4}-7[\da-f-]{21}|0[\dA-HJKMNP-TV-Z]{25})$/i;
/** The usual names of the column with a row's time of creation, the best first. Underscores are ignored. */
const CREATION_NAMES = [
  /^(?:date|time)?(?:created?|creation|insert(?:ed)?|enqueued|added)(?:at|on|date|time|timestamp|ts)?(?:utc)?$/i,
  /^(?:occurr?ed(?:at|on)?|timestamp|time|ts)(?:utc)?$/i,
];

export class OutboxTable {
  readonly #name: string;
  readonly #context: StepContext;
  readonly #sent: SentColumn | null;
  readonly #settings: Settings;
  /** The rows that stay, by id. Reads pass over them for a while. */
  readonly #staying = new Map<string, { readonly fault: string; readonly atMs: number }>();
  #lastDeleted: readonly string[] = [];
  #hasWarned = false;

  constructor(settings: Settings, context: StepContext) {
    const { table, sentColumn } = settings;
    this.#settings = settings;
    this.#name = table;
    this.#context = context;
    this.#sent = typeof sentColumn === 'string' ? new SentColumn(table, sentColumn) : null;
  }

  /** Why rows stay in the table, if any do. */
  get problem(): string | null {
    const [first] = this.#staying;
    if (first === undefined) return null;
    const more = this.#staying.size > 1 ? ` (and ${this.#staying.size - 1} more)` : '';
    return `row ${first[0]}${more} stays in ${this.#name} until you fix or delete it: ${first[1].fault}`;
  }

  /** Deletes or marks the rows whose events are stored, and reads the next ones. It is safe to repeat. */
  async next(database: SqlDatabase, stored: readonly Receipt[]): Promise<Batch> {
    await this.#sent?.examine(database);
    const isStored = matcherOf(stored, this.#sent?.name);
    const ids = stored.map(([id]) => id);
    const left = ids.length === 0 ? [] : (await database.query(this.#where(this.#select, 'IN', ids))).filter(isStored);
    if (left.length > 0) {
      await database.transaction([this.#where(this.#finish, 'IN', left.map(idOf))]);
      this.#lastDeleted = left.map(idOf);
    }
    const rows = await this.#read(database);
    if (rows.some(isStored)) {
      const fix = 'check its row-level policies, and that the driver reads no replica';
      throw new Error(
        `${this.#sent === null ? 'deleted rows are still' : 'marked rows are still unsent'} in ${this.#name}: ${fix}`,
      );
    }
    return await this.#batchOf(rows);
  }

  #read(database: SqlDatabase): Promise<readonly Row[]> {
    const { clock, batchSize = ROWS_MAX } = this.#context;
    for (const [id, { atMs }] of this.#staying) if (clock.elapsedMs() - atMs >= READ_AGAIN_MS) this.#staying.delete(id);
    const passed = [...this.#staying.keys()].slice(0, ROWS_MAX);
    const { sql, params } = this.#where(this.#select, 'NOT IN', passed);
    const { orderColumn } = this.#settings;
    const order = orderColumn === null || orderColumn === 'id' ? 'id' : `${orderColumn}, id`;
    return database.query({ sql: `${sql} ORDER BY ${order} LIMIT ${Math.min(ROWS_MAX, batchSize)}`, params });
  }

  get #select(): string {
    return `SELECT * FROM ${this.#name}`;
  }

  get #finish(): string {
    if (this.#sent === null) return `DELETE FROM ${this.#name}`;
    return `UPDATE ${this.#name} SET ${this.#sent.assignment(this.#context.clock.now())}`;
  }

  /** Limits a statement to unsent rows, and by ids if there are any. */
  #where(statement: string, test: 'IN' | 'NOT IN', ids: readonly string[]) {
    const conditions = this.#sent === null ? [] : [this.#sent.unsent];
    if (ids.length > 0) conditions.push(`id ${test} (${ids.map(() => '?').join(', ')})`);
    return { sql: conditions.length === 0 ? statement : `${statement} WHERE ${conditions.join(' AND ')}`, params: ids };
  }

  async #batchOf(rows: readonly Row[]): Promise<Batch> {
    const batch: Batch = { events: [], receipts: [] };
    if (rows[0] === undefined) return batch;
    const columns = new Columns(rows[0], this.#sent?.name);
    this.#checkUnsent(columns, rows);
    this.#checkOrder(columns, rows);
    this.#warnOfReuse(rows.map(idOf));
    for (const row of rows) {
      const { event, fault: unreadable } = columns.eventOf(row);
      const fault = unreadable ?? (await this.#context.faultsOf?.([event]))?.[0] ?? null;
      if (fault !== null && Buffer.byteLength(JSON.stringify(event)) > LETTER_BYTES_MAX) {
        this.#staying.set(idOf(row), { fault, atMs: this.#context.clock.elapsedMs() });
        continue;
      }
      batch.events.push(unreadable === null ? event : new UndecodedEvent(event, unreadable));
      batch.receipts.push([idOf(row), digestOf(columns.contentOf(row))]);
    }
    return batch;
  }

  /** Such a column may also be the event's own, as the `sentAt` of a message is. Only the user knows. @throws Error */
  #checkUnsent({ others, fields }: Columns, rows: readonly Row[]): void {
    const column = this.#settings.sentColumn === undefined ? findSentColumn([...others, ...fields], rows) : undefined;
    if (column === undefined) return;
    const problem = `has values in ${column}, so another relay may have sent those rows`;
    const fix = `Set the option sentColumn to "${column}" to skip them, or to null to send and delete them`;
    throw new Error(`table ${this.#name} ${problem}. ${fix}`);
  }

  /** Events without a key have no order to lose. @throws Error */
  #checkOrder(columns: Columns, rows: readonly Row[]): void {
    if (this.#settings.orderColumn !== null || !rows.some((row) => columns.hasKey(row))) return;
    const ids = rows.map(idOf);
    if (ids.every((id, at) => ORDERED_ID.test(id) && !(Number(id) < Number(ids[at - 1])))) return;
    const problem = "has ids without an order, so a key's events could overtake each other";
    const created = creationColumnOf(rows);
    const rising = created === undefined ? 'a column that rises with each row' : optionFor(created);
    const fix = `Set the option orderColumn to ${rising}, or to "id" to accept any order`;
    throw new Error(`table ${this.#name} ${problem}. ${fix}`);
  }

  #warnOfReuse(ids: readonly string[]): void {
    if (this.#hasWarned || !ids.some((id) => this.#lastDeleted.includes(id))) return;
    this.#hasWarned = true;
    const problem = 'uses the ids of deleted rows again, so new events can be taken for duplicates';
    this.#context.log.warn(`table ${this.#name} ${problem}: in SQLite, use AUTOINCREMENT`);
  }
}

function creationColumnOf(rows: readonly Row[]): string | undefined {
  const filled = Object.keys(rows[0] ?? {}).filter((name) => rows.every((row) => row[name] != null));
  return CREATION_NAMES.flatMap((usual) => filled.filter((name) => usual.test(name.replaceAll('_', ''))))[0];
}

/** PostgreSQL needs quotes for capitals, and MySQL would take those for a string. */
function optionFor(column: string): string {
  const quoted = /[A-Z]/.test(column) ? ` (in PostgreSQL, ${JSON.stringify(`"${column}"`)})` : '';
  return `"${column}"${quoted}`;
}

/** Another generator may have left the checkpoint. */
export function receiptsIn(checkpoint: unknown): readonly Receipt[] {
  const stored = fieldOf(checkpoint, 'stored');
  return Array.isArray(stored) ? stored : [];
}

function fieldOf(checkpoint: unknown, name: string): unknown {
  return typeof checkpoint === 'object' && checkpoint !== null ? Reflect.get(checkpoint, name) : undefined;
}

/** A receipt may be from before `sentColumn` was set. */
function matcherOf(stored: readonly Receipt[], sentColumn: string | undefined): (row: Row) => boolean {
  const digests = new Map(stored);
  return (row) => {
    const digest = digests.get(idOf(row));
    if (digest === undefined) return false;
    return (
      digest === digestOf(oldContentOf(row)) ||
      digest === digestOf(new Columns(row, sentColumn).contentOf(row)) ||
      digest === digestOf(new Columns(row).contentOf(row))
    );
  };
}

function digestOf(content: readonly unknown[]): string {
  return createHash('sha256')
    .update(JSON.stringify(content.map(plain)))
    .digest('base64url')
    .slice(0, 16);
}
