/**
 * Decides whether the hold or a merge has kept a live result back for so long that the user has to hear of it. It changes no result.
 *
 * It compares a partition with what it was ten seconds ago. Old events are no live traffic unless their delay is steady, and a
 * backlog that makes progress needs no advice.
 */

import type { Outlook } from '../operators/timed-operator.ts';

export const OVERDUE_MS = 10_000;
/** An event is live if it is no older than this when it arrives. */
const LIVE_MS = 10_000;
/** Older events are live too, if their delay varies by no more than this. */
const STEADY_MS = 2000;
/** A watermark that moves this many times as fast as the clock is catching up. */
const CATCH_UP_FACTOR = 2;

/** A clock whose results wait for the hold. */
export interface HeldClock {
  readonly outlook: Outlook | null;
  /** As far as the hold allows it. */
  readonly watermarkMs: number;
}

export interface PartitionReading {
  /** The clock that gets the events of the topic. */
  readonly first: Outlook | null;
  readonly held: readonly HeldClock[];
  /** It grows with each event. */
  readonly read: number;
  readonly nowMs: number;
  readonly elapsedMs: number;
}

function isLive(timeMs: number, arrivedMs: number): boolean {
  return arrivedMs - timeMs <= LIVE_MS;
}

export class OverdueWatch {
  /** From the last one that is ten seconds old. */
  readonly #readings: PartitionReading[] = [];
  /** Whether the newest event was live. */
  #isLive = false;

  /** Call it about once per second. @returns whether a live result is overdue */
  take(reading: PartitionReading): boolean {
    const { first, nowMs, elapsedMs } = reading;
    if (first?.newestMs !== this.#readings.at(-1)?.first?.newestMs)
      this.#isLive = first !== null && isLive(first.newestMs, nowMs);
    const isOld = (one: PartitionReading | undefined) => one !== undefined && elapsedMs - one.elapsedMs >= OVERDUE_MS;
    this.#readings.push(reading);
    while (isOld(this.#readings[1])) this.#readings.shift();
    const [then = reading] = this.#readings;
    const getsLive = (this.#isLive && !getsOnlyBacklog(then, reading)) || hasSteadyDelay(this.#readings);
    return getsLive && isOld(then) && reading.held.some((_, at) => isOverdue(then, reading, at));
  }
}

/** A live source may deliver all its events with the same delay. */
function hasSteadyDelay(readings: readonly PartitionReading[]): boolean {
  const delays = readings.map(({ first, nowMs }) => nowMs - (first?.newestMs ?? -Infinity));
  return Math.max(...delays) - Math.min(...delays) <= STEADY_MS;
}

/** Events come, but all of them are from before the wait. */
function getsOnlyBacklog(then: PartitionReading, now: PartitionReading): boolean {
  return now.read > then.read && (now.first?.newestMs ?? -Infinity) <= then.nowMs;
}

function isOverdue(then: PartitionReading, now: PartitionReading, at: number): boolean {
  const [before, after] = [then.held[at], now.held[at]];
  if (before?.outlook == null || after?.outlook == null) return false;
  const dueMs = resultDueMs(after.outlook);
  const isCatchingUp = after.watermarkMs - before.watermarkMs > CATCH_UP_FACTOR * (now.elapsedMs - then.elapsedMs);
  return dueMs <= unheldMs(before.outlook, then.nowMs) && dueMs > after.watermarkMs && !isCatchingUp;
}

/** Infinity if it only has entries to forget, as a join without `unmatched` does. */
export function resultDueMs({ next, heldDueMs, pending }: Outlook): number {
  return Math.max(next?.dueMs ?? heldDueMs, pending.timeMs);
}

/** Where the watermark would be without the hold. */
function unheldMs({ freeMs, idleMs, atMs, newestMs, outOfOrderMs }: Outlook, nowMs: number): number {
  const silentMs = nowMs - atMs;
  return silentMs >= (idleMs ?? Infinity) ? Math.max(freeMs, newestMs + silentMs - outOfOrderMs) : freeMs;
}

/** A partition of a merge's input. */
interface WaitingQueue {
  readonly next: number;
  readonly end: number;
  /** Of its first event. Infinity if it has none. */
  readonly timeMs: number;
}

/** Finds live events that wait in a merge. The event whose turn it is may be old, and older ones may pass them all the time. */
export class MergeWatch {
  /** An event that was live when the merge first waited with it. */
  #live: { readonly queue: WaitingQueue; readonly offset: number; readonly sinceMs: number } | null = null;
  /** The sums of the offsets when the merge last moved. Events that arrive while it stands are live, whatever waits before them. */
  #stand: { readonly next: number; readonly end: number; readonly sinceMs: number } | null = null;

  /** Call it whenever the merge waits. @returns whether a live event has waited for long */
  take(queues: readonly WaitingQueue[], { nowMs, elapsedMs: sinceMs }: Record<'nowMs' | 'elapsedMs', number>): boolean {
    const sumOf = (offset: 'next' | 'end') => queues.reduce((sum, queue) => sum + queue[offset], 0);
    const [next, end] = [sumOf('next'), sumOf('end')];
    if (this.#stand?.next !== next) this.#stand = { next, end, sinceMs };
    if (this.#live === null || this.#live.queue.next !== this.#live.offset) {
      // An event of the future is not overdue, however long it waits.
      const queue = queues.find(({ timeMs }) => timeMs <= nowMs && isLive(timeMs, nowMs));
      this.#live = queue === undefined ? null : { queue, offset: queue.next, sinceMs };
    }
    const firstMs = Math.min(this.#live?.sinceMs ?? Infinity, end > this.#stand.end ? this.#stand.sinceMs : Infinity);
    return sinceMs - firstMs >= OVERDUE_MS;
  }

  /** It has nothing to wait for, or is paused. */
  onRest(): void {
    this.#live = this.#stand = null;
  }
}

/** For a clock that gets no events, because a merge keeps them: whether none of its open results is overdue by the system clock. */
export function hasTimeLeft(outlooks: readonly (Outlook | null)[], nowMs: number): boolean {
  const dueTimes = outlooks.flatMap((one) => (one === null ? [] : resultDueMs(one) + one.outOfOrderMs));
  const firstMs = Math.min(...dueTimes);
  return firstMs < Infinity && firstMs > nowMs - OVERDUE_MS;
}
