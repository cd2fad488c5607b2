/** One table on the writer's connection. Its methods run inside the writer's transaction, and keep `state` in step with the rows. */

import type { DatabaseSync, SQLInputValue, StatementSync } from 'node:sqlite';
import type { Row } from '../../core/events/tables/rows.ts';
import {
  createTable,
  type Derived,
  derivedOf,
  OFFSET_OF_ROW,
  PARTITION_OF_ROW,
  ROWID_OF_PLACE,
} from '../../core/events/tables/schema-sql.ts';
import { type BuiltIn, builtInName, readsTopic, type TableSpec } from '../../core/events/tables/spec.ts';
import type { StatePosition } from '../../core/events/tables/state-rows.ts';
import type { TableStatus } from '../../core/events/tables/status.ts';
import type { TopicPosition } from '../../core/events/tables/topic-position.ts';
import { quoted } from '../../core/kit/sql/columns.ts';
import { ComputedColumns } from './computed-columns.ts';

export interface TableState {
  isBuilt: boolean;
  rows: number;
  /** Grows with each change of a row. */
  changes: number;
  /** Null for a table of state, and before a topic's first read. */
  position: TopicPosition | null;
  /** For a table of state that can continue after a restart. */
  statePosition?: StatePosition | undefined;
  /** The fields that no row has ever had. */
  unfilled: string[];
  /**
   * For `all` on a compacted topic: in each partition, the first row that a later event has replaced, the first tombstone, and the
   * first row without a key.
   * Compaction removes those first, and tells nobody.
   */
  witnesses: Record<string, readonly [partition: number, offset: number]>;
  invalid: TableStatus['invalid'];
}

export function emptyState({ columns }: TableSpec, changes = 0): TableState {
  const unfilled = columns.filter(({ path }) => path !== undefined).map(({ name }) => name);
  return { isBuilt: false, rows: 0, changes: changes + 1, position: null, unfilled, witnesses: {}, invalid: undefined };
}

export interface Stored {
  readonly spec: TableSpec;
  readonly derived: readonly Derived[];
  readonly state: TableState;
}

export class StoredTable {
  spec: TableSpec;
  state: TableState;
  #derived: readonly Derived[];
  readonly #database: DatabaseSync;
  readonly #statements = new Map<string, StatementSync>();
  #computed: ComputedColumns | undefined;
  /** What its indexes and summaries were last made for. */
  #saved: { readonly spec: TableSpec; readonly isBuilt: boolean } | undefined;

  constructor(database: DatabaseSync, { spec, derived, state }: Stored) {
    this.#database = database;
    this.spec = spec;
    this.#derived = derived;
    this.state = state;
  }

  create(): void {
    this.#database.exec(createTable(this.spec));
  }

  drop(): void {
    for (const { drop } of this.#derived) this.#database.exec(drop);
    [this.#derived, this.#saved] = [[], undefined];
    this.#database.exec(`drop table if exists ${this.#table}`);
    this.#prepared('delete from _tables where name = ?').run(this.spec.name);
  }

  /** Begins a build. */
  clear(): void {
    this.drop();
    this.create();
    this.state = emptyState(this.spec, this.state.changes);
  }

  /** Drops the indexes and summaries that it no longer has. Another table may take such a name. */
  dropOutdated(): void {
    const wanted = this.#wanted();
    const outdated = this.#derived.filter((one) => !wanted.some(({ create }) => create === one.create));
    for (const { drop } of outdated) this.#database.exec(drop);
    this.#derived = this.#derived.filter((one) => !outdated.includes(one));
  }

  /** Ends each transaction: makes the indexes and summaries that are missing, and stores the state. */
  save(): void {
    if (this.#saved?.spec !== this.spec || this.#saved.isBuilt !== this.state.isBuilt) this.#saveDefinition();
    const [key, invalid] = [this.#column('key'), this.#column('invalid')];
    const found = this.#prepared(
      `select ${key} k, ${invalid} i from ${this.#table} where ${invalid} is not null limit 1`,
    ).get();
    this.state.invalid = found && { key: found.k === null ? null : String(found.k), columns: String(found.i) };
    // The catalog gets no key, so that an erase has none to remove there.
    const state = JSON.stringify({ ...this.state, invalid: undefined });
    this.#prepared('update _tables set state = ? where name = ?').run(state, this.spec.name);
  }

  put(rows: Iterable<Row>, { isCompacted = false } = {}): void {
    const { kind, columns } = this.spec;
    const hasPlace = readsTopic(this.spec);
    const names = [...columns.map(({ name }) => quoted(name)), ...(hasPlace ? ['_rowid_'] : [])];
    const values = [...columns.map(() => '?'), ...(hasPlace ? [ROWID_OF_PLACE] : [])];
    const isByKey = kind === 'latest' || kind === 'state';
    const unlessTaken = isByKey ? `on conflict (${this.#column('key')}) do nothing` : '';
    const insert = this.#prepared(`insert into ${this.#table} (${names}) values (${values}) ${unlessTaken}`);
    const byKey = this.#deleting(`${this.#column('key')} = ?`);
    const removeKey = (key: string | null): void => this.#count(-Number(byKey.run(key).changes));
    this.#computed ??= new ComputedColumns(this.spec);
    for (const row of rows) {
      const { key, cells, invalid, start, end = '', partition = 0, offset = 0 } = row;
      if (start !== undefined) this.#deleteWindow(key, start, end);
      else if (cells === null) removeKey(key);
      else if (kind === 'all' && isCompacted) this.#noteWitnesses(row);
      if (cells === null) continue;
      this.#computed.fill(cells, invalid);
      if (invalid.length > 0) cells[cells.length - 1] = invalid.join(', ');
      if (this.state.unfilled.length > 0) this.#noteFilled(row);
      if (hasPlace) cells.push(partition, offset);
      if (insert.run(...cells).changes === 0n) {
        removeKey(key);
        insert.run(...cells);
      }
      this.#count(1);
    }
  }

  /** Follows retention. @param starts  by partition */
  removeBefore(starts: readonly number[]): void {
    for (const [partition, start] of starts.entries())
      this.#delete(`_rowid_ >= ${ROWID_OF_PLACE} and _rowid_ < ${ROWID_OF_PLACE}`, partition, 0, partition, start);
  }

  /** It looks at each row that has a key. */
  removeWhere(isErased: (key: string, partition: number, offset: number) => boolean): void {
    this.#database.function('is_erased', (key, partition, offset) =>
      Number(key !== null && isErased(String(key), Number(partition), Number(offset))),
    );
    this.#delete(`is_erased(${this.#column('key')}, ${PARTITION_OF_ROW}, ${OFFSET_OF_ROW})`);
  }

  close(): void {
    this.#computed?.close();
  }

  #saveDefinition(): void {
    const { spec } = this;
    this.dropOutdated();
    const wanted = this.#wanted();
    for (const { create } of wanted)
      if (!this.#derived.some((one) => one.create === create)) this.#database.exec(create);
    this.#derived = wanted;
    this.#prepared(`replace into _tables values (?, '{}', ?, ?)`).run(
      spec.name,
      JSON.stringify(spec),
      JSON.stringify(wanted),
    );
    this.#saved = { spec, isBuilt: this.state.isBuilt };
  }

  #deleteWindow(key: string | null, start: string, end: string): void {
    const matches = (['key', 'start', 'end'] as const).map((name) => `${this.#column(name)} = ?`);
    this.#delete(matches.join(' and '), key, start, end);
  }

  #noteFilled({ cells, invalid }: Row): void {
    const isEmpty = (name: string): boolean =>
      cells?.[this.spec.columns.findIndex((column) => column.name === name)] === null && !invalid.includes(name);
    if (!this.state.unfilled.every(isEmpty)) this.state.unfilled = this.state.unfilled.filter(isEmpty);
  }

  #noteWitnesses({ key, partition = 0, offset = 0, isTombstone }: Row): void {
    const { witnesses } = this.state;
    if (isTombstone) witnesses[`tombstone ${partition}`] ??= [partition, offset];
    if (key === null) witnesses[`keyless ${partition}`] ??= [partition, offset];
    if (`replaced ${partition}` in witnesses) return;
    const sql = `select ${OFFSET_OF_ROW} at from ${this.#table} where ${this.#column('key')} = ? and ${PARTITION_OF_ROW} = ?`;
    const earlier = this.#prepared(sql).get(key, partition);
    if (earlier !== undefined) witnesses[`replaced ${partition}`] = [partition, Number(earlier.at)];
  }

  #wanted(): readonly Derived[] {
    return derivedOf(this.spec, this.state.isBuilt ? 'built' : 'building');
  }

  #delete(condition: string, ...values: SQLInputValue[]): void {
    this.#count(-Number(this.#deleting(condition).run(...values).changes));
  }

  #deleting(condition: string): StatementSync {
    return this.#prepared(`delete from ${this.#table} where ${condition}`);
  }

  #count(added: number): void {
    this.state.rows += added;
    this.state.changes += Math.abs(added);
  }

  #prepared(sql: string): StatementSync {
    // Each run returns the last rowid, which a number cannot hold.
    return this.#statements.getOrInsertComputed(sql, () => this.#database.prepare(sql, { readBigInts: true }));
  }

  get #table(): string {
    return quoted(this.spec.name);
  }

  #column(builtIn: BuiltIn): string {
    return quoted(builtInName(this.spec, builtIn));
  }
}
