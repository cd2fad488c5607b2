/** Lists the events that run, wait for a retry, or are not due yet, for people who look at a pipeline. */

import type { Instant } from '../envelope/event-times.ts';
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
  { wallMs, elapsedMs }: Instant,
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

/** The first events of a key in these queues, then its delayed events. */
export function pendingOfKey(
  { queues, due }: { readonly queues: readonly (KeyQueue | undefined)[]; readonly due: readonly PendingEvent[] },
  key: string,
  limit: number,
): readonly PendingEvent[] {
  const field = `"key":${JSON.stringify(key)}`;
  const isOfKey = (event: PendingEvent): boolean => {
    // Searching a stored event's text is much cheaper than parsing it.
    const isOwn = event.stored?.text?.includes(field) !== false && event.delivery.key === key;
    event.shrink();
    return isOwn;
  };
  const found: PendingEvent[] = [];
  for (const queue of queues) {
    for (let at = queue?.first ?? null; at !== null && found.length < limit; at = at.next)
      if (isOfKey(at)) found.push(at);
  }
  const delayed = due.filter((event) => event.status === 'delayed' && isOfKey(event));
  return [...found, ...earliest(delayed, ({ dueMs }) => dueMs, limit - found.length)];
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
