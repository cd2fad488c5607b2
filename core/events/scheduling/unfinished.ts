/** Searches the events that a scheduler has. It changes no status, and decides nothing. */

import type { Delivery } from '../contracts.ts';
import type { Instant } from '../envelope/event-times.ts';
import { firstIn } from '../records/event-range.ts';
import { AS_DELAYED } from '../state/record-format.ts';
import type { DueQueue } from './due-queue.ts';
import type { KeyQueue, KeyQueues } from './key-queue.ts';
import type { PendingEvent, StatusCounts } from './pending-event.ts';
import { viewsOf } from './ranges.ts';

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
  /** The offset is null for a timer, and for a redriven event. */
  readonly offset: number | null;
  /** The number of the current or next attempt, starting at 1. */
  readonly attempt: number;
  /** When it started, or else when it will start, in milliseconds since 1970. */
  readonly atMs: number;
  /** The message of its last failure, or null if it has not failed in this process. */
  readonly failure: string | null;
}

/** The events in memory that were stored or redriven before some offsets. */
export interface EarlierEvents {
  /** The partitions with one that runs, or waits for its turn or a retry. */
  readonly awaited: ReadonlySet<number>;
  /** The partitions with one that is parked, or waits behind a parked event. */
  readonly blocked: ReadonlySet<number>;
  /** The events and timers that have asked to wait. Neither they count, nor those behind them. */
  readonly postponed: readonly PendingEvent[];
}

export class UnfinishedEvents {
  /** Whether the scheduler has a queue for each key, or for each partition. */
  by: 'key' | 'partition' = 'key';
  readonly #counts: StatusCounts;
  readonly #queues: KeyQueues;
  readonly #due: DueQueue<PendingEvent>;

  constructor(counts: StatusCounts, queues: KeyQueues, due: DueQueue<PendingEvent>) {
    this.#counts = counts;
    this.#queues = queues;
    this.#due = due;
  }

  /** Returns the earliest events of a kind, with at most one running event for each key. Visits all events of that kind. */
  list({ kind, limit }: UnfinishedSelection, { wallMs, elapsedMs }: Instant): readonly UnfinishedEvent[] {
    if (kind !== 'running') {
      const waiting = this.#due.items.filter(({ status }) => status === kind);
      return earliest(waiting, ({ dueMs }) => dueMs, limit).map((event) => describe(event, event.dueMs));
    }
    const busy = this.#queues.all().filter(({ active }) => active > 0);
    return earliest(busy, ({ movedMs }) => movedMs, limit).flatMap((queue) => {
      const event = runningIn(queue);
      return event === null ? [] : describe(event, wallMs + queue.movedMs - elapsedMs);
    });
  }

  /** Returns a key's first unfinished events: those in its queue, then delayed ones. */
  pendingOf(key: string, limit: number): readonly PendingEvent[] {
    const field = `"key":${JSON.stringify(key)}`;
    const isOfKey = (event: PendingEvent): boolean => {
      // Searching a stored event's text is much cheaper than parsing it.
      const isOwn = event.stored?.text?.includes(field) !== false && event.delivery.key === key;
      event.shrink();
      return isOwn;
    };
    const found: PendingEvent[] = [];
    for (const queue of this.by === 'key' ? [this.#queues.find(key)] : this.#queues.all()) {
      for (let at = queue?.first ?? null; at !== null && found.length < limit; at = at.next)
        found.push(
          ...viewsOf(at)
            .filter(isOfKey)
            .slice(0, limit - found.length),
        );
    }
    const delayed = this.#due.items.filter((event) => event.status === 'delayed' && isOfKey(event));
    return [...found, ...earliest(delayed, ({ dueMs }) => dueMs, limit - found.length)];
  }

  /** Returns the events of all queues, and then the delayed ones. */
  all(): readonly PendingEvent[] {
    const delayed = this.#due.items.filter(({ status }) => status === 'delayed');
    return [...this.#queues.all().flatMap((queue) => queue.events()), ...delayed];
  }

  /** Returns the first events in a key's own queue. Unlike `pendingOf`, it visits nothing else. */
  queuedOf(key: string, limit: number): readonly PendingEvent[] {
    const events: PendingEvent[] = [];
    for (let at = this.#queues.find(key)?.first ?? null; at !== null && events.length < limit; at = at.next)
      events.push(at);
    return events;
  }

  /** Whether the key has unfinished events in memory, or is held. */
  hasQueue(key: string): boolean {
    return this.#queues.find(key) !== undefined;
  }

  /** Counts the matching events that hold a credit, and are not parked, blocked or delayed. Visits every queue. */
  countCredits(matches: (delivery: Delivery) => boolean): number {
    const counts = (event: PendingEvent): boolean =>
      event.hasCredit && event.status !== 'parked' && event.status !== 'blocked' && matches(event.delivery);
    return this.#queues.all().reduce((sum, queue) => sum + queue.events().flatMap(viewsOf).filter(counts).length, 0);
  }

  /** The lowest offset of the partition's events in memory, without those that are parked, or stored and stuck. Visits every queue. */
  firstOffsetIn(partition: number): number {
    let first = this.firstStoredOffsets().get(partition) ?? Infinity;
    for (let queue = this.#queues.newest; queue !== null; queue = queue.older) {
      if (queue.isBlocked) continue;
      for (let at = queue.lastStored === null ? queue.first : queue.lastStored.next; at !== null; at = at.next)
        if (at.partition === partition) first = Math.min(first, offsetOf(at));
    }
    return first;
  }

  /**
   * For each partition, the lowest offset among the events that have moved to the index with their key's queue, and wait only for their
   * turn. Their offsets are committed, although they are not handled. Visits every event in a queue.
   */
  firstStoredOffsets(): ReadonlyMap<number, number> {
    const firsts = new Map<number, number>();
    for (let queue = this.#queues.newest; queue !== null; queue = queue.older) {
      let found: number | null = null;
      for (let at = queue.first; at !== null && !at.isStuck; at = at.next) {
        // Stored events have to be parsed, and the first one is the oldest.
        if (at.partition === found || !isStoredInQueue(at)) continue;
        const offset = offsetOf(at);
        if (offset === Infinity) continue;
        found = at.partition;
        firsts.set(found, Math.min(offset, firsts.get(found) ?? offset));
      }
    }
    return firsts;
  }

  /** What a `catchUp` to these offsets has to know. Visits every queue. */
  before(ends: Readonly<Record<string, number>>): EarlierEvents {
    const found = { awaited: new Set<number>(), blocked: new Set<number>(), postponed: [] as PendingEvent[] };
    for (let queue = this.#queues.newest; queue !== null; queue = queue.older) {
      const first = firstAwaitedIn(queue);
      if (first === null) continue;
      const { partition } = first;
      if (isPutOff(first)) found.postponed.push(first);
      else if ((queue.isBlocked || !found.awaited.has(partition)) && first.delivery.offset < (ends[partition] ?? 0))
        (queue.isBlocked && !first.isInProgress ? found.blocked : found.awaited).add(partition);
      first.shrink();
    }
    return found;
  }

  /** Whether there are events, and each has asked to wait or is behind one that has. Visits every queue. */
  get areAllPostponed(): boolean {
    const firsts = this.#queues.all().flatMap(({ first }) => first ?? []);
    return firsts.length > 0 && firsts.every(isPutOff);
  }

  /** Whether an event of the partition is running, or waits for anything but its turn. Visits every queue. */
  hasBegunIn(partition: number): boolean {
    for (let queue = this.#queues.newest; queue !== null; queue = queue.older)
      if (queue.first?.partition === partition && queue.first.status !== 'queued' && !queue.isBlocked) return true;
    return false;
  }

  /** Whether a request waits for its start. Visits every queue. */
  hasQueuedRequest(): boolean {
    const matches = (event: PendingEvent): boolean => event.status === 'queued' && event.delivery.replyId !== undefined;
    return this.#queues.all().some((queue) => queue.events().some(matches));
  }

  /** Whether the first event of some key matches, and is ready, running or being committed. Visits every queue. */
  hasActive(matches: (delivery: Delivery) => boolean): boolean {
    for (let queue = this.#queues.newest; queue !== null; queue = queue.older) {
      const { first } = queue;
      if (first === null || !first.kind.isPublished) continue;
      if (first.status !== 'queued' && !first.isInProgress) continue;
      if (matches(first.delivery)) return true;
    }
    return false;
  }

  /** How long the oldest event that is due has been here; null if no event is due. Visits every queue. */
  oldestMs(elapsedMs: number): number | null {
    let sinceMs = Infinity;
    for (let queue = this.#queues.newest; queue !== null; queue = queue.older) {
      sinceMs = Math.min(sinceMs, queue.first?.joinedMs ?? Infinity);
    }
    return sinceMs === Infinity ? null : Math.max(0, elapsedMs - sinceMs);
  }

  /** Returns the due event or timer that has waited longest for its start. Visits every queue. */
  firstWaiting(): PendingEvent | null {
    let first: PendingEvent | null = null;
    for (let queue = this.#queues.newest; queue !== null; queue = queue.older) {
      const next = queue.cursor?.status === 'retrying' ? queue.cursor.next : queue.cursor;
      if (next !== null && next.joinedMs <= (first?.joinedMs ?? Infinity)) first = next;
    }
    return first;
  }

  /** Returns the partition's events that have this status. Visits every queue. */
  eventsIn(partition: number, status: 'running' | 'stale' | 'committing'): readonly PendingEvent[] {
    const found: PendingEvent[] = [];
    for (const { first, cursor } of this.#counts.events[status] === 0 ? [] : this.#queues.all())
      for (let at = first; at !== null && at !== cursor; at = at.next)
        if (at.partition === partition && at.status === status) found.push(at);
    return found;
  }
}

/** The queue's first event that its sender has not delayed, or what has asked to wait before it. */
function firstAwaitedIn({ first }: KeyQueue): PendingEvent | null {
  for (let at = first; at !== null; at = at.next) {
    if (isPutOff(at)) return at;
    // A redriven event is stored as a delayed one, and has no offset.
    if (at.kind.isPublished && (at.stored?.as !== AS_DELAYED || at.delivery.offset < 0)) return at;
    at.shrink();
  }
  return null;
}

/** It lasts through the next call, or events that keep asking for short waits might never all wait at once. */
function isPutOff({ isPostponed, status }: PendingEvent): boolean {
  return isPostponed && status !== 'committing';
}

/** A move commits the offset before the scheduler hears of it. */
function isStoredInQueue({ stored, isStoring }: PendingEvent): boolean {
  return stored === null ? isStoring : stored.as !== AS_DELAYED;
}

/** Infinity for timers and redriven events, which have none. */
function offsetOf(event: PendingEvent): number {
  return event.kind.isPublished && event.delivery.offset >= 0 ? event.delivery.offset : Infinity;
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
  const first = firstIn(pending.delivery);
  const { event, key } = first;
  const { partition, offset } = first.origin ?? first;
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
