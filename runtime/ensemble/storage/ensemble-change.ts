/**
 * Keeps acknowledged writes safe when an ensemble starts with other replicas than before: more, fewer, or one whose
 * directory is gone.
 *
 * An election picks the replica with the longest history in a majority. That is safe only if every majority has a
 * replica with all acknowledged writes. Four empty replicas beside three full ones are a majority without any history,
 * and they even start first. So a replica that was not part of the last ensemble has no vote until it is up to date (by
 * the mark of quarantine.ts). The same goes for replicas that are left out now, because they may return later. A change
 * that would still be unsafe is refused, and the error names a safe step.
 */

import { quorumSize } from '../../../core/ensemble/zab/quorum.ts';
import type { PeerId } from '../../../core/kit/ids.ts';
import { nodeFileSystem } from '../../kit/files/file-system.ts';
import { DataDirectoryError } from '../../kit/files/storage-errors.ts';
import { listFiles } from './file-names.ts';
import { needsResync, withholdVote } from './quarantine.ts';
import { historyOf, type ReplicaDirectories } from './replica-place.ts';

export interface EnsembleChange {
  readonly path: string;
  /** The replicas that have a directory. */
  readonly onDisk: readonly PeerId[];
  /** The replicas that are about to start. */
  readonly wanted: readonly PeerId[];
  readonly placeOf: (peer: PeerId) => ReplicaDirectories;
}

/** Changes nothing. @throws DataDirectoryError if acknowledged writes could be lost */
export function checkEnsembleChange(change: EnsembleChange): void {
  const { path, wanted } = change;
  const { known, withoutVote } = rolesIn(change);
  if (withoutVote.length === 0) return;
  const holds = `it holds the history of replica${known.length === 1 ? '' : 's'} ${known.join(', ')}`;
  const quorum = quorumSize(wanted.length);
  const staying = known.filter((peer) => wanted.includes(peer));
  if (staying.length < quorum) {
    const advice =
      staying.length < 2
        ? 'first copy its version-2 to the directory of each replica'
        : `first start at most ${2 * staying.length - 1} replicas`;
    throw new DataDirectoryError(path, `${holds}, which is not a majority of ${wanted.length} replicas: ${advice}`);
  }
  // Every quorum that elects must share a replica with every quorum that acknowledged.
  const acknowledging = quorumSize(known.length);
  if (quorum + acknowledging <= known.length) {
    const least = 2 * (known.length - acknowledging);
    const problem = `${wanted.length} of them may lack acknowledged writes`;
    throw new DataDirectoryError(path, `${holds}, and ${problem}: first start at least ${least} replicas`);
  }
}

/** Call it with the directory locked, before anything else is created in it. */
export function prepareEnsembleChange(change: EnsembleChange): void {
  for (const peer of rolesIn(change).withoutVote) {
    withholdVote({ ...change.placeOf(peer), fileSystem: nodeFileSystem });
  }
}

/** `known`: replicas with a history and a vote. `withoutVote`: replicas that must not vote in the changed ensemble. */
function rolesIn({ onDisk, wanted, placeOf }: EnsembleChange) {
  const known = onDisk.filter((peer) => {
    const { snapshots, logs } = historyOf(placeOf(peer));
    const files = [...listFiles(nodeFileSystem, snapshots, 'snapshot'), ...listFiles(nodeFileSystem, logs, 'log')];
    return files.length > 0 && !needsResync({ ...placeOf(peer), fileSystem: nodeFileSystem });
  });
  // An empty version-2 does not count as new: a crash during the first start leaves it, and its replica has
  // acknowledged nothing, so it may vote.
  const newcomers = wanted.filter((peer) => !nodeFileSystem.exists(historyOf(placeOf(peer)).snapshots));
  const leavers = known.filter((peer) => !wanted.includes(peer));
  return { known, withoutVote: known.length === 0 ? [] : [...newcomers, ...leavers] };
}
