/**
 * One event on its way through a pipeline, from its delivery to its commit, with the number of its next attempt.
 *
 *     waiting ──▶ running ──▶ ended ──▶ finished        ended: its result waits for the commit
 *        ▲───────────┴──────────┘ retried, or put back
 *
 * An event that waits for long is stored: the index of waiting events has it, and its offset is committed. It then stays in
 * memory as a string, which is a third of the size, and holds no credit.
 */

import { invariant } from '../../kit/assert.ts';
import type { Delivery } from '../contracts.ts';
import { deliveryIn } from '../state/store-records.ts';
import type { DueItem } from './due-queue.ts';

/** `storedAs` of a delayed event. Those in the line of their key are stored with the number of their attempt. */
export const AS_DELAYED = 0;
const NOT_STORED = -1;

/** What the index of waiting events stores about an event. */
export interface StoredEvent {
  /** Unique in its partition. The events of a key wait in the order of their ids. */
  readonly id: number;
  readonly as: number;
  /** Null if the index is in memory only, and the delivery is kept as it is. */
  readonly text: string | null;
  readonly bytes: number;
}

export class Attempt implements DueItem {
  readonly partition: number;
  /** The attempt number, starting at 1. */
  number = 1;
  phase: 'waiting' | 'running' | 'ended' | 'finished' = 'waiting';
  /** It shared a failure with others, and now runs by itself. */
  isAlone = false;
  /** An earlier result of its key was refused, so its own result is discarded, and it runs again. */
  isVoid = false;
  /** Its partition has moved: it is delivered again, here or to another member. */
  isDropped = false;
  /** A transaction is putting it into the index. */
  isStoring = false;
  /** The `handling` hook has seen this attempt. */
  isAnnounced = false;
  /** It fires the earliest timer of its key, and has no offset. */
  isTimer = false;
  /** False if it is known to have no `expiresat`. */
  mayExpire = true;
  storeId = NOT_STORED;
  storedAs = AS_DELAYED;
  storedBytes = 0;
  /** While it is delayed: when it is due, in wall time. Once it is in its line: when it joined, in elapsed time. */
  dueMs = 0;
  /** Increases along a line. */
  turn = 0;
  heapIndex = -1;
  /** The next event of its line. */
  next: Attempt | null = null;
  /** Owned by `KeyedOrder`. */
  line: object | null = null;
  #delivery: Delivery | null;
  #text: string | null = null;

  constructor(partition: number, delivery: Delivery | null) {
    this.partition = partition;
    this.#delivery = delivery;
  }

  get delivery(): Delivery {
    if (this.#delivery !== null) return this.#delivery;
    invariant(this.#text !== null, 'E80: an event is in memory as a delivery or as its stored text', {});
    this.#delivery = deliveryIn(this.#text);
    return this.#delivery;
  }

  set delivery(delivery: Delivery) {
    this.#delivery = delivery;
  }

  get text(): string | null {
    return this.#text;
  }

  get isStored(): boolean {
    return this.storeId !== NOT_STORED;
  }

  /** Whether its offset is not committed yet. Only such events count towards `inFlightMax`. */
  get hasCredit(): boolean {
    return this.storeId === NOT_STORED && !this.isTimer;
  }

  markStored({ id, as, text, bytes }: StoredEvent): void {
    this.storeId = id;
    this.storedAs = as;
    this.storedBytes = bytes;
    this.#text = text;
    this.shrink();
  }

  /** Drops the delivery while it waits, if it can be restored from its text. */
  shrink(): void {
    if (this.#text !== null && this.phase === 'waiting') this.#delivery = null;
  }
}
