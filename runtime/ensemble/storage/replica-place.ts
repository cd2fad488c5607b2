/**
 * The directories of one replica: one for snapshots, epochs and myid, and one for txn logs, which may be the same
 * (ZooKeeper's dataDir and dataLogDir). Each contains a directory `version-2`.
 */

import type { LockMark } from '../../kit/files/directory-lock.ts';

export const VERSION_DIRECTORY = 'version-2';

export interface ReplicaDirectories {
  /** Contains myid, version-2, and the `resync` marker (quarantine.ts). */
  readonly replicaPath: string;
  /** Contains version-2 with the logs. May be the same as `replicaPath`. */
  readonly logPath: string;
  /** The locked directories whose deletion stops the runtime. See `guardRoots`. */
  readonly guardedRoots?: readonly LockMark[];
}

/** The version-2 directories of the snapshots and the logs, which may be the same. */
export interface HistoryDirectories {
  readonly snapshots: string;
  readonly logs: string;
}

export function historyOf({ replicaPath, logPath }: ReplicaDirectories): HistoryDirectories {
  return { snapshots: `${replicaPath}/${VERSION_DIRECTORY}`, logs: `${logPath}/${VERSION_DIRECTORY}` };
}

/** Without duplicates. */
export function directoriesOf({ snapshots, logs }: HistoryDirectories): readonly string[] {
  return snapshots === logs ? [snapshots] : [snapshots, logs];
}
