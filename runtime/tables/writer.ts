/**
 * The only connection that writes the file of the tables. Each call is one transaction, with the rows and their position.
 *
 * A commit is not synced. After a power cut, SQLite has an earlier transaction, and the table reads on from that one's position.
 */

import { statSync } from 'node:fs';
import { DatabaseSync } from 'node:sqlite';
import { keyOf } from '../../core/events/envelope/envelope.ts';
import { KeySelection, type SelectedKeys } from '../../core/events/envelope/key-selection.ts';
import { type Row, rowOfEvent } from '../../core/events/tables/rows.ts';
import { shapeOf } from '../../core/events/tables/schema-sql.ts';
import type { TableSpec } from '../../core/events/tables/spec.ts';
import { rowOfState, type StatePosition, type StateText } from '../../core/events/tables/state-rows.ts';
import type { TopicPosition } from '../../core/events/tables/topic-position.ts';
import type { StoredBatches } from '../../core/hooks/merge-access.ts';
import { ERASED_EVENT, erasedKeyCheck, type StoredErases } from '../events/shared/erased-events.ts';
import { readEvents } from '../events/stored-batches.ts';
import { CREATE_CATALOG, FILE_FORMAT } from './catalog.ts';
import { emptyState, StoredTable, type TableState } from './stored-table.ts';

const CACHE_KIB = 32 << 10;
/** SQLite's own checkpoints never wait for readers, so queries that overlap would let its log grow for ever. */
const LOG_BYTES_MAX = 32 << 20;
const READERS_WAIT_MS = 250;
const SQLITE_NOTADB = 26;

/** Only their events from `from` and before `end` count. */
interface Batches extends Pick<StoredBatches, 'aborted'>, Readonly<Record<'partition' | 'from' | 'end', number>> {
  /** The writer takes their whole buffer, and frees it. */
  readonly bytes: Uint8Array<ArrayBuffer>;
  /** The erases whose records a broker may still have among them. */
  readonly skipped: StoredErases | null;
}

/** Its parts apply in this order. */
export interface TableChange {
  /** Begins a build. */
  readonly clears?: boolean;
  readonly rows?: readonly Row[];
  readonly states?: readonly StateText[];
  readonly batches?: Batches;
  readonly isCompacted?: boolean;
  /** Removes the rows from before these offsets. */
  readonly starts?: readonly number[];
  /** Each removes rows, whose bytes stay until `purge`. */
  readonly erases?: StoredErases;
  readonly erasedKeys?: SelectedKeys & { readonly ends: readonly number[] };
  readonly position?: TopicPosition;
  readonly statePosition?: StatePosition | undefined;
  /** Only a table that is built has its indexes and summaries. */
  readonly isBuilt?: boolean;
}

export class TableWriter {
  readonly #file: string;
  #opened: DatabaseSync | undefined;
  #tables = new Map<string, StoredTable>();
  #checkpointAtBytes = LOG_BYTES_MAX;

  /** The first call opens the file, and so gets the error of a damaged one. */
  constructor(file: string) {
    this.#file = file;
  }

  /** @param others  what becomes of the stored tables that are not listed @returns the states, in the order of `specs` */
  declare(specs: readonly TableSpec[], others: 'drop' | 'keep'): readonly TableState[] {
    return this.#transaction(() => {
      const names = new Set(specs.flatMap(namesOf));
      for (const [name, table] of this.#tables) {
        const spec = specs.find((one) => one.name === name);
        const isForeign = others === 'keep' && !namesOf(table.spec).some((one) => names.has(one));
        if (spec !== undefined && shapeOf(spec) === shapeOf(table.spec)) table.spec = spec;
        else if (!isForeign) this.#drop(table);
      }
      for (const table of this.#tables.values()) table.dropOutdated();
      return specs.map((spec) => {
        const table = this.#tables.getOrInsertComputed(spec.name, () => this.#create(spec));
        table.save();
        return table.state;
      });
    });
  }

  write(name: string, change: TableChange): TableState {
    const { rows, states, batches } = change;
    const write = (): TableState => {
      const table = this.#tables.get(name);
      if (table === undefined) throw new RangeError(`there is no table ${name}`);
      if (change.clears) table.clear();
      if (rows) table.put(rows, change);
      if (states) table.put(states.map((state) => rowOfState(table.spec, state)));
      if (batches) table.put(rowsIn(table.spec, batches), change);
      if (change.starts) table.removeBefore(change.starts);
      this.#erase(table, change);
      table.state.position = change.position ?? table.state.position;
      table.state.statePosition = change.statePosition ?? table.state.statePosition;
      table.state.isBuilt = change.isBuilt ?? table.state.isBuilt;
      table.save();
      return table.state;
    };
    const state = this.#transaction(write, (rows ?? states ?? batches) ? 'memory' : 'file');
    // V8 would let some 60 MiB of such buffers pile up.
    batches?.bytes.buffer.transfer(0);
    return state;
  }

  /** The number of the last erase that still needs a purge, even from an earlier process. 0 if no purge is due. */
  lastErase(): number {
    return Number(this.#database.prepare('select max(number) number from _erasing').get()?.number ?? 0);
  }

  /** Writes the file anew. Even with `secure_delete`, a page may keep old copies of the cells that have moved. Then call `truncateLog`. */
  purge(): void {
    this.#database.exec('pragma temp_store = file; vacuum');
  }

  /** @returns false if a statement still reads an older state of the file */
  truncateLog(): boolean {
    return this.#database.prepare('pragma wal_checkpoint(truncate)').get()?.busy === 0;
  }

  /** It always writes. That syncs the head of a new log, so no power cut brings the old one back. */
  endErases(last: number): void {
    this.#database.exec(`delete from _erasing where number <= ${last}; pragma user_version = ${FILE_FORMAT}`);
  }

  close(): void {
    for (const table of this.#tables.values()) table.close();
    this.#opened?.close();
  }

  #erase(table: StoredTable, { erases, erasedKeys }: TableChange): void {
    if (erases !== undefined) {
      table.removeWhere(erasedKeyCheck(erases));
      this.#database.exec('insert into _erasing default values');
    }
    if (erasedKeys === undefined) return;
    const keys = new KeySelection(erasedKeys);
    table.removeWhere((key, partition, offset) => offset < (erasedKeys.ends[partition] ?? 0) && keys.has(key));
  }

  #create(spec: TableSpec): StoredTable {
    const table = new StoredTable(this.#database, { spec, derived: [], state: emptyState(spec) });
    table.create();
    return table;
  }

  #drop(table: StoredTable): void {
    table.drop();
    table.close();
    this.#tables.delete(table.spec.name);
  }

  /**
   * @param scratch  where SQLite keeps its temporary data. A row with a summary has a journal of its own, which in a file doubles its
   *   cost. But sorting or deleting a whole table must not need memory
   */
  #transaction<Result>(act: () => Result, scratch: 'memory' | 'file' = 'file'): Result {
    const database = this.#database;
    let result: Result;
    try {
      database.exec(`pragma temp_store = ${scratch}; begin immediate`);
      result = structuredClone(act());
      database.exec('commit');
    } catch (error) {
      // The tables in memory are ahead of the file now. Closing rolls back, and the next call reads them again.
      this.close();
      [this.#opened, this.#tables] = [undefined, new Map()];
      throw error;
    }
    this.#boundLog();
    return result;
  }

  /** A long statement makes each attempt wait in vain, so the next one comes only after as much again. */
  #boundLog(): void {
    const bytes = statSync(`${this.#file}-wal`, { throwIfNoEntry: false })?.size ?? 0;
    if (bytes <= this.#checkpointAtBytes) return;
    try {
      this.#checkpointAtBytes = LOG_BYTES_MAX + (this.truncateLog() ? 0 : bytes);
    } catch {
      // The commit stands, so its caller needs the result. On a full disk, the next write fails.
    }
  }

  get #database(): DatabaseSync {
    this.#opened ??= this.#open();
    return this.#opened;
  }

  #open(): DatabaseSync {
    const database = new DatabaseSync(this.#file, { timeout: READERS_WAIT_MS });
    try {
      database.exec(`pragma journal_mode = wal; pragma synchronous = normal; pragma cache_size = -${CACHE_KIB};
        pragma wal_autocheckpoint = 4000; pragma journal_size_limit = ${LOG_BYTES_MAX}`);
      const format = database.prepare('pragma user_version').get()?.user_version;
      if (format === 0) database.exec(`begin; ${CREATE_CATALOG}; commit`);
      else if (format !== FILE_FORMAT)
        throw Object.assign(new Error('another release has written it'), { errcode: SQLITE_NOTADB });
      for (const row of database.prepare('select spec, derived, state from _tables').all()) {
        const [spec, derived, state] = Object.values(row).map((text) => JSON.parse(String(text)));
        this.#tables.set(spec.name, new StoredTable(database, { spec, derived, state }));
      }
      return database;
    } catch (error) {
      database.close();
      throw error instanceof SyntaxError ? Object.assign(error, { errcode: SQLITE_NOTADB }) : error;
    }
  }
}

function namesOf({ name, summaries }: TableSpec): readonly string[] {
  return [name, ...summaries.map((summary) => summary.name)].map((one) => one.toLowerCase());
}

function* rowsIn(spec: TableSpec, batches: Batches): Generator<Row> {
  const { bytes, aborted, partition, from, end, skipped } = batches;
  const isErased = skipped && erasedKeyCheck(skipped);
  const onProblem = (text: string): never => {
    throw new Error(`topic ${spec.source}, partition ${partition} cannot be read: ${text}`);
  };
  const read = { bytes: Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength), aborted };
  const logged = readEvents(read, { topic: spec.source, partition, from, onProblem });
  for (let next = logged.next(); next.done !== true && next.value.offset < end; next = logged.next()) {
    const { offset, timeMs } = next.value;
    const event = next.value.event();
    if (event.type === ERASED_EVENT ? spec.kind === 'all' : isErased?.(keyOf(event), partition, offset)) continue;
    const row = rowOfEvent(spec, { offset, timeMs, event }, partition);
    if (row !== null) yield row;
  }
}
