/**
 * What compaction and erasing share: replacing sealed segments by files with fewer records, in slices. `step` does a bounded amount of
 * work.
 *
 *     for each group of neighbours: rewrite ──> sync ──> rename ──> sync of the directory ──> remove the others
 *
 * Nothing is lost at any point: replaced segments are removed only once the new file and its name are durable. A damaged segment is not
 * changed, so that its damage still shows. That ends once an operator has accepted the loss.
 */

import { type BatchHeader, CorruptBatchError } from '../../../../core/events/batch-bytes/batch-header.ts';
import type { SpaceRules } from '../../../../core/events/disk/disk-level.ts';
import { emptyBatch } from '../../../../core/events/log/partition/empty-batch.ts';
import { offsetFileName } from '../../../../core/events/log/partition/file-names.ts';
import type { ProducerStates } from '../../../../core/events/log/partition/producer-states.ts';
import type { AbortedTransaction } from '../../../../core/events/log/partition/transactions.ts';
import { FILE_SHORT } from '../../../../core/events/records/loss.ts';
import { batchOf } from '../../../../core/events/records/record-batch-writer.ts';
import { type RecordView, recordsIn } from '../../../../core/events/records/record-view.ts';
import type { SyncCallback } from '../../../kit/files/file-system.ts';
import { compressBatch, decompress } from '../records/batch-compression.ts';
import { ScanMemory } from '../segments/read-memory.ts';
import type { Damage, FoundBatch } from './batch-scan.ts';
import type { CleanupOffsets } from './sealing.ts';
import type { Segment, SegmentOptions } from './segment.ts';
import type { SegmentDraft } from './segment-draft.ts';
import type { SegmentSettings } from './segment-settings.ts';

export interface CleaningOptions {
  readonly place: SegmentOptions;
  readonly settings: SegmentSettings;
  readonly spaceRules: () => SpaceRules;
  readonly warn: (text: string) => void;
  /** All segments, ascending. The cleaner removes and replaces segments in this list. */
  readonly segments: Segment[];
  /** The one that is not sealed. */
  readonly growing: () => Segment | null;
  readonly cleanup: CleanupOffsets;
  readonly producers: ProducerStates;
}

/** Each `yield` ends a slice. */
export type Slices<Result = void> = Generator<undefined, Result, void>;

export const CHUNK_BYTES = 256 << 10;

export abstract class RewritePass {
  readonly #options: CleaningOptions;
  readonly #aborted = new Map<number, AbortedTransaction[]>();
  readonly #work: Slices;
  #bytesLeft = 0;
  /** The present step on the disk; never rejects. */
  #underWay: Promise<void> = Promise.resolve();
  freedBytes = 0;

  /** @param endOffset  the pass stays below it */
  constructor(options: CleaningOptions, endOffset: number) {
    this.#options = options;
    for (const transaction of options.producers.transactions.abortedIn(0, endOffset)) {
      const others = this.#aborted.get(transaction.producerId) ?? [];
      this.#aborted.set(transaction.producerId, [...others, transaction]);
    }
    this.#work = this.run();
  }

  /** Resolves once `step` can continue. */
  get ready(): Promise<void> {
    return this.#underWay;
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

  protected abstract run(): Slices;

  /** What remains of a batch. Of the last batch in a file at least the header must stay, so that the file keeps its end. */
  protected abstract remainsOf(found: FoundBatch, isLast: boolean): Buffer | null | 'unreadable';

  /** Copies what remains of a segment into the file. @returns the damage that has stopped it */
  protected *rewrite(
    segment: Segment,
    file: SegmentDraft,
    endOffset: number,
  ): Slices<Pick<Damage, 'position' | 'reason'> | null> {
    const memory = new ScanMemory();
    const scan = segment.scan(0, CHUNK_BYTES, { memory });
    try {
      for (let from = segment.baseOffset, epoch = 0; from < segment.endOffset;) {
        const found = scan.next();
        if (found?.type === 'batch') {
          from = scan.nextOffset;
          epoch = found.header.leaderEpoch;
          const batch = this.remainsOf(found, from === endOffset);
          if (batch === 'unreadable') return { position: found.position, reason: 'a batch does not decode' };
          if (batch !== null) file.add(batch);
          memory.freeEarlier();
          if (this.isSliceOver(found)) yield;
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

  /** Replaces the group by the file. The order of the steps makes a crash at any point harmless. */
  protected *replace([first, ...others]: readonly [Segment, ...Segment[]], file: SegmentDraft): Slices {
    const { place, segments, growing, producers, cleanup } = this.#options;
    const { files } = place;
    yield* this.#onDisk((done) => file.finish(done));
    files.checkFence();
    const { baseOffset } = first;
    const { endOffset } = others.at(-1) ?? first;
    const checkpoint = (without: Segment | null): void => {
      const sealed = segments.filter((segment) => segment !== growing() && segment !== without);
      files.writeCheckpoint({ ...cleanup, segments: sealed.map(({ facts }) => facts) });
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

  protected isSliceOver(found: FoundBatch | Damage): boolean {
    this.#bytesLeft -= found.type === 'batch' ? found.header.bytes : found.resumeAt - found.position;
    return this.#bytesLeft <= 0;
  }

  protected isAborted({ header }: FoundBatch): boolean {
    if (!header.isTransactional) return false;
    const aborted = this.#aborted.get(header.producerId) ?? [];
    return aborted.some(
      ({ firstOffset, lastOffset }) => header.baseOffset >= firstOffset && header.baseOffset < lastOffset,
    );
  }
}

/** Null for a batch that does not decode. */
export function recordsOf({ header, chunk, at }: FoundBatch): RecordView[] | null {
  try {
    return [...recordsIn(chunk.subarray(at, at + header.bytes), header, decompress)];
  } catch (error) {
    if (error instanceof CorruptBatchError) return null;
    throw error;
  }
}

/** The batch with only these records, compressed as before. */
export function batchWith(header: BatchHeader, kept: readonly RecordView[]): Buffer {
  const latestMs = kept.reduce((latest, { timeMs }) => Math.max(latest, timeMs), -1);
  const batch = batchOf({ ...header, maxTimeMs: header.isLogAppendTime ? header.maxTimeMs : latestMs }, kept);
  return header.codec === 'none' || kept.length === 0 ? batch : compressBatch(batch, header.codec);
}
