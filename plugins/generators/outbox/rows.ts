/** Reads and deletes the rows of an outbox table, and turns them into events. */

import { createHash } from 'node:crypto';
import { type EventInit, parseJson, UndecodedEvent } from 'threadkeeper/plugin';
import { reasonOf, type SqlDatabase } from '../../handlers/sql/connection.ts';

type Row = Readonly<Record<string, unknown>>;
/** A row whose event is stored. The digest protects a new row with the same id, in a table that was created again. */
export type Receipt = readonly [id: string, digest: string];

const ATTRIBUTES = ['partitionkey', 'subject', 'time', 'notbefore', 'expiresat', 'priority', 'traceparent'];

interface Position {
  readonly table: string;
  readonly limit: number;
  readonly stored: readonly Receipt[];
}

/** Deletes the rows whose events are stored, and reads the next ones. It is safe to repeat. */
export async function nextRows(database: SqlDatabase, { table, limit, stored }: Position): Promise<readonly Row[]> {
  const digests = new Map(stored);
  const isStored = (row: Row): boolean => digests.has(idOf(row)) && digests.get(idOf(row)) === receiptOf(row)[1];
  const byIds = (verb: string, ids: readonly string[]) => ({
    sql: `${verb} FROM ${table} WHERE id IN (${ids.map(() => '?').join(', ')})`,
    params: ids,
  });
  const left =
    stored.length === 0 ? [] : (await database.query(byIds('SELECT *', [...digests.keys()]))).filter(isStored);
  if (left.length > 0) await database.transaction([byIds('DELETE', left.map(idOf))]);
  const rows = await database.query({ sql: `SELECT * FROM ${table} ORDER BY id LIMIT ${limit}`, params: [] });
  if (rows.some(isStored))
    throw new Error(
      `deleted rows are still in ${table}: check its row-level policies, and that the driver reads no replica`,
    );
  return rows;
}

/** Another generator may have left the checkpoint. */
export function receiptsIn(checkpoint: unknown): readonly Receipt[] {
  const stored =
    typeof checkpoint === 'object' && checkpoint !== null && 'stored' in checkpoint ? checkpoint.stored : null;
  return Array.isArray(stored) ? stored : [];
}

export function receiptOf(row: Row): Receipt {
  const content = JSON.stringify([row.type, row.partitionkey, row.data].map(plain));
  return [idOf(row), createHash('sha256').update(content).digest('base64url').slice(0, 16)];
}

export function eventOf(row: Row): EventInit | UndecodedEvent {
  const given = ATTRIBUTES.filter((name) => plain(row[name]) !== null);
  const attributes = given.map((name) => [name, name === 'priority' ? Number(row[name]) : String(plain(row[name]))]);
  const event: EventInit = { ...Object.fromEntries(attributes), id: idOf(row), type: plain(row.type) };
  const data = plain(row.data);
  if (data === null) return event;
  try {
    return { ...event, data: typeof data === 'string' ? parseJson(data) : data };
  } catch (error) {
    return new UndecodedEvent({ ...event, data }, `the data of row ${event.id} is not JSON: ${reasonOf(error)}`);
  }
}

/** An id that a driver has rounded would delete another row. */
function idOf({ id }: Row): string {
  if (typeof id === 'string' || typeof id === 'bigint' || Number.isSafeInteger(id)) return String(id);
  throw new Error(`the driver must return the column id as a string or an exact integer, found ${String(id)}`);
}

/** Drivers return some column types as values that JSON lacks. */
function plain(value: unknown): unknown {
  if (value instanceof Date) return value.toJSON();
  if (value instanceof Uint8Array) return new TextDecoder().decode(value);
  return typeof value === 'bigint' ? String(value) : (value ?? null);
}
