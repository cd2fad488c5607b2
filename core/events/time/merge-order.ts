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
import { eventTimeMs } from '../operators/event-clock.ts';
import { type MergeQueue, nextQueue } from './merge-queue.ts';

export interface StoredInput {
  readonly offset: number;
  readonly event: CloudEvent;
  /** About the size of its record. */
  readonly bytes?: number | undefined;
  readonly schemaFault?: string | undefined;
  /** When it was first stored, if a reprocess merges it again. */
  readonly storedMs?: number | undefined;
}

export type InputQueue = MergeQueue<StoredInput>;

/** @param aheadMs  later times may come from a wrong clock. Such an event must not hold up the present ones behind it */
export function dueTimesOf(events: readonly StoredInput[], nowMs: number, aheadMs = 0): readonly number[] {
  let followingMs = Infinity;
  const backwards = events.toReversed().map(({ event, storedMs = nowMs }) => {
    const timeMs = eventTimeMs(event, Number.NaN);
    if (Number.isNaN(timeMs)) return -Infinity;
    if (timeMs <= storedMs + aheadMs) followingMs = timeMs;
    return Math.min(timeMs, followingMs);
  });
  return backwards.reverse();
}

export interface Clearance {
  /** The ends of step 1. */
  readonly ends: ReadonlyMap<InputQueue, number>;
  /** A source that is behind may still bring events of this time and later. Infinity if no source is. */
  readonly beforeMs: number;
}

export interface OrderedInput {
  readonly queues: readonly InputQueue[];
  readonly clearance: Clearance | null;
}

export type MergeStep<Input> =
  | { readonly type: 'read' | 'take'; readonly input: Input; readonly queue: InputQueue }
  | { readonly type: 'clear'; readonly inputs: readonly Input[]; readonly timeMs: number }
  | { readonly type: 'rest' };

export function nextStep<Input extends OrderedInput>(inputs: readonly Input[]): MergeStep<Input> {
  const heads = inputs.map(({ queues }) => nextQueue(queues));
  const queue = nextQueue(heads.filter((head) => head !== null));
  const input = inputs[heads.indexOf(queue)];
  if (queue === null || input === undefined) return { type: 'rest' };
  if (queue.needsRead) return { type: 'read', input, queue };
  const unclear = inputs.filter((one) => mayGetEarlier(one, queue));
  return unclear.length === 0
    ? { type: 'take', input, queue }
    : { type: 'clear', inputs: unclear, timeMs: queue.timeMs };
}

function mayGetEarlier({ queues, clearance }: OrderedInput, first: InputQueue): boolean {
  const isCleared =
    clearance !== null && first.next < (clearance.ends.get(first) ?? 0) && first.timeMs < clearance.beforeMs;
  return !isCleared && queues.some(({ isEmpty }) => isEmpty);
}
