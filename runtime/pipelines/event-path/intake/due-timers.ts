/**
 * Sorts the due timers of the store into work, which goes to the scheduler, and the expiries of ended runs, which have a sweep (E445).
 *
 * The store has one index for both, because an expiry is stored as a timer. So each side has cursors of its own, and
 * passes over the other side's entries.
 */

import { ENDED_STATUSES } from '../../../../core/events/entries/run-kind.ts';
import type { Instant } from '../../../../core/events/envelope/event-times.ts';
import type { DueCursors } from '../../../../core/events/state/due-cursors.ts';
import { labelsTextOf, parseKeyRecord } from '../../../../core/events/state/key-record.ts';
import type { DueEntry } from '../../../../core/events/state/key-store.ts';
import type { Clock } from '../../../../core/hooks/steps.ts';
import type { PipelineStore } from '../../base/state/pipeline-store.ts';

/** The search for work passes over this many expiries, and then rests for as long as that has taken. */
const PASSED_MAX = 256;
/** Going back to an entry that is older than this may mean passing many others again. */
const LATE_MS = 1000;

interface DueTimersOptions {
  readonly store: PipelineStore;
  readonly clock: Clock;
  readonly newCursors: () => DueCursors;
  /** The search for work passes an expiry. It does so during a pause too. */
  readonly onExpiry: (home: number, timer: DueEntry) => void;
}

export class DueTimers {
  /** The sweep moves these. */
  readonly expiries: DueCursors;
  /** The name of the timer that deletes an ended run. Undefined if the handler has no runs. Call `reset` after you change it. */
  expiryTimer: string | undefined;
  readonly #options: DueTimersOptions;
  readonly #work: DueCursors;
  /** Entries that were listed long after their time. */
  #late: { readonly home: number; readonly at: string }[] = [];
  /** The elapsed time at which the search for work continues. Null unless it rests. */
  #restEndMs: number | null = null;

  constructor(options: DueTimersOptions) {
    this.#options = options;
    this.#work = options.newCursors();
    this.expiries = options.newCursors();
  }

  /** Whether due work may still be hidden behind expiries. */
  get isSearching(): boolean {
    return this.#restEndMs !== null;
  }

  /** The wall time before which `takeWork` has nothing to do. */
  get nextWorkMs(): number {
    return this.#late.length > 0 || this.#restEndMs !== null ? 0 : this.#work.nextMs;
  }

  /** Whether the store may have a due timer that neither side has taken. */
  hasUntaken(wallMs: number): boolean {
    return Math.min(this.#work.nextMs, this.expiries.nextMs) <= wallMs;
  }

  /** Follows these partitions, each from its start. */
  reset(homes: readonly number[]): void {
    this.#late = [];
    this.#work.reset(homes);
    this.expiries.reset(this.expiryTimer === undefined ? [] : homes);
  }

  /** The store calls this in the middle of a commit, when we cannot tell yet whose entry it is. */
  rewind(home: number, at: string, dueMs: number): void {
    if (this.expiryTimer === undefined) this.#work.rewind(home, at, dueMs);
    else if (dueMs < this.#options.clock.now() - LATE_MS) this.#late.push({ home, at });
    else {
      this.#work.rewind(home, at, dueMs);
      this.expiries.rewind(home, at, dueMs);
    }
  }

  /** Whether the key's earliest timer deletes its ended run. */
  isExpiry(key: string): boolean {
    if (this.expiryTimer === undefined) return false;
    const text = this.#options.store.keys.committed(key);
    const { status } = JSON.parse(labelsTextOf(text) || '{}');
    return ENDED_STATUSES.includes(status) && parseKeyRecord(text).timers[0]?.name === this.expiryTimer;
  }

  /** Like `DueCursors.take`, for the timers that are work. */
  takeWork(now: Instant, roomOf: (home: number) => number, visit: (home: number, timer: DueEntry) => void): number {
    const { wallMs, elapsedMs } = now;
    this.#rewindToLate();
    if (this.#restEndMs !== null && elapsedMs < this.#restEndMs) return wallMs + this.#restEndMs - elapsedMs;
    this.#restEndMs = null;
    let passed = 0;
    const sort = (home: number, timer: DueEntry): void => {
      if (!this.isExpiry(timer.name)) return visit(home, timer);
      passed += 1;
      this.#options.onExpiry(home, timer);
    };
    const nextMs = this.#work.take(wallMs, roomOf, sort, () => passed === PASSED_MAX);
    if (passed < PASSED_MAX) return nextMs;
    const tookMs = this.#options.clock.elapsedMs() - elapsedMs;
    this.#restEndMs = elapsedMs + 2 * tookMs;
    return wallMs + tookMs;
  }

  /** Only the side that an entry belongs to goes back for it. Many are gone again by now. */
  #rewindToLate(): void {
    for (const { home, at } of this.#late.splice(0)) {
      const [entry] = this.#options.store.mirror.read((records) => records.due('timer', home, { from: at, limit: 1 }));
      if (entry?.at !== at) continue;
      const cursors = this.isExpiry(entry.name) ? this.expiries : this.#work;
      cursors.rewind(home, at, entry.dueMs);
    }
  }
}
