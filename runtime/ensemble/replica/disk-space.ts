/**
 * Whether writes are accepted, as far as disk space goes. A replica accepts them while its own disk and those of a
 * majority have space (`DiskSpace`, in its thread). The supervisor knows about the majority, and tells every replica
 * (`QuorumDiskSpace`).
 */

import { quorumSize } from '../../../core/ensemble/zab/quorum.ts';
import type { PeerId } from '../../../core/kit/ids.ts';
import { monotonicMs } from '../../kit/clock.ts';
import type { LogFencedError } from '../../kit/files/storage-errors.ts';
import type { Log } from '../../kit/logger.ts';
import type { ReplicaStorage } from '../storage/replica-storage.ts';
import type { ToReplicaThread } from './thread-messages.ts';

const RETRY_MS = 1000;

interface DiskSpaceOptions {
  readonly storage: Pick<ReplicaStorage, 'fenced' | 'retryFenced'>;
  readonly log: Log;
  /** Whether writes are accepted from now on. */
  readonly onWritable: (isWritable: boolean) => void;
  /** This replica's own disk became full, or has space again. */
  readonly onDiskSpace: (hasSpace: boolean) => void;
}

export class DiskSpace {
  readonly #options: DiskSpaceOptions;
  /** When to try the full disk again; null while it has space. */
  #retryAtMs: number | null = null;
  #hasQuorumSpace = true;

  constructor(options: DiskSpaceOptions) {
    this.#options = options;
  }

  /** Why writes are refused at the moment; null while they are accepted. */
  get problem(): string | null {
    const { fenced } = this.#options.storage;
    if (fenced !== null) return fenced.message;
    return this.#hasQuorumSpace ? null : 'the disks of a majority are full: only reads are served';
  }

  onQuorumDiskSpace(hasSpace: boolean): void {
    this.#hasQuorumSpace = hasSpace;
    this.#report();
  }

  /** The disk is full. Called again after each failed retry. */
  onFenced({ message }: LogFencedError): void {
    const isNews = this.#retryAtMs === null;
    this.#retryAtMs = monotonicMs() + RETRY_MS;
    if (!isNews) return;
    this.#options.log('error', `${message}, until the disk has space`);
    this.#options.onDiskSpace(false);
    this.#report();
  }

  /** Entries whose sync was in flight when the log was fenced become durable too; they do not lift the fence. */
  onDurable(): void {
    if (this.#retryAtMs !== null && this.#options.storage.fenced === null) this.#onUnfenced();
  }

  onTick(): void {
    if (this.#retryAtMs === null || monotonicMs() < this.#retryAtMs) return;
    // A new leader may have truncated the entries that did not fit: then there is nothing left to retry.
    if (this.#options.storage.fenced === null) return this.#onUnfenced();
    this.#retryAtMs = monotonicMs() + RETRY_MS;
    this.#options.storage.retryFenced();
  }

  #onUnfenced(): void {
    this.#retryAtMs = null;
    this.#report();
    this.#options.onDiskSpace(true);
    this.#options.log('info', 'the log accepts writes again');
  }

  #report(): void {
    this.#options.onWritable(this.#hasQuorumSpace && this.#retryAtMs === null);
  }
}

interface Member {
  readonly id: PeerId;
  readonly isVoter: boolean;
  readonly worker: { send(message: ToReplicaThread): void } | null;
}

export class QuorumDiskSpace {
  readonly #members: () => readonly Member[];
  readonly #full = new Set<PeerId>();
  #hasSpace = true;

  constructor(members: () => readonly Member[]) {
    this.#members = members;
  }

  /** A new thread starts on the assumption that all disks have space. */
  onStart({ id, worker }: Member): void {
    this.onDiskSpace(id, true);
    if (!this.#hasSpace) worker?.send({ type: 'quorumDiskSpace', hasSpace: false });
  }

  onDiskSpace(id: PeerId, hasSpace: boolean): void {
    if (hasSpace) this.#full.delete(id);
    else this.#full.add(id);
    const members = this.#members();
    const voters = members.filter(({ isVoter }) => isVoter);
    const hasQuorum = voters.filter((voter) => !this.#full.has(voter.id)).length >= quorumSize(voters.length);
    if (hasQuorum === this.#hasSpace) return;
    this.#hasSpace = hasQuorum;
    for (const { worker } of members) worker?.send({ type: 'quorumDiskSpace', hasSpace: hasQuorum });
  }
}
