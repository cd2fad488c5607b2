/**
 * The interface of a replica's storage, on disk (file-storage.ts) or in memory (memory-storage.ts). There is one call
 * per effect of the consensus core, and the host makes them in the order of the effects. Bytes are copied before a call
 * returns.
 */

import type { TxnBatch } from '../../../core/ensemble/jute/txn-batch.ts';
import type { Epoch, Zxid } from '../../../core/kit/zxid.ts';
import type { LogFencedError, StorageWriteError, TruncateImpossibleError } from '../../kit/files/storage-errors.ts';
import type { RecoveredState } from './recovery.ts';
import type { SnapshotSink } from './snapshot-files.ts';

export type { RecoveredState, RecoveryReport } from './recovery.ts';
export type { SnapshotSink } from './snapshot-files.ts';

export interface StorageListener {
  /** Every entry up to `zxid` is on disk. Never called during `flush`. */
  onDurable(zxid: Zxid): void;
  /**
   * The log cannot be written, and nothing appended since the last `onDurable` is acknowledged until it can. Refuse new
   * writes, keep serving reads, and call `retryFenced` from time to time. May be called during `flush`.
   */
  onFenced(error: LogFencedError): void;
}

export interface ReplicaStorage {
  /**
   * False for a replica that may lack acknowledged writes: its log was damaged, or it was in the memory of a dead
   * thread. It must not vote or count in a quorum until `completeResync`. See quarantine.ts.
   */
  readonly mayVote: boolean;
  /** Why nothing is acknowledged at the moment, or null. */
  readonly fenced: LogFencedError | null;

  /**
   * Reads the history back: at the start, and again after a truncation that removed txns which the tree had applied.
   * Blocks the thread. Nothing may be in flight.
   * @throws errors of damage (`isDamage`), ForeignFileError, system errors
   */
  recover(): RecoveredState;

  /**
   * Appends txns to the log. @throws LogFencedError when too much is waiting for the disk: the replica must then leave
   * the ensemble
   */
  append(batch: TxnBatch): void;
  /** Starts to write and sync what was appended, behind any sync in flight. Call it once per turn. */
  flush(): void;
  /** Tries again after a full disk. Does nothing if the log is not fenced, or cannot recover. */
  retryFenced(): void;

  /** Durable on return. @throws StorageWriteError; the old epoch is then still valid, and the replica must stop */
  saveAcceptedEpoch(epoch: Epoch): void;
  saveCurrentEpoch(epoch: Epoch): void;

  /**
   * Removes every txn after `zxid` from the log, and snapshots that may contain them. Entries appended before are
   * written first; while the log is fenced, this waits. Calls back when it is durable. After a TruncateImpossibleError
   * nothing has changed, and the leader must send a snapshot. After a StorageWriteError the replica must stop.
   */
  truncate(zxid: Zxid, onDone: (error: TruncateImpossibleError | StorageWriteError | null) => void): void;

  /**
   * Starts a snapshot as of `zxid`, while the tree may change, and a new log file. Write the snapshot in slices, then
   * `commit` it; old files are purged after that. There is one at a time: another snapshot, a truncation, an
   * installation or `close` aborts it, and its next call reports an error (ECANCELED).
   */
  beginSnapshot(zxid: Zxid): SnapshotSink;
  /**
   * Starts to replace the whole history, including the log, with a snapshot from the leader. Nothing changes before
   * `commit`, which drops the old history and any entries in flight. If `commit` reports an error, the replica must be
   * restarted, and recovers either the old or the new history.
   */
  beginInstall(zxid: Zxid): SnapshotSink;

  /** Removes files that recovery no longer needs (`autopurgeSnapRetainCount`). */
  purge(): void;

  /** The replica has every committed txn again, and may vote. Durable on return. */
  completeResync(): void;

  /** Waits for the sync in flight. Entries that were never flushed are lost, as in a crash. */
  close(): Promise<void>;
}
