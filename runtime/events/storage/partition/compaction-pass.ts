/**
 * One compaction pass over the sealed segments of a partition, in slices: `step` does a bounded amount of work.
 * core/events/log/partition/compaction.ts decides which records stay.
 *
 *     map ──> for each group of neighbours: rewrite ──> sync ──> rename ──> sync of the directory ──> remove the others
 *
 * Nothing is lost at any point: replaced segments are removed only once the new file and its name are durable. A damaged segment is not
 * changed, so that its damage still shows. Tombstones after it stay too, because they may delete records in it. That ends once an
 * operator has accepted the loss.
 *
 * Records of aborted transactions are removed. Those of committed ones become plain records, so the marker of a commit is removed too. The
 * marker of an abort stays, because readers may get it in a list of aborted transactions.
 */

import {
  groupSegments,
  LatestOffsets,
  type PassLimits,
  staysInLog,
} from '../../../../core/events/log/partition/compaction.ts';
import { emptyBatch } from '../../../../core/events/log/partition/empty-batch.ts';
import { offsetFileName } from '../../../../core/events/log/partition/file-names.ts';
import { FILE_SHORT } from '../../../../core/events/log/partition/loss.ts';
import type { ProducerStates } from '../../../../core/events/log/partition/producer-states.ts';
import type { AbortedTransaction } from '../../../../core/events/log/partition/transactions.ts';
import { CorruptBatchError } from '../../../../core/events/records/batch-header.ts';
import { batchOf } from '../../../../core/events/records/record-batch-writer.ts';
import { type RecordView, recordsIn } from '../../../../core/events/records/record-view.ts';
import { readMarker } from '../../../../core/events/records/transaction-marker.ts';
import type { SyncCallback } from '../../../ensemble/storage/file-system.ts';
import { compressBatch, decompress } from '../records/batch-compression.ts';
import type { Damage, FoundBatch } from './batch-scan.ts';
import type { LogMarks } from './sealing.ts';
import type { Segment, SegmentOptions } from './segment.ts';
import { SegmentDraft } from './segment-draft.ts';
import type { SegmentSettings } from './segment-settings.ts';

export interface CleaningOptions {
  readonly place: SegmentOptions;
  readonly settings: SegmentSettings;
  readonly warn: (text: string) => void;
  /** All segments, ascending. The cleaner removes and replaces segments in this list. */
  readonly segments: Segment[];
  /** The one that is not sealed. */
  readonly growing: () => Segment | null;
  readonly marks: LogMarks;
  readonly producers: ProducerStates;
}

export interface PassOptions extends CleaningOptions {
  /** Sealed and decided, ascending. They stay until this pass replaces them. */
  readonly sources: readonly Segment[];
  /** Earlier passes have compacted everything below. */
  readonly cleanTo: number;
  /** Tombstones below may be removed. */
  readonly tombstonesTo: number;
}

/** Each `yield` ends a slice. */
type Slices<Result = void> = Generator<undefined, Result, void>;

const CHUNK_BYTES = 256 << 10;
const SEGMENT_OFFSETS_MAX = 2 ** 31 - 1;

export class CompactionPass {
  readonly #options: PassOptions;
  readonly #latest: LatestOffsets;
  readonly #aborted = new Map<number, AbortedTransaction[]>();
  readonly #work: Slices;
  /** The map covers everything below, once it is complete. */
  #mapTo: number;
  #tombstonesTo: number;
  #bytesLeft = 0;
  /** The present step on the disk; never rejects. */
  #underWay: Promise<void> = Promise.resolve();
  freedBytes = 0;

  constructor(options: PassOptions) {
    this.#options = options;
    const { sources, settings, producers, tombstonesTo } = options;
    this.#latest = new LatestOffsets(settings.compactionKeysMax);
    this.#mapTo = sources.at(-1)?.endOffset ?? 0;
    this.#tombstonesTo = tombstonesTo;
    for (const transaction of producers.transactions.abortedIn(0, this.#mapTo)) {
      const others = this.#aborted.get(transaction.producerId) ?? [];
      this.#aborted.set(transaction.producerId, [...others, transaction]);
    }
    this.#work = this.#run();
  }

  /**
   * Reads and writes about `bytes`, or takes the next step on the disk. Does nothing until that is done.
   * @returns whether the pass is over
   * @throws a system error: the pass is over, and nothing was lost
   */
  step(bytes: number): boolean {
    this.#bytesLeft = bytes;
    return this.#work.next().done === true;
  }

  /** Ends the pass early. New segments stay; the next opening removes replaced ones that are still there. */
  async close(): Promise<void> {
    await this.#underWay;
    this.#work.return();
  }

  *#run(): Slices {
    yield* this.#map();
    const { settings, sources } = this.#options;
    const limits = { bytesMax: settings.segmentBytesMax, offsetsMax: SEGMENT_OFFSETS_MAX };
    const concerned = sources.filter(({ baseOffset }) => baseOffset < this.#mapTo);
    const groups = groupSegments(concerned, limits);
    for (let group = groups.shift(); group !== undefined; group = groups.shift()) {
      const damaged = yield* this.#compact(group);
      if (damaged === null) continue;
      // Its neighbours on both sides become groups of their own.
      const at = group.indexOf(damaged);
      groups.unshift(...[group.slice(0, at), group.slice(at + 1)].filter((part) => part.length > 0));
    }
  }

  /** Notes the last offset of each key in the dirty part, as far as there is room for keys. */
  *#map(): Slices {
    const { sources, cleanTo } = this.#options;
    for (const segment of sources) {
      if (segment.endOffset <= cleanTo) continue;
      const scan = segment.scan(segment.index().positionOf(cleanTo), CHUNK_BYTES);
      try {
        for (let found = scan.next(); found !== null; found = scan.next()) {
          if (found.type === 'batch' && !this.#note(found)) return;
          if (this.#isSliceOver(found)) yield;
        }
      } finally {
        scan.close();
      }
    }
  }

  /** Skips batches that do not decode: earlier records of their keys stay. False if the map is full. */
  #note(batch: FoundBatch): boolean {
    if (batch.header.isControl || this.#isAborted(batch)) return true;
    for (const { key, offset } of recordsOf(batch) ?? []) {
      if (offset < this.#options.cleanTo || key === null || this.#latest.put(key.toString('latin1'), offset)) continue;
      this.#mapTo = offset;
      return false;
    }
    return true;
  }

  /** Writes the remaining records of a group of neighbours into one file. @returns a damaged segment: then nothing was written */
  *#compact(group: readonly Segment[]): Slices<Segment | null> {
    const [first, ...others] = group;
    if (first === undefined) return null;
    const { place } = this.#options;
    const { endOffset } = group.at(-1) ?? first;
    const cleanTo = Math.min(endOffset, this.#mapTo);
    const atMs = Math.max(...group.map(({ facts }) => facts.atMs));
    const file = new SegmentDraft(place, { baseOffset: first.baseOffset, cleanTo, atMs });
    try {
      for (const segment of group) {
        const damage = yield* this.#rewrite(segment, file, endOffset);
        if (damage === null) continue;
        this.#tombstonesTo = 0;
        const { position, reason } = damage;
        this.#options.warn(`segment ${segment.path} is not compacted: it is damaged at byte ${position}: ${reason}`);
        return segment;
      }
      if (others.length === 0 && file.bytes === first.bytes) first.markClean(cleanTo);
      else yield* this.#replace([first, ...others], file);
    } finally {
      file.discard();
    }
    return null;
  }

  *#rewrite(
    segment: Segment,
    file: SegmentDraft,
    endOffset: number,
  ): Slices<Pick<Damage, 'position' | 'reason'> | null> {
    const scan = segment.scan(0, CHUNK_BYTES);
    try {
      for (let from = segment.baseOffset, epoch = 0; from < segment.endOffset; ) {
        const found = scan.next();
        if (found?.type === 'batch') {
          from = scan.nextOffset;
          epoch = found.header.leaderEpoch;
          const batch = this.#compacted(found, from === endOffset);
          if (batch === 'unreadable') return { position: found.position, reason: 'a batch does not decode' };
          if (batch !== null) file.add(batch);
          if (this.#isSliceOver(found)) yield;
          continue;
        }
        const to = Math.min(found?.nextOffset ?? segment.endOffset, segment.endOffset);
        if (!this.#mayDrop(from, to)) return found ?? { position: scan.position, reason: FILE_SHORT };
        if (to === endOffset) file.add(emptyBatch({ from, to, epoch }));
        from = to;
      }
      return null;
    } finally {
      scan.close();
    }
  }

  /** Whether damage may become an ordinary gap. The place of a lost abort marker stays, because readers stop there. */
  #mayDrop(first: number, next: number): boolean {
    const hadMarker = [...this.#aborted.values()]
      .flat()
      .some(({ lastOffset }) => lastOffset >= first && lastOffset < next);
    return !hadMarker && this.#options.place.files.accepted.covers({ first, next });
  }

  /** The remaining part of a batch. Of the last one in a file at least the header stays, so that the file keeps its end. */
  #compacted(found: FoundBatch, isLast: boolean): Buffer | null | 'unreadable' {
    const { header, chunk, at } = found;
    const bytes = chunk.subarray(at, at + header.bytes);
    if (header.isControl) return isLast || readMarker(bytes, header)?.isCommit !== true ? bytes : null;
    const records = recordsOf(found);
    if (records === null) return 'unreadable';
    const limits: PassLimits = { latest: this.#latest, mapTo: this.#mapTo, tombstonesTo: this.#tombstonesTo };
    const kept = this.#isAborted(found) ? [] : records.filter((record) => staysInLog(factsOf(record), limits));
    if (kept.length === 0 && !isLast) return null;
    if (kept.length === records.length && !header.isTransactional) return bytes;
    const latestMs = kept.reduce((latest, { timeMs }) => Math.max(latest, timeMs), -1);
    const maxTimeMs = header.isLogAppendTime ? header.maxTimeMs : latestMs;
    const batch = batchOf({ ...header, isTransactional: false, maxTimeMs }, kept);
    return header.codec === 'none' || kept.length === 0 ? batch : compressBatch(batch, header.codec);
  }

  /** Replaces the group by the file. The order of the steps makes a crash at any point harmless. */
  *#replace([first, ...others]: readonly [Segment, ...Segment[]], file: SegmentDraft): Slices {
    const { place, segments, growing, producers, marks } = this.#options;
    const { files } = place;
    yield* this.#onDisk((done) => file.finish(done));
    files.checkFence();
    const { baseOffset } = first;
    const { endOffset } = others.at(-1) ?? first;
    const checkpoint = (without: Segment | null): void => {
      const sealed = segments.filter((segment) => segment !== growing() && segment !== without);
      files.writeCheckpoint({ ...marks, segments: sealed.map(({ facts }) => facts) });
    };
    const at = segments.indexOf(first);
    const before = others.reduce((sum, { bytes }) => sum + bytes, first.bytes);
    const aborted = producers.transactions.encodeAborted(baseOffset, endOffset);
    // The checkpoint's facts about the old files are wrong for the new ones.
    checkpoint(first);
    if (aborted.length > 0) files.write(offsetFileName(baseOffset, 'txnindex'), aborted);
    const segment = file.place();
    segment.markAborted(aborted);
    segments.splice(at, 1 + others.length, segment);
    this.freedBytes += before - segment.bytes;
    yield* this.#onDisk((done) => files.files.syncDirectory(files.directory, done));
    checkpoint(null);
    for (const replaced of others) replaced.remove();
  }

  /** Starts a step on the disk, which must call back later and not at once, and waits for it. @throws its error */
  *#onDisk(begin: (done: SyncCallback) => void): Slices {
    const outcome: { error?: Error | null } = {};
    let settle = (): void => undefined;
    const underWay = new Promise<void>((resolve) => {
      settle = resolve;
    });
    begin((error) => {
      outcome.error = error;
      settle();
    });
    this.#underWay = underWay;
    while (outcome.error === undefined) yield;
    if (outcome.error !== null) throw outcome.error;
  }

  #isSliceOver(found: FoundBatch | Damage): boolean {
    this.#bytesLeft -= found.type === 'batch' ? found.header.bytes : found.resumeAt - found.position;
    return this.#bytesLeft <= 0;
  }

  #isAborted({ header }: FoundBatch): boolean {
    if (!header.isTransactional) return false;
    const aborted = this.#aborted.get(header.producerId) ?? [];
    return aborted.some(
      ({ firstOffset, lastOffset }) => header.baseOffset >= firstOffset && header.baseOffset < lastOffset,
    );
  }
}

/** Null for a batch that does not decode. */
function recordsOf({ header, chunk, at }: FoundBatch): RecordView[] | null {
  try {
    return [...recordsIn(chunk.subarray(at, at + header.bytes), header, decompress)];
  } catch (error) {
    if (error instanceof CorruptBatchError) return null;
    throw error;
  }
}

function factsOf({ key, offset, valueSize }: RecordView) {
  return { key: key?.toString('latin1') ?? null, offset, isTombstone: valueSize < 0 };
}
