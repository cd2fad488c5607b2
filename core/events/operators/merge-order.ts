/**
 * Decides which event of a merge comes next.
 *
 * It is the earliest among the first unmerged events of all partitions. A partition without such an event may still get an earlier
 * one, so its input needs a *clearance* first:
 *
 *     1. note where all inputs end
 *     2. wait until the input's feeders have handled what they have now
 *     3. look again where the input ends
 *
 * Whatever entered the app before the events of step 1 is then in the input, so those events may go. Only offsets tell that a feeder
 * has come far enough. The times of its waiting events don't, because a window emits earlier times than it gets.
 */

import type { CloudEvent } from '../envelope/envelope.ts';
import { eventTimeMs } from './event-clock.ts';

export interface StoredInput {
  readonly offset: number;
  readonly event: CloudEvent;
  readonly schemaFault?: string | undefined;
}

/** The unmerged events of one partition. Bound: one piece of them is in memory. */
export class MergeQueue {
  readonly partition: number;
  end = 0;
  #readTo: number;
  /** In reverse, so that a merged event is freed at once. */
  #piece: StoredInput[] = [];
  #timesMs: number[] = [];

  constructor(partition: number, next: number) {
    this.partition = partition;
    this.#readTo = next;
  }

  /** The first offset that is not merged. */
  get next(): number {
    return this.#piece.at(-1)?.offset ?? this.#readTo;
  }

  /** When its first event is due. Infinity if it has none in memory. */
  get timeMs(): number {
    return this.#timesMs.at(-1) ?? Infinity;
  }

  get isEmpty(): boolean {
    return this.#piece.length === 0;
  }

  get needsRead(): boolean {
    return this.isEmpty && this.#readTo < this.end;
  }

  /** @param futureMs  later times may come from a wrong clock. Such an event must not hold up the present ones behind it */
  fill(events: readonly StoredInput[], readTo: number, futureMs: number): void {
    let followingMs = Infinity;
    this.#readTo = readTo;
    this.#piece = events.toReversed();
    this.#timesMs = this.#piece.map(({ event }) => {
      const timeMs = eventTimeMs(event, Number.NaN);
      if (Number.isNaN(timeMs)) return -Infinity;
      if (timeMs <= futureMs) followingMs = timeMs;
      return Math.min(timeMs, followingMs);
    });
  }

  take(): StoredInput | undefined {
    this.#timesMs.pop();
    return this.#piece.pop();
  }

  /** Forgets what it has read ahead. */
  seek(offset: number): void {
    this.fill([], offset, Infinity);
  }
}

export interface Clearance {
  /** The ends of step 1. */
  readonly ends: ReadonlyMap<MergeQueue, number>;
  /** A source that is behind may still bring events of this time and later. Infinity if no source is. */
  readonly beforeMs: number;
}

export interface OrderedInput {
  readonly queues: readonly MergeQueue[];
  readonly clearance: Clearance | null;
}

export type MergeStep<Input> =
  | { readonly type: 'read' | 'take'; readonly input: Input; readonly queue: MergeQueue }
  | { readonly type: 'clear'; readonly inputs: readonly Input[]; readonly timeMs: number }
  | { readonly type: 'rest' };

export function nextStep<Input extends OrderedInput>(inputs: readonly Input[]): MergeStep<Input> {
  let first: { type: 'take'; input: Input; queue: MergeQueue } | null = null;
  for (const input of inputs) {
    for (const queue of input.queues) {
      if (queue.needsRead) return { type: 'read', input, queue };
      if (queue.timeMs < (first?.queue.timeMs ?? Infinity)) first = { type: 'take', input, queue };
    }
  }
  if (first === null) return { type: 'rest' };
  const { queue } = first;
  const unclear = inputs.filter((input) => mayGetEarlier(input, queue));
  return unclear.length === 0 ? first : { type: 'clear', inputs: unclear, timeMs: queue.timeMs };
}

function mayGetEarlier({ queues, clearance }: OrderedInput, first: MergeQueue): boolean {
  const isCleared =
    clearance !== null && first.next < (clearance.ends.get(first) ?? 0) && first.timeMs < clearance.beforeMs;
  return !isCleared && queues.some(({ isEmpty }) => isEmpty);
}
