/**
 * Recovers a replica's tree from its directory: loads the newest usable snapshot, then applies every log record after
 * it.
 *
 * An unfinished last write is removed from the log. Damaged or missing records that were acknowledged are an error
 * (`isDamage`), because a replica that has forgotten acknowledged writes must not vote. We are stricter than ZooKeeper:
 * the zxids must have no gap, so we notice a missing log file.
 */

import type { DigestMismatch } from '../../../core/ensemble/server/digest-check.ts';
import { DataTree } from '../../../core/ensemble/tree/data-tree.ts';
import type { DigestMark } from '../../../core/ensemble/tree/snapshot-format.ts';
import { SnapshotReader } from '../../../core/ensemble/tree/snapshot-reader.ts';
import { type TreeOptions, TreeState } from '../../../core/ensemble/tree/tree-state.ts';
import { type Epoch, formatZxid, ZXID_ZERO, type Zxid } from '../../../core/kit/zxid.ts';
import type { FileSystem } from '../../kit/files/file-system.ts';
import { SnapshotUnusableError } from '../../kit/files/storage-errors.ts';
import { recoverEpochs } from './epoch-files.ts';
import { listFiles, logsAfter, type NamedFile } from './file-names.ts';
import { finishInstall, removeTemporaries } from './history-cleanup.ts';
import { readLog } from './log-reader.ts';
import { type LoggedEntry, Replay } from './replay.ts';
import { directoriesOf, type HistoryDirectories } from './replica-place.ts';
import { isSnapshotDamage, looksComplete, readSnapshot } from './snapshot-files.ts';
import { checkStopMark } from './stop-mark.ts';

export interface RecoveredState {
  /** With the whole log applied, committed or not. Synchronising with the leader removes what was not. */
  readonly tree: DataTree;
  readonly acceptedEpoch: Epoch;
  readonly currentEpoch: Epoch;
  /** The last txn of the log, or of the snapshot if no record follows it. */
  readonly lastZxid: Zxid;
  /** The last entries of the log in ascending order, at most 500. */
  readonly recent: readonly LoggedEntry[];
  readonly report: RecoveryReport;
}

export interface RecoveryReport {
  /** The name of the loaded snapshot; null if no snapshot was found. */
  readonly snapshot: string | null;
  /** Newer snapshots that are incomplete or damaged. */
  readonly skippedSnapshots: readonly string[];
  /** Names of the log files read. */
  readonly logs: readonly string[];
  readonly replayedCount: number;
  /** Bytes of an unfinished write that were removed from the last log file. */
  readonly tornBytes: number;
  /** Set if the digests in the log or the snapshot differ from those of the tree. */
  readonly mismatch: DigestMismatch | null;
}

interface RecoveryOptions {
  readonly tree?: TreeOptions;
  /** Accept logs without any snapshot as a complete history. Default false. */
  readonly trustEmpty?: boolean;
}

/**
 * @param place  the version-2 directories, which must exist
 * @throws LogCorruptionError, SnapshotUnusableError, EpochFileError (damage), ForeignFileError, or a system error
 */
export function recoverDirectory(
  fileSystem: FileSystem,
  place: HistoryDirectories,
  { tree = {}, trustEmpty = false }: RecoveryOptions = {},
): RecoveredState {
  const { snapshots: directory } = place;
  finishInstall(fileSystem, place);
  for (const each of directoriesOf(place)) removeTemporaries(fileSystem, each);
  const snapshots = listFiles(fileSystem, directory, 'snapshot');
  const allLogs = listFiles(fileSystem, place.logs, 'log');
  const loaded = loadNewest({ fileSystem, directory, tree }, snapshots);
  const base = loaded.file?.zxid ?? ZXID_ZERO;
  const logs = logsAfter(allLogs, base);
  const replay = new Replay({ tree: loaded.tree, base, mark: loaded.mark });
  let tornBytes = 0;
  for (const log of logs) {
    const { end, tornBytes: torn } = readLog(fileSystem, log.path, (entry, zxid, entryEnd) => {
      replay.take(log.path, entry, zxid, entryEnd);
    });
    if (log === logs[logs.length - 1]) {
      checkStopMark(fileSystem, place, { path: log.path, offset: end, zxid: replay.lastZxid });
      finishLastLog(fileSystem, log, end);
      tornBytes = torn;
    }
  }
  replay.finish();
  // A snapshot without a digest mark does not say from which txn on it is consistent, so the replayed changes cannot be
  // offered to clients that follow the history. A snapshot at zxid 0 is always consistent, because nothing could change
  // while it was written.
  if (base !== ZXID_ZERO && loaded.mark === null) loaded.tree.history.startAfter(replay.lastZxid);
  if (loaded.file === null && replay.count > 0 && !trustEmpty) {
    throw new SnapshotUnusableError(directory, 'there are txn logs, but no snapshot to start from');
  }
  if (replay.lastZxid < loaded.reachedZxid) {
    const lost = `the log ends at ${formatZxid(replay.lastZxid)}, but had reached ${formatZxid(loaded.reachedZxid)}`;
    throw new SnapshotUnusableError(directory, `newer snapshots cannot be loaded, and ${lost}`);
  }
  if (logs.length > 0) fileSystem.syncDirectorySync(place.logs);
  else checkStopMark(fileSystem, place, { path: place.logs, offset: 0, zxid: replay.lastZxid });
  const epochs = recoverEpochs(fileSystem, directory, replay.lastZxid);
  return {
    tree: loaded.tree,
    acceptedEpoch: epochs.accepted,
    currentEpoch: epochs.current,
    lastZxid: replay.lastZxid,
    recent: replay.recent,
    report: {
      snapshot: loaded.file?.name ?? null,
      skippedSnapshots: loaded.skipped,
      logs: logs.map((log) => log.name),
      replayedCount: replay.count,
      tornBytes,
      mismatch: replay.mismatch,
    },
  };
}

interface LoadedSnapshot {
  readonly tree: DataTree;
  readonly file: NamedFile | null;
  readonly mark: DigestMark | null;
  readonly skipped: readonly string[];
  /** The history reached at least this zxid: the highest one in a snapshot's name, even if that cannot be loaded. */
  readonly reachedZxid: Zxid;
}

interface SnapshotLoadOptions {
  readonly fileSystem: FileSystem;
  readonly directory: string;
  readonly tree: TreeOptions;
}

function loadNewest(place: SnapshotLoadOptions, snapshots: readonly NamedFile[]): LoadedSnapshot {
  const { fileSystem, directory } = place;
  const skipped: string[] = [];
  const reachedZxid = snapshots[snapshots.length - 1]?.zxid ?? ZXID_ZERO;
  let lastError: unknown;
  for (let index = snapshots.length - 1; index >= 0; index--) {
    const file = snapshots[index];
    if (file === undefined) break;
    try {
      const loaded = looksComplete(fileSystem, file) ? loadSnapshot(place, file) : null;
      if (loaded !== null) return { ...loaded, file, skipped, reachedZxid };
    } catch (error) {
      if (!isSnapshotDamage(error)) throw error;
      lastError = error;
    }
    skipped.push(file.name);
  }
  if (snapshots.length > 0) {
    throw new SnapshotUnusableError(directory, `none of ${skipped.join(', ')} can be loaded`, { cause: lastError });
  }
  return { tree: new DataTree(new TreeState(place.tree)), file: null, mark: null, skipped, reachedZxid };
}

function loadSnapshot(
  { fileSystem, tree }: SnapshotLoadOptions,
  file: NamedFile,
): { readonly tree: DataTree; readonly mark: DigestMark | null } {
  const reader = new SnapshotReader('file', tree);
  readSnapshot(fileSystem, file, (chunk) => reader.push(chunk));
  return { tree: reader.finish(file.zxid), mark: reader.digestMark };
}

/**
 * Removes an unfinished write, and syncs the rest: after a killed process, some records may still only be in the
 * system's cache, and this replica is about to claim that it has them.
 */
function finishLastLog(fileSystem: FileSystem, log: NamedFile, end: number): void {
  if (end === 0) {
    fileSystem.remove(log.path);
    return;
  }
  const fd = fileSystem.open(log.path, 'update');
  try {
    if (fileSystem.size(fd) > end) fileSystem.truncate(fd, end);
    fileSystem.datasyncSync(fd);
  } finally {
    fileSystem.close(fd);
  }
}
