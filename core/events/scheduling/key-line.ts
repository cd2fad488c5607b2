/**
 * The line of one key: its waiting events in order, and how many are running. Owned by `KeyedOrder`.
 *
 * An event without a key has a line of its own.
 */

import type { Delivery } from '../contracts.ts';
import { isExpired, timesOf } from '../envelope/event-times.ts';

/** A delivery on its way through a handler, with the number of the attempt. */
export interface Attempt {
  readonly delivery: Delivery;
  readonly attempt: number;
  /** Its place in the line of its key: by offset, or for delayed events by when they fell due. */
  readonly turn: number;
  /** It failed before, and runs in a batch of its own. */
  readonly alone: boolean;
}

/** Never changed. Not frozen, because V8 would take it for another kind of list, and loop over both more slowly. */
const NONE: Attempt[] = [];

export class KeyLine {
  readonly key: string | null;
  /** All events of a key are in one partition. */
  readonly partition: number;
  /** Running attempts. */
  out = 0;
  /** Whether it waits behind a poison event. */
  isParked = false;
  #waiting = NONE;
  /** Attempts were put back at the end. Sorting them once is linear; inserting each would be quadratic. */
  #isUnsorted = false;
  #waitsUntilMs: number | null = null;

  constructor(key: string | null, partition: number) {
    this.key = key;
    this.partition = partition;
  }

  get length(): number {
    return this.#waiting.length;
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0;
  }

  /** Whether nothing waits and nothing runs. */
  get isIdle(): boolean {
    return this.isEmpty && this.out === 0;
  }

  /** Whether its next attempt needs a batch of its own. */
  get isAlone(): boolean {
    return this.#inOrder()[0]?.alone === true;
  }

  /** Elapsed time before which it may not start; null: it may start now. */
  get waitsUntilMs(): number | null {
    return this.#waitsUntilMs;
  }

  /** Null ends the wait. Otherwise the later of two times counts. */
  waitUntil(atMs: number | null): void {
    this.#waitsUntilMs = atMs === null ? null : Math.max(this.#waitsUntilMs ?? 0, atMs);
  }

  add(attempt: Attempt): void {
    // Most lines hold one attempt, and an array literal uses less memory than a pushed one.
    if (this.#waiting.length === 0) this.#waiting = [attempt];
    else this.#waiting.push(attempt);
  }

  /** Puts the attempt back in front of those that came after it. */
  putBack(attempt: Attempt): void {
    this.add(attempt);
    this.#isUnsorted = true;
  }

  /** Removes the expired attempts at the front. */
  takeExpired(wallMs: number): readonly Attempt[] {
    const first = this.#inOrder()[0];
    if (first === undefined || !isExpired(timesOf(first.delivery.event), wallMs)) return NONE;
    const alive = this.#waiting.findIndex(({ delivery }) => !isExpired(timesOf(delivery.event), wallMs));
    return this.#waiting.splice(0, alive === -1 ? this.#waiting.length : alive);
  }

  /** Takes at most `max` attempts that may share a batch: those that never failed, or a single one that did. */
  take(max: number): readonly Attempt[] {
    if (this.isAlone) return this.#waiting.splice(0, 1);
    const waiting = this.#waiting;
    let end = 1;
    while (end < waiting.length && end < max && waiting[end]?.alone === false) end += 1;
    if (end < waiting.length) return waiting.splice(0, end);
    this.#waiting = NONE;
    return waiting;
  }

  /** Removes everything that waits. */
  takeAll(): readonly Attempt[] {
    return this.#inOrder().splice(0);
  }

  /** Removes the attempt with that turn. */
  remove(turn: number): Attempt | undefined {
    const at = this.#waiting.findIndex((attempt) => attempt.turn === turn);
    return at === -1 ? undefined : this.#waiting.splice(at, 1)[0];
  }

  #inOrder(): Attempt[] {
    if (this.#isUnsorted) this.#waiting.sort((a, b) => a.turn - b.turn);
    this.#isUnsorted = false;
    return this.#waiting;
  }
}
