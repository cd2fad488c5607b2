/**
 * Removes files of a replica's history: old ones (`purge`), uncommitted txns at the leader's request
 * (`truncateHistory`), and everything when a snapshot from the leader replaces it (`finishInstall`). A crash between
 * any two steps leaves a history that can be recovered.
 */

import { formatZxid, type Zxid } from '../../../core/kit/zxid.ts';
import type { FileSystem } from '../../kit/files/file-system.ts';
import { TruncateImpossibleError } from '../../kit/files/storage-errors.ts';
import { type Compression, fileName, LOG_TEMPORARY, listFiles, logsAfter, type NamedFile } from './file-names.ts';
import { readLog } from './log-reader.ts';
import { directoriesOf, type HistoryDirectories } from './replica-place.ts';
import { looksComplete } from './snapshot-files.ts';

const INSTALL = /^install\.([0-9a-f]{1,16})(?:\.(?:gz|snappy))?$/;
const SNAPSHOT_TEMPORARY = /^(snapshot|install)\.[0-9a-f]+(\.gz|\.snappy)?\.tmp$/;

export interface PurgeOptions {
  /** Snapshots to keep, at least 1. */
  readonly keep: number;
  /** Whether recovery can certainly load this file, which looks complete. Others do not count. */
  readonly isSound: (file: NamedFile) => boolean;
}

/**
 * Keeps the newest `keep` sound snapshots, and every log that recovery needs after the oldest of them. Removes nothing
 * while there are fewer. @returns the paths of the removed files
 */
export function purge(fileSystem: FileSystem, place: HistoryDirectories, { keep, isSound }: PurgeOptions): string[] {
  const snapshots = listFiles(fileSystem, place.snapshots, 'snapshot');
  const sound = snapshots.filter((file) => looksComplete(fileSystem, file) && isSound(file));
  const oldest = sound[sound.length - keep];
  if (oldest === undefined) return [];
  const logs = listFiles(fileSystem, place.logs, 'log');
  const needed = new Set(logsAfter(logs, oldest.zxid));
  const removed = [...snapshots.filter((file) => file.zxid < oldest.zxid), ...logs.filter((file) => !needed.has(file))];
  for (const file of removed) fileSystem.remove(file.path);
  return removed.map((file) => file.path);
}

/**
 * Removes all txns after `zxid`, for a leader's TRUNC. The newest files go first, so a crash in between leaves a
 * history that is only longer than requested, and the leader will ask again. Nothing may be in flight. Durable on
 * return.
 * @throws TruncateImpossibleError, with nothing changed, when every snapshot is newer than `zxid` and may hold txns to
 *   remove; LogCorruptionError; a system error
 */
export function truncateHistory(fileSystem: FileSystem, place: HistoryDirectories, zxid: Zxid): void {
  const snapshots = listFiles(fileSystem, place.snapshots, 'snapshot');
  const logs = listFiles(fileSystem, place.logs, 'log');
  const newer = snapshots.filter((file) => file.zxid > zxid);
  const base = snapshots.findLast((file) => file.zxid <= zxid && looksComplete(fileSystem, file));
  if (newer.length > 0 && base === undefined) {
    const reason = `no snapshot in ${place.snapshots} is as old as ${formatZxid(zxid)}`;
    throw new TruncateImpossibleError(reason, place.snapshots);
  }
  for (const file of newer.reverse()) fileSystem.remove(file.path);
  for (const log of logs.reverse()) {
    if (log.zxid > zxid) {
      fileSystem.remove(log.path);
      continue;
    }
    truncateLog(fileSystem, log.path, zxid);
    break;
  }
  for (const directory of directoriesOf(place)) fileSystem.syncDirectorySync(directory);
}

function truncateLog(fileSystem: FileSystem, path: string, zxid: Zxid): void {
  let newEnd = -1;
  const { end, lastZxid } = readLog(fileSystem, path, (_entry, entryZxid, entryEnd) => {
    if (entryZxid <= zxid) newEnd = entryEnd;
  });
  if (lastZxid === null || lastZxid <= zxid || newEnd < 0 || newEnd === end) return;
  const fd = fileSystem.open(path, 'update');
  try {
    fileSystem.truncate(fd, newEnd);
    fileSystem.datasyncSync(fd);
  } finally {
    fileSystem.close(fd);
  }
}

/** The name of a received snapshot that is about to replace the history. */
export function installName(zxid: Zxid, compression: Compression): string {
  return fileName('snapshot', zxid, compression).replace('snapshot', 'install');
}

/**
 * Replaces the whole history by the snapshot in an `install.<hex>` file, if there is one. Safe against a crash between
 * any two steps:
 * 1. The received snapshot is durable as `install.<hex>`. From here on it will be installed; before, nothing has
 *    changed.
 * 2. The old logs and snapshots are removed. They may hold uncommitted txns with higher zxids.
 * 3. `install.<hex>` becomes `snapshot.<hex>`.
 * @returns the name of the installed snapshot
 */
export function finishInstall(fileSystem: FileSystem, place: HistoryDirectories): string | null {
  const directory = place.snapshots;
  const name = fileSystem.list(directory).find((candidate) => INSTALL.test(candidate));
  if (name === undefined) return null;
  const old = [...listFiles(fileSystem, place.logs, 'log'), ...listFiles(fileSystem, directory, 'snapshot')];
  for (const file of old) fileSystem.remove(file.path);
  for (const emptied of directoriesOf(place)) fileSystem.syncDirectorySync(emptied);
  const target = name.replace('install', 'snapshot');
  fileSystem.rename(`${directory}/${name}`, `${directory}/${target}`);
  fileSystem.syncDirectorySync(directory);
  return target;
}

/** Removes the files of interrupted writes. */
export function removeTemporaries(fileSystem: FileSystem, directory: string): void {
  for (const name of fileSystem.list(directory)) {
    if (SNAPSHOT_TEMPORARY.test(name) || name === LOG_TEMPORARY) fileSystem.remove(`${directory}/${name}`);
  }
}
