/**
 * Converts the segments of version 1 in a partition's directory, one after the other, oldest first:
 *
 *     remove stale segments ──> for each: read ──> write the new one ──> sync ──> checkpoint ──> remove the old one
 *
 * After a crash, the next opening converts the interrupted segment again. Each new segment and its name are durable before the old one is
 * removed, so the disk needs room for one. A damaged segment is kept as `….damaged`, and its readable events are converted. Events keep
 * their offsets; aborted ones leave gaps.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { BatchFormatError } from '../../../../core/compat/version-1/byte-reader.ts';
import { convertBatch } from '../../../../core/compat/version-1/conversion.ts';
import {
  type FoundSegment,
  isOfVersion1,
  parseSegmentName,
  readSegmentHeader,
  SEGMENT_HEADER_SIZE,
  segmentFileName,
  segmentsThatCount,
} from '../../../../core/compat/version-1/segment-header.ts';
import { readBatchHeader } from '../../../../core/events/batch-bytes/batch-header.ts';
import { emptyBatch } from '../../../../core/events/log/partition/empty-batch.ts';
import { LeaderEpochs } from '../../../../core/events/log/partition/leader-epochs.ts';
import { ProducerStates } from '../../../../core/events/log/partition/producer-states.ts';
import { readFully } from '../../../kit/files/file-system.ts';
import { settled } from '../partition/group-sync.ts';
import type { Takeover } from '../partition/recovery.ts';
import type { CleanupOffsets } from '../partition/sealing.ts';
import { Segment } from '../partition/segment.ts';
import { SegmentDraft } from '../partition/segment-draft.ts';
import { compressBatch } from '../records/batch-compression.ts';
import { EpochFencedError } from '../segments/errors.ts';
import { recordsOf } from './batch-body.ts';
import { type Scanned, SegmentScan } from './segment-scan.ts';

/** Bytes that are converted before other work gets a turn on this thread. */
const BYTES_PER_TURN = 1 << 20;
/** From this size on, a new segment is begun. */
const SEGMENT_BYTES = 1 << 30;
/** From this size on, the log shows the progress. */
const TOLD_BYTES = 256 << 20;
const NO_CLEANUP: CleanupOffsets = { startOffset: 0, seen: { offset: 0, sinceMs: 0 } };

/**
 * @param highWater  the end of committed events
 * @throws EpochFencedError: nothing was changed; a system error: the next opening continues
 */
export async function convertPartition(takeover: Takeover, highWater: number): Promise<void> {
  const { files } = takeover.place;
  const names = files.files.list(files.directory).filter(isOfVersion1);
  if (names.length > 0) await new Conversion(takeover, names).run(highWater);
  // Offsets continue even if retention has removed everything.
  else if (highWater > 0 && !files.list().some(({ kind }) => kind === 'log')) await beginAt(takeover, highWater);
}

/** Creates an empty segment, which keeps the next offset. */
async function beginAt({ place, nowMs }: Takeover, offset: number): Promise<void> {
  const { files } = place;
  files.files.makeDirectory(files.directory);
  Segment.create(place, offset, nowMs).close();
  await settled((done) => files.files.syncDirectory(files.directory, done));
}

/** A segment file of version 1. */
type FoundFile = FoundSegment & { readonly bytes: number };

class Conversion {
  readonly #takeover: Takeover;
  readonly #names: readonly string[];
  readonly #segments: Segment[];
  readonly #producers = new ProducerStates();
  readonly #epochs: LeaderEpochs;

  /** Continues after the segments of an earlier try. */
  constructor(takeover: Takeover, names: readonly string[]) {
    const { place, nowMs } = takeover;
    this.#takeover = takeover;
    this.#names = names;
    this.#segments = (place.files.readCheckpoint()?.segments ?? []).map((facts) => new Segment(place, facts));
    this.#producers.restore(place.files.readSnapshot(this.#endOffset)?.producers ?? [], nowMs);
    this.#epochs = place.files.readEpochs() ?? new LeaderEpochs();
  }

  get #endOffset(): number {
    return this.#segments.at(-1)?.endOffset ?? 0;
  }

  async run(highWater: number): Promise<void> {
    const { place, epoch, warn } = this.#takeover;
    const { files } = place;
    const found = this.#names.flatMap((name) => this.#find(name) ?? []);
    const latest = found.reduce((most, segment) => Math.max(most, segment.epoch), 0);
    if (latest > epoch) throw new EpochFencedError(files.directory, { epoch, fencedBy: latest });
    const counting = segmentsThatCount(found, highWater);
    await this.#removeOthers(found, counting);
    const bytes = counting.reduce((sum, segment) => sum + segment.bytes, 0);
    for (const [index, segment] of counting.entries()) {
      if (bytes > TOLD_BYTES) {
        warn(`partition ${files.directory} is converted to Kafka's format: segment ${index + 1} of ${counting.length}`);
      }
      const path = `${files.directory}/${segmentFileName(segment)}`;
      const isDamaged = this.#endOffset < segment.endOffset && (await this.#convert(path, segment));
      if (isDamaged) files.files.rename(path, `${path}.damaged`);
      else files.files.remove(path);
      await this.#syncDirectory();
    }
    if (this.#endOffset < highWater) await beginAt(this.#takeover, highWater);
  }

  #find(name: string): FoundFile | null {
    const { files, directory } = this.#takeover.place.files;
    const parsed = parseSegmentName(name);
    if (parsed === null) return null;
    const fd = files.open(`${directory}/${name}`, 'read');
    try {
      const header = readSegmentHeader(readFully(files, fd, 0, SEGMENT_HEADER_SIZE));
      return { ...parsed, madeIn: null, compactedTo: null, ...header, bytes: header?.bytes ?? files.size(fd) };
    } finally {
      files.close(fd);
    }
  }

  /** Removes stale segments, durably, before anything else. The newest is removed last: it shows which of the others are stale. */
  async #removeOthers(found: readonly FoundFile[], counting: readonly FoundFile[]): Promise<void> {
    const { files, directory } = this.#takeover.place.files;
    const segments = new Set(found.map(segmentFileName));
    const beside = this.#names.filter((name) => !segments.has(name));
    const stale = found
      .filter((segment) => !counting.some((one) => segmentFileName(one) === segmentFileName(segment)))
      .sort((a, b) => (a.madeIn ?? 0) - (b.madeIn ?? 0));
    for (const name of [...beside, ...stale.map(segmentFileName)]) files.remove(`${directory}/${name}`);
    await this.#syncDirectory();
  }

  /** Writes one segment in the new format, as several if it is very large. @returns whether something in it was damaged */
  async #convert(path: string, segment: FoundFile & { readonly endOffset: number }): Promise<boolean> {
    const { place, warn } = this.#takeover;
    const { files } = place.files;
    let draft = this.#draft(Math.max(segment.firstOffset, this.#endOffset));
    let isDamaged = false;
    const fd = files.open(path, 'read');
    try {
      const scan = new SegmentScan({ files, fd, position: SEGMENT_HEADER_SIZE, end: segment.bytes });
      for (let turnAt = BYTES_PER_TURN; draft.endOffset < segment.endOffset;) {
        const found = scan.next();
        if (found === null || (found.type === 'batch' && found.header.firstOffset >= segment.endOffset)) break;
        const fault = found.type === 'damage' ? found.reason : this.#add(found, draft);
        if (fault !== null) {
          isDamaged = true;
          warn(`segment ${path} is damaged before byte ${scan.position}, and the events there are lost: ${fault}`);
        }
        if (draft.bytes > SEGMENT_BYTES) {
          await this.#place(draft);
          draft = this.#draft(draft.endOffset);
        }
        if (scan.position < turnAt) continue;
        turnAt = scan.position + BYTES_PER_TURN;
        await nextTurn();
      }
      const rest = { from: draft.endOffset, to: segment.endOffset, epoch: segment.epoch };
      if (rest.from < rest.to) draft.add(emptyBatch(rest));
      if (draft.bytes > 0) await this.#place(draft);
    } finally {
      draft.discard();
      files.close(fd);
    }
    return isDamaged;
  }

  #draft(baseOffset: number): SegmentDraft {
    const { place, nowMs } = this.#takeover;
    return new SegmentDraft(place, { baseOffset, cleanTo: -1, atMs: nowMs });
  }

  /** @returns why its events cannot be read; null if they can */
  #add({ header, bytes }: Extract<Scanned, { type: 'batch' }>, draft: SegmentDraft): string | null {
    if (header.isVoid || header.isControl) return null;
    try {
      for (const plain of convertBatch(header, recordsOf(bytes, header))) {
        const batch = header.compression === 'none' ? plain : compressBatch(plain, header.compression);
        const placed = readBatchHeader(batch, 0);
        // An earlier try has converted these.
        if (placed.baseOffset < draft.endOffset) continue;
        draft.add(batch);
        if (placed.producerId >= 0) this.#producers.note(placed, this.#takeover.nowMs);
        this.#epochs.begin(placed.leaderEpoch, placed.baseOffset);
      }
      return null;
    } catch (error) {
      if (error instanceof BatchFormatError) return error.message;
      throw error;
    }
  }

  /** Makes the new segment and its name durable, so that the next try continues after it. */
  async #place(draft: SegmentDraft): Promise<void> {
    const { files } = this.#takeover.place;
    await settled((done) => draft.finish(done));
    this.#segments.push(draft.place());
    files.writeEpochs(this.#epochs);
    files.writeSnapshot(this.#endOffset, this.#endOffset, this.#producers.list());
    files.writeCheckpoint({ ...NO_CLEANUP, segments: this.#segments.map(({ facts }) => facts) });
    await this.#syncDirectory();
  }

  #syncDirectory(): Promise<void> {
    const { files, directory } = this.#takeover.place.files;
    return settled((done) => files.syncDirectory(directory, done));
  }
}
