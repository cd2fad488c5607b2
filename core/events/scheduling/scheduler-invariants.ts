/**
 * Checks the whole state of a scheduler: it walks every queue, counts again, and compares. That is too slow for production, so only
 * tests run it, between two calls of the scheduler. `work` and `status` are computed from these counts (E323).
 */

import { invariant } from '../../kit/assert.ts';
import type { KeyQueue, KeyQueues } from './key-queue.ts';
import { eventCount, type PendingEvent, type Status, type StatusCounts } from './pending-event.ts';

interface SchedulerState {
  readonly counts: StatusCounts;
  readonly queues: KeyQueues;
  readonly due: readonly PendingEvent[];
  readonly parked: ReadonlyMap<PendingEvent, unknown>;
  /** Whether the scheduler will look at this queue when a slot is free. */
  readonly isListed: (queue: KeyQueue) => boolean;
}

/** Where an event with each status is. Overdue timers are with their partitions. */
const PLACES = {
  delayed: { inQueue: false, inDue: true },
  armed: { inQueue: false, inDue: true },
  throttled: { inQueue: true, inDue: true },
  retrying: { inQueue: true, inDue: true },
  queued: { inQueue: true, inDue: false },
  parked: { inQueue: true, inDue: false },
  blocked: { inQueue: true, inDue: false },
  running: { inQueue: true, inDue: false },
  committing: { inQueue: true, inDue: false },
  stale: { inQueue: true, inDue: false },
  revoked: { inQueue: true, inDue: false },
  overdue: null,
  new: null,
  done: null,
} as const satisfies Record<Status, object | null>;

/** @returns how many events it has visited. @throws InvariantViolation */
export function checkScheduler(state: SchedulerState): number {
  const queues = state.queues.all();
  for (const queue of queues) {
    checkOrder(queue);
    checkCountsOf(queue);
    checkIsFound(queue, state);
  }
  const events = [...new Set([...queues.flatMap((queue) => queue.events()), ...state.due])];
  for (const event of events) checkPlace(event, state);
  checkCounts(events, state.counts);
  return events.length;
}

function checkOrder(queue: KeyQueue): void {
  const { key, cursor } = queue;
  const events = queue.events();
  const isAscending = events.every(
    ({ next, sequence, count }) => next === null || next.sequence > sequence + count - 1,
  );
  invariant(isAscending, "E23: a key's queue keeps the order in which its events joined", { key });
  // The cursor may also be at an event that is on its way back.
  const passed = cursor === null ? events : events.slice(0, events.indexOf(cursor));
  const status = passed.find(({ isInProgress }) => !isInProgress)?.status;
  invariant(status === undefined, 'E23: a queue passes over no waiting event', { key, status });
}

function checkCountsOf(queue: KeyQueue): void {
  const events = queue.events();
  const found = {
    length: eventCount(events),
    credits: eventCount(events.filter(({ hasCredit }) => hasCredit)),
    active: eventCount(events.filter(({ status, isDiscarded }) => status === 'running' || isDiscarded)),
  };
  for (const name of ['length', 'credits', 'active'] as const) {
    const seen = { key: queue.key, name, counted: queue[name], found: found[name] };
    invariant(seen.counted === seen.found, 'E323: a queue counts each of its events once', seen);
  }
  invariant(queue.holds >= 0, 'E23: each hold of a key is released once', { key: queue.key, holds: queue.holds });
}

function checkIsFound(queue: KeyQueue, { queues, isListed }: SchedulerState): void {
  const { key, cursor, active, holds, isBlocked } = queue;
  invariant(key === null || queues.find(key) === queue, 'E23: a key has one queue', { key });
  // `FairQueues.push` lets a queue that is about to be stored wait for its commit.
  const awaitsCommit = queue.isStoreDeferred && queue.first?.status === 'committing';
  const mayStart = cursor?.status === 'queued' && active === 0 && holds === 0 && !isBlocked && !awaitsCommit;
  invariant(!mayStart || isListed(queue), 'E23: a key that may start is ready', { key });
}

function checkPlace(event: PendingEvent, { parked }: SchedulerState): void {
  const { status } = event;
  const seen = { status, inQueue: event.queue !== null, inDue: event.heapPosition >= 0 };
  const place = PLACES[status];
  const isInPlace = place?.inQueue === seen.inQueue && place.inDue === seen.inDue;
  invariant(isInPlace, 'E1: an event waits where its status says', seen);
  invariant(parked.has(event) === (status === 'parked'), 'E1: exactly the parked events can be released', seen);
}

function checkCounts(events: readonly PendingEvent[], counts: StatusCounts): void {
  const compare = (name: string, counted: number, found: number): void =>
    invariant(counted === found, 'E323: the scheduler counts each unfinished event once', { name, counted, found });
  for (const status of Object.keys(PLACES) as Status[]) {
    if (PLACES[status] === null) continue;
    const withStatus = events.filter((event) => event.status === status);
    compare(status, counts.events[status], eventCount(withStatus));
    compare(
      `${status} with credit`,
      counts.withCredit[status],
      eventCount(withStatus.filter(({ hasCredit }) => hasCredit)),
    );
  }
  const stored = events.flatMap((event) => event.stored ?? []);
  const storedBytes = stored.reduce((sum, { bytes }) => sum + bytes, 0);
  compare('credits', counts.credits, eventCount(events.filter(({ hasCredit }) => hasCredit)));
  compare('stored', counts.stored, stored.length);
  compare('storedBytes', counts.storedBytes, storedBytes);
}
