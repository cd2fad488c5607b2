/**
 * The log of one partition, in record batches: its owner appends, syncs, reads and cleans it.
 *
 *     append ──> page cache ──sync──> durable: readers see it ──clean──> removed, or the last record of each key kept
 *                                     below the first undecided transaction: readers of committed events see it
 *
 * One owner at a time writes, with a leader epoch of its own. A replaced owner that does not know it yet can do no harm
 * (partition-files.ts, recovery.ts). All calls but `open`, `sync` and `close` are synchronous, and a reader keeps only an offset, so
 * appending, reading and cleaning never overlap.
 */

import {
  type BatchHeader,
  clearAppendTime,
  nextOffsetOf,
  readBatchHeader,
  stampAppendTime,
  stampPlace,
} from '../../../../core/events/batch-bytes/batch-header.ts';
import { isAtLeast, NO_SPACE_RULES } from '../../../../core/events/disk/disk-level.ts';
import { type BatchRules, checkClientBatch } from '../../../../core/events/log/partition/batch-checks.ts';
import type { LeaderEpochs } from '../../../../core/events/log/partition/leader-epochs.ts';
import type {
  OpenTransaction,
  ProducerState,
  ProducerStates,
} from '../../../../core/events/log/partition/producer-states.ts';
import type { Refusal } from '../../../../core/events/log/partition/refusal.ts';
import { type Loss, Losses } from '../../../../core/events/records/loss.ts';
import { jumpMarker, jumpsIn } from '../../../../core/events/records/offset-jumps.ts';
import type { OffsetRange } from '../../../../core/events/records/offset-ranges.ts';
import { encodeMarker, type TransactionMarker } from '../../../../core/events/records/transaction-marker.ts';
import { invariant } from '../../../../core/kit/assert.ts';
import { isError } from '../../../../core/kit/errors.ts';
import type { FileSystem } from '../../../kit/files/file-system.ts';
import { StorageError } from '../../../kit/files/storage-errors.ts';
import { compressBatch, decompress } from '../records/batch-compression.ts';
import { DiskFullError, OffsetOutOfRangeError, RefusedBatchError, writeError } from '../segments/errors.ts';
import type { ReadMemory } from '../segments/read-memory.ts';
import { convertPartition } from '../version-1/conversion.ts';
import { Cleaner, type CleanReport } from './cleaner.ts';
import type { ErasedRecords, EraseSelection } from './erase-pass.ts';
import { GroupSync, type UnsyncedPiece } from './group-sync.ts';
import { PartitionFiles } from './partition-files.ts';
import { type FoundPartition, openPartition } from './recovery.ts';
import { type CleanupOffsets, restSegment, sealSegment } from './sealing.ts';
import { Segment, type SegmentOptions } from './segment.ts';
import { type OffsetAndTime, SegmentReader } from './segment-reader.ts';
import type { SegmentSettings } from './segment-settings.ts';
import { SyncedEndWriter } from './synced-end-writer.ts';
import { TailCache } from './tail-cache.ts';

export interface PartitionLogOptions {
  /** One folder for each partition; created with the first write. */
  readonly directory: string;
  /** The owner's leader epoch: higher than those of earlier owners, or the same after a restart of the process. 0 to 2^31 - 1. */
  readonly epoch: number;
  /** The topic's id. Files of another topic are refused. */
  readonly topicId: string;
  /** New batches get no lower offset: see offset-jumps.ts. Default 0. */
  readonly firstOffset?: number | undefined;
  readonly settings: SegmentSettings;
  readonly files: FileSystem;
  /** Milliseconds since 1970. */
  readonly nowMs: () => number;
  /** Gets one sentence for each damage or loss, and for work that takes long. */
  readonly warn: (text: string) => void;
  /** See `GroupSyncOptions`. Only for an owner with a journal. */
  readonly onJournalNeeded?: (error: Error) => void;
  /**
   * For a partition that `convertPartition` has to convert: where its committed events end, by its znode. Null: no
   * conversion is needed. After the first opening it has no effect.
   */
  readonly version1: { readonly highWater: number } | null;
}

/** What readers see: all durable events (`uncommitted`), or those before the first undecided transaction (`committed`). */
export type Isolation = 'committed' | 'uncommitted';

export interface Appended {
  /** `repeated` means that the batch is a duplicate, and the offsets are those of the original. */
  readonly type: 'appended' | 'repeated';
  readonly first: number;
  readonly next: number;
  /** The time that the partition gave the records; -1 if they have their own. */
  readonly appendTimeMs: number;
}

export interface ReadLimits {
  readonly bytesMax: number;
  readonly isolation: Isolation;
  /** Memory for batches from files. Default: memory that is not used again. */
  readonly memory?: ReadMemory;
}

export interface ReadResult {
  /** Each holds one or more whole batches as they are stored, one after the other. Do not write to them. */
  readonly batches: readonly Buffer[];
  /** Where to continue; the offset asked for if there is nothing yet. */
  readonly next: number;
  /** Aborted transactions: readers of committed events skip batches of these producers from there on, up to the marker. */
  readonly aborted: readonly { readonly producerId: number; readonly firstOffset: number }[];
  /** What was damaged between the offset asked for and `next`, with file and byte. */
  readonly problem: string | null;
  /** Whether an operator has accepted that loss. */
  readonly isAccepted?: boolean;
}

/** After this time without a write, a partition closes its file and frees memory. */
const RESTS_AFTER_MS = 60_000;
const EXPIRE_EVERY_MS = 3_600_000;
/** Kafka's log.retention.check.interval.ms: about so long it keeps records that are expired when they arrive. */
const RETENTION_GRACE_MS = 300_000;
const EPOCH_MAX = 2 ** 31 - 1;
/** Index files have 32 bits for a position in a segment, and for an offset counted from its first. */
const SEGMENT_BYTES_MAX = 2 ** 31 - 1;
const SEGMENT_OFFSETS_MAX = 2 ** 31 - 1;

export class PartitionLog {
  /** Offsets that were found to be unreadable, when the log was opened or read, and are not accepted. `warn` gets each range once. */
  readonly losses: Losses;
  spaceRules = NO_SPACE_RULES;
  readonly #options: PartitionLogOptions;
  readonly #place: SegmentOptions;
  readonly #epochs: LeaderEpochs;
  readonly #producers: ProducerStates;
  /** Ascending. The last may be the one that grows. */
  readonly #segments: Segment[];
  readonly #sync: GroupSync;
  readonly #reader: SegmentReader;
  readonly #tail = new TailCache();
  readonly #cleanup: CleanupOffsets;
  readonly #cleaner: Cleaner;
  readonly #syncedEnd: SyncedEndWriter;
  #growing: Segment | null;
  /** See `FoundPartition`. */
  #owesSeal: boolean;
  /** Whether this owner has shown that it writes to the segment that grows. */
  #isWriting = false;
  #endOffset: number;
  #isClosed = false;
  /** When it was written to. */
  #usedAtMs: number;
  #expiredAtMs = 0;

  /**
   * Takes the partition over. After a `close` no segment is read, after a crash nearly always only the last one.
   * @throws EpochFencedError if a later owner has opened it; ForeignPartitionError; a system error
   */
  static async open(options: PartitionLogOptions): Promise<PartitionLog> {
    const { files, directory, settings, epoch, topicId, nowMs, warn, version1 } = options;
    invariant(Number.isInteger(epoch) && epoch >= 0 && epoch <= EPOCH_MAX, 'an epoch is 0 to 2^31 - 1', { epoch });
    const { forceSync, indexIntervalBytes, preallocateBytes } = settings;
    const place = {
      files: new PartitionFiles(files, { directory, epoch, isSynced: forceSync }),
      indexIntervalBytes,
      preallocateBytes,
    };
    const losses = new Losses();
    losses.watch(({ message }) => warn(message));
    const onLoss = (loss: Loss): void => {
      if (!place.files.accepted.covers(loss)) losses.add(loss);
    };
    const takeover = { place, epoch, topicId, forceSync, nowMs: nowMs(), warn, onLoss };
    if (version1 !== null) await convertPartition(takeover, version1.highWater);
    const found = await openPartition(takeover);
    return new PartitionLog(options, place, { ...found, losses });
  }

  private constructor(
    options: PartitionLogOptions,
    place: SegmentOptions,
    found: FoundPartition & { readonly losses: Losses },
  ) {
    this.#options = options;
    this.#place = place;
    this.losses = found.losses;
    this.#syncedEnd = new SyncedEndWriter(place.files);
    this.#epochs = found.epochs;
    this.#producers = found.producers;
    this.#segments = found.segments;
    this.#growing = found.growing;
    this.#owesSeal = found.owesSeal;
    this.#cleanup = found.cleanup;
    this.#endOffset = found.endOffset;
    const { files, directory, onJournalNeeded = () => {} } = options;
    const growing = (): Segment | null => this.#growing;
    const onSynced = (endOffset: number): void => this.#syncedEnd.onSynced(endOffset);
    this.#sync = new GroupSync({
      files,
      directory,
      durableOffset: found.endOffset,
      synced: found.isSynced ? found.growing : null,
      growing,
      onJournalNeeded,
      onSynced,
    });
    this.#reader = new SegmentReader(this.#segments, decompress);
    const { settings, warn } = options;
    const { segments, cleanup, producers } = found;
    const spaceRules = () => this.spaceRules;
    this.#cleaner = new Cleaner({ place, settings, warn, segments, growing, cleanup, producers, spaceRules });
    this.#usedAtMs = options.nowMs();
    producers.transactions.settle(found.endOffset);
  }

  /** See `Cleaner.overdueTo`. */
  get overdueTo(): number {
    return this.#cleaner.overdueTo;
  }

  /** The first offset that is kept. */
  get startOffset(): number {
    return Math.max(this.#segments[0]?.baseOffset ?? this.#endOffset, this.#cleanup.startOffset);
  }

  /** The offset after the last batch. */
  get endOffset(): number {
    return this.#endOffset;
  }

  /** New batches get no lower offset. */
  get firstOffset(): number {
    return this.#options.firstOffset ?? 0;
  }

  /** The offsets that restores have skipped, and those that the next batch will skip. */
  get jumps(): readonly OffsetRange[] {
    const coming = this.#endOffset < this.firstOffset ? [{ first: this.#endOffset, next: this.firstOffset }] : [];
    return [...jumpsIn(this.#segments), ...coming];
  }

  /** Readers see everything below. */
  get durableOffset(): number {
    return this.#options.settings.forceSync ? this.#sync.durableOffset : this.#endOffset;
  }

  /** Readers of committed events see everything below: up to the first undecided transaction, or the end of durable events. */
  get stableOffset(): number {
    return this.#producers.transactions.stableOffset(this.durableOffset);
  }

  /** Bytes of all segments, without their index files. */
  get bytes(): number {
    return this.#segments.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  get directory(): string {
    return this.#options.directory;
  }

  /** The segment that may still grow; null: all are sealed. */
  get growing(): Segment['facts'] | null {
    return this.#growing?.facts ?? null;
  }

  get segmentCount(): number {
    return this.#segments.length;
  }

  /** Whether its front may be removed: a log that is only compacted keeps the last record of every key. */
  get isTruncatable(): boolean {
    return this.#options.settings.cleanup !== 'compact';
  }

  /** A sync has failed: the log refuses batches until it is opened again. */
  get isFailed(): boolean {
    return this.#sync.failed !== null;
  }

  /**
   * Gives a batch its offsets and writes it to the page cache; `sync` makes it durable. The batch's bytes are stamped in place.
   * @param from  `runtime`: made by our own writer, whose guarantees are not checked
   * @throws RefusedBatchError with Kafka's error code, DiskFullError, SegmentWriteError, EpochFencedError: nothing of the batch is
   *   in the log
   * @throws SyncFailedError: the log refuses batches until it is opened again
   */
  append(batch: Buffer, from: 'client' | 'runtime'): Appended {
    this.#checkUsable();
    const { settings, nowMs } = this.#options;
    const now = nowMs();
    if (from === 'client') this.#refuseIf(checkClientBatch(batch, this.#rules(now), decompress));
    const header = readBatchHeader(batch, 0);
    const known = header.producerId < 0 ? null : this.#producers.check(header);
    if (known?.type === 'repeated') {
      const { lastOffset, offsetDelta, atMs } = known.batch;
      const appendTimeMs = settings.timestampType === 'append' ? atMs : -1;
      return { type: 'repeated', first: lastOffset - offsetDelta, next: lastOffset + 1, appendTimeMs };
    }
    this.#refuseIf(known);
    if (from === 'client' && isAtLeast(this.spaceRules.level, 'full'))
      throw new DiskFullError(this.directory, Object.assign(new Error('only the reserve is free'), { code: 'ENOSPC' }));
    this.#jump(now);
    const first = this.#endOffset;
    const placed = this.#write(this.#formed(batch, header, now), now);
    if (placed.producerId >= 0) this.#producers.note(placed, now);
    const appendTimeMs = placed.isLogAppendTime ? placed.maxTimeMs : -1;
    return { type: 'appended', first, next: this.#endOffset, appendTimeMs };
  }

  /**
   * Ends a producer's transaction. If that has written nothing here, nothing is appended, and `first` equals `next`.
   * @throws as `append`
   */
  appendMarker(marker: TransactionMarker): { readonly first: number; readonly next: number } {
    this.#checkUsable();
    const now = this.#options.nowMs();
    this.#refuseIf(this.#producers.checkMarker(marker));
    const isOpen = this.#producers.hasOpenTransaction(marker.producerId);
    if (isOpen) this.#jump(now);
    const first = this.#endOffset;
    if (isOpen) {
      this.#write(encodeMarker({ timeMs: now, ...marker }), now);
      this.#syncedEnd.onMarker({ offset: first, ...marker });
    }
    this.#producers.end(marker, isOpen ? first : null, now);
    return { first, next: this.#endOffset };
  }

  /**
   * Resolves when everything appended so far is durable. Calls share syncs.
   * @param where  `pool` if other partitions are synced at the same time; see `FileSystem.datasync`
   * @throws SyncFailedError: batches since the last sync may be lost, and the log refuses further ones
   */
  async sync(where?: 'pool'): Promise<void> {
    this.#checkOpen();
    if (this.#options.settings.forceSync) await this.#sync.sync(where);
    this.#producers.transactions.settle(this.durableOffset);
  }

  /** Makes the names of these logs' new segments and folders durable. Their common parents are synced once. Never throws. */
  static syncNames(partitions: readonly { readonly log: PartitionLog }[]): void {
    let shared: Set<string> | undefined;
    for (const { log } of partitions) {
      if (!log.#sync.hasNewNames) continue;
      shared ??= new Set();
      log.#sync.syncNames(shared);
    }
  }

  /** What a journal has to make durable in place of a `sync`; null: it cannot. */
  unsynced(): UnsyncedPiece | null {
    return this.#isClosed ? null : this.#sync.unsynced();
  }

  /** In place of a `sync`. @throws SyncFailedError */
  journaled(piece: UnsyncedPiece): void {
    this.#sync.journaled(piece);
    this.#producers.transactions.settle(this.durableOffset);
  }

  /** Resolves once the log needs no journal for what it has now. Also works on a closed log. @throws SyncFailedError */
  flush(): Promise<void> {
    return this.#sync.sync('pool');
  }

  /**
   * Reads from the batch that contains an offset: whole batches up to `bytesMax`, and at least one if there is any.
   * @throws OffsetOutOfRangeError, EpochFencedError, a system error
   */
  read(from: number, { bytesMax, isolation, memory }: ReadLimits): ReadResult {
    this.#checkRange(from);
    const to = this.#visibleTo(isolation);
    if (from >= to) return { batches: [], next: from, aborted: [], problem: null };
    const recent = this.#tail.read(from, { to, bytesMax });
    const found = recent === null ? this.#reader.read(from, { to, bytesMax, memory }) : { loss: null, ...recent };
    const { batches, first, next, loss } = found;
    const aborted = isolation === 'committed' ? this.#producers.transactions.abortedIn(first, next) : [];
    if (loss === null) return { batches, next, aborted, problem: null };
    // A replaced owner misses the files that its successor has compacted or removed.
    this.#place.files.checkFence();
    const isAccepted = this.#place.files.accepted.covers(loss);
    if (!isAccepted) this.losses.add(loss);
    return { batches, next, aborted, problem: loss.message, isAccepted };
  }

  /** The next reads go to the files. */
  uncache(): void {
    this.#tail.clear();
  }

  /**
   * Gives up on lost offsets, durably. They no longer count as damage, and compaction removes what is left of them.
   * @throws DiskFullError, SegmentWriteError, EpochFencedError: nothing is accepted
   */
  async acceptLosses(ranges: readonly OffsetRange[]): Promise<void> {
    while (this.#sync.isFlushing) await this.#sync.settled();
    this.#checkUsable();
    const { files } = this.#place;
    const segment = this.#growing;
    this.#orWriteError(() => {
      // Otherwise a recovery could take a loss at its end for an unfinished write, and use the offsets again.
      if (segment !== null && ranges.some(({ next }) => next > segment.baseOffset)) {
        if (!this.#isWriting) this.#claim(segment);
        this.#seal(segment, this.#options.nowMs());
      }
      files.checkFence();
      files.writeAccepted(files.accepted.with(ranges));
    });
    this.losses.forget((loss) => files.accepted.covers(loss));
  }

  /**
   * Removes records from the files, durably. All others keep their offsets. Appends and reads continue meanwhile.
   * @returns null if the log was closed first
   * @throws DiskFullError, SegmentWriteError, EpochFencedError: some of the records may be left
   */
  async erase(selection: EraseSelection): Promise<ErasedRecords | null> {
    if (this.#isClosed) return null;
    this.#checkUsable();
    try {
      if (selection.isDryRun) return await this.#cleaner.erase(selection, () => true);
      await this.#sealIfErased(selection);
      return await this.#cleaner.erase(selection, (segment) => segment !== this.#growing);
    } catch (error) {
      throw error instanceof StorageError ? error : writeError(this.#options.directory, error);
    } finally {
      this.#tail.clear();
    }
  }

  /** The first record with a time at or after `timeMs`; null if all are older. */
  offsetAt(timeMs: number, isolation: Isolation): OffsetAndTime | null {
    this.#checkOpen();
    return this.#reader.offsetAt(timeMs, { from: this.startOffset, to: this.#visibleTo(isolation) });
  }

  /** The first record with the latest time of all. */
  latest(): OffsetAndTime | null {
    this.#checkOpen();
    return this.#reader.latest(this.startOffset);
  }

  /** Where a leader epoch ended, for consumers after a change of leader; see LeaderEpochs.endOf. */
  endOfEpoch(epoch: number): { readonly epoch: number; readonly endOffset: number } {
    return this.#epochs.endOf(epoch, this.#endOffset);
  }

  hasOpenTransaction(producerId: number): boolean {
    return this.#producers.hasOpenTransaction(producerId);
  }

  openTransactions(): readonly OpenTransaction[] {
    return this.#producers.openTransactions();
  }

  producers(): readonly ProducerState[] {
    return this.#producers.list();
  }

  /**
   * Deletes everything below an offset: at once for readers, and from the disk by whole segments with the next calls of `clean`.
   * @throws OffsetOutOfRangeError for an offset that is not durable yet; DiskFullError, SegmentWriteError: nothing is deleted
   */
  removeBefore(offset: number): void {
    this.#checkUsable();
    const { startOffset, durableOffset: endOffset } = this;
    if (offset > endOffset) {
      throw new OffsetOutOfRangeError(this.#options.directory, { offset, startOffset, endOffset });
    }
    if (offset <= startOffset) return;
    const { files } = this.#place;
    const sealed = this.#segments.filter((segment) => segment !== this.#growing);
    this.#orWriteError(() => {
      files.checkFence();
      files.writeCheckpoint({ ...this.#cleanup, startOffset: offset, segments: sealed.map(({ facts }) => facts) });
      if (this.#options.settings.forceSync) files.files.syncDirectorySync(files.directory);
    });
    this.#cleanup.startOffset = offset;
  }

  /**
   * Does a part of the cleaning: removes segments by age and size, or compacts. Call it now and then, and again soon while it
   * `hasMore`. Readers and appends may come between any two calls; a crash may come at any point.
   * @throws DiskFullError, SegmentWriteError: compaction found no room; the log is unchanged, and compaction will start again
   * @throws EpochFencedError: a later owner has the partition
   */
  clean(): CleanReport {
    this.#checkUsable();
    const nowMs = this.#options.nowMs();
    if (nowMs - this.#expiredAtMs > EXPIRE_EVERY_MS) {
      this.#producers.expire(nowMs);
      this.#expiredAtMs = nowMs;
    }
    if (nowMs - this.#usedAtMs > RESTS_AFTER_MS && this.#isSynced) this.#rest();
    return this.#orWriteError(() => {
      this.#sealOld(nowMs, this.#cleaner.reclaimTo(nowMs));
      const { stableOffset } = this;
      const open = this.#segments.findIndex((one) => one === this.#growing || one.endOffset > stableOffset);
      const sealed = open < 0 ? this.#segments.length : open;
      // An empty file keeps the next offset.
      if (sealed > 0 && this.#cleaner.empties(sealed, nowMs)) this.#begin(nowMs);
      const report = this.#cleaner.clean(sealed, nowMs);
      // Otherwise readers would still get removed records from memory.
      if (report.compactedBytes > 0) this.#tail.clear();
      return report;
    });
  }

  /**
   * Waits for the current sync, and tries to sync the rest. If that fails, unsynced batches may be lost. Idempotent.
   */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    // The callers that wait for the sync get its error.
    if (!this.#isSynced) await this.#sync.sync().catch(() => undefined);
    await this.#sync.settled();
    await this.#cleaner.close();
    this.#rest();
  }

  get #isSynced(): boolean {
    return !this.#options.settings.forceSync || this.#sync.syncedOffset >= this.#endOffset;
  }

  #visibleTo(isolation: Isolation): number {
    return isolation === 'committed' ? this.stableOffset : this.durableOffset;
  }

  #rules(nowMs: number): BatchRules {
    const { cleanup, batchBytesMax, timestampType, timestampBeforeMsMax, timestampAfterMsMax } = this.#options.settings;
    const from = timestampBeforeMsMax === null ? Number.NEGATIVE_INFINITY : nowMs - timestampBeforeMsMax;
    const timesMs = timestampType === 'append' ? null : { from, to: nowMs + timestampAfterMsMax };
    return { batchBytesMax, needsKeys: cleanup !== 'delete', timesMs };
  }

  /** The batch in the form in which the topic keeps it. */
  #formed(batch: Buffer, { isLogAppendTime, codec }: BatchHeader, nowMs: number): Buffer {
    const { timestampType, compression } = this.#options.settings;
    if (timestampType === 'append') stampAppendTime(batch, 0, nowMs);
    else if (isLogAppendTime) clearAppendTime(batch, 0);
    return codec === 'none' && compression !== 'none' ? compressBatch(batch, compression) : batch;
  }

  /** Skips to `firstOffset`. It waits for the first write, so that an idle partition gets neither files nor a lag. */
  #jump(nowMs: number): void {
    const { firstOffset } = this;
    if (this.#endOffset >= firstOffset) return;
    const marker = jumpMarker(nowMs);
    stampPlace(marker, 0, { baseOffset: firstOffset - 1, leaderEpoch: this.#options.epoch });
    this.#orWriteError(() => {
      const segment = this.#segmentFor({ size: marker.length, next: Number.POSITIVE_INFINITY, nowMs });
      segment.append(readBatchHeader(marker, 0), marker, nowMs);
      this.#endOffset = firstOffset;
      this.#seal(segment, nowMs);
    });
  }

  #write(batch: Buffer, nowMs: number): BatchHeader {
    const first = this.#endOffset;
    stampPlace(batch, 0, { baseOffset: first, leaderEpoch: this.#options.epoch });
    const header = readBatchHeader(batch, 0);
    const next = nextOffsetOf(header);
    this.#orWriteError(() => this.#segmentFor({ size: batch.length, next, nowMs }).append(header, batch, nowMs));
    this.#endOffset = next;
    this.#usedAtMs = nowMs;
    this.#tail.add(batch, { first, next });
    return header;
  }

  /** The segment that takes the next batch. @throws a system error, EpochFencedError, SyncFailedError: nothing was lost */
  #segmentFor(batch: { readonly size: number; readonly next: number; readonly nowMs: number }): Segment {
    const growing = this.#growing;
    if (this.#owesSeal) this.#sealLate(batch.nowMs);
    if (growing === null) return this.#begin(batch.nowMs);
    if (!this.#isWriting) this.#claim(growing);
    const segmentBytesMax = Math.min(
      this.#options.settings.segmentBytesMax,
      this.spaceRules.segmentBytesMax ?? Infinity,
    );
    const bytes = growing.bytes + batch.size;
    const isFull = bytes > SEGMENT_BYTES_MAX || batch.next - growing.baseOffset > SEGMENT_OFFSETS_MAX;
    const isDue = (bytes > segmentBytesMax || this.#isAged(growing, batch.nowMs)) && !this.#sync.isFlushing;
    if (growing.bytes === 0 || !(isFull || isDue)) return growing;
    this.#seal(growing, batch.nowMs);
    return this.#begin(batch.nowMs);
  }

  #isAged({ facts }: Segment, nowMs: number): boolean {
    return facts.bytes > 0 && nowMs - facts.atMs > this.#options.settings.segmentAgeMsMax;
  }

  /** Whether retention would remove the growing segment if it were sealed. */
  #isExpired({ facts }: Segment, nowMs: number): boolean {
    const { retentionMs, cleanup } = this.#options.settings;
    if (retentionMs === null || cleanup === 'compact') return false;
    const lastTimeMs = facts.maxTimeMs < 0 ? this.#usedAtMs : facts.maxTimeMs;
    // Otherwise a copy of old records would begin a new segment every second.
    const isIdle = nowMs - this.#usedAtMs > Math.min(retentionMs, RETENTION_GRACE_MS);
    return isIdle && nowMs - lastTimeMs > retentionMs;
  }

  /** Seals the growing segment once it is old, so that its events can be removed too. */
  #sealOld(nowMs: number, reclaimTo: number): void {
    const segment = this.#growing;
    if (segment === null || segment.bytes === 0 || this.#sync.isFlushing) return;
    const isOld = this.#isAged(segment, nowMs) || this.#isExpired(segment, nowMs) || segment.baseOffset < reclaimTo;
    if (!isOld && segment.endOffset > this.#cleanup.startOffset) return;
    try {
      if (!this.#isWriting) this.#claim(segment);
      this.#seal(segment, nowMs);
    } catch (error) {
      // On a full disk cleaning continues: it may make room.
      if (!(writeError(segment.path, error) instanceof DiskFullError)) throw error;
    }
  }

  /** Only a sealed segment is rewritten. Sealing it for every erase would leave many small files. */
  async #sealIfErased(selection: EraseSelection): Promise<void> {
    const segment = this.#growing;
    const found = await this.#cleaner.erase({ ...selection, isDryRun: true }, (one) => one === segment);
    if (found === null || found.records + found.damaged.length === 0) return;
    while (this.#sync.isFlushing) await this.#sync.settled();
    if (this.#isClosed || segment === null || segment !== this.#growing) return;
    this.#checkUsable();
    if (!this.#isWriting) this.#claim(segment);
    this.#seal(segment, this.#options.nowMs());
  }

  /** Continues in the segment that was closed in order. The order of the steps matters: see partition-files.ts. */
  #claim(segment: Segment): void {
    const { files } = this.#place;
    files.removeCleanShutdown();
    segment.open();
    this.#beginWriting(segment);
  }

  /** @throws EpochFencedError: the segment is closed again */
  #beginWriting(segment: Segment): void {
    if (this.#options.settings.forceSync) this.#syncedEnd.open();
    try {
      this.#place.files.checkFence();
    } catch (error) {
      segment.close();
      this.#syncedEnd.close();
      throw error;
    }
    this.#syncedEnd.begin(segment);
    this.#isWriting = true;
  }

  /** Begins a segment at the end of the log. */
  #begin(nowMs: number): Segment {
    this.#prepareDirectory();
    const segment = Segment.create(this.#place, this.#endOffset, nowMs);
    this.#beginWriting(segment);
    this.#segments.push(segment);
    this.#growing = segment;
    this.#owesSeal = false;
    this.#sync.onNewSegment(segment);
    return segment;
  }

  #prepareDirectory(): void {
    const { epoch, topicId } = this.#options;
    const { files } = this.#place;
    if (this.#segments.length === 0) this.#makeFolders();
    files.checkFence();
    if (files.readEpochs()?.latest !== epoch) {
      files.writeEpochs(this.#epochs);
      // The directory was empty when this owner opened it. Files in it now are of an earlier owner, whose batches were never acknowledged.
      const strays = this.#segments.length > 0 ? [] : files.list().filter(({ offset }) => offset !== this.#endOffset);
      for (const { offset, kind } of strays) files.files.remove(files.pathOf(offset, kind));
      if (this.#segments.length === 0) files.replaceSyncedEnd(null);
    }
    files.writeTopic(topicId);
  }

  #makeFolders(): void {
    const { files, directory, settings } = this.#options;
    // No sync follows without `fsync`, and the topic may get that setting later.
    if (!settings.forceSync) return files.makeDirectory(directory);
    files.makeUnsyncedDirectory(directory);
    this.#sync.onNewFolders();
  }

  /** Seals the growing segment. It is durable before the checkpoint names it. */
  #seal(segment: Segment, nowMs: number): void {
    const { files } = this.#place;
    if (this.#options.settings.forceSync) this.#sync.syncNow(segment);
    files.checkFence();
    const sealing = { files, segment, producers: this.#producers };
    sealSegment(sealing, { sealed: this.#segments, cleanup: this.#cleanup, nowMs });
    this.#sync.release(segment);
    this.#syncedEnd.close();
    this.#growing = null;
    this.#isWriting = false;
    this.#reader.adopt(segment);
  }

  /** Before a second segment begins: the next opening would take two segments without a checkpoint for damage. */
  #sealLate(nowMs: number): void {
    const [{ files }, segment] = [this.#place, this.#segments.at(-1)];
    files.checkFence();
    if (segment === undefined) return;
    sealSegment(
      { files, segment, producers: this.#producers },
      { sealed: this.#segments, cleanup: this.#cleanup, nowMs },
    );
  }

  /** Prepares the growing segment for the next opening. A failure here only makes that slower. */
  #rest(): void {
    const segment = this.#growing;
    if (segment === null || !this.#isWriting) return;
    try {
      this.#place.files.checkFence();
      if (!this.isFailed) restSegment({ files: this.#place.files, segment, producers: this.#producers });
    } catch (error) {
      if (!(error instanceof StorageError) && !(isError(error) && 'code' in error)) throw error;
    }
    segment.close();
    this.#syncedEnd.close();
    this.#isWriting = false;
    this.#tail.clear();
  }

  #orWriteError<Result>(write: () => Result): Result {
    try {
      return write();
    } catch (error) {
      throw error instanceof StorageError ? error : writeError(this.#options.directory, error);
    }
  }

  #refuseIf(refusal: Refusal | null): void {
    if (refusal !== null) throw new RefusedBatchError(this.#options.directory, refusal);
  }

  #checkUsable(): void {
    this.#checkOpen();
    if (this.#sync.failed !== null) throw this.#sync.failed;
  }

  #checkRange(offset: number): void {
    this.#checkOpen();
    const { startOffset, endOffset } = this;
    if (offset >= startOffset && offset <= endOffset) return;
    throw new OffsetOutOfRangeError(this.#options.directory, { offset, startOffset, endOffset });
  }

  #checkOpen(): void {
    invariant(!this.#isClosed, 'a closed log is not used', { directory: this.#options.directory });
  }
}
