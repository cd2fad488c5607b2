/**
 * Decides which task may start: the first in rank among those whose key has a slot, or can get one, within the limits (E193).
 *
 * Ready tasks stay in the store. A cursor passes over each partition's tasks once, and opens their keys. An open key finds its own
 * tasks until it has none left. So a ready task is ahead of its cursor or its key is open, and a key with many tasks hides no other.
 */

import type { ReadyEntry } from '../tasks/task-index.ts';
import { AttemptLimiter, type HandlingLimits } from './handling-limits.ts';

/** Calls of one key at once. */
const KEY_CALLS_MAX = 100;
/** With more open keys than this, a task behind a cursor moves the cursor back instead. */
const OPEN_KEYS_USUAL = 256;
/** With so many open keys that wait for their rates, other keys wait too. */
const OPEN_KEYS_MAX = 4096;
/** After it has passed over so many tasks, the event loop gets a turn. */
const PASSES_MAX = 1000;

interface TaskQueueOptions {
  /** How many keys may have calls running. */
  readonly slots: number;
  readonly limits: HandlingLimits;
  readonly firstIn: (home: number, from: string) => ReadyEntry | null;
  /** Skips the tasks that have started. */
  readonly firstOf: (key: string) => ReadyEntry | null;
}

interface Cursor {
  from: string;
  /** Undefined: not read yet. */
  first: ReadyEntry | null | undefined;
}

export class TaskQueue {
  /** After `peek` has found nothing: the elapsed time at which it may, even if no call ends, and what stopped it. */
  nextMs = Infinity;
  heldBy: 'slots' | 'limits' | 'key' | null = null;
  readonly #options: TaskQueueOptions;
  readonly #limiter: AttemptLimiter;
  readonly #cursors = new Map<number, Cursor>();
  /** Each with its next task, if that has been read. */
  readonly #open = new Map<string, ReadyEntry | undefined>();
  readonly #callsByKey = new Map<string, number>();
  #calls = 0;

  constructor(options: TaskQueueOptions) {
    this.#options = options;
    this.#limiter = new AttemptLimiter(options.limits);
  }

  /** Follows these partitions, each from its start. */
  reset(homes: readonly number[]): void {
    this.#cursors.clear();
    this.#open.clear();
    for (const home of homes) this.#cursors.set(home, { from: '', first: undefined });
    for (const key of this.#callsByKey.keys()) this.#open.set(key, undefined);
  }

  /** The task may have become ready. */
  onReady({ key, home, at }: ReadyEntry): void {
    const cursor = this.#cursors.get(home) ?? { from: '', first: undefined };
    const opens = this.#callsByKey.has(key) || (at < cursor.from && this.#open.size < OPEN_KEYS_USUAL);
    if (opens || this.#open.has(key)) this.#open.set(key, undefined);
    else this.#cursors.set(home, { from: at < cursor.from ? at : cursor.from, first: undefined });
  }

  /** One of the key's tasks may no longer be ready. */
  onChanged(key: string): void {
    if (this.#open.has(key)) this.#open.set(key, undefined);
  }

  peek(elapsedMs: number): ReadyEntry | null {
    this.nextMs = this.#limiter.nextMs(elapsedMs) ?? Infinity;
    this.heldBy = 'limits';
    if (this.#limiter.room(this.#calls, elapsedMs) <= 0) return null;
    this.heldBy = this.#hasSlot ? null : 'slots';
    let best: ReadyEntry | null = null;
    for (const key of this.#open.keys()) best = earlier(best, this.#nextOf(key, elapsedMs));
    for (let passes = 0; passes < PASSES_MAX; passes += 1) {
      const first = this.#hasSlot && this.#open.size < OPEN_KEYS_MAX + this.#callsByKey.size ? this.#first() : null;
      if (first === null || (best !== null && best.at <= first.at)) return best;
      this.#cursors.set(first.home, { from: `${first.at}\0`, first: undefined });
      if (this.#open.has(first.key)) continue;
      this.#open.set(first.key, undefined);
      best = earlier(best, this.#nextOf(first.key, elapsedMs));
    }
    this.nextMs = elapsedMs;
    return null;
  }

  onStarted(key: string, elapsedMs: number): void {
    this.#calls += 1;
    this.#callsByKey.set(key, (this.#callsByKey.get(key) ?? 0) + 1);
    this.#limiter.spend(key, 1, elapsedMs);
    this.onChanged(key);
  }

  onEnded(key: string): void {
    const left = (this.#callsByKey.get(key) ?? 1) - 1;
    this.#calls -= 1;
    if (left === 0) this.#callsByKey.delete(key);
    else this.#callsByKey.set(key, left);
  }

  get #hasSlot(): boolean {
    return this.#callsByKey.size < this.#options.slots;
  }

  #first(): ReadyEntry | null {
    let first: ReadyEntry | null = null;
    for (const [home, cursor] of this.#cursors) {
      if (cursor.first === undefined) cursor.first = this.#options.firstIn(home, cursor.from);
      first = earlier(first, cursor.first);
    }
    return first;
  }

  /** The open key's next task, if that may start. Closes a key that has none. */
  #nextOf(key: string, elapsedMs: number): ReadyEntry | null {
    const next = this.#open.get(key) ?? this.#options.firstOf(key);
    if (next === null) this.#open.delete(key);
    else this.#open.set(key, next);
    const calls = this.#callsByKey.get(key) ?? 0;
    if (next === null || (calls === 0 && !this.#hasSlot)) return null;
    const isFull = calls >= Math.min(KEY_CALLS_MAX, this.#options.limits.perKey.concurrent ?? Infinity);
    if (!isFull && this.#limiter.roomOf(key, elapsedMs) > 0) return next;
    if (!isFull) this.nextMs = Math.min(this.nextMs, this.#limiter.nextMsOf(key, elapsedMs));
    this.heldBy = 'key';
    return null;
  }
}

function earlier(a: ReadyEntry | null, b: ReadyEntry | null): ReadyEntry | null {
  return a === null || (b !== null && b.at < a.at) ? b : a;
}
