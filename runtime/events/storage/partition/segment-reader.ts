/**
 * Finds offsets and times in a partition's segments, and reads whole batches from there.
 *
 * In: the segments, ascending; the last may grow. Files are open only while they are read, and of the sealed segments' indexes only the
 * last used one is kept in memory: most readers are at the end, and need neither.
 */

import { type BatchHeader, CorruptBatchError, nextOffsetOf } from '../../../../core/events/batch-bytes/batch-header.ts';
import { NO_TIME_MS } from '../../../../core/events/log/partition/segment-checkpoint.ts';
import { FILE_SHORT, type Loss, lossIn } from '../../../../core/events/records/loss.ts';
import { type Decompress, recordsIn } from '../../../../core/events/records/record-view.ts';
import type { ReadMemory } from '../segments/read-memory.ts';
import type { BatchScan, FoundBatch, ScanOptions } from './batch-scan.ts';
import type { Segment } from './segment.ts';

const CHUNK_BYTES_MIN = 16 << 10;
const CHUNK_BYTES_MAX = 1 << 20;

export interface Range {
  /** After the last visible batch. */
  readonly to: number;
  /** Reads whole batches up to this size, and at least one of any size. */
  readonly bytesMax: number;
  /** Memory for the batches. Default: memory that is not used again. */
  readonly memory?: ReadMemory | undefined;
}

export interface BatchesRead {
  /** Each holds one or more whole batches, one after the other. */
  readonly batches: readonly Buffer[];
  /** The offset of the first batch, which may be before the one asked for; that one if there is no batch. */
  readonly first: number;
  /** Where to continue. */
  readonly next: number;
  /** Damage between the offset asked for and `next`, with file and byte. Then there are no batches. */
  readonly loss: Loss | null;
}

/** A record's place. */
export interface OffsetAndTime {
  readonly offset: number;
  readonly timeMs: number;
}

export class SegmentReader {
  readonly #segments: readonly Segment[];
  readonly #decompress: Decompress;
  #recent: Segment | null = null;

  constructor(segments: readonly Segment[], decompress: Decompress) {
    this.#segments = segments;
    this.#decompress = decompress;
  }

  read(from: number, { to, bytesMax, memory }: Range): BatchesRead {
    const runs = new Runs(from, bytesMax);
    for (let index = this.#indexOf(from); runs.next < to && index < this.#segments.length; index++) {
      const segment = this.#segments[index] as Segment;
      if (segment.baseOffset > runs.next) {
        const [first, next] = [runs.next, segment.baseOffset];
        const message = `a segment before ${segment.path} is missing: offsets ${first} to ${next - 1} are lost`;
        return runs.stoppedBy({ first, next, message }, to);
      }
      const loss = this.#readSegment(segment, runs, { to, memory });
      if (loss !== null) return runs.stoppedBy(loss, to);
      if (runs.isFull) break;
    }
    return runs.result();
  }

  /** The first record with a time at or after `timeMs`, below `to`; null if all are older. */
  offsetAt(timeMs: number, { from, to }: { readonly from: number; readonly to: number }): OffsetAndTime | null {
    for (const segment of this.#segments) {
      if (segment.facts.maxTimeMs < timeMs || segment.bytes === 0) continue;
      const found = this.#find(segment, segment.index().positionOfTime(timeMs), (batch) =>
        batch.header.maxTimeMs < timeMs ? null : this.#recordAt(batch, { timeMs, from }),
      );
      if (found !== null) return found.offset < to ? found : null;
    }
    return null;
  }

  /** The first record with the latest time of all. */
  latest(from: number): OffsetAndTime | null {
    const timeMs = this.#segments.reduce((latest, { facts }) => Math.max(latest, facts.maxTimeMs), NO_TIME_MS);
    return timeMs === NO_TIME_MS ? null : this.offsetAt(timeMs, { from, to: Number.POSITIVE_INFINITY });
  }

  /** Keeps the index of this segment in memory, in place of the last used one. */
  adopt(segment: Segment): void {
    if (segment === this.#recent) return;
    if (this.#recent !== this.#segments.at(-1)) this.#recent?.forget();
    this.#recent = segment;
  }

  /** The index in the list of the segment that holds an offset. */
  #indexOf(offset: number): number {
    let low = 0;
    let high = this.#segments.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#segments[middle] as Segment).baseOffset <= offset) low = middle + 1;
      else high = middle;
    }
    return Math.max(low - 1, 0);
  }

  /** Adds batches up to the end of the segment, or to what stops the reading. @returns what is damaged at `runs.next` */
  #readSegment(segment: Segment, runs: Runs, { to, memory }: Pick<Range, 'to' | 'memory'>): Loss | null {
    const chunkBytes = (): number => Math.min(Math.max(runs.bytesLeft, CHUNK_BYTES_MIN), CHUNK_BYTES_MAX);
    const index = segment.index();
    const place = {
      position: index.positionOf(runs.next),
      firstEnd: index.endAt(runs.next),
      chunkBytes: chunkBytes(),
      memory,
    };
    return this.#scan(segment, place, (scan) => {
      for (;;) {
        scan.chunkBytes = chunkBytes();
        // Checked first: a batch without room often crosses the chunk's end, and would load another chunk.
        if (!runs.hasRoom(scan.nextBytes)) return null;
        const { position } = scan;
        const found = scan.next();
        if (found?.type === 'batch') {
          if (nextOffsetOf(found.header) <= runs.next) continue;
          if (found.header.baseOffset < to && runs.add(found)) continue;
          // Compaction may have left a gap before it.
          if (!runs.isFull) runs.next = to;
          return null;
        }
        const next = Math.min(found?.nextOffset ?? segment.endOffset, segment.endOffset);
        if (next > runs.next) {
          return lossIn(segment.path, { position, reason: found?.reason ?? FILE_SHORT }, { first: runs.next, next });
        }
        if (found === null) return null;
      }
    });
  }

  /** The first place that `pick` finds in a batch. Skips damaged ones. */
  #find(segment: Segment, position: number, pick: (batch: FoundBatch) => OffsetAndTime | null): OffsetAndTime | null {
    return this.#scan(segment, { position, chunkBytes: CHUNK_BYTES_MAX }, (scan) => {
      for (let found = scan.next(); found !== null; found = scan.next()) {
        const place = found.type === 'batch' && !found.header.isControl ? pick(found) : null;
        if (place !== null) return place;
      }
      return null;
    });
  }

  /** The first record of a batch with a time at or after `timeMs`. */
  #recordAt(
    { header, chunk, at }: FoundBatch,
    { timeMs, from }: { readonly timeMs: number; readonly from: number },
  ): OffsetAndTime | null {
    try {
      for (const record of recordsIn(chunk.subarray(at, at + header.bytes), header, this.#decompress)) {
        if (record.timeMs >= timeMs && record.offset >= from) return { offset: record.offset, timeMs: record.timeMs };
      }
    } catch (error) {
      // A batch that its client has packed wrongly is skipped.
      if (!(error instanceof CorruptBatchError)) throw error;
    }
    return null;
  }

  #scan<Result>(
    segment: Segment,
    { position, chunkBytes, ...more }: Pick<ScanOptions, 'position' | 'chunkBytes' | 'memory' | 'firstEnd'>,
    use: (scan: BatchScan) => Result,
  ): Result {
    this.adopt(segment);
    const scan = segment.scan(position, chunkBytes, more);
    try {
      return use(scan);
    } finally {
      scan.close();
    }
  }
}

/** Gathers batches in as few views as possible. */
class Runs {
  readonly #from: number;
  readonly #views: Buffer[] = [];
  #run: { readonly chunk: Buffer; readonly begin: number; end: number } | null = null;
  #first: number | null = null;
  next: number;
  bytesLeft: number;
  isFull = false;

  constructor(from: number, bytesMax: number) {
    this.#from = from;
    this.next = from;
    this.bytesLeft = bytesMax;
  }

  get isEmpty(): boolean {
    return this.#first === null;
  }

  /** The first batch always has room. */
  hasRoom(bytes: number): boolean {
    this.isFull = !this.isEmpty && bytes > this.bytesLeft;
    return !this.isFull;
  }

  /** False if there is no room for it. */
  add({ header, chunk, at }: { readonly header: BatchHeader; readonly chunk: Buffer; readonly at: number }): boolean {
    if (!this.hasRoom(header.bytes)) return false;
    const end = at + header.bytes;
    if (this.#run !== null && this.#run.chunk === chunk && this.#run.end === at) this.#run.end = end;
    else {
      this.#close();
      this.#run = { chunk, begin: at, end };
    }
    this.#first ??= header.baseOffset;
    this.next = nextOffsetOf(header);
    this.bytesLeft -= header.bytes;
    return true;
  }

  result(): BatchesRead {
    this.#close();
    return { batches: this.#views, first: this.#first ?? this.#from, next: this.next, loss: null };
  }

  /** The batches before a loss, or the loss itself if it comes first. */
  stoppedBy(loss: Loss, to: number): BatchesRead {
    return this.isEmpty ? { batches: [], first: this.#from, next: Math.min(loss.next, to), loss } : this.result();
  }

  #close(): void {
    if (this.#run !== null) this.#views.push(this.#run.chunk.subarray(this.#run.begin, this.#run.end));
    this.#run = null;
  }
}
