/**
 * What a process writes to one partition, on its way to the owner: joined into batches, numbered, and sent again to the next owner
 * when one is lost. A state machine without clock or promises.
 *
 *     waiting ─take─▶ sent ─answered─▶ gone
 *        ▲             ├─refused─▶ gone, the producers get the error
 *        ├─outOfOrder──┤   something before it was refused: it is not in the log
 *        └             └─lost─▶ to be sent again as it is: it may be in the log
 *
 * Batches are sent in arrival order, each with the sequence number of its first event, like those of an idempotent
 * Kafka producer. An owner that already has a batch responds with its offset. A rejection breaks the sequence, so the
 * writer restarts as a new producer once nothing is in flight. Events of a transaction bring their own stamp and form
 * separate batches. While a batch is in flight, the next one waits until it is large enough. Otherwise events that
 * arrive one by one would be sent one by one, and a batch of two events costs as much as one of two hundred. Bounds:
 * `sentMax` batches at the owner, `batchBytes` and `batchItems` in each; the caller bounds what waits.
 */

import { Fifo } from '../../kit/fifo.ts';
import type { OpenBatch, ProducerStamp } from '../batch-bytes/batch-buffer.ts';

/** Events for one partition; `bytes` is an estimate. */
export interface QueueItem {
  readonly bytes: number;
  readonly count: number;
  /** If null, the queue assigns its sequence and may merge it with other items. */
  readonly stamp: ProducerStamp | null;
  /** Set if its events are a batch already, which no other item can join. */
  readonly encoded?: OpenBatch | undefined;
}

export interface WriteBatch<Item> {
  readonly items: readonly Item[];
  readonly stamp: ProducerStamp;
}

interface QueueLimits {
  /** An owner remembers the last five batches of a producer: no more may be in doubt. */
  readonly sentMax: number;
  readonly batchBytes: number;
  readonly batchItems: number;
  /** At this many bytes or events, a batch is sent even if another is in flight. */
  readonly worthBytes: number;
  readonly worthItems: number;
}

const QUEUE_LIMITS: QueueLimits = Object.freeze({
  sentMax: 4,
  batchBytes: 900 << 10,
  batchItems: 4096,
  worthBytes: 160 << 10,
  worthItems: 500,
});
const SEQUENCE_MASK = 0x7fffffff;

export class WriteQueue<Item extends QueueItem> {
  readonly #limits: QueueLimits;
  readonly #newProducerId: () => number;
  #producerId: number | null = null;
  #sequence = 0;
  #isOpen = false;
  /** A batch was refused: those after it will be too. */
  #isBroken = false;
  #waiting = new WaitingItems<Item>();
  /** Sent to an owner that was lost, in their order. */
  #again: WriteBatch<Item>[] = [];
  #sent: WriteBatch<Item>[] = [];
  /** Refused because of one before them, in their order. */
  #postponed: Item[] = [];

  /** @param newProducerId  a number that no other producer has, ever */
  constructor(newProducerId: () => number, limits: QueueLimits = QUEUE_LIMITS) {
    this.#newProducerId = newProducerId;
    this.#limits = limits;
  }

  get isEmpty(): boolean {
    return this.#waiting.size === 0 && this.#sent.length === 0 && this.#again.length === 0;
  }

  /** Whether nothing is at the owner. */
  get isAtRest(): boolean {
    return this.#sent.length === 0;
  }

  /** Whether what waits gains nothing by waiting for more. */
  get isWorthSending(): boolean {
    const { bytes, count, hasStamped } = this.#waiting;
    // Nothing can join a batch in front of an item that goes alone.
    return hasStamped || bytes >= this.#limits.worthBytes || count >= this.#limits.worthItems;
  }

  add(item: Item): void {
    this.#waiting.push(item);
  }

  /** An owner takes batches. */
  opened(): void {
    this.#isOpen = true;
  }

  /** The owner is about to hand over: it answers the batches that it has, and gets no new ones. */
  paused(): void {
    this.#isOpen = false;
  }

  /** The next batch for the owner. Null if nothing is queued, or the owner has enough batches in flight. */
  take(): WriteBatch<Item> | null {
    if (!this.#isOpen) return null;
    const batch = this.#again.shift() ?? this.#takeWaiting();
    if (batch !== null) this.#sent.push(batch);
    return batch;
  }

  /** @returns whether it was in flight. A response from an earlier owner comes too late. */
  answered(batch: WriteBatch<Item>): boolean {
    const at = this.#sent.indexOf(batch);
    if (at >= 0) this.#sent.splice(at, 1);
    this.#restartIfBroken();
    return at >= 0;
  }

  /** Nothing of it is in the log. The caller passes the error on to the producers. @returns as `answered` */
  refused(batch: WriteBatch<Item>): boolean {
    if (batch.items[0]?.stamp === null) this.#isBroken = true;
    return this.answered(batch);
  }

  /** An earlier batch was refused, so the owner refuses this one too. It is sent again. */
  outOfOrder(batch: WriteBatch<Item>): void {
    if (!this.#sent.includes(batch)) return;
    this.#isBroken = true;
    this.#postponed.push(...batch.items);
    this.answered(batch);
  }

  /** The owner is gone: its unanswered batches go to the next one unchanged. */
  lost(): void {
    this.#isOpen = false;
    this.#again = [...this.#sent, ...this.#again];
    this.#sent = [];
  }

  /** Removes what was never sent to an owner. */
  drainWaiting(): readonly Item[] {
    return this.#waiting.drain();
  }

  /** Removes everything, at the end. */
  drain(): readonly Item[] {
    const batches = [...this.#sent, ...this.#again];
    this.#sent = [];
    this.#again = [];
    return [...batches.flatMap(({ items }) => items), ...this.#postponed.splice(0), ...this.#waiting.drain()];
  }

  /** After a refusal: starts again as a new producer, once all batches of the old one are answered. */
  #restartIfBroken(): void {
    if (!this.#isBroken || [...this.#sent, ...this.#again].some(({ items }) => items[0]?.stamp === null)) return;
    this.#isBroken = false;
    this.#producerId = null;
    const behind = this.#waiting.drain();
    for (const item of [...this.#postponed.splice(0), ...behind]) this.#waiting.push(item);
  }

  #takeWaiting(): WriteBatch<Item> | null {
    const first = this.#waiting.peek();
    if (first === undefined || !this.#maySend(first)) return null;
    const items = this.#takeItems(first);
    return { items, stamp: first.stamp ?? this.#stampFor(items) };
  }

  #maySend({ stamp }: Item): boolean {
    if (this.#sent.length >= this.#limits.sentMax) return false;
    if (stamp !== null) return true;
    return !this.#isBroken && (this.#sent.length === 0 || this.isWorthSending);
  }

  #takeItems(first: Item): readonly Item[] {
    this.#waiting.shift();
    const items = [first];
    if (first.stamp !== null || first.encoded !== undefined) return items;
    let { bytes, count } = first;
    for (let next = this.#waiting.peek(); next?.stamp === null; next = this.#waiting.peek()) {
      bytes += next.bytes;
      count += next.count;
      if (bytes > this.#limits.batchBytes || count > this.#limits.batchItems || next.encoded !== undefined) break;
      items.push(next);
      this.#waiting.shift();
    }
    return items;
  }

  #stampFor(items: readonly Item[]): ProducerStamp {
    if (this.#producerId === null) {
      this.#producerId = this.#newProducerId();
      this.#sequence = 0;
    }
    const baseSequence = this.#sequence;
    for (const { count } of items) this.#sequence += count;
    this.#sequence &= SEQUENCE_MASK;
    return { producerId: this.#producerId, producerEpoch: 0, baseSequence, isTransactional: false };
  }
}

/** Items in their order, with their sums. */
class WaitingItems<Item extends QueueItem> extends Fifo<Item> {
  bytes = 0;
  /** Events of all items. */
  count = 0;
  #stamped = 0;

  /** Whether one of them is a batch by itself. */
  get hasStamped(): boolean {
    return this.#stamped > 0;
  }

  override push(item: Item): void {
    super.push(item);
    this.#add(item, 1);
  }

  override shift(): Item | undefined {
    const item = super.shift();
    if (item !== undefined) this.#add(item, -1);
    return item;
  }

  override drain(): Item[] {
    this.bytes = 0;
    this.count = 0;
    this.#stamped = 0;
    return super.drain();
  }

  #add({ bytes, count, stamp }: Item, sign: 1 | -1): void {
    this.bytes += sign * bytes;
    this.count += sign * count;
    if (stamp !== null) this.#stamped += sign;
  }
}
