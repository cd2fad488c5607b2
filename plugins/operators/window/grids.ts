/** Where fixed windows begin and end: at multiples of a length, or at midnight in a time zone. */

import { localTimeIn } from 'threadkeeper/plugin';

export interface Grid {
  /** The ends of all windows that contain a time, ascending. */
  endsAround(timeMs: number): readonly number[];
  startOf(endMs: number): number;
}

/** At most one of them is set. */
export interface GridOptions {
  readonly tumbling: { readonly sizeMs: number } | null;
  readonly hopping: { readonly sizeMs: number; readonly everyMs: number } | null;
  readonly days: { readonly count: number; readonly timezone: string } | null;
}

export function gridOf({ tumbling, hopping, days }: GridOptions): Grid | null {
  if (tumbling !== null) return evenGrid({ sizeMs: tumbling.sizeMs, everyMs: tumbling.sizeMs });
  if (hopping !== null) return evenGrid(hopping);
  return days === null ? null : new DayGrid(days);
}

/** No window is longer. A change of the clocks can add to a day. */
export function longestMs({ tumbling, hopping, days }: GridOptions): number {
  return days === null ? ((tumbling ?? hopping)?.sizeMs ?? 0) : (days.count + 1) * DAY_MS;
}

/** Windows of `sizeMs` that begin at each multiple of `everyMs` since 1970. */
function evenGrid({ sizeMs, everyMs }: { readonly sizeMs: number; readonly everyMs: number }): Grid {
  return {
    endsAround(timeMs) {
      const ends: number[] = [];
      const lastStart = Math.floor(timeMs / everyMs) * everyMs;
      for (let start = lastStart; start > timeMs - sizeMs; start -= everyMs) ends.push(start + sizeMs);
      return ends.reverse();
    },
    startOf: (endMs) => endMs - sizeMs,
  };
}

const DAY_MS = 86_400_000;
/** 5 January 1970, in days since 1970: windows of seven days begin on Mondays. */
const FIRST_MONDAY = 4;
/** How many starts of days are cached. Finding one takes about thirty lookups of the zone's offset. */
const CACHE_MAX = 1024;

/** Windows of calendar days. Where clocks change, a day has 23 or 25 hours, and may begin at one o'clock. */
class DayGrid implements Grid {
  readonly #count: number;
  readonly #localTime: (timeMs: number) => number;
  readonly #starts = new Map<number, number>();

  constructor({ count, timezone }: { readonly count: number; readonly timezone: string }) {
    this.#count = count;
    this.#localTime = localTimeIn(timezone);
  }

  endsAround(timeMs: number): readonly number[] {
    return [this.#startOfDay(this.#firstDayAround(timeMs) + this.#count)];
  }

  startOf(endMs: number): number {
    return this.#startOfDay(this.#firstDayAround(endMs - 1));
  }

  /** The first day of the window that contains a time, in days since 1970. */
  #firstDayAround(timeMs: number): number {
    // No zone is a whole day ahead of UTC.
    let day = Math.floor(timeMs / DAY_MS) + 1;
    while (this.#startOfDay(day) > timeMs) day -= 1;
    return Math.floor((day - FIRST_MONDAY) / this.#count) * this.#count + FIRST_MONDAY;
  }

  /** The first moment at which the zone's calendar shows this day or a later one, by bisection. */
  #startOfDay(day: number): number {
    const known = this.#starts.get(day);
    if (known !== undefined) return known;
    let [before, after] = [(day - 1) * DAY_MS, (day + 1) * DAY_MS];
    while (after - before > 1) {
      const middle = Math.floor((before + after) / 2);
      if (this.#localTime(middle) >= day * DAY_MS) after = middle;
      else before = middle;
    }
    if (this.#starts.size >= CACHE_MAX) this.#starts.clear();
    this.#starts.set(day, after);
    return after;
  }
}
