/**
 * The line of one key: its unfinished events in order. An event without a key has a line of its own. Owned by `KeyedOrder`.
 *
 *     first ─▶ ended … ─▶ running … ─▶ cursor ─▶ waiting … ─▶ last
 *
 * A linked list, because most lines hold one event and some hold a million.
 */

import type { DeadLetter } from '../contracts.ts';
import type { Attempt } from './attempt.ts';
import type { DueItem } from './due-queue.ts';
import type { Outage } from './poison.ts';

/** The event at a line's cursor, which has failed permanently and blocks its key or its partition. */
export interface Poison {
  readonly scope: 'key' | 'partition';
  readonly letter: DeadLetter;
}

export const NO_PAUSE = -1;

export class KeyLine implements DueItem {
  readonly key: string | null;
  first: Attempt | null = null;
  /** The next event to start. */
  cursor: Attempt | null = null;
  last: Attempt | null = null;
  /** It and all events before it are stored as events of this line. */
  lastStored: Attempt | null = null;
  length = 0;
  /** Events that hold a credit. */
  credits = 0;
  running = 0;
  /**
   * Counts the reasons not to start the next event: void results still to return, a dead letter to commit, or a
   * timed-out call to finish.
   */
  holds = 0;
  /** Which queue it is in. */
  place: 'none' | 'ready' | 'paused' | 'parked' = 'none';
  /** Elapsed time before which it may not start. */
  pausedUntilMs = NO_PAUSE;
  /** Whether it pauses after a failure, and not for its rate. */
  isRetrying = false;
  /** It is to be stored once its first event is finished. */
  isStoreDeferred = false;
  poison: Poison | null = null;
  outage: Outage | null = null;
  /** Why its last retry was needed. */
  failure: string | null = null;
  /** When one of its events last started, or else the line began; elapsed time. */
  movedMs: number;
  dueMs = 0;
  turn = 0;
  heapIndex = -1;
  /** Owned by `KeyLines`: its slot in the table, and its neighbors in the list of all lines. */
  slot = 0;
  older: KeyLine | null = null;
  newer: KeyLine | null = null;

  constructor(key: string | null, elapsedMs: number) {
    this.key = key;
    this.movedMs = elapsedMs;
  }

  add(attempt: Attempt): void {
    attempt.line = this;
    if (this.last === null) this.first = attempt;
    else this.last.next = attempt;
    this.last = attempt;
    this.cursor ??= attempt;
    this.length += 1;
    if (attempt.hasCredit) this.credits += 1;
  }

  /** Nearly always the first event leaves. */
  remove(attempt: Attempt): void {
    let before: Attempt | null = null;
    for (let at = this.first; at !== attempt && at !== null; at = at.next) before = at;
    this.#unlink(attempt, before);
  }

  /** Removes the events that match, in one pass. */
  removeWhere(matches: (attempt: Attempt) => boolean): Attempt[] {
    const removed: Attempt[] = [];
    let before: Attempt | null = null;
    for (const attempt of this.attempts()) {
      if (!matches(attempt)) before = attempt;
      else {
        this.#unlink(attempt, before);
        removed.push(attempt);
      }
    }
    return removed;
  }

  /** The event will start again, before those that came after it. */
  putBack(attempt: Attempt): void {
    attempt.phase = 'waiting';
    attempt.shrink();
    if (this.cursor === null || attempt.turn < this.cursor.turn) this.cursor = attempt;
  }

  attempts(): Attempt[] {
    const all: Attempt[] = [];
    for (let at = this.first; at !== null; at = at.next) all.push(at);
    return all;
  }

  #unlink(attempt: Attempt, before: Attempt | null): void {
    const { next } = attempt;
    if (before === null) this.first = next;
    else before.next = next;
    if (this.cursor === attempt) this.cursor = next;
    if (this.last === attempt) this.last = before;
    if (this.lastStored === attempt) this.lastStored = before;
    attempt.next = null;
    attempt.line = null;
    this.length -= 1;
    if (attempt.hasCredit) this.credits -= 1;
  }
}
