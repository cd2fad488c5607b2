/**
 * A table in the database that lists the events it has already received: one row for each of the last `WINDOW` of a partition.
 *
 * Rows are written in the same transaction as the events, so an event is in both tables or in neither. There is one row for each
 * event, not one offset for each partition, because a retried event may arrive after later ones with other keys. The primary key
 * refuses a second row if two threads ever handle the same event.
 *
 * An offset means something only within one topic id. The column `topic` holds that too, so that existing tables need no new column:
 *
 *     topic                 part  position
 *     orders@ID             0…    offset      ID is a digest of the topic id
 *     orders@ID#2           0…    offset      a further event that operators made of the one at this offset
 *     orders~DIGEST         0…    time        an event without an offset, which operators emitted because time had passed
 *     orders=DIGEST         0…    offset      a second row, by what the event is: after a restore, it can come again at another offset
 *     orders                -1…   offset      one topic id may use the plain name: see compat/handlers/old-sql-rows.ts
 *
 * Bound: an event that is repeated more than `WINDOW` offsets, or `TIMED_MS`, after it was handled is handled again.
 */

import { hash } from 'node:crypto';
import { type Delivery, emitIdOf, type StepContext } from 'threadkeeper/plugin';
import { CLAIM_PART, continuesOldRows } from '../../compat/handlers/old-sql-rows.ts';
import type { SqlDatabase, SqlStatement } from './connection.ts';
import { isOutage, reasonOf } from './faults.ts';

export const WINDOW = 100_000;
/** Offsets between two removals of old rows. */
const PRUNE_EVERY = 10_000;
/** Offsets are at least this high after a restore, which skips more than two windows of them. */
const RESTORED_FROM = 10_000_000_000;
const HOUR_MS = 3_600_000;
export const TIMED_MS = 7 * 24 * HOUR_MS;
const ANY_OFFSET = Number.MAX_SAFE_INTEGER;
/** Leaves room for the suffixes in a column of 255 characters. */
const TOPIC_CHARS = 200;
const MEMORY = 'memory-';

/** The rows of one `topic` and `part`, and the deliveries that belong there. */
interface Series {
  readonly name: string;
  readonly part: number;
  readonly deliveries: Delivery[];
}

/** What an event is, whatever its offset. */
interface Identity {
  readonly name: string;
  /** The event is a repeat if a row has this name and at most this offset. -1: it cannot be one. */
  readonly repeatsUpTo: number;
}

interface Unhandled {
  readonly fresh: readonly Delivery[];
  /** The statements that record them, and sometimes remove old rows. */
  readonly notes: readonly SqlStatement[];
}

export class HandledTable {
  /** A plain identifier, because it is inserted into statements. */
  readonly #table: string;
  readonly #context: StepContext;
  readonly #prefix: string;
  /** The column `topic`, by topic id. */
  readonly #names = new Map<string, string>();
  /** By series: the newest offset at the last removal. */
  readonly #pruned = new Map<string, number>();
  #timedPrunedAtMs = Number.NEGATIVE_INFINITY;
  #exists = false;

  constructor(table: string, context: StepContext) {
    this.#table = table;
    // A reprocess reads the same offsets again, and its results are new.
    const { pipeline, round } = context;
    this.#context = round === undefined ? context : { ...context, pipeline: `${pipeline}~${round}` };
    this.#prefix = context.topic.slice(0, TOPIC_CHARS);
  }

  /** Creates the table unless it exists. */
  async ensure(database: SqlDatabase): Promise<void> {
    if (this.#exists) return;
    const columns = 'pipeline VARCHAR(255), topic VARCHAR(255), part INTEGER, position BIGINT';
    const sql = `CREATE TABLE IF NOT EXISTS ${this.#table} (${columns}, PRIMARY KEY (pipeline, topic, part, position))`;
    try {
      await database.transaction([{ sql, params: [] }]);
    } catch (cause) {
      // The statement also fails if the table exists and the user may not create tables, or if another thread creates it now.
      const few = { name: this.#context.topic, part: CLAIM_PART };
      await this.#positions(database, few, { from: 0 }).catch((error: unknown) => {
        // A lock or a read-only server keeps us from creating the table, and reading then only finds that it is missing.
        const outage = [error, cause].find(isOutage);
        if (outage !== undefined) throw outage;
        const reasons = `cannot be created (${reasonOf(cause)}) or read (${reasonOf(error)})`;
        throw new Error(`the table ${this.#table} ${reasons}; create it with: ${sql}`, { cause });
      });
    }
    this.#exists = true;
  }

  /** The deliveries that are not in the table, in their order. */
  async unhandled(database: SqlDatabase, deliveries: readonly Delivery[]): Promise<Unhandled> {
    const fresh = new Set<Delivery>();
    const notes: SqlStatement[] = [];
    const emitted = new Set<string>();
    for (const series of await this.#seriesOf(database, deliveries)) {
      const unlisted = await this.#unlisted(database, series);
      for (const delivery of unlisted) {
        const identity = this.#identityOf(delivery);
        if (identity !== null && (emitted.has(identity.name) || (await this.#isListed(database, identity)))) continue;
        if (identity?.repeatsUpTo === ANY_OFFSET) emitted.add(identity.name);
        if (identity !== null) notes.push(this.#insert({ name: identity.name, part: series.part }, delivery.offset));
        fresh.add(delivery);
        const position = delivery.offset < 0 ? Math.floor(this.#context.clock.now()) : delivery.offset;
        notes.push(this.#insert(series, position));
      }
      if (unlisted.length > 0) notes.push(...(await this.#removals(database, series)));
    }
    return { fresh: deliveries.filter((delivery) => fresh.has(delivery)), notes };
  }

  async #seriesOf(database: SqlDatabase, deliveries: readonly Delivery[]): Promise<readonly Series[]> {
    const all = new Map<string, Series>();
    for (const delivery of deliveries) {
      const { topicId, offset, partition: part } = delivery;
      if (topicId !== undefined && offset >= 0 && !this.#names.has(topicId)) {
        const ofTopic = deliveries.filter((one) => one.topicId === topicId && one.offset >= 0);
        this.#names.set(topicId, await this.#meet(database, topicId, ofTopic));
      }
      const name = this.#nameOf(delivery);
      const series = all.getOrInsertComputed(`${part}/${name}`, () => ({ name, part, deliveries: [] }));
      series.deliveries.push(delivery);
    }
    return [...all.values()];
  }

  #nameOf({ topicId = '', offset, outputIndex = 0, event }: Delivery): string {
    if (offset < 0) return `${this.#prefix}~${digestOf(JSON.stringify([event.source, event.id, event.data]))}`;
    if (outputIndex > 0) return `${this.#qualified(topicId)}#${outputIndex + 1}`;
    return this.#names.get(topicId) ?? this.#context.topic;
  }

  /** Null for an event that no restore can repeat. */
  #identityOf({ topic, topicId, offset, outputIndex = 0, timeMs, key, event }: Delivery): Identity | null {
    if (offset < 0 || timeMs === undefined) return null;
    const nameOf = (...parts: unknown[]): string =>
      `${this.#prefix}=${digestOf(JSON.stringify([outputIndex, parts], withBigInts))}`;
    const emitId = emitIdOf(event, topic);
    if (emitId !== null) return { name: nameOf(emitId), repeatsUpTo: ANY_OFFSET };
    // It may have been forwarded. But a sender may publish equal events, so only one from before a restore counts.
    const { source, id, time, type, subject, data, data_base64: bytes, reprocessround: round } = event;
    const name = nameOf(
      topicId,
      source,
      id,
      time,
      type,
      subject,
      key,
      data,
      bytes,
      ...(round === undefined ? [] : [round]),
    );
    return { name, repeatsUpTo: offset < RESTORED_FROM ? -1 : offset - 2 * WINDOW };
  }

  /** In any partition: an event without a key may get another one. */
  async #isListed(database: SqlDatabase, { name, repeatsUpTo }: Identity): Promise<boolean> {
    if (repeatsUpTo < 0) return false;
    const sql = `SELECT position FROM ${this.#table} WHERE pipeline = ? AND topic = ? AND position BETWEEN ? AND ?`;
    return (await database.query({ sql, params: [this.#context.pipeline, name, 0, repeatsUpTo] })).length > 0;
  }

  #qualified(topicId: string): string {
    return `${this.#prefix}@${topicId.startsWith(MEMORY) ? MEMORY : ''}${digestOf(topicId)}`;
  }

  /** The name for a topic id that this handler sees for the first time. */
  async #meet(database: SqlDatabase, topicId: string, deliveries: readonly Delivery[]): Promise<string> {
    const { pipeline, topic } = this.#context;
    const own = this.#qualified(topicId);
    const isMemory = topicId.startsWith(MEMORY);
    // Each start has a new memory topic, whose rows would pile up.
    const sql = `DELETE FROM ${this.#table} WHERE pipeline = ? AND topic LIKE ? AND topic NOT LIKE ?`;
    if (isMemory) await database.transaction([{ sql, params: [pipeline, `${this.#prefix}@${MEMORY}%`, `${own}%`] }]);
    const usesPlainName = await continuesOldRows({ digest: digestOf(topicId), isMemory }, deliveries, {
      positions: (part, from) => this.#positions(database, { name: topic, part }, { from }),
      insert: (part, all) => database.transaction(all.map((one) => this.#insert({ name: topic, part }, one))),
    });
    return usesPlainName ? topic : own;
  }

  async #unlisted(database: SqlDatabase, series: Series): Promise<readonly Delivery[]> {
    const { deliveries } = series;
    const range = rangeOf(deliveries);
    if (range.from < 0)
      return (await this.#positions(database, series, { from: 0 })).length > 0 ? [] : deliveries.slice(0, 1);
    const listed = new Set(await this.#positions(database, series, range));
    return deliveries.filter(({ offset }) => !listed.has(offset));
  }

  #insert({ name, part }: Omit<Series, 'deliveries'>, position: number): SqlStatement {
    return {
      sql: `INSERT INTO ${this.#table} (pipeline, topic, part, position) VALUES (?, ?, ?, ?)`,
      params: [this.#context.pipeline, name, part, position],
    };
  }

  async #removals(database: SqlDatabase, series: Series): Promise<readonly SqlStatement[]> {
    const { name, part, deliveries } = series;
    const { pipeline, clock } = this.#context;
    const { to } = rangeOf(deliveries);
    if (to < 0) {
      if (clock.elapsedMs() - this.#timedPrunedAtMs < HOUR_MS) return [];
      this.#timedPrunedAtMs = clock.elapsedMs();
      const sql = `DELETE FROM ${this.#table} WHERE pipeline = ? AND topic LIKE ? AND position < ?`;
      return [{ sql, params: [pipeline, `${this.#prefix}~%`, Math.floor(clock.now()) - TIMED_MS] }];
    }
    if (to - (this.#pruned.get(`${part}/${name}`) ?? 0) < PRUNE_EVERY) return [];
    this.#pruned.set(`${part}/${name}`, to);
    // The rows from before a restore stay until a whole window has followed them.
    const expired = { from: to - 2 * WINDOW, to: to - WINDOW };
    if (to >= RESTORED_FROM && (await this.#positions(database, series, expired)).length === 0) return [];
    return Object.entries({ '=': name, LIKE: `${this.#prefix}=%` }).map(([matches, topic]) => ({
      sql: `DELETE FROM ${this.#table} WHERE pipeline = ? AND topic ${matches} ? AND part = ? AND position < ?`,
      params: [pipeline, topic, part, expired.to],
    }));
  }

  async #positions(
    database: SqlDatabase,
    { name, part }: Omit<Series, 'deliveries'>,
    { from, to = Number.MAX_SAFE_INTEGER }: { readonly from: number; readonly to?: number },
  ): Promise<readonly number[]> {
    const rows = await database.query({
      sql: `SELECT position FROM ${this.#table} WHERE pipeline = ? AND topic = ? AND part = ? AND position BETWEEN ? AND ?`,
      params: [this.#context.pipeline, name, part, from, to],
    });
    return rows.map(({ position }) => Number(position));
  }
}

function rangeOf(deliveries: readonly Delivery[]): { readonly from: number; readonly to: number } {
  const offsets = deliveries.map(({ offset }) => offset);
  return { from: offsets.reduce((a, b) => Math.min(a, b)), to: offsets.reduce((a, b) => Math.max(a, b)) };
}

function withBigInts(_name: string, value: unknown): unknown {
  return typeof value === 'bigint' ? String(value) : value;
}

/** Hex, because some databases compare strings without regard to case. */
function digestOf(text: string): string {
  return hash('sha256', text).slice(0, 24);
}
