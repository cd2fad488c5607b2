/**
 * Chooses the events that move to the index of waiting events, so that they hold no credit and no offset, and their wait
 * survives a restart. Owned by `Scheduler`.
 *
 * Delayed events move, and so do queues that are parked or back off for long. A queue that is merely slow moves only when the
 * pipeline has no room left and its slots are idle. A queue is stored from its front, timers included (E81): after a restart its
 * stored events come before those that are delivered again.
 */

import { Fifo } from '../../kit/fifo.ts';
import { AS_DELAYED } from '../state/record-format.ts';
import type { Rank } from '../tenants/lane.ts';
import { type KeyQueue, type KeyQueues, queueOf } from './key-queue.ts';
import type { PendingEvent } from './pending-event.ts';

/** Shorter waits are spent in memory: storing an event costs two transactions. */
export const LONG_WAIT_MS = 1000;
/** A queue that has started nothing for this long is stuck. */
export const STUCK_MS = 250;
/** Shorter queues cannot use up the credits, because each slot has at least this many. */
export const CREDITS_PER_SLOT = 4;
/**
 * While nothing succeeds, a key further on in the topic might. These bound the search for it: each failing key retries, and each
 * stored event takes memory. The fewer keys fail, the less likely it is that all would, so a few may share more events.
 */
const OUTAGE_MAX = { keys: 2000, events: 10_000, sharedEvents: 100_000 };

/**
 * `all`        a durable index
 * `set-aside`  an index in memory: slow queues stay out, so that their back-pressure reaches the generator
 * `delayed`    a queue is a whole partition, whose backlog belongs in its topic
 * `nothing`    no index
 */
export type IndexPolicy = 'all' | 'set-aside' | 'delayed' | 'nothing';

/** An event to store, or to store again with a new attempt. */
export interface ToStore {
  readonly event: PendingEvent;
  /** `AS_DELAYED`, or the number of its next attempt. */
  readonly as: number;
  /** The earliest wall time at which it can start, or 0. */
  readonly dueMs: number;
  readonly rank?: Rank | undefined;
}

export class IndexPlan {
  policy: IndexPolicy = 'nothing';
  /** The elapsed time at which a call last succeeded. */
  succeededMs = -Infinity;
  /** Their results wait outside any transaction, so these events can be stored like running ones. */
  readonly setAside = new Set<PendingEvent>();
  readonly #delayed = new Fifo<PendingEvent>();
  #wanted = new Set<KeyQueue>();
  readonly #long = new Set<KeyQueue>();
  #nextOutageMs = -Infinity;

  get hasWork(): boolean {
    return this.policy !== 'nothing' && (this.#delayed.size > 0 || this.#wanted.size > 0);
  }

  /** Queues that wait to be stored. */
  get wanted(): number {
    return this.#wanted.size;
  }

  /** Whether some queue could be relieved. */
  get hasLongQueues(): boolean {
    return this.policy === 'all' && this.#long.size > 0;
  }

  /** Whether queues can move at all. */
  get takesQueues(): boolean {
    return this.policy === 'all' || this.policy === 'set-aside';
  }

  wantDelayed(event: PendingEvent): void {
    if (this.policy !== 'nothing') this.#delayed.push(event);
  }

  want(queue: KeyQueue): void {
    if (!this.takesQueues) return;
    queue.isStoreDeferred = mustDefer(queue, this.setAside);
    if (!queue.isStoreDeferred) this.#wanted.add(queue);
  }

  /** An event follows the stored ones of its key, as long as the key waits. */
  onJoined(queue: KeyQueue, event: PendingEvent): void {
    if (queue.credits === CREDITS_PER_SLOT) this.#long.add(queue);
    const isWaiting = queue.isBlocked || (queue.lastStored !== null && queue.cursor?.status === 'retrying');
    if (isWaiting && event.hasCredit && !this.mayBeTotalOutage(queue)) this.want(queue);
  }

  forget(queue: KeyQueue): void {
    if (this.#long.size > 0) this.#long.delete(queue);
    if (this.#wanted.size > 0) this.#wanted.delete(queue);
  }

  /** Whether its service is unavailable, and no call has succeeded since. Only `relieveOutage` moves such a queue. */
  mayBeTotalOutage({ first, isBlocked }: KeyQueue): boolean {
    const outage = first?.failure?.outage;
    return outage != null && !isBlocked && outage.sinceMs >= this.succeededMs;
  }

  /** Picks queues whose service is unavailable, so that the keys behind them are read (E320). Call it while slots are idle. */
  relieveOutage(queues: KeyQueues, elapsedMs: number): void {
    if (elapsedMs < this.#nextOutageMs || this.#wanted.size > 0) return;
    this.#nextOutageMs = elapsedMs + STUCK_MS;
    const failing = queues.all().filter(({ first }) => first?.failure?.outage != null);
    const doubtful = failing.filter((queue) => this.mayBeTotalOutage(queue));
    const stored = doubtful.reduce((sum, { length, credits }) => sum + length - credits, 0);
    const { keys, events, sharedEvents } = OUTAGE_MAX;
    const hasRoom = doubtful.length < keys && stored < Math.max(events, sharedEvents / doubtful.length);
    for (const queue of failing) {
      const isLong = elapsedMs - (queue.first?.failure?.outage?.sinceMs ?? elapsedMs) >= LONG_WAIT_MS;
      if (queue.credits > 0 && isLong && (hasRoom || !this.mayBeTotalOutage(queue))) this.want(queue);
    }
  }

  /** Picks the long queues that will not give their credits back soon. */
  relieve(elapsedMs: number, { meanMs }: { readonly meanMs: number }): void {
    if (this.policy !== 'all') return;
    for (const queue of this.#long) {
      const isSlow = queue.length * meanMs >= LONG_WAIT_MS || elapsedMs - queue.movedMs >= STUCK_MS;
      if (queue.credits < CREDITS_PER_SLOT) this.#long.delete(queue);
      else if (isSlow && !this.mayBeTotalOutage(queue)) this.want(queue);
    }
  }

  /** The next events to store, at most `max`; each queue's in order. Answer each with `Scheduler.onStored` or `onNotStored`. */
  take(max: number): readonly ToStore[] {
    const taken: ToStore[] = [];
    // A set that lives long keeps its past members in memory: see `TransientMap`.
    const left = new Set<KeyQueue>();
    for (const queue of this.#wanted) {
      queue.isStoreDeferred = mustDefer(queue, this.setAside);
      if (!queue.isStoreDeferred && (taken.length >= max || !takeFrom(queue, taken, max))) left.add(queue);
    }
    this.#wanted = left;
    while (taken.length < max) {
      const event = this.#delayed.shift();
      if (event === undefined) break;
      if (event.status === 'delayed') taken.push({ event, as: AS_DELAYED, dueMs: event.dueMs });
    }
    for (const { event } of taken) event.isStoring = true;
    return taken;
  }

  /** The index did not take the event. @param again  whether to offer it again later */
  onNotStored(event: PendingEvent, again: 'later' | 'never'): void {
    event.isStoring = false;
    if (event.status === 'done' || again === 'never') return;
    if (event.status === 'delayed') this.wantDelayed(event);
    else this.want(queueOf(event));
  }
}

/** Its results may be committed already, offsets included. Discarded ones are about to come back. */
function mustDefer({ first }: KeyQueue, setAside: ReadonlySet<PendingEvent>): boolean {
  // Only the first event's attempt is stored again, so a retry waits for the `setState` that has overtaken it.
  if (first?.kind.overtakes && first.stored !== null) return true;
  return first !== null && ((first.status === 'committing' && !setAside.has(first)) || first.isDiscarded);
}

/** @returns whether the whole queue was taken */
function takeFrom({ first, lastStored }: KeyQueue, taken: ToStore[], max: number): boolean {
  if (first?.stored != null && lastStored !== null) {
    const wanted = toStore(first);
    if (wanted.as !== first.stored.as || wanted.dueMs > first.stored.dueMs) taken.push(wanted);
  }
  for (let event = lastStored === null ? first : lastStored.next; event !== null; event = event.next) {
    if (taken.length >= max) return false;
    // A `setState` keeps its first record, because from a gap it could not pass a stuck event.
    if (event.status !== 'revoked' && (!event.kind.overtakes || event.rank === null)) taken.push(toStore(event));
  }
  return true;
}

function toStore(event: PendingEvent): ToStore {
  const { stored, attempt, status, dueMs } = event;
  const rank = stored === null || stored.as === AS_DELAYED ? (event.rank ?? undefined) : stored.rank;
  return { event, as: attempt, dueMs: status === 'retrying' ? Math.round(dueMs) : 0, rank };
}
