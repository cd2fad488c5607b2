/** Checks the snapshots, txn logs and small files of one replica for `threadkeeper verify`. Changes nothing. */

import type { DataTree } from '../../../core/ensemble/tree/data-tree.ts';
import { SnapshotReader } from '../../../core/ensemble/tree/snapshot-reader.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import type { Zxid } from '../../../core/kit/zxid.ts';
import type { FileSystem } from '../../kit/files/file-system.ts';
import { listFiles } from './file-names.ts';
import { readLog } from './log-reader.ts';
import { recoverDirectory } from './recovery.ts';
import type { HistoryDirectories } from './replica-place.ts';
import { readSnapshot } from './snapshot-files.ts';

export interface Finding {
  /** A note needs no action: nothing is lost, or the loss was accepted. */
  readonly level: 'damage' | 'note';
  readonly path: string;
  readonly problem: string;
  readonly advice: string;
}

export interface VerifiedReplica {
  /** What it would start with; null if it would not start with its own files. */
  readonly state: { readonly tree: DataTree; readonly lastZxid: Zxid } | null;
  /** Their advice depends on the other replicas. */
  readonly damage: readonly Pick<Finding, 'path' | 'problem'>[];
  readonly notes: readonly Finding[];
}

/** The advice for a damaged snapshot or log of a replica that has a `state`. */
export const SPARE_FILE = 'remove it: the replica starts without it, but `history` may reach less far back';

/** @param isToRead  selects files to check besides those that a start reads. Default: all */
export function verifyReplica(
  files: FileSystem,
  place: HistoryDirectories,
  isToRead = (_path: string): boolean => true,
): VerifiedReplica {
  const damage: Pick<Finding, 'path' | 'problem'>[] = [];
  const notes: Finding[] = [];
  const check = <Result>(path: string, read: () => Result): Result | null => {
    try {
      return read();
    } catch (error) {
      const problem = messageOf(error);
      if (!damage.some((known) => known.problem === problem)) damage.push({ path, problem });
      return null;
    }
  };
  for (const file of listFiles(files, place.snapshots, 'snapshot').filter(({ path }) => isToRead(path))) {
    check(file.path, () => {
      const reader = new SnapshotReader('file', {});
      readSnapshot(files, file, (chunk) => reader.push(chunk));
      reader.finish(file.zxid);
    });
  }
  for (const { path } of listFiles(files, place.logs, 'log').filter((log) => isToRead(log.path))) {
    const { tornBytes = 0 } = check(path, () => readLog(files, path, () => undefined)) ?? {};
    const problem = `it ends with an unfinished write of ${tornBytes} bytes`;
    if (tornBytes > 0) notes.push({ level: 'note', path, problem, advice: 'the next start removes it' });
  }
  // Only a recovery notices missing files, and epochs that contradict the log.
  const state = check(place.snapshots, () => recoverDirectory(withoutWrites(files), place));
  if (state !== null && state.report.mismatch !== null) {
    damage.push({ path: place.snapshots, problem: 'the tree differs from the digests in the log' });
  }
  return { state, damage, notes };
}

const NO_FILE = -1;

/** Pretends to write. */
function withoutWrites(files: FileSystem): FileSystem {
  const nothing = (): void => undefined;
  return {
    ...files,
    open: (path, mode) => (mode === 'create' ? NO_FILE : files.open(path, 'read')),
    close: (fd) => (fd === NO_FILE ? undefined : files.close(fd)),
    write: (_fd, _source, _offset, length) => length,
    truncate: nothing,
    datasyncSync: nothing,
    syncDirectorySync: nothing,
    rename: nothing,
    remove: nothing,
    makeDirectory: nothing,
    makeUnsyncedDirectory: nothing,
  };
}
