/**
 * After a restore, each partition continues at a much higher offset, because readers outside have seen the offsets that were lost (E181).
 *
 * The skipped offsets get a segment of their own, with one marker at its end. So to every reader they look like a gap of compaction.
 */

import type { OffsetRange } from './offset-ranges.ts';
import { JUMP_MIN } from './restore-offset.ts';
import { encodeMarker } from './transaction-marker.ts';

/** It has no producer, so it ends no transaction. Not every client moves past an empty batch, but all move past a marker. */
export function jumpMarker(timeMs: number): Buffer {
  return encodeMarker({ producerId: -1, producerEpoch: -1, coordinatorEpoch: 0, isCommit: true, timeMs });
}

interface SegmentSize {
  readonly baseOffset: number;
  readonly endOffset: number;
  readonly bytes: number;
}

export function jumpsIn(segments: readonly SegmentSize[]): OffsetRange[] {
  return segments
    .filter(({ baseOffset, endOffset, bytes }) => endOffset - baseOffset >= JUMP_MIN && bytes === jumpMarker(0).length)
    .map(({ baseOffset: first, endOffset: next }) => ({ first, next }));
}

/** Counts offsets as if there had been no jumps. */
export class OffsetJumps {
  /** Ascending. */
  readonly #jumps: readonly OffsetRange[];

  constructor(jumps: readonly OffsetRange[] = []) {
    this.#jumps = jumps;
  }

  /** The offsets first … next - 1, without the skipped ones. */
  count(first: number, next: number): number {
    let count = Math.max(0, next - first);
    for (const jump of this.#jumps) count -= Math.max(0, Math.min(next, jump.next) - Math.max(first, jump.first));
    return count;
  }

  /** The offset from which `count` offsets lead to `end`. It may be negative. */
  back(end: number, count: number): number {
    return this.#jumps.reduceRight(
      (at, { first, next }) => (first < end && at < next ? at - (Math.min(next, end) - first) : at),
      end - count,
    );
  }

  /** For a reader that has come as far as `position`: the first of its offsets that a restore has undone, if any. */
  undoneFrom(position: number): number | null {
    return this.#jumps.find(({ first, next }) => first < position && position < next)?.first ?? null;
  }
}
