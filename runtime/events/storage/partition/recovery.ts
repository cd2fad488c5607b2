/**
 * Takes over a partition's directory for a new owner: checks what is there, makes it durable, and continues at its end.
 *
 * Segments in a checkpoint (core/events/log/partition/segment-checkpoint.ts) are not read. The others, after a crash nearly always
 * only the last one, are read and checked:
 * - Unfinished batches at the end were never acknowledged, and are cut off. So is everything after a batch with a sector that was never
 *   written: a sync would have written it.
 * - Damage elsewhere is reported, and loses only the batches that it hits.
 *
 * An earlier owner may still write to the last segment without knowing that it was replaced. So that segment is sealed at its present
 * end: later batches in it are never read, and the new owner begins its own segment. The last segment continues only if its owner has
 * closed the partition, or was this one before a restart.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { emptyBatch, type OffsetGap } from '../../../../core/events/log/partition/empty-batch.ts';
import { type OffsetFile, offsetFileName } from '../../../../core/events/log/partition/file-names.ts';
import { LeaderEpochs, NOWHERE } from '../../../../core/events/log/partition/leader-epochs.ts';
import { ProducerStates } from '../../../../core/events/log/partition/producer-states.ts';
import { NO_TIME_MS, type SegmentFacts } from '../../../../core/events/log/partition/segment-checkpoint.ts';
import { latestTimeIn, SegmentIndex } from '../../../../core/events/log/partition/segment-index.ts';
import { decodeAborted } from '../../../../core/events/log/partition/transactions.ts';
import { readMarker } from '../../../../core/events/records/transaction-marker.ts';
import { systemCodeOf } from '../../../ensemble/storage/errors.ts';
import { type FileSystem, writeFully } from '../../../ensemble/storage/file-system.ts';
import { EpochFencedError } from '../segments/errors.ts';
import { BatchScan, type FoundBatch } from './batch-scan.ts';
import { settled } from './group-sync.ts';
import { type LogMarks, restSegment, sealSegment } from './sealing.ts';
import { Segment, type SegmentPlace } from './segment.ts';

export interface Takeover {
  readonly place: SegmentPlace;
  readonly epoch: number;
  readonly topicId: string;
  readonly forceSync: boolean;
  readonly nowMs: number;
  readonly warn: (text: string) => void;
}

export interface FoundPartition {
  /** Ascending. */
  readonly segments: Segment[];
  /** The last of them, if the owner may continue it. Its file is closed. */
  readonly growing: Segment | null;
  readonly marks: LogMarks;
  readonly endOffset: number;
  readonly epochs: LeaderEpochs;
  readonly producers: ProducerStates;
}

const NO_MARKS: LogMarks = { startOffset: 0, seen: { offset: 0, sinceMs: 0 } };
const SCAN_CHUNK_BYTES = 1 << 20;
/** Bytes that are checked before other work gets a turn on this thread. */
const BYTES_PER_TURN = 8 << 20;

/** @throws EpochFencedError, ForeignPartitionError: nothing was changed; a system error */
export async function openPartition(takeover: Takeover): Promise<FoundPartition> {
  const { epoch, topicId, place } = takeover;
  // With many partitions, most were never written to, and are done here.
  if (!place.files.list().some(isLog)) {
    const epochs = new LeaderEpochs([{ epoch, startOffset: 0 }]);
    return {
      segments: [],
      growing: null,
      marks: { ...NO_MARKS },
      endOffset: 0,
      epochs,
      producers: new ProducerStates(),
    };
  }
  place.files.checkTopic(topicId);
  const epochs = place.files.readEpochs() ?? new LeaderEpochs();
  if (epochs.latest > epoch) throw new EpochFencedError(place.files.directory, { epoch, fencedBy: epochs.latest });
  return new Recovery(takeover, epochs).run();
}

interface FoundSegment {
  readonly baseOffset: number;
  /** Null: it has to be read. */
  readonly facts: SegmentFacts | null;
  /** Where the next one begins; null for the last. */
  readonly limit: number | null;
}

class Recovery {
  readonly #takeover: Takeover;
  readonly #epochs: LeaderEpochs;
  readonly #producers = new ProducerStates();
  readonly #segments: Segment[] = [];
  /** The snapshot of the producers covers everything below. */
  #replayFrom = 0;

  constructor(takeover: Takeover, epochs: LeaderEpochs) {
    this.#takeover = takeover;
    this.#epochs = epochs;
  }

  async run(): Promise<FoundPartition> {
    const { epoch, place } = this.#takeover;
    const { files } = place;
    const isSameOwner = this.#epochs.latest === epoch;
    // The epoch is written before anything is read: see partition-files.ts. The end is known if the last owner has closed the partition.
    const expectedEnd = files.readCleanShutdown()?.endOffset ?? NOWHERE;
    if (!isSameOwner && this.#epochs.begin(epoch, expectedEnd)) this.#writeEpochs();
    const listed = files.tidy();
    const clean = this.#readCleanShutdown(listed);
    const checkpoint = files.readCheckpoint();
    const found = this.#segmentsIn(listed, [...(clean === null ? [] : [clean]), ...(checkpoint?.segments ?? [])]);
    this.#restoreProducers(listed, found);
    for (const segment of found) await this.#add(segment);
    const last = this.#segments.at(-1);
    const endOffset = last?.endOffset ?? 0;
    const { startOffset, seen } = checkpoint ?? NO_MARKS;
    const marks = { startOffset, seen };
    for (const { offset, kind } of listed) {
      if (kind === 'snapshot' && offset > endOffset) files.files.remove(files.pathOf(offset, kind));
    }
    const isKnown = found.at(-1)?.facts !== null;
    let growing = clean !== null && last?.facts === clean ? last : null;
    if (last !== undefined && last.bytes > 0 && !isKnown) growing = await this.#settle(last, { isSameOwner, marks });
    // An empty file only keeps the next offset. The next batch begins a new one.
    if (last?.bytes === 0) this.#segments.pop();
    if (this.#epochs.begin(epoch, endOffset)) this.#writeEpochs();
    const [segments, epochs, producers] = [this.#segments, this.#epochs, this.#producers];
    return { segments, growing: last?.bytes === 0 ? null : growing, marks, endOffset, epochs, producers };
  }

  /** The last segment, if its owner has closed the partition and nothing was written since. */
  #readCleanShutdown(listed: readonly OffsetFile[]): SegmentFacts | null {
    const { files } = this.#takeover.place;
    const clean = files.readCleanShutdown();
    if (clean === null) return null;
    const isLast = listed.findLast(isLog)?.offset === clean.baseOffset;
    return isLast && sizeOf(files.files, files.pathOf(clean.baseOffset, 'log')) === clean.bytes ? clean : null;
  }

  /** @param known  of two entries for a segment, the later one counts */
  #segmentsIn(listed: readonly OffsetFile[], known: readonly SegmentFacts[]): FoundSegment[] {
    const { files } = this.#takeover.place;
    const factsOf = new Map(known.map((facts) => [facts.baseOffset, facts]));
    const found: { baseOffset: number; facts: SegmentFacts | null; limit: number | null }[] = [];
    for (const { offset: baseOffset } of listed.filter(isLog)) {
      const before = found.at(-1);
      // A crash came after a compacted file was placed, and before those that it replaces were removed.
      const isReplaced = baseOffset < (before?.facts?.endOffset ?? 0);
      const isLast = baseOffset === listed.findLast(isLog)?.offset;
      const facts = factsOf.get(baseOffset) ?? null;
      // Created by a replaced owner, which noticed that before its first write.
      const isStray = !isLast && facts === null && sizeOf(files.files, files.pathOf(baseOffset, 'log')) === 0;
      if (isReplaced || isStray) {
        for (const kind of ['index', 'timeindex', 'txnindex', 'log'] as const) {
          files.files.remove(files.pathOf(baseOffset, kind));
        }
        continue;
      }
      if (before !== undefined) before.limit = baseOffset;
      found.push({ baseOffset, facts, limit: null });
    }
    return found;
  }

  /** Restores the producers from the last snapshot. Later batches are replayed. */
  #restoreProducers(listed: readonly OffsetFile[], found: readonly FoundSegment[]): void {
    const { place, nowMs } = this.#takeover;
    // All segments but the last are durable, even without an entry in the checkpoint.
    const last = found.at(-1);
    const knownTo = last?.facts?.endOffset ?? last?.baseOffset ?? 0;
    const aborted = listed
      .filter(({ kind }) => kind === 'txnindex')
      .map(({ offset }) => decodeAborted(place.files.read(offsetFileName(offset, 'txnindex')) ?? Buffer.alloc(0)));
    // Damaged files are replaced by reading the batches, if necessary all of them.
    const snapshot = aborted.includes(null) ? null : place.files.readSnapshot(knownTo);
    this.#replayFrom = snapshot?.offset ?? 0;
    this.#producers.restore(snapshot?.producers ?? [], nowMs);
    const transactions = aborted.flatMap((one) => one ?? []);
    this.#producers.transactions.restoreAborted(transactions.filter(({ lastOffset }) => lastOffset < this.#replayFrom));
  }

  async #add(found: FoundSegment): Promise<void> {
    const { place } = this.#takeover;
    const { facts } = found;
    if (facts !== null && facts.endOffset <= this.#replayFrom) this.#segments.push(new Segment(place, facts));
    else {
      const seen = await this.#lookThrough(found);
      this.#segments.push(facts === null ? new Segment(place, seen.facts, seen.index) : new Segment(place, facts));
    }
  }

  /** Reads a whole segment: finds its valid end, reports damage, and replays its producers. */
  async #lookThrough({
    baseOffset,
    facts,
    limit,
  }: FoundSegment): Promise<{ facts: SegmentFacts; index: SegmentIndex }> {
    const { place, nowMs, warn } = this.#takeover;
    const { files } = place.files;
    const path = place.files.pathOf(baseOffset, 'log');
    const index = new SegmentIndex(baseOffset, place.indexIntervalBytes);
    const end = facts?.bytes ?? sizeOf(files, path);
    const scan = new BatchScan({
      files,
      path,
      position: 0,
      end,
      baseOffset,
      endOffset: facts?.endOffset ?? NOWHERE,
      chunkBytes: SCAN_CHUNK_BYTES,
    });
    let seen = { baseOffset, endOffset: baseOffset, bytes: 0, maxTimeMs: NO_TIME_MS, atMs: nowMs, cleanTo: -1 };
    try {
      for (let turnAt = BYTES_PER_TURN; seen.endOffset < (limit ?? NOWHERE); ) {
        const batch = scan.next();
        if (batch === null) break;
        if (batch.type === 'damage') {
          const isUnfinished = facts === null && limit === null && (batch.isTorn || batch.nextOffset === null);
          if (isUnfinished) break;
          const endOffset = batch.nextOffset ?? limit ?? facts?.endOffset ?? seen.endOffset;
          warn(
            `segment ${path} is damaged at byte ${batch.position}: ${batch.reason}; it goes on at offset ${endOffset}`,
          );
          seen = { ...seen, endOffset, bytes: scan.position };
          continue;
        }
        const { header } = batch;
        if (limit !== null && header.baseOffset >= limit) {
          const gap = { from: seen.endOffset, to: limit, epoch: header.leaderEpoch };
          if (gap.from < gap.to) seen = { ...seen, endOffset: limit, bytes: this.#fill(path, seen.bytes, gap) };
          break;
        }
        index.note(header, batch.position);
        if (header.baseOffset >= this.#replayFrom) this.#replay(batch);
        const maxTimeMs = Math.max(seen.maxTimeMs, latestTimeIn(header));
        seen = { ...seen, endOffset: scan.nextOffset, bytes: scan.position, maxTimeMs };
        if (scan.position < turnAt) continue;
        turnAt = scan.position + BYTES_PER_TURN;
        await nextTurn();
      }
    } finally {
      scan.close();
    }
    if (limit === null || facts !== null) return { facts: seen, index };
    if (seen.endOffset < limit) warn(`segment ${path} ends at offset ${seen.endOffset}, the next begins at ${limit}`);
    return { facts: { ...seen, endOffset: limit }, index };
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
    if (marker !== null) this.#producers.end(marker, header.baseOffset, nowMs);
  }

  /** Makes the last segment durable, as a crash or a replaced owner has left it. @returns it, if the owner may continue it */
  async #settle(
    segment: Segment,
    { isSameOwner, marks }: { readonly isSameOwner: boolean; readonly marks: LogMarks },
  ): Promise<Segment | null> {
    const { place, forceSync, nowMs } = this.#takeover;
    const { files } = place.files;
    const sealing = { files: place.files, segment, producers: this.#producers };
    segment.open();
    try {
      // Cut batches must never come back after new ones.
      if (isSameOwner && files.size(segment.fd) > segment.bytes) files.truncate(segment.fd, segment.bytes);
      if (forceSync) await settled((done) => files.datasync(segment.fd, done, 'pool'));
    } finally {
      segment.close();
    }
    // On a full disk, a partition can still be read.
    if (isSameOwner) quietly(() => restSegment(sealing));
    else {
      place.files.removeCleanShutdown();
      quietly(() => sealSegment(sealing, { sealed: this.#segments, marks, nowMs }));
    }
    if (forceSync) await settled((done) => files.syncDirectory(place.files.directory, done));
    return isSameOwner ? segment : null;
  }

  #writeEpochs(): void {
    quietly(() => this.#takeover.place.files.writeEpochs(this.#epochs));
  }
}

function isLog({ kind }: OffsetFile): boolean {
  return kind === 'log';
}

function sizeOf(files: FileSystem, path: string): number {
  const fd = files.open(path, 'read');
  try {
    return files.size(fd);
  } finally {
    files.close(fd);
  }
}

/** For files that only save time later. */
function quietly(write: () => void): void {
  try {
    write();
  } catch (error) {
    if (systemCodeOf(error) === 'UNKNOWN') throw error;
  }
}
