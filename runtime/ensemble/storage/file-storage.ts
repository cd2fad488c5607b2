/**
 * A replica's storage on disk, in ZooKeeper's own formats: an Apache ZooKeeper can start from these files, and we from
 * Apache's. It owns the files in the replica's `version-2` directories.
 *
 * A replica opens it with `openReplicaFiles`, which also recovers the tree and deals with damaged files.
 */

import { basename } from 'node:path';
import type { TxnBatch } from '../../../core/ensemble/jute/txn-batch.ts';
import { describeMismatch } from '../../../core/ensemble/server/digest-check.ts';
import { DataTree } from '../../../core/ensemble/tree/data-tree.ts';
import { SnapshotWriter } from '../../../core/ensemble/tree/snapshot-writer.ts';
import type { TreeOptions } from '../../../core/ensemble/tree/tree-state.ts';
import { isError } from '../../../core/kit/errors.ts';
import { EPOCH_ZERO, type Epoch, epochOf, ZXID_ZERO, type Zxid } from '../../../core/kit/zxid.ts';
import { preciseMs } from '../../kit/clock.ts';
import { type FileSystem, guardRoots, nodeFileSystem, placeFile } from '../../kit/files/file-system.ts';
import {
  isDamage,
  type LogFencedError,
  StorageError,
  StorageWriteError,
  TruncateImpossibleError,
} from '../../kit/files/storage-errors.ts';
import { describeError, type Log } from '../../kit/logger.ts';
import { noteEpoch, removeEpochNote, saveEpoch } from './epoch-files.ts';
import { fileName, LOG_TEMPORARY, listFiles, type NamedFile } from './file-names.ts';
import { finishInstall, installName, purge, truncateHistory } from './history-cleanup.ts';
import { clearResync, needsResync, prepareResync, quarantine, type ReplicaFiles, withholdVote } from './quarantine.ts';
import { recoverDirectory } from './recovery.ts';
import { type HistoryDirectories, historyOf, type ReplicaDirectories } from './replica-place.ts';
import type { RecoveredState, ReplicaStorage, SnapshotSink, StorageListener } from './replica-storage.ts';
import { SnapshotCompressor } from './snapshot-compression.ts';
import { openSink } from './snapshot-files.ts';
import { stopMarkPath, writeStopMark } from './stop-mark.ts';
import type { StorageSettings } from './storage-settings.ts';
import { TxnLog } from './txn-log.ts';

const HOUR_MS = 3_600_000;

export interface FileStorageOptions {
  /** The replica's directories. The data directory is already checked and locked. */
  readonly place: ReplicaDirectories;
  readonly listener: StorageListener;
  readonly tree?: TreeOptions;
  readonly settings: StorageSettings;
  /** See TxnLogOptions. */
  readonly pendingBytesMax?: number;
  readonly fileSystem?: FileSystem;
  /** Whether `close` records where the log ends: see stop-mark.ts. Default: no. */
  readonly marksStop?: () => boolean;
}

interface ReplicaFilesOptions extends FileStorageOptions {
  /** A single server has no other replicas that could restore its history. */
  readonly isAlone: boolean;
  readonly log: Log;
  /** How long each successful sync of the transaction log took. */
  readonly onLogSynced: (durationMs: number) => void;
}

interface OpenedStorage {
  readonly storage: ReplicaStorage;
  readonly recovered: RecoveredState;
}

/** A guard outlasts its storage, because the thread has other writers. It ends when the thread is used for another replica. */
let endGuard = (): void => {};

/**
 * Opens and recovers a replica's files. A damaged history is moved aside, and fetched from the other replicas; a single
 * server fails instead, and keeps its files as they are.
 * @throws errors of damage for a single server, and everything else that `recover` throws
 */
export function openReplicaFiles({ isAlone, log, onLogSynced, ...options }: ReplicaFilesOptions): OpenedStorage {
  const { place, settings } = options;
  endGuard();
  endGuard = guardRoots(place.guardedRoots ?? []);
  const files = { ...place, fileSystem: nodeFileSystem };
  const marksStop = (): boolean =>
    isAlone && settings.forceSync && nodeFileSystem.exists(`${place.replicaPath}/events`);
  const open = (): OpenedStorage => {
    const storage = openFileStorage({
      ...options,
      marksStop,
      fileSystem: meteredFileSystem(nodeFileSystem, onLogSynced),
    });
    return { storage, recovered: recoverAndReport(storage, log) };
  };
  // The main thread has created the directories (data-directory.ts). If they are missing, so is what this replica had
  // acknowledged.
  const { snapshots, logs } = historyOf(place);
  const wasRemoved = !nodeFileSystem.exists(snapshots) || !nodeFileSystem.exists(logs);
  if (wasRemoved && !isAlone) {
    withholdVote(files);
    log('error', `${snapshots} was removed; fetching the history from the other replicas`);
  }
  let opened: OpenedStorage;
  try {
    opened = open();
  } catch (error) {
    if (!isDamage(error) || isAlone) throw error;
    const movedTo = quarantine(files);
    log('error', `${describeError(error)}; moved to ${movedTo}, fetching the history from the other replicas`);
    opened = open();
  }
  purgeEvery(settings.autopurgeIntervalHours, opened.storage);
  return opened;
}

function recoverAndReport(storage: ReplicaStorage, log: Log): RecoveredState {
  const recovered = storage.recover();
  const { tornBytes, skippedSnapshots, mismatch } = recovered.report;
  if (mismatch !== null) log('error', `alarm: ${describeMismatch(mismatch)}`);
  if (tornBytes > 0) log('info', `removed ${tornBytes} bytes of an unfinished write from the end of the log`);
  for (const snapshot of skippedSnapshots) log('warn', `skipped the damaged snapshot ${snapshot}`);
  return recovered;
}

/**
 * Like ZooKeeper's DatadirCleanupManager. Does nothing for null (after each snapshot) and 0 (never). The timer ends
 * with its thread.
 */
function purgeEvery(hours: number | null, storage: ReplicaStorage): void {
  if (hours === null || hours === 0) return;
  storage.purge();
  setInterval(() => storage.purge(), hours * HOUR_MS).unref();
}

/** Measures the syncs of transaction logs, which clients wait for. */
export function meteredFileSystem(inner: FileSystem, onLogSynced: (durationMs: number) => void): FileSystem {
  const logs = new Set<number>();
  return {
    ...inner,
    open(path, mode) {
      const fd = inner.open(path, mode);
      const name = basename(path);
      if (mode !== 'read' && (name.startsWith('log.') || name === LOG_TEMPORARY)) logs.add(fd);
      return fd;
    },
    close(fd) {
      logs.delete(fd);
      inner.close(fd);
    },
    datasync(fd, callback, where) {
      if (!logs.has(fd)) return inner.datasync(fd, callback, where);
      const startedMs = preciseMs();
      const onDone = (error: Error | null): void => {
        if (error === null) onLogSynced(preciseMs() - startedMs);
        callback(error);
      };
      inner.datasync(fd, onDone, where);
    },
  };
}

/** Reads nothing yet: call `recover` first. */
export function openFileStorage(options: FileStorageOptions): ReplicaStorage {
  return new FileStorage(options);
}

class FileStorage implements ReplicaStorage {
  readonly #fileSystem: FileSystem;
  readonly #files: ReplicaFiles;
  readonly #history: HistoryDirectories;
  readonly #settings: StorageSettings;
  readonly #tree: TreeOptions;
  readonly #log: TxnLog;
  /** Names of snapshots that were loaded or written completely. The end of a compressed file does not show that. */
  readonly #sound = new Set<string>();
  readonly #marksStop: FileStorageOptions['marksStop'];
  /** The last txn that this process has made durable. */
  #durable: Zxid | null = null;
  #mayVote: boolean;
  #hasSnapshot = false;
  #snapshot: SnapshotSink | null = null;
  #closing: Promise<void> | null = null;
  /** The epoch that a reader of the directory finds: the current one, or the one in `currentEpoch.tmp`. */
  #notedEpoch: Epoch = EPOCH_ZERO;

  constructor(options: FileStorageOptions) {
    this.#fileSystem = options.fileSystem ?? nodeFileSystem;
    this.#files = { ...options.place, fileSystem: this.#fileSystem };
    this.#history = historyOf(options.place);
    this.#tree = options.tree ?? {};
    const { settings } = options;
    this.#settings = settings;
    this.#marksStop = options.marksStop;
    prepareResync(this.#files);
    this.#mayVote = !needsResync(this.#files);
    const { listener } = options;
    this.#log = new TxnLog({
      fileSystem: this.#fileSystem,
      directory: this.#history.logs,
      beforeCreate: () => this.#ensureSnapshot(),
      onDurable: (zxid) => {
        this.#durable = zxid;
        listener.onDurable(zxid);
      },
      onFenced: (error) => listener.onFenced(error),
      settings,
      ...(options.pendingBytesMax === undefined ? {} : { pendingBytesMax: options.pendingBytesMax }),
    });
  }

  get mayVote(): boolean {
    return this.#mayVote;
  }

  get fenced(): LogFencedError | null {
    return this.#log.fenced;
  }

  recover(): RecoveredState {
    const state = recoverDirectory(this.#fileSystem, this.#history, {
      tree: this.#tree,
      trustEmpty: this.#settings.snapshotTrustEmpty,
    });
    const { snapshot } = state.report;
    this.#hasSnapshot = snapshot !== null;
    this.#notedEpoch = state.currentEpoch;
    if (snapshot !== null) this.#sound.add(snapshot);
    return state;
  }

  append(batch: TxnBatch): void {
    const epoch = epochOf(batch.first);
    if (epoch > this.#notedEpoch) this.#noteEpoch(epoch);
    this.#log.append(batch);
  }

  flush(): void {
    this.#log.flush();
  }

  retryFenced(): void {
    this.#log.retry();
  }

  saveAcceptedEpoch(epoch: Epoch): void {
    saveEpoch(this.#fileSystem, this.#history.snapshots, 'acceptedEpoch', epoch);
  }

  saveCurrentEpoch(epoch: Epoch): void {
    saveEpoch(this.#fileSystem, this.#history.snapshots, 'currentEpoch', epoch);
    this.#notedEpoch = epoch;
  }

  truncate(zxid: Zxid, onDone: (error: TruncateImpossibleError | StorageWriteError | null) => void): void {
    // The snapshot in progress may hold txns that are about to be dropped.
    this.#snapshot?.abort();
    this.#log.finish('write', () => {
      let error: TruncateImpossibleError | StorageWriteError | null = null;
      try {
        truncateHistory(this.#fileSystem, this.#history, zxid);
        this.#notedEpoch = removeEpochNote(this.#fileSystem, this.#history.snapshots);
      } catch (cause) {
        error =
          cause instanceof TruncateImpossibleError
            ? cause
            : new StorageWriteError(this.#history.logs, 'truncating the history in', cause);
      }
      // Later, so that the host never gets an input while it performs effects.
      queueMicrotask(() => onDone(error));
    });
  }

  beginSnapshot(zxid: Zxid): SnapshotSink {
    this.#log.roll();
    this.#snapshot?.abort();
    const name = fileName('snapshot', zxid, this.#settings.snapshotCompression);
    this.#snapshot = openSink({
      fileSystem: this.#fileSystem,
      directory: this.#history.snapshots,
      name,
      compression: this.#settings.snapshotCompression,
      afterCommit: () => {
        this.#snapshot = null;
        this.#hasSnapshot = true;
        this.#sound.add(name);
        if (this.#settings.autopurgeIntervalHours === null) this.purge();
      },
    });
    return this.#snapshot;
  }

  beginInstall(zxid: Zxid): SnapshotSink {
    if (epochOf(zxid) > this.#notedEpoch) this.#noteEpoch(epochOf(zxid));
    this.#snapshot?.abort();
    const sink = openSink({
      fileSystem: this.#fileSystem,
      directory: this.#history.snapshots,
      name: installName(zxid, this.#settings.snapshotCompression),
      compression: this.#settings.snapshotCompression,
      afterCommit: () => {
        // A snapshot that you restore may be older than the mark.
        this.#durable = null;
        this.#fileSystem.remove(stopMarkPath(this.#history));
        const installed = finishInstall(this.#fileSystem, this.#history);
        this.#hasSnapshot = true;
        if (installed !== null) this.#sound.add(installed);
      },
    });
    return {
      write: (bytes) => sink.write(bytes),
      commit: (onDone) => this.#log.finish('drop', () => sink.commit(onDone)),
      abort: () => sink.abort(),
    };
  }

  purge(): void {
    try {
      const isSound = (file: NamedFile): boolean => file.compression === 'none' || this.#sound.has(file.name);
      purge(this.#fileSystem, this.#history, { keep: this.#settings.autopurgeSnapRetainCount, isSound });
    } catch (error) {
      // The snapshot itself is fine. The next purge removes what is left.
      if (!(isError(error) && ('syscall' in error || error instanceof StorageError))) throw error;
    }
  }

  completeResync(): void {
    clearResync(this.#files);
    this.#mayVote = true;
  }

  close(): Promise<void> {
    this.#snapshot?.abort();
    this.#closing ??= new Promise<void>((resolve) => this.#log.close(resolve)).then(() => {
      if (this.#durable !== null && this.#marksStop?.()) writeStopMark(this.#fileSystem, this.#history, this.#durable);
    });
    return this.#closing;
  }

  // A new leader's proposals are logged before their epoch is saved. If the process stops in between, the log is newer
  // than currentEpoch, which ZooKeeper refuses unless currentEpoch.tmp has the newer epoch. Our own recovery takes the
  // epoch from the log.
  #noteEpoch(epoch: Epoch): void {
    noteEpoch(this.#fileSystem, this.#history.snapshots, epoch);
    this.#notedEpoch = epoch;
  }

  /**
   * ZooKeeper refuses a directory that has logs but no snapshot, so a new replica writes a snapshot of the empty tree
   * before its first log. Not earlier, so that a replica that never logs anything leaves no files behind.
   */
  #ensureSnapshot(): void {
    if (this.#hasSnapshot || listFiles(this.#fileSystem, this.#history.snapshots, 'snapshot').length > 0) {
      this.#hasSnapshot = true;
      return;
    }
    const writer = new SnapshotWriter(new DataTree(), 'file');
    const compressor = new SnapshotCompressor(this.#settings.snapshotCompression);
    const parts: Uint8Array[] = [];
    for (let part = writer.next(1 << 16); part !== null; part = writer.next(1 << 16)) {
      parts.push(new Uint8Array(compressor.compress(part)));
    }
    const name = fileName('snapshot', ZXID_ZERO, this.#settings.snapshotCompression);
    const { snapshots, logs } = this.#history;
    placeFile(this.#fileSystem, `${snapshots}/${name}`, Buffer.concat(parts));
    // In the same directory, the log's first sync covers this entry too, before anything is acknowledged.
    if (snapshots !== logs) this.#fileSystem.syncDirectorySync(snapshots);
    this.#hasSnapshot = true;
    this.#sound.add(name);
  }
}
