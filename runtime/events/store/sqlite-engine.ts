/**
 * SQLite as the store's engine: one table of numbered records.
 *
 * LevelDB (`classic-level`) aborts the process on damaged files, and takes 380 µs for an update instead of 140 with its mapped files
 * limited to 64 MiB. LMDB maps its whole file. SQLite's price is that saves run on the main thread, in slices of 4 ms and one longer commit.
 *
 * The file gives back the pages of deleted records (E381), and neither that nor a purge needs room for a copy.
 */

import { accessSync, constants, existsSync, renameSync, rmSync, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { DatabaseSync, type SQLInputValue, type StatementSync } from 'node:sqlite';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import type { RecordChanges } from '../../../core/events/store/checked-tree.ts';
import { StoreDamageError, StoreReadError } from '../../../core/events/store/ordered-store.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import { SHORT_KEEP_MS } from '../../../core/kit/memory-budget.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { nodeFileSystem } from '../../kit/files/file-system.ts';
import { spaceAt } from '../../kit/free-space.ts';
import { resultCodeOf } from '../../kit/sql/sqlite-errors.ts';
import { isTurnOver, takeTurn } from '../../kit/take-turn.ts';
import { threadBudget } from '../../kit/thread-memory.ts';
import type { Engine } from './disk-store.ts';
import { checkMovable, shrinksOnlyByCopy } from './old-stores.ts';

/** The store is open already, in this process or in another. */
export class StoreLockedError extends Error {
  override readonly name = 'StoreLockedError';
}

export const STORE_FILE = 'store.sqlite';
/** The copy that a purge writes. */
const NEXT_FILE = 'next.sqlite';
/** How many records a purge copies with one statement. */
const COPIES_AT_ONCE = 500;
/** Few, because a record may have a megabyte. */
const MOVES_AT_ONCE = 8;
/** A call of SQLite costs more than a small row. */
const ROWS_PER_PUT = 32;
const CACHE_KIB = 1024;
/** The thread's budget learns the size of SQLite's cache after so many reads. */
const REPORT_READS = 16;
const PAGE_BYTES = 4096;
const PAGES_PER_TURN = 256;
/** Free pages that are not worth giving back. */
const SPARE_PAGES = 16;
const NO_LOCKS = process.platform === 'win32' ? 'win32-none' : 'unix-none';
const PUT = 'INSERT OR REPLACE INTO records VALUES (?, ?)';
const TABLE = 'records (id INTEGER PRIMARY KEY, text)';

/** SQLite's primary result codes. */
const BUSY = 5;
const MACHINE_FAULTS = new Set(Object.values({ PERM: 3, NOMEM: 7, IOERR: 10, FULL: 13, CANTOPEN: 14 }));

/** A damaged header or schema causes all sorts of errors, so every error of SQLite is damage unless it is the machine's fault. */
function translate(cause: unknown): unknown {
  const code = resultCodeOf(cause);
  if (code === null) return cause;
  if (code === BUSY) return new StoreLockedError('the store is open in another runtime', { cause });
  return MACHINE_FAULTS.has(code) ? cause : new StoreDamageError(messageOf(cause), { cause });
}

function readFailure(id: number, cause: unknown): Error {
  const { syscall } = propertiesOf(cause);
  const isMachine =
    MACHINE_FAULTS.has(resultCodeOf(cause) ?? 0) || syscall !== undefined || cause instanceof StoreLockedError;
  return new (isMachine ? StoreReadError : StoreDamageError)(`record ${id} cannot be read: ${messageOf(cause)}`, {
    cause,
  });
}

/** A store has the state of keys. So its folder is private, and so is a new `storeDir` above it. */
function makeFolder(path: string): void {
  for (const folder of [dirname(path), path]) nodeFileSystem.makeUnsyncedDirectory(folder, 0o700);
}

/** SQLite reports the files of another user as "disk I/O error". */
function permissionProblem(file: string): Error | null {
  const folder = dirname(file);
  for (const path of [folder, file, `${file}-wal`].filter((one) => existsSync(one))) {
    try {
      accessSync(path, constants.R_OK | constants.W_OK);
    } catch (cause) {
      const { uid, mode } = statSync(path);
      const found = `${path} belongs to user ${uid} with mode ${(mode & 0o777).toString(8)}`;
      const message = `${found}, so user ${process.geteuid?.()} may not write it: chown -R ${folder}, or delete it`;
      return Object.assign(new Error(message, { cause }), { code: propertiesOf(cause).code });
    }
  }
  return null;
}

function removeFile(path: string): void {
  for (const suffix of ['-wal', '-journal', '']) rmSync(path + suffix, { force: true });
}

export function removeFiles(directory: string): void {
  for (const name of [NEXT_FILE, STORE_FILE]) removeFile(resolve(directory, name));
}

type Statements = Readonly<Record<'read' | 'put' | 'putMany' | 'remove', StatementSync>>;

export class SqliteEngine implements Engine {
  freeBytes = Infinity;
  readonly #path: string;
  readonly #nextPath: string;
  readonly #database: DatabaseSync;
  /** Null while the file is not open. */
  #statements: Statements | null = null;
  /** A `clear` has not deleted the file yet. */
  #isObsolete = false;
  #isClosed = false;
  /** While a purge moves the records: reads those that have left the file. */
  #readMoved: StatementSync | null = null;
  /** Why a read has ended the transaction of the running write. */
  #writeFailure: unknown = null;
  readonly #cache = threadBudget.cacheAccount();
  /** How many records were read since SQLite's cache was last emptied. */
  #reads = 0;

  /** A store that is opened only to read takes no lock, and its files stay as they are. */
  constructor(directory: string, mode: 'read' | 'write') {
    this.#path = resolve(directory, STORE_FILE);
    this.#nextPath = resolve(directory, NEXT_FILE);
    const location = mode === 'write' ? this.#path : `${pathToFileURL(this.#path).href}?mode=ro&vfs=${NO_LOCKS}`;
    this.#database = new DatabaseSync(location, { open: false });
    if (mode === 'write') this.#open();
    else this.#connect('');
  }

  read(id: number): string | undefined {
    this.#countRead();
    const isWriting = this.#isWriting;
    try {
      const text = (this.#open().read.get(id) ?? this.#readMoved?.get(id))?.text;
      // Damage can give the column any type.
      return typeof text === 'string' ? text : undefined;
    } catch (cause) {
      if (!isWriting) throw readFailure(id, cause);
      // To make room in its cache, SQLite writes pages of the open transaction. On a full disk that must fail the write, not the read.
      this.#writeFailure = cause;
      this.#rollBack();
      return this.read(id);
    }
  }

  /** SQLite has a cache for each store, and a read adds about a page to it. */
  #countRead(): void {
    this.#reads += 1;
    if (this.#reads % REPORT_READS !== 0) return;
    const bytes = Math.min(this.#reads * PAGE_BYTES, CACHE_KIB * 1024);
    this.#cache.hold('', bytes, () => this.#emptyCache(), SHORT_KEEP_MS);
  }

  #emptyCache(): void {
    this.#reads = 0;
    this.#cache.release('');
    try {
      this.#database.exec('PRAGMA shrink_memory');
    } catch {
      // A timer or another pipeline may be the caller. The next read or write reports a lasting problem.
    }
  }

  isEmpty(): boolean {
    try {
      return this.#database.prepare('SELECT 1 FROM records LIMIT 1').get() === undefined;
    } catch (error) {
      throw translate(error);
    }
  }

  async write(records: RecordChanges): Promise<void> {
    try {
      const { put, putMany, remove } = this.#open();
      this.#checkRoom(records);
      this.#writeFailure = null;
      this.#database.exec('BEGIN');
      await nextTurn();
      const rows: SQLInputValue[] = [];
      // In order, so that each page of the file is written once.
      for (const id of Float64Array.from(records.keys()).sort()) {
        if (isTurnOver()) await takeTurn();
        if (this.#writeFailure !== null) throw this.#writeFailure;
        const text = records.get(id) ?? null;
        if (text === null) remove.run(id);
        else if (rows.push(id, text) === 2 * ROWS_PER_PUT) putMany.run(...rows.splice(0));
      }
      while (rows.length > 0) put.run(...rows.splice(0, 2));
      this.#database.exec('COMMIT');
      await takeTurn();
    } catch (error) {
      this.#rollBack();
      throw translate(error);
    } finally {
      // After a failure too, or the write-ahead log would keep a full disk full. The next write tries again.
      await this.#shrink().catch(() => {});
      this.#emptyCache();
    }
  }

  /** A write that does not fit twice, in the log and in the file, would take the last space from the compaction that frees some. */
  #checkRoom(records: RecordChanges): void {
    let bytes = 0;
    for (const text of records.values()) bytes += text?.length ?? 0;
    if (bytes > PAGES_PER_TURN * PAGE_BYTES && 2 * bytes > (spaceAt(this.#path)?.freeBytes ?? Infinity))
      throw new Error('the disk is full');
  }

  async #shrink(): Promise<void> {
    this.#emptyLog();
    const [pages, spare] = [this.#pragma('page_count'), this.#pragma('freelist_count')];
    if (spare <= Math.max(SPARE_PAGES, Math.min(pages / 8, this.freeBytes / PAGE_BYTES / 16))) return;
    if (!shrinksOnlyByCopy((name) => this.#pragma(name))) await this.#dropFreePages();
    else if (this.#hasRoomForCopy) await this.purge();
  }

  get #hasRoomForCopy(): boolean {
    return 2 * PAGE_BYTES * (this.#pragma('page_count') - this.#pragma('freelist_count')) < this.freeBytes;
  }

  async #dropFreePages(): Promise<void> {
    for (let spare = this.#pragma('freelist_count'); spare > 0; spare -= PAGES_PER_TURN) {
      this.#database.exec(`PRAGMA incremental_vacuum(${PAGES_PER_TURN})`);
      this.#emptyLog();
      await nextTurn();
    }
  }

  #emptyLog(): void {
    this.#database.exec('PRAGMA main.wal_checkpoint(TRUNCATE)');
    this.freeBytes = spaceAt(this.#path)?.freeBytes ?? Infinity;
  }

  #pragma(name: string): number {
    return Number(this.#database.prepare(`PRAGMA ${name}`).get()?.[name]);
  }

  /** Copies the records to a new file. `secure_delete` misses copies that SQLite leaves when it moves rows, and `VACUUM` blocks. */
  async purge(): Promise<void> {
    let isMoving = false;
    try {
      this.#open();
      this.#emptyLog();
      isMoving = !this.#hasRoomForCopy && this.#pragma('page_count') > PAGES_PER_TURN;
      if (isMoving) checkMovable((name) => this.#pragma(name));
      await this.#copyRecords(isMoving ? 'move' : 'copy');
      // Otherwise a crash could leave the old log beside the new file.
      this.#emptyLog();
      this.#disconnect();
      renameSync(this.#nextPath, this.#path);
      this.#open();
    } catch (error) {
      removeFile(this.#nextPath);
      if (isMoving)
        throw new StoreDamageError(`the disk has no room for a copy, and it cannot be moved: ${messageOf(error)}`);
      throw translate(error);
    }
  }

  async clear(): Promise<void> {
    this.#isObsolete = true;
    this.#disconnect();
    this.#open();
  }

  close(): void {
    if (this.#isClosed) return;
    this.#disconnect();
    this.#isClosed = true;
    this.#cache.close();
  }

  get #isWriting(): boolean {
    return this.#database.isOpen && this.#database.isTransaction;
  }

  #open(): Statements {
    if (this.#statements !== null) return this.#statements;
    if (this.#isClosed) throw new Error('the store of keys is closed');
    if (this.#isObsolete) removeFile(this.#path);
    this.#isObsolete = false;
    const isNew = !existsSync(this.#path);
    if (isNew) makeFolder(dirname(this.#path));
    const statements = this.#connect(
      `PRAGMA synchronous = OFF; ${isNew ? 'PRAGMA auto_vacuum = INCREMENTAL;' : ''} PRAGMA journal_mode = WAL;
       PRAGMA wal_autocheckpoint = 0;
       CREATE TABLE IF NOT EXISTS ${TABLE};`,
    );
    removeFile(this.#nextPath);
    this.freeBytes = spaceAt(this.#path)?.freeBytes ?? Infinity;
    return statements;
  }

  #connect(setUp: string): Statements {
    const database = this.#database;
    try {
      database.open();
      // The lock lasts as long as the file is open, and the write-ahead log needs no shared memory.
      database.exec('PRAGMA locking_mode = EXCLUSIVE');
      // Otherwise a statement copies the pages that it replaces to /var/tmp, which may be read-only, and is no place for state.
      database.exec('PRAGMA temp_store = MEMORY');
      database.exec(`${setUp} PRAGMA cache_size = -${CACHE_KIB}`);
      this.#statements = {
        read: database.prepare('SELECT text FROM records WHERE id = ?'),
        put: database.prepare(PUT),
        putMany: database.prepare(PUT + ', (?, ?)'.repeat(ROWS_PER_PUT - 1)),
        remove: database.prepare('DELETE FROM records WHERE id = ?'),
      };
      return this.#statements;
    } catch (error) {
      this.#disconnect();
      throw (setUp === '' ? null : permissionProblem(this.#path)) ?? translate(error);
    }
  }

  #disconnect(): void {
    if (this.#database.isOpen) this.#database.close();
    this.#statements = null;
  }

  #rollBack(): void {
    if (this.#isWriting) this.#database.exec('ROLLBACK');
  }

  /** A move takes the head first, so after a crash the store is found damaged, and is rebuilt. */
  async #copyRecords(mode: 'copy' | 'move'): Promise<void> {
    const database = this.#database;
    database.prepare('ATTACH ? AS next').run(this.#nextPath);
    try {
      database.exec(`PRAGMA next.synchronous = OFF; PRAGMA next.journal_mode = MEMORY; PRAGMA next.auto_vacuum = INCREMENTAL;
        CREATE TABLE next.${TABLE}`);
      const copy = database.prepare(
        `INSERT INTO next.records SELECT * FROM main.records
         WHERE id > (SELECT coalesce(max(id), -1) FROM next.records) ORDER BY id LIMIT ${mode === 'copy' ? COPIES_AT_ONCE : MOVES_AT_ONCE}`,
      );
      if (mode === 'move') await this.#move(copy);
      else while (copy.run().changes > 0) await takeTurn();
    } finally {
      this.#readMoved = null;
      database.exec('DETACH next');
    }
  }

  async #move(copy: StatementSync): Promise<void> {
    const database = this.#database;
    const size = database.prepare('PRAGMA next.page_count');
    const pages = (): number => Number(size.get()?.page_count);
    this.#readMoved = database.prepare('SELECT text FROM next.records WHERE id = ?');
    for (let freedAt = 0; copy.run().changes > 0;) {
      if (pages() - freedAt < PAGES_PER_TURN) continue;
      freedAt = pages();
      database.exec('DELETE FROM main.records WHERE id <= (SELECT max(id) FROM next.records)');
      await this.#dropFreePages();
    }
  }
}
