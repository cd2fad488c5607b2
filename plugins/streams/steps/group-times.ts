/**
 * The times of the results of `groupBy` (E696). All groups share the newest time that the step has seen.
 *
 * But the rows of a `lookup` are never too early, and a total counts there only from its time on. One row from the future would hide all
 * later totals until then. So such a row raises the time of only the groups that it touches.
 *
 * State: `!newest` counts every row. While it is ahead, `s` has the shared time, and a piece of each touched group has that group's time.
 */

import type { StateStore } from 'threadkeeper/plugin';
import { lastNumber, pieceOfKey, RisingTime } from '../aggregates/groups.ts';
import { LAST_MS } from '../item.ts';
import type { StepScope } from '../step.ts';

const NEWEST = new RisingTime('newest');
const SHARED = 's';

interface SharedTime {
  readonly timeMs: number;
  /** The step's last number. If it has a later one now, other code has emitted results at the newest time. */
  readonly number: number;
}

/** The times while one value or tick is handled. */
export class GroupTimes {
  readonly #state: StateStore;
  /** A row that is later than this is from the future. */
  readonly #latestMs: number;
  readonly #stored: SharedTime | undefined;
  #newestMs: number;
  #sharedMs: number;

  /** @param aheadMs  null unless rows from the future reach a `lookup` through the step */
  constructor({ state, nowMs }: StepScope, aheadMs: number | null) {
    this.#state = state;
    this.#latestMs = aheadMs === null ? Infinity : (state.storedMs ?? nowMs) + aheadMs;
    this.#stored = aheadMs === null ? undefined : (state.get(SHARED) as SharedTime | undefined);
    // After a restart of the clock, an erase may come before the next value.
    this.#newestMs = Math.max(NEWEST.in(state), -LAST_MS);
    const isCurrent = this.#stored !== undefined && this.#stored.number === lastNumber(state);
    this.#sharedMs = isCurrent ? this.#stored.timeMs : this.#newestMs;
  }

  static reset(state: StateStore): void {
    NEWEST.reset(state);
    state.delete(SHARED);
  }

  /** Call it for each row. @returns the groups that have had no time of their own so far */
  raise(timeMs: number, touched: readonly string[]): readonly string[] {
    if (timeMs > this.#newestMs) this.#newestMs = NEWEST.raise(this.#state, timeMs);
    if (timeMs <= this.#latestMs) this.#sharedMs = Math.max(this.#sharedMs, timeMs);
    if (timeMs <= this.#sharedMs) return [];
    return touched.filter((group) => {
      const ownMs = this.#ownMs(group);
      if (timeMs > ownMs) this.#state.put(pieceOfKey(group), timeMs);
      return ownMs === -Infinity;
    });
  }

  of(group: string): number {
    return this.#sharedMs < this.#newestMs ? Math.max(this.#sharedMs, this.#ownMs(group)) : this.#sharedMs;
  }

  /** Deletes a group's own time once the shared one has reached it. @returns whether the group still has one */
  tidy(group: string): boolean {
    const ownMs = this.#ownMs(group);
    if (ownMs > -Infinity && ownMs <= this.#sharedMs) this.#state.delete(pieceOfKey(group));
    return ownMs > this.#sharedMs;
  }

  /** Call it last, once the step has taken its numbers. */
  store(): void {
    if (this.#sharedMs < this.#newestMs)
      this.#state.put(SHARED, { timeMs: this.#sharedMs, number: lastNumber(this.#state) } satisfies SharedTime);
    else if (this.#stored !== undefined) this.#state.delete(SHARED);
  }

  #ownMs(group: string): number {
    return Number(this.#state.get(pieceOfKey(group)) ?? -Infinity);
  }
}
