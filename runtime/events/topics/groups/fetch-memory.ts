/**
 * Keeps what the members of a thread have fetched within its memory budget (E370).
 *
 * A fetch brings at least one batch, which may be larger than a member's part of the budget. Such members take turns, a few at a time.
 * One that is slow to pull its batch drops the rest when others wait, and reads it again later. So a stuck pipeline holds up no other.
 */

import type { MemoryBudget, WorkAccount } from '../../../../core/kit/memory-budget.ts';
import type { StartTimer } from '../../shared/seams.ts';

/** Expected before a member's first fetch: the most that one publish puts into a batch. */
const FIRST_FETCH_BYTES = 4 << 20;
/** Of the budget for work. */
const TURNS_SHARE = 0.25;
/** A fetch may wait for a lost owner, so it cannot keep its turn for good either. */
const TURN_MS = { fetching: 5000, fetched: 100 } as const;

interface Reader {
  /** Whether a pull waits, and has room for events. */
  isWaiting(): boolean;
  fetch(): void;
  /** Forgets what is fetched and not pulled. */
  drop(): void;
}

interface Turn {
  readonly bytes: number;
  isOver: boolean;
  stopTimer: () => void;
}

export class FetchTurns {
  readonly budget: MemoryBudget;
  readonly #startTimer: StartTimer;
  /** In order, with the bytes that each expects. */
  readonly #waiting = new Map<Reader, number>();
  readonly #turns = new Map<Reader, Turn>();
  #bytes = 0;

  constructor(budget: MemoryBudget, startTimer: StartTimer) {
    this.budget = budget;
    this.#startTimer = startTimer;
  }

  /** Whether it is the reader's turn. If not, its `fetch` is called once it is. */
  ask(reader: Reader, bytes: number): boolean {
    if (this.#turns.has(reader)) return true;
    this.#waiting.set(reader, bytes);
    queueMicrotask(() => this.#grant());
    return false;
  }

  limit(reader: Reader, ms: number): void {
    const turn = this.#turns.get(reader);
    if (turn === undefined) return;
    turn.stopTimer();
    turn.isOver = false;
    turn.stopTimer = this.#startTimer(ms, () => {
      turn.isOver = true;
      this.#grant();
    });
  }

  end(reader: Reader): void {
    const turn = this.#turns.get(reader);
    if (turn === undefined) return;
    turn.stopTimer();
    this.#turns.delete(reader);
    this.#bytes -= turn.bytes;
    queueMicrotask(() => this.#grant());
  }

  #grant(): void {
    for (const [reader, bytes] of this.#waiting) {
      if (!this.#makeRoom()) return;
      this.#waiting.delete(reader);
      this.#turns.set(reader, { bytes, isOver: true, stopTimer: () => {} });
      this.#bytes += bytes;
      reader.fetch();
      // It has closed meanwhile, or needs nothing.
      if (this.#turns.get(reader)?.isOver) this.end(reader);
    }
  }

  #makeRoom(): boolean {
    const bytesMax = TURNS_SHARE * this.budget.workBytesMax;
    for (const [reader, { isOver }] of this.#turns) {
      if (this.#bytes < bytesMax || !isOver) continue;
      this.end(reader);
      this.budget.evictions += 1;
      reader.drop();
    }
    return this.#bytes < bytesMax;
  }
}

/** One member's account. */
export class FetchMemory {
  /** Whether the budget has refused the last fetch, or only allowed it as a turn. */
  isShort = false;
  readonly #turns: FetchTurns;
  readonly #reader: Reader;
  readonly #account: WorkAccount;
  /** Follows large fetches at once, and forgets them slowly. */
  #fetchBytes: number | null = null;

  constructor(turns: FetchTurns, reader: Reader) {
    this.#turns = turns;
    this.#reader = reader;
    this.#account = turns.budget.workAccount();
  }

  get room(): number {
    return this.#account.room;
  }

  count(more: number): void {
    this.#account.bytes += more;
    if (this.#account.bytes === 0) this.#turns.end(this.#reader);
  }

  /** @returns null if the fetch must wait, or else a function to call with the bytes that it has brought */
  reserve(askedBytes: number): ((bytes: number) => void) | null {
    const expected = Math.max(askedBytes, this.#fetchBytes ?? FIRST_FETCH_BYTES);
    this.isShort = expected > this.room;
    const needsTurn = this.isShort && this.#account.bytes === 0 && this.#reader.isWaiting();
    if (this.isShort && !(needsTurn && this.#turns.ask(this.#reader, expected))) return null;
    // The cursor counts what it has asked for.
    this.#account.bytes += expected - askedBytes;
    this.#turns.limit(this.#reader, TURN_MS.fetching);
    return (bytes) => {
      this.#fetchBytes = Math.max(bytes, Math.floor(0.9 * (this.#fetchBytes ?? 0)));
      this.#turns.limit(this.#reader, TURN_MS.fetched);
      this.count(askedBytes - expected);
    };
  }
}
