/**
 * Group commit for a partition: calls during a sync share the next one.
 *
 *     append ──> sync() ──> one fdatasync, then the directory if names are new ──> all calls resolve
 *
 * Only the growing segment can have unsynced data: a sealed one was synced before. A sync covers everything that was appended before it
 * began. After a failed one, it is unknown what is on the disk, so every later call fails too (the kernel may have dropped the
 * pages, and would report success next time).
 * Batches are also durable once the owner's journal has them (broker/journal.ts). The next sync of the segment covers them again.
 * The journal has only bytes, so the names of a new segment and of its folders are synced before it.
 */

import { dirname } from 'node:path';
import { SerialQueue } from '../../../../core/kit/serial-queue.ts';
import { type FileSystem, type SyncCallback, syncParent } from '../../../kit/files/file-system.ts';
import { SyncFailedError } from '../segments/errors.ts';
import type { Segment } from './segment.ts';

export interface GroupSyncOptions {
  readonly files: FileSystem;
  readonly directory: string;
  readonly durableOffset: number;
  /** The growing segment, if all its bytes are known to be on the disk. */
  readonly synced: Segment | null;
  /** The present growing segment. */
  readonly growing: () => Segment | null;
  /** A sync has failed, and only the journal has batches that count as durable. Called before anybody gets the error. */
  readonly onJournalNeeded: (error: Error) => void;
  /** Everything below this offset is on the disk in its segment. */
  readonly onSynced: (endOffset: number) => void;
}

/** The end of a growing segment. */
export interface UnsyncedPiece {
  readonly segment: Segment;
  readonly baseOffset: number;
  readonly position: number;
  readonly size: number;
  readonly endOffset: number;
}

export class GroupSync {
  readonly #options: GroupSyncOptions;
  #durableOffset: number;
  #syncedOffset: number;
  /** Where the durable batches end; null if that is unknown. */
  #durableEnd: { readonly segment: Segment; readonly bytes: number } | null;
  #hasNewFolders = false;
  /** Changes of the directory so far, and those that are durable. */
  #names = 0;
  #durableNames = 0;
  readonly #syncs = new SerialQueue();
  #next: Promise<void> | null = null;
  #failed: SyncFailedError | null = null;
  #syncing: Segment | null = null;

  constructor(options: GroupSyncOptions) {
    this.#options = options;
    this.#durableOffset = options.durableOffset;
    this.#syncedOffset = options.durableOffset;
    this.#durableEnd = options.synced && { segment: options.synced, bytes: options.synced.bytes };
  }

  /** Everything below is on the disk. */
  get durableOffset(): number {
    return this.#durableOffset;
  }

  /** Everything below is on the disk in its segment. */
  get syncedOffset(): number {
    return this.#syncedOffset;
  }

  /** Whether the sync in flight covers batches that only the journal has. If another sync overlaps it, only one of them sees a failure. */
  get isFlushing(): boolean {
    return this.#syncing !== null && this.#syncedOffset < this.#durableOffset;
  }

  /** The failed sync, after which no other succeeds; null: none has failed. */
  get failed(): SyncFailedError | null {
    return this.#failed;
  }

  /** The directory was created, and perhaps its parents. */
  onNewFolders(): void {
    this.#hasNewFolders = true;
  }

  /** An empty segment was created. The one before it is sealed. */
  onNewSegment(segment: Segment): void {
    this.#names += 1;
    this.#durableEnd = { segment, bytes: 0 };
  }

  /** Whether a power cut could still take the growing segment's file. */
  get hasNewNames(): boolean {
    return this.#names > this.#durableNames;
  }

  /**
   * Makes new names durable, so that a journal can take the segment's first batches. The next `sync` reports a failure.
   * @param shared  see `syncFolders`
   */
  syncNames(shared: Set<string>): void {
    try {
      this.#syncNames(shared);
    } catch (error) {
      this.#fail(error);
    }
  }

  /**
   * Resolves when everything appended before is durable.
   * @param where  see `FileSystem.datasync`. A shared sync runs where its first call wanted it
   * @throws SyncFailedError
   */
  sync(where?: 'pool'): Promise<void> {
    if (this.#failed !== null) return Promise.reject(this.#failed);
    this.#next ??= this.#syncs.run(() => this.#run(where));
    return this.#next;
  }

  /** What is not durable yet; null if there is nothing, or it takes a sync of the segment. */
  unsynced(): UnsyncedPiece | null {
    const end = this.#durableEnd;
    if (end === null || end.segment !== this.#options.growing()) return null;
    if (this.#failed !== null || this.hasNewNames) return null;
    const { segment, bytes: position } = end;
    const { baseOffset, endOffset, bytes } = segment.facts;
    return bytes === position ? null : { segment, baseOffset, position, size: bytes - position, endOffset };
  }

  /** The journal has made the piece durable. @throws SyncFailedError */
  journaled({ segment, position, size, endOffset }: UnsyncedPiece): void {
    if (this.#failed !== null) throw this.#failed;
    this.#reach(segment, { bytes: position + size, endOffset });
  }

  /** Like `sync`, but synchronous, for a segment that is about to be sealed. @throws SyncFailedError */
  syncNow(segment: Segment): void {
    try {
      if (segment.endOffset > this.#syncedOffset) this.#options.files.datasyncSync(segment.fd);
      this.#syncNames();
    } catch (error) {
      throw this.#fail(error);
    }
    this.#syncedOffset = Math.max(this.#syncedOffset, segment.endOffset);
    this.#options.onSynced(this.#syncedOffset);
    this.#reach(segment, segment.facts);
  }

  /** Closes a segment that no longer grows, once no sync needs its descriptor. */
  release(segment: Segment): void {
    if (this.#syncing === segment) void this.#syncs.run(() => segment.close());
    else segment.close();
  }

  /** Resolves after the last sync. */
  settled(): Promise<void> {
    return this.#syncs.settled();
  }

  async #run(where: 'pool' | undefined): Promise<void> {
    this.#next = null;
    if (this.#failed !== null) throw this.#failed;
    const { files, directory, growing } = this.#options;
    const segment = growing();
    const end = segment?.facts ?? { bytes: 0, endOffset: 0 };
    const names = this.#names;
    try {
      if (segment !== null && end.endOffset > this.#syncedOffset) {
        this.#syncing = segment;
        segment.reserve();
        await settled((done) => files.datasync(segment.fd, done, where));
      }
      this.#syncFolders();
      if (names > this.#durableNames) await settled((done) => files.syncDirectory(directory, done));
    } catch (error) {
      throw this.#fail(error);
    } finally {
      this.#syncing = null;
    }
    this.#durableNames = Math.max(this.#durableNames, names);
    this.#syncedOffset = Math.max(this.#syncedOffset, end.endOffset);
    this.#options.onSynced(this.#syncedOffset);
    if (segment !== null) this.#reach(segment, end);
  }

  #syncNames(shared?: Set<string>): void {
    this.#syncFolders(shared);
    if (this.hasNewNames) this.#options.files.syncDirectorySync(this.#options.directory);
    this.#durableNames = this.#names;
  }

  #syncFolders(shared?: Set<string>): void {
    if (this.#hasNewFolders) syncFolders(this.#options, shared);
    this.#hasNewFolders = false;
  }

  #reach(segment: Segment, { bytes, endOffset }: { readonly bytes: number; readonly endOffset: number }): void {
    if (endOffset <= this.#durableOffset) return;
    this.#durableOffset = endOffset;
    this.#durableEnd = { segment, bytes };
  }

  #fail(error: unknown): SyncFailedError {
    if (this.#failed !== null) return this.#failed;
    this.#failed = new SyncFailedError(this.#options.directory, error);
    if (this.#syncedOffset < this.#durableOffset) this.#options.onJournalNeeded(this.#failed);
    return this.#failed;
  }
}

/**
 * Makes the three names in a partition's path `events/<topic>/<partition>` durable.
 * @param shared  parents that other partitions have synced since this folder was created. It gets those of this call
 */
export function syncFolders(
  { files, directory }: Pick<GroupSyncOptions, 'files' | 'directory'>,
  shared = new Set<string>(),
): void {
  const topic = dirname(directory);
  const events = dirname(topic);
  for (const parent of [topic, events, dirname(events)]) {
    if (!shared.has(parent)) syncParent(files, parent);
    shared.add(parent);
  }
}

/** Turns a callback into a promise. */
export function settled(begin: (done: SyncCallback) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    begin((error) => (error === null ? resolve() : reject(error)));
  });
}
