/**
 * Storage for `inMemory: true`: nothing survives the thread, and every entry counts as durable at once.
 *
 * When a thread dies, its replica loses the writes that it acknowledged, as if its disk had been wiped. So a replica
 * that was restarted has no vote until it is up to date again; quarantine.ts explains why.
 */

import type { TxnBatch } from '../../../core/ensemble/jute/txn-batch.ts';
import { DataTree } from '../../../core/ensemble/tree/data-tree.ts';
import { SnapshotReader } from '../../../core/ensemble/tree/snapshot-reader.ts';
import { SnapshotWriter } from '../../../core/ensemble/tree/snapshot-writer.ts';
import { type TreeOptions, TreeState } from '../../../core/ensemble/tree/tree-state.ts';
import { invariant } from '../../../core/kit/assert.ts';
import { type Epoch, epochOf, toEpoch, ZXID_ZERO, type Zxid } from '../../../core/kit/zxid.ts';
import type { LogFencedError } from '../../kit/files/storage-errors.ts';
import type { RecoveredState, ReplicaStorage, SnapshotSink, StorageListener } from './replica-storage.ts';

const PART_BYTES = 1 << 20;

/** The bytes of a snapshot file, and its zxid. An ensemble in memory can start from it. */
export interface MemoryHistory {
  readonly zxid: Zxid;
  readonly bytes: Uint8Array;
}

interface MemoryStorageOptions {
  readonly listener: StorageListener;
  readonly tree?: TreeOptions;
  /** `first`: the ensemble is new. `restart`: this replica lost its memory. */
  readonly start: 'first' | 'restart';
  /** Default: an empty tree. */
  readonly history?: MemoryHistory | null;
  /** The last epoch that was used, if it is later than that of the history. Default: 0. */
  readonly epoch?: number;
}

export function openMemoryStorage(options: MemoryStorageOptions): ReplicaStorage {
  return new MemoryStorage(options);
}

class MemoryStorage implements ReplicaStorage {
  readonly fenced: LogFencedError | null = null;
  readonly #listener: StorageListener;
  readonly #tree: TreeOptions;
  readonly #history: MemoryHistory | null;
  readonly #epoch: Epoch;
  #mayVote: boolean;
  #appended: Zxid = ZXID_ZERO;
  #reported: Zxid = ZXID_ZERO;
  #scheduled = false;
  #closed = false;

  constructor({ listener, tree = {}, start, history = null, epoch = 0 }: MemoryStorageOptions) {
    this.#listener = listener;
    this.#tree = tree;
    this.#mayVote = start === 'first';
    this.#history = history;
    this.#epoch = toEpoch(epoch);
  }

  get mayVote(): boolean {
    return this.#mayVote;
  }

  recover(): RecoveredState {
    // Called once: a truncation never removes txns that the tree has applied, because those are committed.
    invariant(this.#appended === ZXID_ZERO, 'memory is recovered before the first txn', { appended: this.#appended });
    const tree = this.#readHistory();
    const lastZxid = tree.lastProcessedZxid;
    this.#appended = lastZxid;
    this.#reported = lastZxid;
    const epoch = toEpoch(Math.max(epochOf(lastZxid), this.#epoch));
    return {
      tree,
      acceptedEpoch: epoch,
      currentEpoch: epoch,
      lastZxid,
      recent: [],
      report: { snapshot: null, skippedSnapshots: [], logs: [], replayedCount: 0, tornBytes: 0, mismatch: null },
    };
  }

  #readHistory(): DataTree {
    if (this.#history === null) return new DataTree(new TreeState(this.#tree));
    const { zxid, bytes } = this.#history;
    const reader = new SnapshotReader('file', this.#tree);
    reader.push(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength));
    return reader.finish(zxid);
  }

  append({ last }: TxnBatch): void {
    this.#appended = last;
  }

  flush(): void {
    if (this.#scheduled || this.#appended === this.#reported) return;
    this.#scheduled = true;
    queueMicrotask(() => {
      this.#scheduled = false;
      if (this.#closed || this.#appended === this.#reported) return;
      this.#reported = this.#appended;
      this.#listener.onDurable(this.#reported);
    });
  }

  retryFenced(): void {}

  saveAcceptedEpoch(): void {}

  saveCurrentEpoch(): void {}

  truncate(zxid: Zxid, onDone: (error: null) => void): void {
    this.flush();
    queueMicrotask(() => {
      this.#appended = zxid;
      this.#reported = zxid;
      onDone(null);
    });
  }

  beginSnapshot(): SnapshotSink {
    return discardingSink(() => {});
  }

  beginInstall(zxid: Zxid): SnapshotSink {
    return discardingSink(() => {
      this.#appended = zxid;
      this.#reported = zxid;
    });
  }

  purge(): void {
    // There are no files.
  }

  completeResync(): void {
    this.#mayVote = true;
  }

  close(): Promise<void> {
    this.#closed = true;
    return Promise.resolve();
  }
}

function discardingSink(afterCommit: () => void): SnapshotSink {
  return {
    write() {},
    commit(onDone) {
      queueMicrotask(() => {
        afterCommit();
        onDone(null);
      });
    },
    abort() {},
  };
}

/** The whole tree as a snapshot, written in one go: for small trees. */
export function snapshotOf(tree: DataTree): MemoryHistory {
  const writer = new SnapshotWriter(tree, 'file');
  const parts: Uint8Array[] = [];
  for (let part = writer.next(PART_BYTES); part !== null; part = writer.next(PART_BYTES)) parts.push(part);
  return { zxid: writer.zxid, bytes: Buffer.concat(parts) };
}
