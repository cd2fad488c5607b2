/**
 * The queue of one key: its unfinished events in order. An event without a key has a queue of its own. Owned by `Scheduler`.
 *
 *     first ─▶ committing … ─▶ running … ─▶ cursor ─▶ queued … ─▶ last
 *
 * A linked list, because most queues hold one event and some hold a million.
 *
 * Queues are found in a table of fixed size, 48 KiB for each pipeline, and in a Map only after a collision: rehashing a Map takes
 * an eighth of an event's time in memory.
 */

import { invariant } from '../../kit/assert.ts';
import { TransientMap } from '../../kit/transient-map.ts';
import type { PendingEvent } from './pending-event.ts';

export class KeyQueue {
  readonly key: string | null;
  first: PendingEvent | null = null;
  /** The next event to start. Its status says what the queue waits for. */
  cursor: PendingEvent | null = null;
  last: PendingEvent | null = null;
  /** It and all events before it are in the index as events of this queue. */
  lastStored: PendingEvent | null = null;
  length = 0;
  /** Events that hold a credit. */
  credits = 0;
  /** Events that are running, stale or revoked. Nothing starts until they are back. */
  active = 0;
  /** Other reasons not to start the next event: a dead letter to commit, or a timed-out call to finish. */
  holds = 0;
  /** It is in the scheduler's list of ready queues. */
  isReady = false;
  /** It waits behind a parked event. */
  isBlocked = false;
  /** It may have work that overtakes, such as a `setState`. */
  mayHaveOvertaker = false;
  /** Some of its events may be only in the store: see fair/gap.ts. */
  mayHaveGap = false;
  /** Owned by `FairQueues`, which imports this file. */
  member: object | null = null;
  /** It moves to the index once its first event is finished. */
  isStoreDeferred = false;
  /** When one of its events last started, or else the queue began; elapsed time. */
  movedMs: number;
  /** Owned by `KeyQueues`: its slot in the table, and its neighbors in the list of all queues. */
  slot = 0;
  older: KeyQueue | null = null;
  newer: KeyQueue | null = null;

  constructor(key: string | null, elapsedMs: number) {
    this.key = key;
    this.movedMs = elapsedMs;
  }

  add(event: PendingEvent): void {
    event.queue = this;
    if (this.last === null) this.first = event;
    else this.last.next = event;
    this.last = event;
    this.cursor ??= event;
    this.mayHaveOvertaker ||= event.kind.overtakes;
    this.length += event.count;
    if (event.hasCredit) this.credits += event.count;
  }

  /** Links a part that was cut off a range. Its events are counted already. */
  insertPart(before: PendingEvent, part: PendingEvent): void {
    part.queue = this;
    part.next = before.next;
    before.next = part;
    if (this.last === before) this.last = part;
  }

  /** Moves its first work that overtakes to the front. Nothing may be in progress. @returns false if it has none */
  promoteOvertaker(): boolean {
    const { first } = this;
    let event = first;
    while (event !== null && !event.kind.overtakes) event = event.next;
    this.mayHaveOvertaker = event !== null;
    if (first === null || event === null || event === first) return false;
    this.remove(event);
    Object.assign(event, { queue: this, next: first, sequence: first.sequence - 0.5 });
    this.first = this.cursor = event;
    this.length += 1;
    return true;
  }

  /** Nearly always the first event leaves. */
  remove(event: PendingEvent): void {
    let before: PendingEvent | null = null;
    for (let at = this.first; at !== event && at !== null; at = at.next) before = at;
    this.#unlink(event, before);
  }

  /** Removes the events that match, in one pass. */
  removeWhere(matches: (event: PendingEvent) => boolean): PendingEvent[] {
    const removed: PendingEvent[] = [];
    let before: PendingEvent | null = null;
    for (const event of this.events()) {
      if (!matches(event)) before = event;
      else {
        this.#unlink(event, before);
        removed.push(event);
      }
    }
    return removed;
  }

  /** The event will start again, before those that came after it. */
  rewindTo(event: PendingEvent): void {
    if (this.cursor === null || event.sequence < this.cursor.sequence) this.cursor = event;
  }

  events(): PendingEvent[] {
    const all: PendingEvent[] = [];
    for (let at = this.first; at !== null; at = at.next) all.push(at);
    return all;
  }

  #unlink(event: PendingEvent, before: PendingEvent | null): void {
    const { next } = event;
    if (before === null) this.first = next;
    else before.next = next;
    if (this.cursor === event) this.cursor = next;
    if (this.last === event) this.last = before;
    if (this.lastStored === event) this.lastStored = before;
    event.next = null;
    event.queue = null;
    this.length -= event.count;
    if (event.hasCredit) this.credits -= event.count;
  }
}

export function queueOf({ queue }: PendingEvent): KeyQueue {
  invariant(queue !== null, 'E1: an event that is due and not finished is in a queue');
  // Only `KeyQueue.add` sets it, and `instanceof` would run several times for each event.
  return queue as KeyQueue;
}

const SLOT_BITS = 12;
/** How many characters of each end of a key choose its slot. */
const HASHED_MAX = 6;

/**
 * All queues that have unfinished events, by key.
 *
 * Most queues live for one event, and a Map that grows and shrinks that fast spends its time on rehashing. So a queue goes into
 * a table of fixed size, and only into the Map if its slot is taken. Keys that all collide cost little more than the Map alone.
 */
export class KeyQueues {
  /** The queues are a list from here, by `older`. */
  newest: KeyQueue | null = null;
  readonly #slots = new Array<KeyQueue | null>(1 << SLOT_BITS).fill(null);
  readonly #overflow = new TransientMap<string, KeyQueue>();
  /** By slot: how many of its queues are in the overflow. */
  readonly #overflowCounts = new Uint32Array(1 << SLOT_BITS);

  /** The key's queue, which may be new. An event without a key always gets a new one. */
  open(key: string | null, elapsedMs: number): KeyQueue {
    if (key === null) return this.#link(new KeyQueue(null, elapsedMs));
    const slot = slotOf(key);
    const holder = this.#slots[slot] ?? null;
    if (holder?.key === key) return holder;
    const overflowCount = this.#overflowCounts[slot] ?? 0;
    const found = overflowCount === 0 ? undefined : this.#overflow.get(key);
    if (found !== undefined) return found;
    const queue = new KeyQueue(key, elapsedMs);
    queue.slot = slot;
    if (holder === null) this.#slots[slot] = queue;
    else {
      this.#overflow.set(key, queue);
      this.#overflowCounts[slot] = overflowCount + 1;
    }
    return this.#link(queue);
  }

  find(key: string): KeyQueue | undefined {
    const holder = this.#slots[slotOf(key)];
    return holder?.key === key ? holder : this.#overflow.get(key);
  }

  /** @returns false if the queue was closed before */
  close(queue: KeyQueue): boolean {
    const { older, newer, key, slot } = queue;
    if (newer === null && this.newest !== queue) return false;
    if (older !== null) older.newer = newer;
    if (newer !== null) newer.older = older;
    else this.newest = older;
    queue.older = null;
    queue.newer = null;
    if (this.#slots[slot] === queue) this.#slots[slot] = null;
    else if (key !== null) {
      this.#overflow.delete(key);
      this.#overflowCounts[slot] = (this.#overflowCounts[slot] ?? 1) - 1;
    }
    return true;
  }

  /** Oldest first. */
  all(): readonly KeyQueue[] {
    const queues: KeyQueue[] = [];
    for (let queue = this.newest; queue !== null; queue = queue.older) queues.push(queue);
    return queues.reverse();
  }

  #link(queue: KeyQueue): KeyQueue {
    queue.older = this.newest;
    if (this.newest !== null) this.newest.newer = queue;
    this.newest = queue;
    return queue;
  }
}

function slotOf(key: string): number {
  const { length } = key;
  let hash = length;
  for (let at = 0; at < HASHED_MAX && 2 * at < length; at += 1) {
    hash = Math.imul(hash ^ key.charCodeAt(at) ^ (key.charCodeAt(length - 1 - at) << 8), 0x9e3779b1);
  }
  return Math.imul(hash ^ (hash >>> 15), 0x9e3779b1) >>> (32 - SLOT_BITS);
}
