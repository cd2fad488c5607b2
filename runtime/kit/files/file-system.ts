/**
 * The file system calls that storage uses, as an interface, so that tests can simulate a full disk, a torn write or an
 * I/O error.
 *
 * Most calls are synchronous, because a buffered write is only a memory copy (18 µs for 4 KiB). Calls that wait for the
 * disk have an asynchronous form. Errors are those of the system, thrown or passed to the callback.
 *
 * A power cut keeps only what was synced, and a name is synced through its parent. So create folders with `makeDirectory`,
 * and whole files with `replaceFile` or `placeFile`. Any other file is a log that syncs itself, or one that a start can do
 * without. Only such files belong in a folder from `makeUnsyncedDirectory`.
 */

import fs from 'node:fs';
import { dirname, resolve, sep } from 'node:path';
import { asError, hasCode } from '../../../core/kit/errors.ts';
import { preciseMs } from '../clock.ts';
import { isInPlace, type LockMark } from './directory-lock.ts';
import { systemCodeOf } from './storage-errors.ts';

export type SyncCallback = (error: Error | null) => void;

export interface FileSystem {
  /**
   * `create` fails if the file exists, `read` and `update` if it does not.
   * @param permissions  of a new file. Default: 0o644
   * @returns a descriptor
   */
  open(path: string, mode: 'read' | 'update' | 'create', permissions?: number): number;
  close(fd: number): void;
  /** May read fewer bytes than requested; 0 at the end of the file. */
  read(fd: number, target: Uint8Array, offset: number, length: number, position: number): number;
  /** May write fewer bytes than requested. */
  write(fd: number, source: Uint8Array, offset: number, length: number, position: number): number;
  truncate(fd: number, size: number): void;
  size(fd: number): number;
  /**
   * Makes the file's content durable, as fdatasync does. Calls back later, never during the call.
   * @param where  `pool`: in the thread pool, where several syncs can overlap. Default: wherever a single sync is
   *   faster
   */
  datasync(fd: number, callback: SyncCallback, where?: 'pool'): void;
  datasyncSync(fd: number): void;
  /** Makes the directory's entries durable: files that were created, renamed or removed. */
  syncDirectory(path: string, callback: SyncCallback): void;
  syncDirectorySync(path: string): void;
  rename(from: string, to: string): void;
  remove(path: string): void;
  /** Removes a directory with its content, if it exists. Calls back later, never during the call. */
  removeTree(path: string, callback: SyncCallback): void;
  /** The names in a directory, in any order; none if it does not exist. */
  list(path: string): string[];
  exists(path: string): boolean;
  /**
   * Creates a directory and its parents, unless they exist. Their names are durable on return.
   * @param permissions  of the last one, if it is new
   */
  makeDirectory(path: string, permissions?: number): void;
  /** The same without syncs: for a directory that a start can do without, or whose parents the caller syncs later. */
  makeUnsyncedDirectory(path: string, permissions?: number): void;
}

const INLINE_BELOW_MS = 1;
const PROBE_EVERY = 100;
/** The weight of the latest sync in the average: one slow sync does not change the decision, ten in a row do. */
const WEIGHT = 1 / 8;
/** A lone sync that takes longer counts as this long, or it would send thousands of syncs to the pool. */
const STALL_MS = 3;

/**
 * Decides where to sync: in the calling thread while that takes less than a millisecond, otherwise in libuv's thread
 * pool. The pool costs two wake-ups and a context switch, about as much as a sync on a fast disk; but a slow disk must
 * not block clients and peers. The decision follows a moving average of the syncs in the thread. While they go to the
 * pool, every hundredth is still made in the thread, to notice when the disk is fast again.
 */
export class SyncMode {
  #averageMs = 0;
  #pooledSinceProbe = 0;
  #syncsSinceStall = PROBE_EVERY;

  /** Whether to make the next sync in the calling thread. */
  isInline(): boolean {
    if (this.#averageMs < INLINE_BELOW_MS) return true;
    this.#pooledSinceProbe = (this.#pooledSinceProbe + 1) % PROBE_EVERY;
    return this.#pooledSinceProbe === 0;
  }

  /** How long a sync in the calling thread took. */
  record(durationMs: number): void {
    const countedMs = this.#syncsSinceStall >= PROBE_EVERY ? Math.min(durationMs, STALL_MS) : durationMs;
    this.#syncsSinceStall = durationMs > STALL_MS ? 0 : this.#syncsSinceStall + 1;
    this.#averageMs += (countedMs - this.#averageMs) * WEIGHT;
  }
}

/** One per thread, because all logs of a thread are on the same disk. */
const syncMode = new SyncMode();

const FLAGS = { read: 'r', update: 'r+', create: 'wx+' } as const;

/** Node.js's permission model forbids syncs, and has no flag that allows them. */
function syncWith(sync: (fd: number) => void, fd: number): void {
  try {
    sync(fd);
  } catch (cause) {
    const code = 'ERR_ACCESS_DENIED';
    if (systemCodeOf(cause) !== code) throw cause;
    const fix =
      'Start Node.js without --permission, or run Threadkeeper in another process and call it with connectRuntime';
    throw Object.assign(new Error(`Threadkeeper needs fsync, which the permission model forbids. ${fix}`, { cause }), {
      code,
    });
  }
}

/** Windows refuses to sync a directory. */
const SYNCS_DIRECTORIES = process.platform !== 'win32';

export const nodeFileSystem: FileSystem = {
  open: (path, mode, permissions = 0o644) =>
    fs.openSync(mode === 'read' ? path : ownPath(path), FLAGS[mode], permissions),
  close: (fd) => fs.closeSync(fd),
  read: (fd, target, offset, length, position) => fs.readSync(fd, target, offset, length, position),
  write: (fd, source, offset, length, position) => fs.writeSync(fd, source, offset, length, position),
  truncate: (fd, size) => fs.ftruncateSync(fd, size),
  size: (fd) => fs.fstatSync(fd).size,
  datasync(fd, callback, where) {
    if (where !== 'pool' && syncMode.isInline()) datasyncInline(fd, callback);
    else fs.fdatasync(fd, callback);
  },
  datasyncSync: (fd) => syncWith(fs.fdatasyncSync, fd),
  syncDirectory(path, callback) {
    if (!SYNCS_DIRECTORIES) return queueMicrotask(() => callback(null));
    fs.open(path, 'r', (openError, fd) => {
      if (openError !== null) {
        callback(openError);
        return;
      }
      fs.fsync(fd, (syncError) => fs.close(fd, (closeError) => callback(syncError ?? closeError ?? null)));
    });
  },
  syncDirectorySync(path) {
    if (!SYNCS_DIRECTORIES) return;
    const fd = fs.openSync(path, 'r');
    try {
      syncWith(fs.fsyncSync, fd);
    } finally {
      fs.closeSync(fd);
    }
  },
  rename: (from, to) => fs.renameSync(from, ownPath(to)),
  remove: (path) => fs.rmSync(ownPath(path), { force: true }),
  removeTree(path, callback) {
    if (mayWrite(path)) fs.rm(path, { recursive: true, force: true }, callback);
    else queueMicrotask(() => callback(lostLockError(path)));
  },
  list(path) {
    try {
      return fs.readdirSync(path);
    } catch (error) {
      if (hasCode(error, 'ENOENT')) return [];
      throw error;
    }
  },
  exists: (path) => fs.existsSync(path),
  makeDirectory,
  makeUnsyncedDirectory,
};

/** A parent that we may not read, or whose file system has no syncs, as on a read-only image. */
const UNSYNCABLE = ['EACCES', 'EPERM', 'EINVAL', 'EROFS', 'ENOTSUP'];

/** By directory. One per thread, so that every caller respects it. */
const guards = new Map<string, LockMark>();

/**
 * Keeps this thread from changing these directories once our lock is no longer in them. Their path may by then lead to a restored
 * backup. In a deleted one, the next start would refuse our remains, or take them for its data and not restore the backup.
 * @returns a function that ends the guard
 */
export function guardRoots(marks: readonly LockMark[]): () => void {
  const roots = marks.map((mark) => [resolve(mark.directory), mark] as const);
  for (const [root, mark] of roots) guards.set(root, mark);
  return () => {
    for (const [root, mark] of roots) if (guards.get(root) === mark) guards.delete(root);
  };
}

/** False for a path in a guarded directory that has lost our lock. Ask it before you write without `nodeFileSystem`. */
export function mayWrite(path: string): boolean {
  const whole = resolve(path) + sep;
  return [...guards].every(([root, mark]) => !whole.startsWith(root + sep) || isInPlace(mark));
}

/** @returns its argument @throws ENOENT unless this thread may write there */
export function ownPath(path: string): string {
  if (!mayWrite(path)) throw lostLockError(path);
  return path;
}

function lostLockError(path: string): Error {
  const message = `${path} is not written, because its data directory or its lock was deleted`;
  return Object.assign(new Error(message), { code: 'ENOENT', syscall: 'open' });
}

/**
 * The name of an existing directory is synced too: another thread may have just created it, or a process that was
 * killed before its sync. Its parents need none, because each name is synced before anything is created below it.
 */
function makeDirectory(path: string, permissions?: number): void {
  const parent = dirname(path);
  if (parent === path) return;
  if (!fs.existsSync(ownPath(path))) makeDirectory(parent);
  makeSubdirectory(path, permissions);
}

function makeUnsyncedDirectory(path: string, permissions?: number): void {
  const parent = dirname(path);
  if (parent === path || fs.existsSync(ownPath(path))) return;
  makeUnsyncedDirectory(parent);
  unless(['EEXIST'], () => fs.mkdirSync(path, permissions));
}

/** Like `makeDirectory`, but fails if the parent is missing. */
export function makeSubdirectory(path: string, permissions?: number): void {
  if (!fs.existsSync(path)) unless(['EEXIST'], () => fs.mkdirSync(ownPath(path), permissions));
  syncParent(nodeFileSystem, dirname(path));
}

/** Makes the names of the directories in this one durable. */
export function syncParent(fileSystem: FileSystem, parent: string): void {
  unless(UNSYNCABLE, () => fileSystem.syncDirectorySync(parent));
}

function unless(harmless: readonly string[], call: () => void): void {
  try {
    call();
  } catch (error) {
    if (!harmless.includes(systemCodeOf(error))) throw error;
  }
}

/** Writes all bytes, in as many writes as it takes. */
export function writeFully(fileSystem: FileSystem, fd: number, bytes: Uint8Array, position: number): void {
  let done = 0;
  while (done < bytes.length) {
    const written = fileSystem.write(fd, bytes, done, bytes.length - done, position + done);
    if (written <= 0) throw Object.assign(new Error('the disk accepted no bytes'), { code: 'EIO' });
    done += written;
  }
}

/** Reads `length` bytes; fewer only at the end of the file. */
export function readFully(
  fileSystem: FileSystem,
  fd: number,
  position: number,
  length: number,
  bytes: Buffer = Buffer.allocUnsafeSlow(length),
): Buffer {
  let done = 0;
  while (done < length) {
    const read = fileSystem.read(fd, bytes, done, length - done, position + done);
    if (read <= 0) break;
    done += read;
  }
  return done === length ? bytes : bytes.subarray(0, done);
}

interface Placing {
  /** Its path while it is written. Default: its own, with `.tmp`. */
  readonly temporary?: string;
  /** It has them from the beginning, so that a secret is never readable. */
  readonly permissions?: number;
  /** False for a topic without `fsync`. */
  readonly isSynced?: boolean;
}

/** Replaces a file atomically and durably: temporary name, sync, rename, sync of the directory. */
export function replaceFile(
  fileSystem: FileSystem,
  path: string,
  content: Uint8Array | Iterable<Uint8Array>,
  placing?: Placing,
): void {
  placeFile(fileSystem, path, content, placing);
  fileSystem.syncDirectorySync(dirname(path));
}

/** The same without the sync of the directory: for files that are only needed once something else in it was synced. */
export function placeFile(
  fileSystem: FileSystem,
  path: string,
  content: Uint8Array | Iterable<Uint8Array>,
  { temporary = `${path}.tmp`, permissions, isSynced = true }: Placing = {},
): void {
  fileSystem.remove(temporary);
  const fd = fileSystem.open(temporary, 'create', permissions);
  try {
    let position = 0;
    for (const chunk of content instanceof Uint8Array ? [content] : content) {
      writeFully(fileSystem, fd, chunk, position);
      position += chunk.length;
    }
    if (isSynced) fileSystem.datasyncSync(fd);
  } finally {
    fileSystem.close(fd);
  }
  fileSystem.rename(temporary, path);
}

/** Reads a small file; null if it does not exist. */
export function readSmallFile(fileSystem: FileSystem, path: string): Buffer | null {
  if (!fileSystem.exists(path)) return null;
  const fd = fileSystem.open(path, 'read');
  try {
    return readFully(fileSystem, fd, 0, fileSystem.size(fd));
  } finally {
    fileSystem.close(fd);
  }
}

function datasyncInline(fd: number, callback: SyncCallback): void {
  const startedMs = preciseMs();
  let failure: Error | null = null;
  try {
    fs.fdatasyncSync(fd);
  } catch (error) {
    failure = asError(error);
  }
  syncMode.record(preciseMs() - startedMs);
  queueMicrotask(() => callback(failure));
}
