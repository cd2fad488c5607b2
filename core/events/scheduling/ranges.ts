/**
 * Cuts the ranges that a scheduler has, where some of their events take another way than the rest (E640).
 *
 * A range is one `PendingEvent` that counts as many. Its parts keep its place in the queue and its status, so a cut changes no count.
 * While the runner or the committer has a range, only that one may cut it, because nobody else could tell it of the parts.
 */

import { invariant } from '../../kit/assert.ts';
import type { Delivery } from '../contracts.ts';
import { countIn, countOf, EventRange, eventsIn } from '../records/event-range.ts';
import { type KeyQueues, queueOf } from './key-queue.ts';
import { PendingEvent } from './pending-event.ts';

type Matcher = (event: PendingEvent) => boolean;
/** The range itself has become the first of its parts. */
type CutListener = (range: PendingEvent, parts: readonly PendingEvent[]) => void;

export class Ranges {
  readonly #queues: KeyQueues;
  readonly #cancelled: Set<PendingEvent>;
  /** The cancels that have come while a range was in progress. They apply to each event that leaves it. */
  readonly #cancels = new WeakMap<PendingEvent, readonly Matcher[]>();
  readonly #listeners = new Set<CutListener>();
  #isOn = false;

  /** @param cancelled  see `Scheduler` */
  constructor(queues: KeyQueues, cancelled: Set<PendingEvent>) {
    this.#queues = queues;
    this.#cancelled = cancelled;
  }

  /** Whether ranges may wait and start. */
  get isOn(): boolean {
    return this.#isOn;
  }

  set isOn(isOn: boolean) {
    if (this.#isOn && !isOn) this.unpackWaiting();
    this.#isOn = isOn;
  }

  /** @returns a function that ends this */
  watchCuts(listener: CutListener): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Leaves so many events in the range. @returns the others */
  split(pending: PendingEvent, count: number): PendingEvent {
    const range = rangeOf(pending);
    return this.#cut(pending, [range.slice(0, count), range.slice(count, range.count)])[1] as PendingEvent;
  }

  /** Turns a range of one event into that event, as its batch has decoded it. */
  replace(pending: PendingEvent, delivery: Delivery): void {
    this.#cut(pending, [delivery]);
  }

  /** The same events, each by itself. */
  unpack(pending: PendingEvent): readonly PendingEvent[] {
    return pending.isRange ? this.#cut(pending, eventsIn(pending.delivery)) : [pending];
  }

  /** @returns the ranges that are left, because they are in progress */
  unpackWaiting(): readonly PendingEvent[] {
    const ranges = this.#queues.all().flatMap((queue) => queue.events().filter(({ isRange }) => isRange));
    for (const range of ranges) if (!range.isInProgress) this.unpack(range);
    return ranges.filter(({ isInProgress }) => isInProgress);
  }

  /** Call it before a cancel looks at the single events. */
  onCancel(matches: Matcher): void {
    for (const range of this.unpackWaiting()) this.#cancels.set(range, [...(this.#cancels.get(range) ?? []), matches]);
  }

  /** The range waits again. */
  onBack(range: PendingEvent): void {
    if (!this.#isOn || this.#cancels.has(range)) this.unpack(range);
  }

  #cut(pending: PendingEvent, parts: readonly Delivery[]): readonly PendingEvent[] {
    const seen = { count: pending.count, inParts: countIn(parts) };
    invariant(seen.count === seen.inParts, 'E640: the parts of a range have each of its events once', seen);
    const queue = queueOf(pending);
    const cancels = this.#cancels.get(pending);
    const all = [pending];
    pending.delivery = parts[0] as Delivery;
    pending.count = countOf(pending.delivery);
    for (const part of parts.slice(1)) {
      const before = all.at(-1) as PendingEvent;
      const next = partOf(pending, part);
      next.sequence = before.sequence + before.count;
      queue.insertPart(before, next);
      all.push(next);
    }
    if (cancels !== undefined) for (const one of all) this.#applyCancels(one, cancels);
    for (const listener of this.#listeners) listener(pending, all);
    return all;
  }

  #applyCancels(part: PendingEvent, cancels: readonly Matcher[]): void {
    if (part.isRange) this.#cancels.set(part, cancels);
    else if (cancels.some((matches) => matches(part))) {
      part.isCancelled = true;
      this.#cancelled.add(part);
    }
  }
}

/** For a look at single events. Those of a range are copies, which no queue has. */
export function viewsOf(pending: PendingEvent): readonly PendingEvent[] {
  return pending.isRange ? eventsIn(pending.delivery).map((one) => partOf(pending, one)) : [pending];
}

function partOf(range: PendingEvent, delivery: Delivery): PendingEvent {
  const part = new PendingEvent(range.partition, delivery);
  part.row = range.row;
  part.status = range.status;
  part.expiresAtMs = null;
  part.joinedMs = range.joinedMs;
  part.started = range.started;
  part.rank = range.rank;
  return part;
}

function rangeOf({ delivery }: PendingEvent): EventRange {
  invariant(delivery instanceof EventRange, 'E640: only a range has parts');
  return delivery;
}
