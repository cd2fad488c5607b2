/**
 * Finds the place of an offset or a time in a segment. Sparse: one entry for every few KiB.
 *
 *     .index     = { offset 4  position 4 }      the batch that ends with this offset begins there
 *     .timeindex = { timeMs 8  offset 4 }        the latest time so far, and the last offset of its batch
 *
 * Offsets count from the segment's first, and all numbers ascend. The files can be rebuilt from the segment, and are if they are damaged.
 * Source: `OffsetIndex` and `TimeIndex` of Apache Kafka.
 */

import { type BatchHeader, nextOffsetOf } from '../../batch-bytes/batch-header.ts';
import { NO_TIME_MS } from './segment-checkpoint.ts';

const OFFSET_ENTRY = 8;
const TIME_ENTRY = 12;

export class SegmentIndex {
  readonly #baseOffset: number;
  readonly #intervalBytes: number;
  readonly #offsets: number[] = [];
  readonly #positions: number[] = [];
  readonly #timesMs: number[] = [];
  readonly #timeOffsets: number[] = [];
  #maxTimeMs = NO_TIME_MS;
  #maxTimeOffset = 0;

  /** @param intervalBytes  bytes between two entries, about */
  constructor(baseOffset: number, intervalBytes: number) {
    this.#baseOffset = baseOffset;
    this.#intervalBytes = intervalBytes;
  }

  /** Adds the batch at `position`; batches come in order. */
  note(batch: BatchHeader, position: number): void {
    const offset = nextOffsetOf(batch) - 1 - this.#baseOffset;
    // The marker of a jump, which is alone in its segment.
    if (offset >= 2 ** 31) return;
    const timeMs = latestTimeIn(batch);
    if (timeMs > this.#maxTimeMs) {
      this.#maxTimeMs = timeMs;
      this.#maxTimeOffset = offset;
    }
    if (position - (this.#positions.at(-1) ?? 0) < this.#intervalBytes) return;
    this.#offsets.push(offset);
    this.#positions.push(position);
    this.#noteTime();
  }

  /** Where to begin to search for an offset. */
  positionOf(offset: number): number {
    return this.#positions[lastAtMost(this.#offsets, offset - this.#baseOffset)] ?? 0;
  }

  /** The offset after the batch at `positionOf(offset)`; undefined at the beginning of the segment, which has no entry. */
  endAt(offset: number): number | undefined {
    const last = this.#offsets[lastAtMost(this.#offsets, offset - this.#baseOffset)];
    return last === undefined ? undefined : this.#baseOffset + last + 1;
  }

  /** No record before this position has a time at or after `timeMs`. */
  positionOfTime(timeMs: number): number {
    const offset = this.#timeOffsets[lastAtMost(this.#timesMs, timeMs - 1)];
    return offset === undefined ? 0 : this.positionOf(this.#baseOffset + offset);
  }

  encodeOffsets(): Buffer {
    const bytes = Buffer.alloc(this.#offsets.length * OFFSET_ENTRY);
    for (const [index, offset] of this.#offsets.entries()) {
      bytes.writeInt32BE(offset, index * OFFSET_ENTRY);
      bytes.writeInt32BE(this.#positions[index] as number, index * OFFSET_ENTRY + 4);
    }
    return bytes;
  }

  /** For a sealed segment. The last entry holds its latest time. */
  encodeTimes(): Buffer {
    this.#noteTime();
    const bytes = Buffer.alloc(this.#timesMs.length * TIME_ENTRY);
    for (const [index, timeMs] of this.#timesMs.entries()) {
      bytes.writeBigInt64BE(BigInt(timeMs), index * TIME_ENTRY);
      bytes.writeInt32BE(this.#timeOffsets[index] as number, index * TIME_ENTRY + 8);
    }
    return bytes;
  }

  /** Null for damaged files. */
  static decode(
    files: { readonly offsets: Buffer; readonly times: Buffer },
    segment: { readonly baseOffset: number; readonly intervalBytes: number; readonly bytes: number },
  ): SegmentIndex | null {
    const { offsets, times } = files;
    if (offsets.length % OFFSET_ENTRY !== 0 || times.length % TIME_ENTRY !== 0) return null;
    const index = new SegmentIndex(segment.baseOffset, segment.intervalBytes);
    for (let at = 0; at < offsets.length; at += OFFSET_ENTRY) {
      index.#offsets.push(offsets.readInt32BE(at));
      index.#positions.push(offsets.readInt32BE(at + 4));
    }
    for (let at = 0; at < times.length; at += TIME_ENTRY) {
      index.#timesMs.push(Number(times.readBigInt64BE(at)));
      index.#timeOffsets.push(times.readInt32BE(at + 8));
    }
    index.#maxTimeMs = index.#timesMs.at(-1) ?? NO_TIME_MS;
    index.#maxTimeOffset = index.#timeOffsets.at(-1) ?? 0;
    const isWhole = [index.#offsets, index.#positions, index.#timesMs].every(ascends);
    return isWhole && (index.#positions.at(-1) ?? 0) < Math.max(segment.bytes, 1) ? index : null;
  }

  #noteTime(): void {
    if (this.#maxTimeMs <= (this.#timesMs.at(-1) ?? NO_TIME_MS)) return;
    this.#timesMs.push(this.#maxTimeMs);
    this.#timeOffsets.push(this.#maxTimeOffset);
  }
}

/** The latest time among the records that readers get, or -1 if none has a time. */
export function latestTimeIn({ isControl, recordCount, maxTimeMs }: BatchHeader): number {
  return isControl || recordCount === 0 ? NO_TIME_MS : maxTimeMs;
}

// After a crash, the missing end of a file may be zeros.
function ascends(values: readonly number[]): boolean {
  return values.every((value, index) => value > (values[index - 1] ?? -1));
}

/** Index of the last value that is at most `limit` in an ascending list; -1 if all are greater. */
export function lastAtMost(values: readonly number[], limit: number): number {
  let low = 0;
  let high = values.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((values[middle] as number) <= limit) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}
