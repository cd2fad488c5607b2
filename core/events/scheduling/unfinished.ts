/** Lists the events that run, wait for a retry, or are not due yet, for people who look at a pipeline. */

import type { Moment } from '../envelope/event-times.ts';
import type { KeyQueue, KeyQueues } from './key-queue.ts';
import type { PendingEvent } from './pending-event.ts';

export const UNFINISHED_KINDS = ['running', 'retrying', 'delayed'] as const;
export type UnfinishedKind = (typeof UNFINISHED_KINDS)[number];

export interface UnfinishedSelection {
  readonly kind: UnfinishedKind;
  readonly limit: number;
}

export interface UnfinishedEvent {
  readonly id: string;
  readonly type: string;
  readonly key: string | null;
  readonly partition: number;
  /** Null for a timer, and for a redriven event. */
  readonly offset: number | null;
  /** The number of the current or next attempt, starting at 1. */
  readonly attempt: number;
  /** When it started, or else when it will start, in milliseconds since 1970. */
  readonly atMs: number;
  /** The message of its last failure, or null if it has not failed in this process. */
  readonly failure: string | null;
}

/** The earliest events of a kind. Of a key's running events, only the first. */
export function unfinishedIn(
  { queues, due }: { readonly queues: KeyQueues; readonly due: readonly PendingEvent[] },
  { kind, limit }: UnfinishedSelection,
  { wallMs, elapsedMs }: Moment,
): readonly UnfinishedEvent[] {
  if (kind !== 'running') {
    const waiting = due.filter(({ status }) => status === kind);
    return earliest(waiting, ({ dueMs }) => dueMs, limit).map((event) => describe(event, event.dueMs));
  }
  const busy = queues.all().filter(({ active }) => active > 0);
  return earliest(busy, ({ movedMs }) => movedMs, limit).flatMap((queue) => {
    const event = runningIn(queue);
    return event === null ? [] : describe(event, wallMs + queue.movedMs - elapsedMs);
  });
}

/** A million events may be waiting, which is too many to sort. */
function earliest<Item>(items: readonly Item[], timeOf: (item: Item) => number, limit: number): readonly Item[] {
  const found: Item[] = [];
  for (const item of items) {
    const at = found.findLastIndex((other) => timeOf(other) <= timeOf(item)) + 1;
    if (at < limit) found.splice(at, 0, item);
    if (found.length > limit) found.pop();
  }
  return found;
}

function describe(pending: PendingEvent, atMs: number): UnfinishedEvent {
  const { event, key, partition, offset } = pending.delivery;
  const { attempt, failure } = pending;
  pending.shrink();
  const place = { key, partition, offset: offset < 0 ? null : offset };
  return {
    id: event.id,
    type: event.type,
    ...place,
    attempt,
    atMs: Math.round(atMs),
    failure: failure?.message || null,
  };
}

function runningIn({ first }: KeyQueue): PendingEvent | null {
  let event = first;
  while (event !== null && event.status !== 'running') event = event.next;
  return event;
}
