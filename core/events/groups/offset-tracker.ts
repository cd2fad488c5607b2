/**
 * The offset that a group may commit for one partition: the first that is not settled, plus what is settled beyond it.
 *
 * Events are delivered in the order of their offsets, and may be settled in any order. What is settled beyond the first
 * unsettled event is committed too, as ranges: after a crash it is not delivered again, so no effect is applied twice.
 * Offsets have gaps (aborted batches, compaction), so each delivery names the offset that follows it. Holds one entry for
 * each delivery that is unsettled or waits behind one; the consumer's credits bound them.
 */

import { invariant } from '../../kit/assert.ts';
import { Fifo } from '../../kit/fifo.ts';

/** Offsets from `first` to before `next`. */
export type OffsetRange = readonly [first: number, next: number];

export interface OffsetPlace {
  /** The first offset that is not settled. */
  readonly offset: number;
  /** Settled ranges beyond it, ascending. */
  readonly ahead: readonly OffsetRange[];
}

interface Out {
  readonly offset: number;
  readonly next: number;
  isSettled: boolean;
}

const NONE: ReadonlySet<number> = new Set();

export class OffsetTracker {
  readonly #out = new Fifo<Out>();
  #unsettledCount = 0;
  /** Ranges settled before a restart, and not passed yet. */
  #ahead: readonly OffsetRange[];
  #position: number;

  constructor({ offset, ahead }: OffsetPlace) {
    this.#position = offset;
    this.#ahead = ahead;
  }

  /** The offset after the last delivery. */
  get position(): number {
    return this.#position;
  }

  /**
   * Records that the event at `offset` is next.
   * @param next  the offset that follows it
   * @returns false if it was settled before a restart: do not deliver it
   */
  deliver(offset: number, next: number): boolean {
    invariant(offset >= this.#position && next > offset, 'E15: deliveries of a partition ascend', {
      offset,
      next,
      position: this.#position,
    });
    const isSettled = this.#ahead.length > 0 && this.#wasSettled(offset, next);
    this.#position = next;
    this.#out.push({ offset, next, isSettled });
    if (isSettled) this.#passSettled();
    else this.#unsettledCount += 1;
    return !isSettled;
  }

  /** Skips to `next`: there are no events before it. */
  passTo(next: number): void {
    this.#position = Math.max(this.#position, next);
    this.#passSettled();
  }

  isOut(offset: number): boolean {
    return this.#find(offset)?.isSettled === false;
  }

  /** What could be committed if these offsets were settled too. Changes nothing. */
  placeWith(offsets: ReadonlySet<number> = NONE): OffsetPlace {
    let first: number | null = null;
    const ahead: [number, number][] = [];
    // The walk ends after the last settled one: thousands more may be in flight.
    let settledLeft = this.#out.size - this.#unsettledCount + offsets.size;
    for (let place = 0; place < this.#out.size && (settledLeft > 0 || first === null); place++) {
      const out = this.#out.peek(place) as Out;
      if (out.isSettled || offsets.has(out.offset)) {
        settledLeft -= 1;
        if (first !== null) join(ahead, out.offset, out.next);
      } else first ??= out.offset;
    }
    for (const [begin, end] of this.#ahead) join(ahead, Math.max(begin, this.#position), end);
    return { offset: first ?? this.#position, ahead };
  }

  /** Events below `end` that are not settled. From the position on, offsets without an event count too. */
  lagTo(end: number, start: number): number {
    const from = Math.max(this.#position, start);
    const done = this.#ahead.reduce((sum, [first, next]) => sum + Math.max(0, next - Math.max(first, from)), 0);
    return this.#unsettledCount + Math.max(0, end - from - done);
  }

  /** Ignores offsets that are not in progress: they were settled before, or belong to another member now. */
  settle(offsets: Iterable<number>): void {
    for (const offset of offsets) {
      const out = this.#find(offset);
      if (out === undefined || out.isSettled) continue;
      out.isSettled = true;
      this.#unsettledCount -= 1;
    }
    this.#passSettled();
  }

  /** A binary search that looks first where the delivery is if the offsets have no gaps. */
  #find(offset: number): Out | undefined {
    let low = 0;
    let high = Math.min(this.#out.size - 1, offset - (this.#out.peek()?.offset ?? 0));
    for (let place = high; low <= high; place = (low + high) >>> 1) {
      const out = this.#out.peek(place) as Out;
      if (out.offset === offset) return out;
      if (out.offset < offset) low = place + 1;
      else high = place - 1;
    }
    return undefined;
  }

  /** Whether it was settled before a restart. Forgets ranges that end at `next` or before. */
  #wasSettled(offset: number, next: number): boolean {
    const isSettled = this.#ahead.some(([first, end]) => offset >= first && offset < end);
    this.#ahead = this.#ahead.filter(([, end]) => end > next);
    return isSettled;
  }

  #passSettled(): void {
    for (let head = this.#out.peek(); head?.isSettled === true; head = this.#out.peek()) this.#out.shift();
  }
}

/** What is settled in one place or the other. */
export function combinePlaces(one: OffsetPlace, other: OffsetPlace): OffsetPlace {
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
