/**
 * The offset that a group may commit for one partition: the first that is not settled, plus what is settled beyond it.
 *
 * Events are delivered in the order of their offsets, and may be settled in any order. What is settled beyond the first
 * unsettled event is committed too, as ranges: after a crash it is not delivered again, so no effect is applied twice.
 * Offsets have gaps (aborted batches, compaction), which count as settled. Holds a bit for each unsettled delivery, so the cost
 * does not grow with the millions that pass while one event runs; the consumer's credits bound them.
 */

import { InvariantViolation, invariant } from '../../kit/assert.ts';
import { Fifo } from '../../kit/fifo.ts';
import { OffsetJumps } from '../records/offset-jumps.ts';

/** Offsets from `first` (inclusive) to `next` (exclusive). */
export type OffsetRange = readonly [first: number, next: number];

export interface GroupPosition {
  /** The first offset that is not settled. */
  readonly offset: number;
  /** Settled ranges beyond it, ascending. */
  readonly ahead: readonly OffsetRange[];
}

/** Deliveries whose offsets follow each other. */
interface Run {
  readonly first: number;
  count: number;
  /** Bit n is set while `first + n` is not settled. */
  unsettled: number;
}

/** With more bits, V8 would box the number on the heap. */
const RUN_MAX = 30;
/** Settled runs behind an unsettled one are removed when there are so many, and they are half of all. */
const SWEEP_FROM = 64;

export class OffsetTracker {
  /** The first one has an unsettled delivery. */
  readonly #runs = new Fifo<Run>();
  /** Runs that were settled since the last sweep. */
  #emptied = 0;
  #unsettledCount = 0;
  /** Ranges settled before a restart, and not passed yet. */
  #ahead: readonly OffsetRange[];
  #position: number;
  /** The run that was found last. Offsets mostly come in order. A removed run is all settled, so finding it does no harm. */
  #found: Run | undefined;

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
    const run = this.#runs.peek();
    const unsettled = run === undefined ? this.#position : run.first + 31 - Math.clz32(run.unsettled & -run.unsettled);
    return { unsettled, next: this.#position };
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
    const { size } = this.#runs;
    let run = size === 0 ? undefined : this.#runs.peek(size - 1);
    this.#position = first + count;
    this.#unsettledCount += count;
    for (let offset = first; offset < this.#position; offset += 1) {
      if (run === undefined || run.count === RUN_MAX || run.first + run.count !== offset) {
        run = { first: offset, count: 0, unsettled: 0 };
        this.#runs.push(run);
      }
      run.unsettled |= 1 << run.count;
      run.count += 1;
    }
  }

  /** Skips to `next`: there are no events before it. */
  passTo(next: number): void {
    this.#position = Math.max(this.#position, next);
    if (this.#ahead.length > 0) this.#ahead = this.#ahead.filter(([, end]) => end > next);
  }

  isOut(offset: number): boolean {
    const run = this.#find(offset);
    return run !== undefined && (run.unsettled & (1 << (offset - run.first))) !== 0;
  }

  areOut(offsets: readonly number[]): boolean {
    let run: Run | undefined;
    for (const offset of offsets) {
      if (run === undefined || offset < run.first || offset >= run.first + run.count) run = this.#find(offset);
      if (run === undefined || (run.unsettled & (1 << (offset - run.first))) === 0) return false;
    }
    return true;
  }

  /** What could be committed if these offsets were settled too. Changes nothing. */
  placeWith(offsets: readonly number[] = []): GroupPosition {
    const coming = this.#bitsOf(offsets);
    let first: number | null = null;
    /** The offset after the last unsettled one. */
    let next = 0;
    const ahead: [number, number][] = [];
    for (const run of this.#runs.items()) {
      for (let bits = run.unsettled & ~(coming.get(run) ?? 0); bits !== 0; bits &= bits - 1) {
        const offset = run.first + 31 - Math.clz32(bits & -bits);
        if (first === null) first = offset;
        else if (offset > next) ahead.push([next, offset]);
        next = offset + 1;
      }
    }
    invariant(first !== null || offsets.length >= this.#unsettledCount, 'E15: a position passes no unsettled delivery');
    if (first !== null && next < this.#position) ahead.push([next, this.#position]);
    for (const [begin, end] of this.#ahead) join(ahead, Math.max(begin, this.#position), end);
    return { offset: first ?? this.#position, ahead };
  }

  #bitsOf(offsets: readonly number[]): ReadonlyMap<Run, number> {
    const byRun = new Map<Run, number>();
    for (let at = 0; at < offsets.length;) {
      const run = this.#find(offsets[at] as number);
      if (run === undefined) {
        at += 1;
        continue;
      }
      let bits = byRun.get(run) ?? 0;
      for (; at < offsets.length; at += 1) {
        const index = (offsets[at] as number) - run.first;
        if (index < 0 || index >= run.count) break;
        bits |= 1 << index;
      }
      byRun.set(run, bits);
    }
    return byRun;
  }

  /** The number of unsettled events below `end`. From the position on, offsets without an event count too. */
  lagTo(end: number, start: number, jumps = new OffsetJumps()): number {
    const from = Math.max(this.#position, start);
    const done = this.#ahead.reduce((sum, [first, next]) => sum + jumps.count(Math.max(first, from), next), 0);
    return this.#unsettledCount + Math.max(0, jumps.count(from, end) - done);
  }

  /** Ignores offsets that are not in progress: they were settled before, or belong to another member now. */
  settle(offsets: readonly number[]): void {
    let run: Run | undefined;
    for (const offset of offsets) {
      if (run === undefined || offset < run.first || offset >= run.first + run.count) run = this.#find(offset);
      if (run === undefined) continue;
      const bit = 1 << (offset - run.first);
      if ((run.unsettled & bit) === 0) continue;
      run.unsettled ^= bit;
      this.#unsettledCount -= 1;
      if (run.unsettled === 0) this.#emptied += 1;
    }
    while (this.#runs.peek()?.unsettled === 0) this.#runs.shift();
    if (this.#emptied < SWEEP_FROM || 2 * this.#emptied < this.#runs.size) return;
    this.#emptied = 0;
    for (const kept of this.#runs.drain()) if (kept.unsettled !== 0) this.#runs.push(kept);
  }

  #find(offset: number): Run | undefined {
    if (this.#found === undefined || !has(this.#found, offset)) this.#found = this.#search(offset);
    return this.#found;
  }

  #search(offset: number): Run | undefined {
    let low = 0;
    let high = this.#runs.size - 1;
    while (low <= high) {
      const place = (low + high) >>> 1;
      const run = this.#runs.peek(place) as Run;
      if (has(run, offset)) return run;
      if (run.first < offset) low = place + 1;
      else high = place - 1;
    }
    return undefined;
  }

  /** Whether it was settled before a restart. Forgets ranges that end with it or before. */
  #wasSettled(offset: number): boolean {
    const isSettled = this.#ahead.some(([first, end]) => offset >= first && offset < end);
    this.#ahead = this.#ahead.filter(([, end]) => end > offset + 1);
    return isSettled;
  }
}

function has({ first, count }: Run, offset: number): boolean {
  return offset >= first && offset < first + count;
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
