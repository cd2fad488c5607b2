/**
 * The offset that a group may commit for one partition: the first that is not settled, plus what is settled beyond it.
 *
 * Events are delivered in the order of their offsets, and may be settled in any order. What is settled beyond the first
 * unsettled event is committed too, as ranges: after a crash it is not delivered again, so no effect is applied twice.
 * Offsets have gaps (aborted batches, compaction), which count as settled. It holds the unsettled deliveries as ranges, so
 * its cost grows neither with a range's events nor with the millions that pass while one event runs.
 */

import { InvariantViolation, invariant } from '../../kit/assert.ts';
import { OffsetJumps } from '../records/offset-jumps.ts';

/** Offsets from `first` (inclusive) to `next` (exclusive). */
export type OffsetRange = readonly [first: number, next: number];

export interface GroupPosition {
  /** The first offset that is not settled. */
  readonly offset: number;
  /** Settled ranges beyond it, ascending. */
  readonly ahead: readonly OffsetRange[];
}

const SPLICED_MAX = 1024;

/** The methods that take several ranges need them as `joinRanges` gives them. */
export class OffsetTracker {
  /** The deliveries that are not settled, ascending. No two of them touch. */
  #open: [first: number, next: number][] = [];
  #unsettledCount = 0;
  /** Ranges settled before a restart, and not passed yet. */
  #ahead: readonly OffsetRange[];
  #position: number;

  constructor({ offset, ahead }: GroupPosition) {
    this.#position = offset;
    this.#ahead = ahead;
  }

  /** The offset after the last delivery. */
  get position(): number {
    return this.#position;
  }

  /** The first offset that is not settled, and the offset after the last delivery. */
  get offsets(): { readonly unsettled: number; readonly next: number } {
    return { unsettled: this.#open[0]?.[0] ?? this.#position, next: this.#position };
  }

  get hasUnsettled(): boolean {
    return this.#unsettledCount > 0;
  }

  /** Whether some later offsets were settled before a restart. */
  get hasSettledAhead(): boolean {
    return this.#ahead.length > 0;
  }

  /** Records that the event at `offset` is next. @returns false if it was settled before a restart: do not deliver it */
  deliver(offset: number): boolean {
    if (offset < this.#position || this.#ahead.length === 0 || !this.#wasSettled(offset)) {
      this.deliverRange(offset, 1);
      return true;
    }
    this.#position = offset + 1;
    return false;
  }

  /** Records that these events are next. None of them may be settled ahead. */
  deliverRange(first: number, count: number): void {
    if (first < this.#position)
      throw new InvariantViolation('E15: deliveries of a partition ascend', {
        offset: first,
        position: this.#position,
      });
    const last = this.#open.at(-1);
    this.#position = first + count;
    this.#unsettledCount += count;
    if (last?.[1] === first) last[1] = this.#position;
    else this.#open.push([first, this.#position]);
  }

  /** Skips to `next`: there are no events before it. */
  passTo(next: number): void {
    this.#position = Math.max(this.#position, next);
    if (this.#ahead.length > 0) this.#ahead = this.#ahead.filter(([, end]) => end > next);
  }

  /** Whether all offsets from this one to before `next` are delivered, and not settled. */
  isOut(offset: number, next = offset + 1): boolean {
    const range = this.#open[this.#indexFrom(offset)];
    return range !== undefined && range[0] <= offset && next <= range[1];
  }

  areOut(ranges: readonly OffsetRange[]): boolean {
    return ranges.every((range) => this.isOut(range[0], range[1]));
  }

  /** What could be committed if these were settled too. Changes nothing. */
  placeWith(settled: readonly OffsetRange[] = []): GroupPosition {
    const open = without(this.#open, settled);
    const first = open[0]?.[0];
    const isComplete = first !== undefined || sizeOf(settled) >= this.#unsettledCount;
    invariant(isComplete, 'E15: a position passes no unsettled delivery');
    const ahead: [number, number][] = [];
    for (let at = 0; at < open.length; at += 1) {
      const begin = (open[at] as OffsetRange)[1];
      const end = open[at + 1]?.[0] ?? this.#position;
      if (begin < end) ahead.push([begin, end]);
    }
    for (const [begin, end] of this.#ahead) join(ahead, Math.max(begin, this.#position), end);
    return { offset: first ?? this.#position, ahead };
  }

  /** The number of unsettled events below `end`. From the position on, offsets without an event count too. */
  lagTo(end: number, start: number, jumps = new OffsetJumps()): number {
    const from = Math.max(this.#position, start);
    const done = this.#ahead.reduce((sum, [first, next]) => sum + jumps.count(Math.max(first, from), next), 0);
    return this.#unsettledCount + Math.max(0, jumps.count(from, end) - done);
  }

  /** Ignores offsets that are not in progress: they were settled before, or belong to another member now. */
  settle(settled: readonly OffsetRange[]): void {
    if (settled.length === 0) return;
    const open = this.#open;
    const from = this.#indexFrom((settled[0] as OffsetRange)[0]);
    const touched = open.slice(from, this.#indexFrom((settled.at(-1) as OffsetRange)[1] - 1) + 1);
    const left = without(touched, settled);
    this.#unsettledCount -= sizeOf(touched) - sizeOf(left);
    // A call takes only so many arguments.
    if (left.length <= SPLICED_MAX) open.splice(from, touched.length, ...left);
    else this.#open = open.slice(0, from).concat(left, open.slice(from + touched.length));
  }

  /** The position of the first open range that ends after this offset. */
  #indexFrom(offset: number): number {
    let low = 0;
    for (let high = this.#open.length; low < high;) {
      const middle = (low + high) >>> 1;
      if ((this.#open[middle] as OffsetRange)[1] <= offset) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Whether it was settled before a restart. Forgets ranges that end with it or before. */
  #wasSettled(offset: number): boolean {
    const isSettled = this.#ahead.some(([first, end]) => offset >= first && offset < end);
    this.#ahead = this.#ahead.filter(([, end]) => end > offset + 1);
    return isSettled;
  }
}

/** The same offsets as ascending ranges, no two of which touch. It sorts the list, and may change its ranges. */
export function joinRanges(ranges: [first: number, next: number][]): readonly OffsetRange[] {
  if (ranges.length <= 1) return ranges;
  const joined: [number, number][] = [];
  for (const range of ranges.sort((one, other) => one[0] - other[0])) {
    const last = joined.at(-1);
    if (last !== undefined && range[0] <= last[1]) last[1] = Math.max(last[1], range[1]);
    else joined.push(range);
  }
  return joined;
}

/** How many offsets they have. */
export function sizeOf(ranges: readonly OffsetRange[]): number {
  let size = 0;
  for (const range of ranges) size += range[1] - range[0];
  return size;
}

/** Both lists ascend. A range that loses nothing stays the same object. */
function without(ranges: readonly [number, number][], removed: readonly OffsetRange[]): [number, number][] {
  const left: [number, number][] = [];
  let at = 0;
  for (const range of ranges) {
    let first = range[0];
    for (let gone = removed[at]; gone !== undefined && gone[0] < range[1]; gone = removed[++at]) {
      if (gone[0] > first) left.push([first, gone[0]]);
      first = Math.max(first, gone[1]);
      // It may reach into the next range.
      if (gone[1] > range[1]) break;
    }
    if (first < range[1]) left.push(first === range[0] ? range : [first, range[1]]);
  }
  return left;
}

export function isSettled(position: GroupPosition, offset: number): boolean {
  return offset < position.offset || position.ahead.some(([first, next]) => offset >= first && offset < next);
}

/** The union of what is settled at two positions. */
export function combinePlaces(one: GroupPosition, other: GroupPosition): GroupPosition {
  let offset = Math.max(one.offset, other.offset);
  const ahead: [number, number][] = [];
  for (const [first, next] of [...one.ahead, ...other.ahead].sort(([a], [b]) => a - b)) {
    const last = ahead.at(-1);
    if (first <= offset) offset = Math.max(offset, next);
    else if (last !== undefined && first <= last[1]) last[1] = Math.max(last[1], next);
    else ahead.push([first, next]);
  }
  return { offset, ahead };
}

function join(ranges: [number, number][], first: number, next: number): void {
  const last = ranges.at(-1);
  if (last !== undefined && last[1] === first) last[1] = next;
  else ranges.push([first, next]);
}
