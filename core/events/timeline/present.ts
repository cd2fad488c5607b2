/** Describes the unfinished events of a key as timeline entries: what each is doing, and why it waits. */

import type { Delivery } from '../contracts.ts';
import type { ParkedKey } from '../scheduling/parked-events.ts';
import type { PendingEvent } from '../scheduling/pending-event.ts';
import { FORWARDED_MS_MAX } from '../state/key-homes.ts';
import { timerIn } from '../state/key-record.ts';
import { taskOfEvent } from '../tasks/task-record.ts';
import type { TimelineEntry, TimelineEvent } from './entry.ts';

export interface Present {
  readonly pipeline: string;
  readonly key: string;
  readonly nowMs: number;
  /** The key's events, in the order in which they start. */
  readonly events: readonly PendingEvent[];
  readonly parked: readonly ParkedKey[];
  /** Why the whole pipeline starts nothing; null if it does. */
  readonly holdUp: string | null;
}

type Doing = Pick<TimelineEntry, 'outcome' | 'reason' | 'dueMs' | 'error'>;

export function timelineEventOf(delivery: Delivery): TimelineEvent {
  const { topic, event } = delivery;
  const { partition, offset } = delivery.origin ?? delivery;
  const { id, type, redriveof } = event;
  if (offset >= 0 && redriveof === undefined) return { topic, id, type, partition, offset };
  // A timer that has not started has no name yet.
  const timer = timerIn(event)?.name || undefined;
  const task = taskOfEvent(event)?.name;
  return {
    topic,
    id,
    type,
    ...(timer === undefined ? {} : { timer }),
    ...(task === undefined ? {} : { task }),
    ...(typeof redriveof === 'string' ? { redriveOf: redriveof } : {}),
  };
}

export function presentEntries(present: Present): readonly TimelineEntry[] {
  const { pipeline, key, nowMs, events } = present;
  return events.map((pending, index) => {
    const doing = doingOf(pending, index, present);
    const event = timelineEventOf(pending.delivery);
    const hasStarted = doing.outcome === 'running' || doing.outcome === 'parked';
    const error = pending.failure?.message;
    pending.shrink();
    const attempts = pending.attempt - (hasStarted ? 0 : 1);
    return { pipeline, key, atMs: nowMs, event, attempts, ...(error ? { error } : {}), emitted: [], ...doing };
  });
}

function doingOf(pending: PendingEvent, index: number, { key, parked, holdUp }: Present): Doing {
  const { status, partition, isInProgress } = pending;
  const dueMs = Math.round(pending.dueMs);
  const waiting = (reason: string): Doing => ({ outcome: 'waiting', reason });
  if (isInProgress) return { outcome: 'running' };
  if (status === 'delayed' && dueMs < FORWARDED_MS_MAX) return waiting('it was forwarded, and earlier events go first');
  if (status === 'delayed') return { ...waiting('its notbefore time has not come'), dueMs };
  if (status === 'throttled') return { ...waiting('the key has reached its rate limit'), dueMs };
  if (status === 'retrying') {
    const reason = pending.failure?.outage ? 'a service that it calls is unavailable' : 'its last attempt failed';
    return { outcome: 'retrying', reason, dueMs };
  }
  if (status === 'parked') {
    const error = parked.find((one) => one.key === key)?.letter.cause.message;
    const reason = 'it has failed permanently, and blocks the key until you release it';
    return { outcome: 'parked', reason, ...(error === undefined ? {} : { error }) };
  }
  if (index > 0) return waiting('an earlier event of the key has not finished');
  const stopper = parked.find((one) => one.scope === 'partition' && one.partition === partition);
  if (stopper !== undefined)
    return waiting(`a failed event of key ${JSON.stringify(stopper.key)} has stopped partition ${partition}`);
  return waiting(holdUp ?? 'it needs a free slot');
}
