/**
 * Handles a replica with a damaged history: moves its files aside, and takes its vote away until the others have
 * brought it up to date.
 *
 * Why an empty replica must not vote: A and B acknowledge txn x, which commits it, while C is slow. A loses its log. If
 * A could still vote, A and C would be a quorum that has never seen x, and x would be lost although B is healthy.
 * Keeping A's `acceptedEpoch` does not prevent this: it stops A from following an old leader, not from electing C.
 * Keeping its `currentEpoch` would be worse: elections compare epochs before zxids, so the empty A could win.
 *
 * So a file `resync` beside version-2 marks the loss. It is durable before any file is moved. While it exists:
 * - The replica neither requests nor casts votes, and counts in no quorum. It follows like an observer.
 * - Only a quorum of the others can elect a leader. It shares a replica with every quorum that ever committed anything,
 *   and that replica has all of it, unless a second one is damaged. So the new leader has every committed txn.
 * - Once the replica has that leader's state, up to its UPTODATE message, it has every committed txn too, and may vote
 *   again (`clearResync`).
 *
 * If one of three replicas is damaged, the other two are a quorum. If two are, the quorum is lost, which is right: nobody
 * can know what was committed. Then, and for a single server, the operator has to restore a backup.
 *
 * The mark contains `acceptedEpoch`, because the replica must keep its promises. `currentEpoch` starts again from the
 * log.
 */

import type { Epoch } from '../../../core/kit/zxid.ts';
import { type FileSystem, replaceFile } from '../../kit/files/file-system.ts';
import { EpochFileError, StorageWriteError } from '../../kit/files/storage-errors.ts';
import { readEpoch, saveEpoch } from './epoch-files.ts';
import type { ReplicaDirectories } from './replica-place.ts';

const MARK = 'resync';

export interface ReplicaFiles extends ReplicaDirectories {
  readonly fileSystem: FileSystem;
}

/**
 * Renames version-2 to version-2.damaged-<n> and creates an empty one; also for separate logs. Can be repeated after a
 * crash at any point.
 * @returns the new path of the damaged files
 * @throws StorageWriteError
 */
export function quarantine(files: ReplicaFiles): string {
  const { fileSystem, replicaPath, logPath } = files;
  const directory = `${replicaPath}/version-2`;
  try {
    const accepted = acceptedEpochOf(fileSystem, replicaPath);
    replaceFile(fileSystem, `${replicaPath}/${MARK}`, Buffer.from(String(accepted), 'latin1'));
    const aside = moveAside(fileSystem, directory);
    if (logPath !== replicaPath) moveAside(fileSystem, `${logPath}/version-2`);
    prepareResync(files);
    return aside;
  } catch (cause) {
    throw new StorageWriteError(directory, 'moving aside the damaged', cause);
  }
}

/** Whether the replica has no vote because it may lack acknowledged writes. */
export function needsResync({ fileSystem, replicaPath }: ReplicaFiles): boolean {
  return fileSystem.exists(`${replicaPath}/${MARK}`);
}

/** For a replica that is not damaged, but may lack acknowledged writes. Durable on return. */
export function withholdVote(files: ReplicaFiles): void {
  if (needsResync(files)) return;
  const { fileSystem, replicaPath } = files;
  fileSystem.makeDirectory(replicaPath);
  replaceFile(
    fileSystem,
    `${replicaPath}/${MARK}`,
    Buffer.from(String(acceptedEpochOf(fileSystem, replicaPath)), 'latin1'),
  );
}

/** Completes a quarantine that a crash has interrupted. Does nothing if the directory has its epoch. */
export function prepareResync({ fileSystem, replicaPath, logPath }: ReplicaFiles): void {
  const directory = `${replicaPath}/version-2`;
  for (const path of new Set([replicaPath, logPath])) fileSystem.makeDirectory(`${path}/version-2`);
  if (readEpoch(fileSystem, directory, 'acceptedEpoch') !== null) return;
  const accepted = readEpoch(fileSystem, replicaPath, MARK);
  if (accepted !== null && accepted > 0) saveEpoch(fileSystem, directory, 'acceptedEpoch', accepted);
}

/** Call it once the replica has every committed txn. Durable on return. @throws StorageWriteError */
export function clearResync({ fileSystem, replicaPath }: ReplicaFiles): void {
  try {
    fileSystem.remove(`${replicaPath}/${MARK}`);
    fileSystem.syncDirectorySync(replicaPath);
  } catch (cause) {
    throw new StorageWriteError(`${replicaPath}/${MARK}`, 'removing', cause);
  }
}

/**
 * The highest epoch that the replica has promised, if it can be read. If not, that is safe, because the replica does
 * not vote.
 */
function acceptedEpochOf(fileSystem: FileSystem, replicaPath: string): number {
  const readable = (directory: string, name: string): Epoch | 0 => {
    try {
      return readEpoch(fileSystem, directory, name) ?? 0;
    } catch (error) {
      if (error instanceof EpochFileError) return 0;
      throw error;
    }
  };
  return Math.max(readable(replicaPath, MARK), readable(`${replicaPath}/version-2`, 'acceptedEpoch'));
}

function moveAside(fileSystem: FileSystem, directory: string): string {
  const aside = freeName(fileSystem, `${directory}.damaged-`);
  fileSystem.rename(directory, aside);
  return aside;
}

function freeName(fileSystem: FileSystem, prefix: string): string {
  let number = 1;
  while (fileSystem.exists(prefix + number)) number += 1;
  return prefix + number;
}
