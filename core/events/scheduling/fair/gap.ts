/**
 * The middle of a key's queue may be only in the store. That is its gap (E231).
 *
 *     stored, in memory ─▶ gap ─▶ not stored yet
 *
 * Nothing behind the gap starts, except a `setState`. Events behind it join it as soon as they are stored.
 */

import { AS_DELAYED } from '../../state/record-format.ts';
import type { KeyQueue } from '../key-queue.ts';
import type { PendingEvent } from '../pending-event.ts';

export function isBehindGap({ stored, kind }: PendingEvent): boolean {
  return !kind.overtakes && (stored?.as ?? AS_DELAYED) === AS_DELAYED;
}

/** Whether the key's next event may be in the store. */
export function isAtGap({ mayHaveGap, cursor }: KeyQueue): boolean {
  return mayHaveGap && (cursor === null || (cursor.status === 'queued' && isBehindGap(cursor)));
}

/** A key's events in memory, with those of its gap in their place. */
export function withGap(held: readonly PendingEvent[], gap: readonly PendingEvent[]): readonly PendingEvent[] {
  const at = held.findIndex((event) => !event.isInProgress && isBehindGap(event));
  return held.toSpliced(at < 0 ? held.length : at, 0, ...gap);
}

/** The last stored events of the queue that lose nothing if they leave memory. */
export function unloadableOf({ cursor }: KeyQueue): PendingEvent[] {
  const events: PendingEvent[] = [];
  for (let event = cursor; event !== null; event = event.next) {
    if (event.kind.overtakes || (isUntouched(event) && isBehindGap(event))) continue;
    if (isUntouched(event) && event.stored?.rank !== undefined && !event.isStoring) events.push(event);
    else events.length = 0;
  }
  return events;
}

/** Whether the queue has nothing but this event, as it came from its topic. */
export function isOnlyNew({ length, isBlocked }: KeyQueue, event: PendingEvent): boolean {
  return length === 1 && !isBlocked && event.hasCredit && isUntouched(event);
}

function isUntouched({ status, attempt, failure, givenUp, isAlone, isCancelled }: PendingEvent): boolean {
  const hasHistory = attempt > 1 || failure !== null || givenUp !== null || isAlone || isCancelled;
  return (status === 'queued' || status === 'blocked') && !hasHistory;
}
