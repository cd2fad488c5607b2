/**
 * The errors of a replica's disk. They reach the user, so each names the file and the cause, and has a stable `code`.
 */

import { join } from 'node:path';
import { isError } from '../../../core/kit/errors.ts';

export class StorageError extends Error {
  static readonly code: string = 'STORAGE';
  readonly code: string;
  /** The file or directory. */
  readonly path: string;

  constructor(message: string, path: string, options?: ErrorOptions) {
    super(message, options);
    this.name = new.target.name;
    this.code = new.target.code;
    this.path = path;
  }
}

/** Acknowledged log records are damaged or missing. The replica must not continue from this log: see quarantine.ts. */
export class LogCorruptionError extends StorageError {
  static override readonly code = 'LOG_CORRUPT';
  readonly offset: number;
  readonly reason: string;

  constructor(path: string, offset: number, reason: string) {
    super(`txn log ${path} is damaged at byte ${offset}: ${reason}`, path);
    this.offset = offset;
    this.reason = reason;
  }
}

/** The directory has a history, but no snapshot that can be loaded. Also damage: see quarantine.ts. */
export class SnapshotUnusableError extends StorageError {
  static override readonly code = 'SNAPSHOT_UNUSABLE';
  constructor(path: string, reason: string, options?: ErrorOptions) {
    super(`no usable snapshot in ${path}: ${reason}`, path, options);
  }
}

/** The epoch files are invalid, or contradict each other or the log. Also damage: see quarantine.ts. */
export class EpochFileError extends StorageError {
  static override readonly code = 'EPOCH_FILE';
  constructor(path: string, reason: string, options?: ErrorOptions) {
    super(`epoch file ${path}: ${reason}`, path, options);
  }
}

/**
 * The log cannot be written, because of a full disk or an I/O error. Nothing is acknowledged until it can be written
 * again.
 */
export class LogFencedError extends StorageError {
  static override readonly code = 'LOG_FENCED';
  /** The system's error code: ENOSPC, EDQUOT, EIO … */
  readonly systemCode: string;
  /** True for a full disk. After any other error, only a restart can find out what is on the disk. */
  readonly retryable: boolean;

  constructor(path: string, cause: unknown) {
    const systemCode = systemCodeOf(cause);
    super(`txn log ${path} cannot be written (${systemCode}): only reads are served`, path, { cause });
    this.systemCode = systemCode;
    this.retryable = systemCode === 'ENOSPC' || systemCode === 'EDQUOT';
  }
}

/** A snapshot, an epoch or a truncation could not be written. The previous state is intact. */
export class StorageWriteError extends StorageError {
  static override readonly code = 'STORAGE_WRITE';
  readonly systemCode: string;

  constructor(path: string, what: string, cause: unknown) {
    const systemCode = systemCodeOf(cause);
    super(`${what} ${path} failed (${systemCode})`, path, { cause });
    this.systemCode = systemCode;
  }
}

/** The log cannot be truncated to that zxid because no snapshot is old enough. The leader has to send a snapshot. */
export class TruncateImpossibleError extends StorageError {
  static override readonly code = 'TRUNCATE_IMPOSSIBLE';
}

/** Another process, or this one, already uses the data directory. */
export class DirectoryInUseError extends StorageError {
  static override readonly code = 'DATA_DIR_IN_USE';
  readonly pid: number;

  constructor(path: string, pid: number, holder: string) {
    super(`data directory ${path} is in use by ${holder}`, path);
    this.pid = pid;
  }
}

/** The data directory cannot be used: it is not writable, not a directory, or another server's, for example. */
export class DataDirectoryError extends StorageError {
  static override readonly code = 'DATA_DIR';
  constructor(path: string, reason: string, options?: ErrorOptions) {
    super(`data directory ${path}: ${reason}`, path, options);
  }
}

/** A file has one of our names, but not our content. */
export class ForeignFileError extends StorageError {
  static override readonly code = 'FOREIGN_FILE';
  constructor(path: string, reason: string) {
    super(`${path} is foreign or damaged: ${reason}; nothing was changed`, path);
  }
}

/** So many replicas have lost acknowledged writes that it is impossible to know what was committed. */
export class HistoryLostError extends StorageError {
  static override readonly code = 'HISTORY_LOST';
  /** @param lost  the replicas with their directories */
  constructor(lost: readonly { readonly id: number; readonly path: string }[], replicaCount: number) {
    const ids = lost.map(({ id }) => id).join(', ');
    const paths = lost.map(({ path }) => path);
    const problem = `replicas ${ids} of ${replicaCount} lost acknowledged writes, and no majority has them all`;
    super(`${problem}: restore ${paths.join(', ')} from a backup`, paths[0] ?? '');
  }
}

/** What to add to the message of a failed start. Empty unless the disk is full. */
export function fullDiskFix(dataDir: string, cause: unknown): string {
  if (!['ENOSPC', 'EDQUOT'].includes(systemCodeOf(cause))) return '';
  return `. The disk is full: free some space, or stop the processes that use this directory and delete ${join(dataDir, 'stores')}, which is rebuilt`;
}

/** Whether a call of `link` has failed because the file system has no hard links. Windows reports that as EISDIR. */
export function lacksHardLinks(cause: unknown): boolean {
  return ['EPERM', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS', 'EISDIR'].includes(systemCodeOf(cause));
}

/** The error code of the operating system (ENOSPC …), or `UNKNOWN`. */
export function systemCodeOf(cause: unknown): string {
  if (cause instanceof StorageWriteError) return cause.systemCode;
  if (typeof cause === 'object' && cause !== null && 'code' in cause && typeof cause.code === 'string') {
    return cause.code;
  }
  return 'UNKNOWN';
}

const CODES: ReadonlySet<unknown> = new Set(
  [
    LogCorruptionError,
    SnapshotUnusableError,
    EpochFileError,
    LogFencedError,
    StorageWriteError,
    TruncateImpossibleError,
    DirectoryInUseError,
    DataDirectoryError,
    ForeignFileError,
    HistoryLostError,
  ].map(({ code }) => code),
);

/** Whether this is one of the errors above. Also works for errors from other threads, which have lost their class. */
export function isStorageError(error: unknown): error is Error {
  return isError(error) && 'code' in error && CODES.has(error.code);
}

/** Whether the error means that acknowledged writes can no longer be read from the disk. */
export function isDamage(error: unknown): boolean {
  return (
    error instanceof LogCorruptionError || error instanceof SnapshotUnusableError || error instanceof EpochFileError
  );
}
