/**
 * Takes over a partition's directory for a new owner: checks what is there, makes it durable, and continues at its end.
 *
 * Segments in a checkpoint (core/events/log/partition/segment-checkpoint.ts) are not read. The others, after a crash nearly always
 * only the last one, are read and checked (survey.ts):
 * - An unfinished write at the end is put aside and cut off.
 * - Damage is reported, and loses only the batches that it hits. Their offsets are not used again. A damaged last segment is sealed as
 *   it is, so that no later opening has to decide about it again.
 * - A damaged index of aborted transactions is rebuilt from the segments.
 *
 * An earlier owner may still write to the last segment without knowing that it was replaced. So that segment is sealed at its present
 * end: later batches in it are never read, and the new owner begins its own segment. The last segment continues only if its owner has
 * closed the partition, or was this one before a restart.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { nextOffsetOf } from '../../../../core/events/batch-bytes/batch-header.ts';
import { emptyBatch, type OffsetGap } from '../../../../core/events/log/partition/empty-batch.ts';
import { FILE_NAMES } from '../../../../core/events/log/partition/file-names.ts';
import { LeaderEpochs, NOWHERE } from '../../../../core/events/log/partition/leader-epochs.ts';
import { ProducerStates } from '../../../../core/events/log/partition/producer-states.ts';
import { NO_TIME_MS } from '../../../../core/events/log/partition/segment-checkpoint.ts';
import { latestTimeIn, SegmentIndex } from '../../../../core/events/log/partition/segment-index.ts';
import { markersIn, type PlacedMarker } from '../../../../core/events/log/partition/synced-end.ts';
import { FILE_MISSING, type Loss, lossIn } from '../../../../core/events/records/loss.ts';
import { readMarker } from '../../../../core/events/records/transaction-marker.ts';
import { writeFully } from '../../../kit/files/file-system.ts';
import { EpochFencedError } from '../segments/errors.ts';
import type { FoundBatch } from './batch-scan.ts';
import { settled, syncFolders } from './group-sync.ts';
import { quietly } from './partition-files.ts';
import { putAside, type Tail, usedBytesOf } from './put-aside.ts';
import { type CleanupOffsets, restSegment, sealSegment, writeAborted } from './sealing.ts';
import { Segment, type SegmentOptions } from './segment.ts';
import { type FoundSegment, type PartitionSurvey, partsOf, readAborted, surveyPartition } from './survey.ts';
import { SyncedEndWriter } from './synced-end-writer.ts';

export interface Takeover {
  readonly place: SegmentOptions;
  readonly epoch: number;
  readonly topicId: string;
  readonly forceSync: boolean;
  readonly nowMs: number;
  readonly warn: (text: string) => void;
  readonly onLoss: (loss: Loss) => void;
}

export interface FoundPartition {
  /** Ascending. */
  readonly segments: Segment[];
  /** The last of them, if the owner may continue it. Its file is closed. */
  readonly growing: Segment | null;
  /** Whether all its bytes are known to be on the disk. An owner without `fsync` closes it without a sync. */
  readonly isSynced: boolean;
  /** Whether the last one must not grow, but the disk had no room for the files that seal it. */
  readonly owesSeal: boolean;
  readonly cleanup: CleanupOffsets;
  readonly endOffset: number;
  readonly epochs: LeaderEpochs;
  readonly producers: ProducerStates;
}

const NO_CLEANUP: CleanupOffsets = { startOffset: 0, seen: { offset: 0, sinceMs: 0 } };
/** Bytes that are checked before other work gets a turn on this thread. */
const BYTES_PER_TURN = 8 << 20;

/** @throws EpochFencedError, ForeignPartitionError: nothing was changed; a system error */
export async function openPartition(takeover: Takeover): Promise<FoundPartition> {
  const { epoch, topicId, place } = takeover;
  const { files } = place;
  // With many partitions, most were never written to, and are done here.
  if (!files.hasHistory()) {
    const epochs = new LeaderEpochs([{ epoch, startOffset: 0 }]);
    return {
      segments: [],
      growing: null,
      isSynced: true,
      owesSeal: false,
      cleanup: { ...NO_CLEANUP },
      endOffset: 0,
      epochs,
      producers: new ProducerStates(),
    };
  }
  files.checkTopic(topicId);
  const epochs = files.readEpochs() ?? new LeaderEpochs();
  if (epochs.latest > epoch) throw new EpochFencedError(files.directory, { epoch, fencedBy: epochs.latest });
  const isSameOwner = epochs.latest === epoch;
  // The epoch is written before anything is read: see partition-files.ts. The end is known if the last owner has closed the partition.
  const expectedEnd = files.readCleanShutdown()?.endOffset ?? NOWHERE;
  if (!isSameOwner && epochs.begin(epoch, expectedEnd)) quietly(() => files.writeEpochs(epochs));
  const found = await new Recovery(takeover, surveyPartition(files, files.tidy()), isSameOwner).run();
  if (epochs.begin(epoch, found.endOffset)) quietly(() => files.writeEpochs(epochs));
  quietly(() => files.writeTopic(topicId));
  return { ...found, epochs };
}

class Recovery {
  readonly #takeover: Takeover;
  readonly #survey: PartitionSurvey;
  readonly #isSameOwner: boolean;
  readonly #producers = new ProducerStates();
  readonly #segments: Segment[] = [];
  /** The snapshot of the producers covers everything below. */
  #replayFrom = 0;
  /** The markers of the last segment that was read. */
  #markers: PlacedMarker[] = [];
  /** Whether the last segment has bytes that must neither be cut off nor written over. */
  #mustSeal = false;
  #owesSeal = false;

  constructor(takeover: Takeover, survey: PartitionSurvey, isSameOwner: boolean) {
    this.#takeover = takeover;
    this.#survey = survey;
    this.#isSameOwner = isSameOwner;
  }

  async run(): Promise<Omit<FoundPartition, 'epochs'>> {
    const { checkpoint, clean, synced, syncedTo } = this.#survey;
    this.#tidy();
    const isRebuilt = !this.#restoreProducers();
    // The file `clean-shutdown` has the checksum of an index that is written again.
    const found = this.#survey.segments.map((one) =>
      isRebuilt && one.facts === clean ? { ...one, facts: null } : one,
    );
    for (const segment of found) await this.#add(segment);
    const endOffset = this.#segments.at(-1)?.endOffset ?? syncedTo;
    // An empty file only keeps the next offset. The next batch begins a new one.
    if (this.#segments.at(-1)?.baseOffset === endOffset) this.#segments.pop();
    const last = this.#segments.length === found.length ? this.#segments.at(-1) : undefined;
    const isClosed = last !== undefined && last.facts === clean;
    const isUnsettled = last !== undefined && found.at(-1)?.facts === null;
    const { startOffset, seen } = checkpoint ?? NO_CLEANUP;
    const cleanup = { startOffset, seen };
    const sealed = isClosed || isUnsettled ? this.#segments.slice(0, -1) : this.#segments;
    if (isRebuilt || sealed.some(({ facts }) => facts.abortedChecksum === undefined)) this.#checkpoint(sealed, cleanup);
    const growing = isUnsettled ? await this.#settle(last, cleanup) : isClosed ? last : null;
    return {
      segments: this.#segments,
      growing,
      isSynced: isUnsettled ? this.#takeover.forceSync : synced?.endOffset === endOffset,
      owesSeal: this.#owesSeal,
      cleanup,
      endOffset,
      producers: this.#producers,
    };
  }

  #tidy(): void {
    const { place, warn } = this.#takeover;
    const { files } = place;
    for (const baseOffset of this.#survey.obsolete) files.removeSegment(baseOffset);
    if (!this.#isSameOwner && this.#survey.clean === null) files.replaceSyncedEnd(this.#survey.synced);
    if (!this.#survey.isCheckpointLost) return;
    const effect = 'it is rebuilt from the segments, so records that were deleted from the oldest one may be back';
    warn(`${files.directory}/${FILE_NAMES.segments} is damaged or missing: ${effect}`);
  }

  /**
   * Restores the producers from the last snapshot. Later batches are replayed.
   * @returns false if the last snapshot or an index of aborted transactions is damaged: then older batches are replayed too
   */
  #restoreProducers(): boolean {
    const { place, nowMs, warn } = this.#takeover;
    const { segments, checkpoint, syncedTo } = this.#survey;
    // All segments but the last are durable, even without an entry in the checkpoint.
    const last = segments.at(-1);
    const knownTo = last?.facts?.endOffset ?? last?.baseOffset ?? syncedTo;
    const snapshot = place.files.readSnapshot(knownTo);
    const aborted = segments.map((segment) => {
      const endOffset = segment.facts?.endOffset ?? segment.limit;
      // The last one is replayed anyway, and retention may have begun to remove the first.
      if (endOffset === null || endOffset <= (checkpoint?.startOffset ?? 0)) return [];
      const transactions = readAborted(place.files, segment);
      const path = place.files.pathOf(segment.baseOffset, 'txnindex');
      if (transactions === null) warn(`${path} is damaged or missing: it is rebuilt from the segments`);
      return transactions;
    });
    if (aborted.includes(null)) return false;
    this.#replayFrom = snapshot?.offset ?? 0;
    this.#producers.restore(snapshot?.producers ?? [], nowMs);
    const transactions = aborted.flatMap((one) => one ?? []);
    this.#producers.transactions.restoreAborted(transactions.filter(({ lastOffset }) => lastOffset < this.#replayFrom));
    return this.#replayFrom === knownTo;
  }

  async #add(found: FoundSegment): Promise<void> {
    const { place, onLoss } = this.#takeover;
    const { facts } = found;
    const isCovered = facts !== null && facts.endOffset <= this.#replayFrom;
    const segment = isCovered ? new Segment(place, facts) : await this.#lookThrough(found);
    this.#segments.push(segment);
    if (!isCovered || !found.isMissing) return;
    const range = { first: facts.baseOffset, next: facts.endOffset };
    onLoss(lossIn(segment.path, { position: 0, reason: FILE_MISSING }, range));
  }

  /** Reads a whole segment: finds its valid end, reports damage, and replays its producers. */
  async #lookThrough(found: FoundSegment): Promise<Segment> {
    const { place, nowMs, forceSync } = this.#takeover;
    const { baseOffset, facts, limit } = found;
    const path = place.files.pathOf(baseOffset, 'log');
    const index = new SegmentIndex(baseOffset, place.indexIntervalBytes);
    const seen = { baseOffset, endOffset: baseOffset, bytes: 0, maxTimeMs: NO_TIME_MS, atMs: nowMs, cleanTo: -1 };
    let turnAt = BYTES_PER_TURN;
    this.#markers = [];
    this.#mustSeal = false;
    for (const part of partsOf(place.files, found, { syncedTo: this.#survey.syncedTo, forceSync })) {
      if (part.type === 'tail') this.#putAside({ path, position: part.position }, seen.endOffset);
      else if (part.type === 'loss') {
        this.#onLoss(part.loss);
        Object.assign(seen, { endOffset: part.loss.next, bytes: part.resumeAt });
      } else if (limit !== null && part.header.baseOffset >= limit) {
        const gap = { from: seen.endOffset, to: limit, epoch: part.header.leaderEpoch };
        Object.assign(seen, { endOffset: limit, bytes: this.#fill(path, seen.bytes, gap) });
      } else {
        const { header, position } = part;
        index.note(header, position);
        if (header.baseOffset >= this.#replayFrom) this.#replay(part);
        seen.maxTimeMs = Math.max(seen.maxTimeMs, latestTimeIn(header));
        seen.endOffset = nextOffsetOf(header);
        seen.bytes = position + header.bytes;
      }
      if (seen.bytes < turnAt) continue;
      turnAt = seen.bytes + BYTES_PER_TURN;
      await nextTurn();
    }
    if (facts !== null) return new Segment(place, facts);
    // An interrupted compaction has left the index of a longer file.
    if (limit !== null) quietly(() => place.files.removeIndex(baseOffset));
    return new Segment(place, { ...seen, endOffset: limit ?? seen.endOffset }, index);
  }

  /**
   * After a crash in the middle of a compaction, a compacted file counts only up to the next of the files that it should have replaced.
   * Fills the gap before that one, which lost no records. @returns where the file ends now
   */
  #fill(path: string, position: number, gap: OffsetGap): number {
    const { files } = this.#takeover.place.files;
    const batch = emptyBatch(gap);
    const fd = files.open(path, 'update');
    try {
      writeFully(files, fd, batch, position);
      files.truncate(fd, position + batch.length);
      files.datasyncSync(fd);
    } finally {
      files.close(fd);
    }
    return position + batch.length;
  }

  #replay({ header, chunk, at }: FoundBatch): void {
    const { nowMs } = this.#takeover;
    if (header.producerId < 0) return;
    if (!header.isControl) return this.#producers.note(header, nowMs);
    const marker = readMarker(chunk.subarray(at, at + header.bytes), header);
    if (marker === null) return;
    this.#producers.end(marker, header.baseOffset, nowMs);
    this.#markers.push({ ...marker, offset: header.baseOffset });
  }

  /** The lost batches may have been markers. Without a copy of them, open transactions count as aborted: they may have been. */
  #onLoss(loss: Loss): void {
    const { place, nowMs, onLoss } = this.#takeover;
    onLoss(loss);
    this.#mustSeal = true;
    if (loss.next <= this.#replayFrom) return;
    const markers = markersIn(this.#survey.synced, loss.first, loss.next);
    for (const marker of markers ?? []) this.#producers.end(marker, marker.offset, nowMs);
    for (const { producerId, producerEpoch, firstOffset } of markers === null
      ? this.#producers.openTransactions()
      : []) {
      this.#producers.end({ producerId, producerEpoch, isCommit: false, coordinatorEpoch: -1 }, loss.first, nowMs);
      const what = `the transaction of producer ${producerId} at offsets ${firstOffset} to ${loss.first - 1}`;
      const message = `partition ${place.files.directory}: ${what} counts as aborted, because its marker may be lost`;
      onLoss({ first: firstOffset, next: loss.first, message });
    }
    this.#producers.acceptAnySequence();
  }

  #putAside(tail: Tail, endOffset: number): void {
    const { place, warn } = this.#takeover;
    const { files } = place.files;
    let kept: string | null = 'there is no room for a copy, so it stays in the file';
    const isDone = quietly(() => {
      const bytes = usedBytesOf(files, tail);
      kept = bytes === 0 ? null : `its ${bytes} bytes are put aside as ${putAside(files, tail, bytes)}`;
    });
    if (!isDone) this.#mustSeal = true;
    if (kept === null) return;
    const what = `ends with an unfinished write at byte ${tail.position}, offset ${endOffset}`;
    warn(`segment ${tail.path} ${what}: ${kept}`);
  }

  /** Writes the indexes of sealed segments that lack them or their checksums, and a checkpoint. */
  #checkpoint(sealed: readonly Segment[], cleanup: CleanupOffsets): void {
    const { files } = this.#takeover.place;
    quietly(() => {
      for (const segment of sealed) writeAborted({ files, segment, producers: this.#producers });
      files.writeCheckpoint({ ...cleanup, segments: sealed.map(({ facts }) => facts) });
    });
  }

  /** Makes the last segment durable, as a crash or a replaced owner has left it. @returns it, if the owner may continue it */
  async #settle(segment: Segment, cleanup: CleanupOffsets): Promise<Segment | null> {
    const { place, forceSync, nowMs } = this.#takeover;
    const { files } = place.files;
    const sealing = { files: place.files, segment, producers: this.#producers };
    const continues = this.#isSameOwner && !this.#mustSeal;
    // Its owner may have ended before the first sync, which covers the new folders.
    if (this.#survey.syncedTo === 0) syncFolders(place.files);
    if (files.exists(segment.path)) {
      segment.open();
      try {
        // Cut batches must never come back after new ones.
        if (continues && files.size(segment.fd) > segment.bytes) files.truncate(segment.fd, segment.bytes);
        if (forceSync) await settled((done) => files.datasync(segment.fd, done, 'pool'));
      } finally {
        segment.close();
      }
    }
    // On a full disk, a partition can still be read.
    if (continues) quietly(() => restSegment(sealing));
    else {
      place.files.removeCleanShutdown();
      this.#owesSeal = !quietly(() => sealSegment(sealing, { sealed: this.#segments, cleanup, nowMs }));
    }
    if (forceSync) await settled((done) => files.syncDirectory(place.files.directory, done));
    if (continues && forceSync) this.#writeSyncedEnd(segment);
    return continues ? segment : null;
  }

  /** The segment may have batches that the file does not cover: those of the journal, and unacknowledged ones. */
  #writeSyncedEnd({ baseOffset, endOffset }: Segment): void {
    const writer = new SyncedEndWriter(this.#takeover.place.files);
    writer.open();
    writer.begin({ baseOffset, endOffset: baseOffset });
    for (const marker of this.#markers) writer.onMarker(marker);
    writer.onSynced(endOffset);
    writer.close();
  }
}
