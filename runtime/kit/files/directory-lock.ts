/**
 * Ensures that only one process uses a data directory. Node.js has no file locks, so this uses numbered files.
 *
 *     threadkeeper.lock.<n>   contains the identity of a process; the file with the highest number holds the lock
 *
 * To take the lock, a process
 * 1. finds the highest n, and fails if the holder is alive and has not released the lock;
 * 2. writes its identity to a temporary file and links that as n+1, which fails if another process was faster;
 * 3. looks again: if there is a higher number by now, it removes its own file and starts over. Otherwise it holds the
 *    lock. Then it removes the lower numbers. The highest file is never removed, not even by `release`, which only
 *    marks it: otherwise a slow process that has seen an old number could still succeed with it.
 *
 * Two processes can never both hold the lock. The holder of number a saw no higher number in step 3. Any later number b
 * > a is the end of a chain of links, each made by a process that saw the holder of the number before dead or released,
 * and the first of these holders is that of a.
 *
 * A file system without hard links (FAT, some network shares) shows a new file before its content, so its holder may look dead. There
 * a process checks the lower numbers again after it has written its file: of two processes, at least one sees the other.
 *
 * We cannot look up whether a process is alive in another container, or without /proc and `ps`.
 * So the holder touches its file regularly, and
 * counts as dead after `STALE_AFTER_MS` without that. If it was only suspended, it notices that it lost the lock, and
 * calls `onLost`. Directories shared between machines by a network file system are not supported.
 *
 *     threadkeeper.lock.alive.<n>   its modification time is the machine's clock of elapsed time
 *
 * Containers of one machine share that clock, and nobody can set it. The modification time of the lock itself counts where this file
 * is missing.
 *
 * A worker thread can end without its process. It keeps that file open, and writes the descriptor's number into it. Node.js closes a
 * thread's descriptors after the threads that it has started have ended, so nothing writes any more once that one is closed.
 *
 * Once the lock is held, nothing here throws: the holder continues without free descriptors or disk space.
 */

import fs from 'node:fs';
import { isMainThread, threadId } from 'node:worker_threads';
import { machineMs } from '../clock.ts';
import { periodicChecks } from '../periodic-checks.ts';
import {
  bootId,
  isSameProcess,
  type Liveness,
  livenessOf,
  type ProcessIdentity,
  readOrNull,
  thisProcess,
} from './process-identity.ts';
import { DirectoryInUseError, lacksHardLinks, systemCodeOf } from './storage-errors.ts';

const PREFIX = 'threadkeeper.lock.';
const TOUCH_EVERY_MS = 5_000;
const LOOK_EVERY_MS = 1_000;
const STALE_AFTER_MS = 20_000;
/** More than enough for processes that compete for the lock. */
const ATTEMPTS_MAX = 1_000;

/** What any thread needs to check that a lock is still in its place. */
export interface LockMark {
  readonly directory: string;
  readonly path: string;
  readonly content: string;
}

export interface DirectoryLock {
  readonly mark: LockMark;
  /** Idempotent. */
  release(): void;
}

export interface LockOptions {
  /** Another process took the lock while this one was suspended: this one must stop at once. */
  readonly onLost: () => void;
  /** The lock has been gone for a second, usually with its directory. */
  readonly onDeleted?: (() => void) | undefined;
  /** The wall clock in milliseconds, because it is compared with the modification times of files. */
  readonly now: () => number;
}

interface Holder extends ProcessIdentity {
  readonly released: boolean;
}

/** @throws DirectoryInUseError with the holder's pid; a system error when the directory cannot be written */
export function lockDirectory(directory: string, options: LockOptions): DirectoryLock {
  const me = thisProcess();
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const highest = highestNumber(directory);
    if (highest > 0) refuseIfHeld(directory, highest, options.now());
    const own = highest + 1;
    if (!createLock(directory, own, me, options)) continue;
    if (highestNumber(directory) > own) {
      fs.rmSync(pathOf(directory, own), { force: true });
      continue;
    }
    removeBelow(directory, own);
    return hold(directory, own, me, options);
  }
  throw new DirectoryInUseError(directory, 0, 'several processes that are starting at the same time');
}

/** Does not take the lock. @throws DirectoryInUseError with the holder's pid */
export function refuseIfInUse(directory: string, now: number): void {
  const highest = highestNumber(directory);
  if (highest > 0) refuseIfHeld(directory, highest, now);
}

/** False once the directory is deleted or emptied: a lock that was released stays in it. */
export function hasLockFile(directory: string): boolean {
  return fs.existsSync(directory) && highestNumber(directory) > 0;
}

/** False once the directory is deleted, emptied, replaced or taken over. True if it cannot be read at the moment. */
export function isInPlace({ path, content }: LockMark): boolean {
  try {
    return fs.readFileSync(path, 'utf8') === content;
  } catch (error) {
    return !['ENOENT', 'ENOTDIR'].includes(systemCodeOf(error));
  }
}

function refuseIfHeld(directory: string, number: number, now: number): void {
  const holder = readHolder(directory, number);
  if (holder === null || holder.released) return;
  const ofProcess = livenessOf(holder);
  const liveness = ofProcess === 'alive' ? livenessOfThread(holder, alivePathOf(directory, number)) : ofProcess;
  if (liveness === 'dead') return;
  if (liveness === 'alive') {
    const who = holder.pid === process.pid ? `this process (pid ${holder.pid})` : `process ${holder.pid}`;
    throw new DirectoryInUseError(directory, holder.pid, who);
  }
  if (silenceOf(holder, { directory, number, now }) > STALE_AFTER_MS) return;
  const who = `process ${holder.pid} on ${holder.host}, or was in the last ${STALE_AFTER_MS / 1000} s`;
  throw new DirectoryInUseError(directory, holder.pid, who);
}

/** For a holder whose process is alive. Without /proc, only that process can look at its descriptors. */
function livenessOfThread({ pid, start }: Holder, alivePath: string): Liveness {
  const [writer, descriptor] = readOrNull(alivePath)?.split(' ') ?? [];
  if (writer !== String(pid)) return 'alive';
  if (pid !== process.pid && start === '') return 'unknown';
  try {
    const open = pid === process.pid ? fs.fstatSync(Number(descriptor)) : fs.statSync(`/proc/${pid}/fd/${descriptor}`);
    const { dev, ino } = fs.statSync(alivePath);
    return open.dev === dev && open.ino === ino ? 'alive' : 'dead';
  } catch (error) {
    return ['EBADF', 'ENOENT'].includes(systemCodeOf(error)) ? 'dead' : 'unknown';
  }
}

/** Milliseconds since the holder has touched its lock. */
function silenceOf(
  { boot }: Holder,
  { directory, number, now }: { readonly directory: string; readonly number: number; readonly now: number },
): number {
  const elapsedMs = machineMs();
  const touchedMs = boot !== '' && boot === bootId() ? mtimeOf(alivePathOf(directory, number)) : null;
  // A file system that cannot keep such an early time has made it another one.
  if (touchedMs !== null && touchedMs <= elapsedMs) return elapsedMs - touchedMs;
  return now - (mtimeOf(pathOf(directory, number)) ?? 0);
}

function mtimeOf(path: string): number | null {
  return fs.statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? null;
}

/** If that fails, the wall clock counts, and the process stands for its thread. @returns the descriptors to close at the release */
function beginToShowLife(alivePath: string): number[] {
  const kept: number[] = [];
  try {
    if (!isMainThread) kept.push(fs.openSync(alivePath, 'w'));
    fs.writeFileSync(alivePath, isMainThread ? '' : `${process.pid} ${kept[0]}`);
  } catch {
    return kept;
  }
  showLife(alivePath);
  return kept;
}

function showLife(alivePath: string): void {
  const seconds = machineMs() / 1000;
  fs.utimes(alivePath, seconds, seconds, () => {});
}

function hold(directory: string, number: number, me: ProcessIdentity, options: LockOptions): DirectoryLock {
  const path = pathOf(directory, number);
  const alivePath = alivePathOf(directory, number);
  const descriptors = beginToShowLife(alivePath);
  const timer = setInterval(() => {
    if (isOvertaken(directory, number, me)) {
      clearInterval(timer);
      options.onLost();
      return;
    }
    const now = new Date(options.now());
    fs.utimes(path, now, now, () => {});
    showLife(alivePath);
  }, TOUCH_EVERY_MS);
  timer.unref();
  // A successor removes this lock too.
  const onGone = (): void => (isOvertaken(directory, number, me) ? options.onLost() : options.onDeleted?.());
  const stopWatching = options.onDeleted && watchDeletion(path, onGone);
  return {
    mark: { directory, path, content: heldBy(me) },
    release() {
      stopWatching?.();
      for (const descriptor of descriptors.splice(0)) fs.close(descriptor, () => {});
      clearInterval(timer);
      const holder = readHolder(directory, number);
      if (holder === null || !isSameProcess(holder, me)) return;
      try {
        // In place and with the same length, which works on a full disk too.
        fs.writeFileSync(path, `${JSON.stringify({ ...me, released: true } satisfies Holder)} `, { flag: 'r+' });
      } catch {
        // Then the next process will find that this one is dead.
      }
    },
  };
}

/** It takes two looks, so that a script can remove its directory right before it closes. */
function watchDeletion(path: string, onDeleted: () => void): () => void {
  let misses = 0;
  return periodicChecks.add(LOOK_EVERY_MS, () => {
    try {
      misses = mtimeOf(path) === null ? misses + 1 : 0;
    } catch {
      return;
    }
    if (misses === 2) onDeleted();
  });
}

/** Also true if another process has replaced the directory. False if the directory cannot be read at the moment. */
function isOvertaken(directory: string, number: number, me: ProcessIdentity): boolean {
  try {
    const holder = readHolder(directory, number);
    return highestNumber(directory) > number || (holder !== null && !isSameProcess(holder, me));
  } catch {
    return false;
  }
}

function heldBy(me: ProcessIdentity): string {
  return JSON.stringify({ ...me, released: false } satisfies Holder);
}

let temporaryCount = 0;

/** @returns false if the file already exists @throws DirectoryInUseError */
function createLock(directory: string, number: number, me: ProcessIdentity, { now }: LockOptions): boolean {
  const content = heldBy(me);
  try {
    if (!linkLock(directory, number, me, content)) writeLock(directory, number, content, now());
    return true;
  } catch (error) {
    if (systemCodeOf(error) === 'EEXIST') return false;
    throw error;
  }
}

function writeLock(directory: string, number: number, content: string, now: number): void {
  fs.writeFileSync(pathOf(directory, number), content, { flag: 'wx' });
  try {
    for (const other of fs.readdirSync(directory).map(numberOf)) {
      if (other > 0 && other < number) refuseIfHeld(directory, other, now);
    }
  } catch (error) {
    fs.rmSync(pathOf(directory, number), { force: true });
    throw error;
  }
}

/** Creates the lock file with its content in one step. @returns false if the file system has no hard links */
function linkLock(directory: string, number: number, me: ProcessIdentity, content: string): boolean {
  temporaryCount += 1;
  const temporary = `${directory}/${PREFIX}${me.pid}-${me.start}-${threadId}-${temporaryCount}.tmp`;
  fs.writeFileSync(temporary, content);
  try {
    fs.linkSync(temporary, pathOf(directory, number));
    return true;
  } catch (error) {
    if (lacksHardLinks(error)) return false;
    throw error;
  } finally {
    fs.rmSync(temporary, { force: true });
  }
}

function highestNumber(directory: string): number {
  let highest = 0;
  for (const name of fs.readdirSync(directory)) highest = Math.max(highest, numberOf(name));
  return highest;
}

function removeBelow(directory: string, number: number): void {
  for (const name of fs.readdirSync(directory)) {
    const found = numberOf(name);
    if (found === 0 || found >= number) continue;
    fs.rmSync(pathOf(directory, found), { force: true });
    fs.rmSync(alivePathOf(directory, found), { force: true });
  }
}

/** null if the file is missing or invalid: then nobody holds the lock. */
function readHolder(directory: string, number: number): Holder | null {
  try {
    return parseHolder(JSON.parse(fs.readFileSync(pathOf(directory, number), 'utf8')));
  } catch {
    return null;
  }
}

function parseHolder(value: unknown): Holder | null {
  if (typeof value !== 'object' || value === null || !('pid' in value)) return null;
  const text = (name: string): string => String(Reflect.get(value, name) ?? '');
  return {
    pid: Number(value.pid),
    start: text('start'),
    since: text('since'),
    boot: text('boot'),
    namespace: text('namespace'),
    host: text('host'),
    released: Reflect.get(value, 'released') === true,
  };
}

function numberOf(name: string): number {
  const match = /^threadkeeper\.lock\.(\d{1,15})$/.exec(name);
  return match === null ? 0 : Number(match[1]);
}

function pathOf(directory: string, number: number): string {
  return `${directory}/${PREFIX}${number}`;
}

function alivePathOf(directory: string, number: number): string {
  return `${directory}/threadkeeper.lock.alive.${number}`;
}
