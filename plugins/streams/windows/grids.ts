/** Where fixed windows begin and end: at multiples of a length, or at midnight in a time zone. */

import { localTimeIn } from 'threadkeeper/plugin';
import type { TimedValue } from './windows.ts';
import { byZoneAt, type Zone } from './zones.ts';

export interface Grid {
  /** The ends of all windows that contain a time, ascending. */
  endsAround(timeMs: number): readonly number[];
  startOf(endMs: number): number;
}

/** Windows of `sizeMs` that begin at each multiple of `everyMs` since 1970. That multiple is a window's number. */
export interface Hopping {
  readonly sizeMs: number;
  readonly everyMs: number;
}

/** At most one of them is set. */
export interface GridOptions {
  readonly tumbling: { readonly sizeMs: number } | null;
  readonly hopping: Hopping | null;
  readonly days: CalendarOptions | null;
  readonly months: CalendarOptions | null;
}

interface CalendarOptions {
  readonly count: number;
  readonly timezone: Zone;
}

/** The grid of all events. Null for sessions, and if each event brings its time zone. */
export function gridOf(options: GridOptions): Grid | null {
  const { tumbling, hopping } = options;
  if (tumbling !== null) return evenGrid({ sizeMs: tumbling.sizeMs, everyMs: tumbling.sizeMs });
  if (hopping !== null) return evenGrid(hopping);
  const calendar = calendarOf(options);
  return typeof calendar?.timezone === 'string' ? new CalendarGrid(calendar.periods, calendar.timezone) : null;
}

/** Returns a function that gives an event's grid, and throws if the event lacks its time zone. Null for sessions. */
export function gridsOf(options: GridOptions): ((timed: TimedValue) => Grid) | null {
  const [grid, calendar] = [gridOf(options), calendarOf(options)];
  if (grid !== null) return () => grid;
  if (typeof calendar?.timezone !== 'object') return null;
  return byZoneAt(calendar.timezone.part, (zone) => new CalendarGrid(calendar.periods, zone));
}

/** If so, a window's end does not tell its start. */
export function hasZonePart({ days, months }: GridOptions): boolean {
  return typeof (days ?? months)?.timezone === 'object';
}

/** No window is longer. A change of the clocks can add to a day. */
export function longestMs({ tumbling, hopping, days, months }: GridOptions): number {
  if (days !== null) return (days.count + 1) * DAY_MS;
  return (tumbling ?? hopping)?.sizeMs ?? (months ? (31 * months.count + 1) * DAY_MS : 0);
}

/** In how many windows an event counts at most. */
export function overlapOf({ hopping }: GridOptions): number {
  return hopping === null ? 1 : Math.ceil(hopping.sizeMs / hopping.everyMs);
}

/** The number of the first window that ends after this time. */
export function firstWindowAfter({ sizeMs, everyMs }: Hopping, timeMs: number): number {
  return Math.floor((timeMs - sizeMs) / everyMs) + 1;
}

/** The number of the last window that contains this time. */
export function lastWindowAround({ everyMs }: Hopping, timeMs: number): number {
  return Math.floor(timeMs / everyMs);
}

/** The ends of the windows that contain a time, as far as they are after `afterMs` and not after `untilMs`. Ascending. */
export function endsBetween(hopping: Hopping, timeMs: number, afterMs: number, untilMs: number): readonly number[] {
  const ends: number[] = [];
  const last = Math.min(lastWindowAround(hopping, timeMs), firstWindowAfter(hopping, untilMs) - 1);
  for (let window = firstWindowAfter(hopping, Math.max(timeMs, afterMs)); window <= last; window += 1)
    ends.push(window * hopping.everyMs + hopping.sizeMs);
  return ends;
}

function evenGrid(hopping: Hopping): Grid {
  return {
    endsAround: (timeMs) => endsBetween(hopping, timeMs, -Infinity, Infinity),
    startOf: (endMs) => endMs - hopping.sizeMs,
  };
}

const DAY_MS = 86_400_000;
/** 5 January 1970, in days since 1970: windows of seven days begin on Mondays. */
const FIRST_MONDAY = 4;
/** How many starts of days are cached. Finding one takes about thirty lookups of the zone's offset. */
const CACHE_MAX = 1024;

/** Divides a calendar into numbered periods. A day is counted in days since 1970. */
interface Periods {
  periodOf(day: number): number;
  firstDayOf(period: number): number;
}

function calendarOf({ days, months }: GridOptions): { readonly periods: Periods; readonly timezone: Zone } | null {
  if (days !== null) return { periods: periodsOfDays(days.count), timezone: days.timezone };
  return months ? { periods: periodsOfMonths(months.count), timezone: months.timezone } : null;
}

function periodsOfDays(count: number): Periods {
  return {
    periodOf: (day) => Math.floor((day - FIRST_MONDAY) / count),
    firstDayOf: (period) => period * count + FIRST_MONDAY,
  };
}

/** They count from January 1970, so quarters and years begin in January. */
function periodsOfMonths(count: number): Periods {
  return {
    periodOf(day) {
      const date = new Date(day * DAY_MS);
      return Math.floor(((date.getUTCFullYear() - 1970) * 12 + date.getUTCMonth()) / count);
    },
    firstDayOf: (period) => Date.UTC(1970, period * count) / DAY_MS,
  };
}

/** Windows of calendar days or months. Where clocks change, a day has 23 or 25 hours, and may begin at one o'clock. */
class CalendarGrid implements Grid {
  readonly #periods: Periods;
  readonly #localTime: (timeMs: number) => number;
  readonly #starts = new Map<number, number>();

  /** @throws RangeError for an unknown zone */
  constructor(periods: Periods, zone: string) {
    this.#periods = periods;
    this.#localTime = localTimeIn(zone);
  }

  endsAround(timeMs: number): readonly number[] {
    return [this.#startOfPeriod(this.#periodAround(timeMs) + 1)];
  }

  startOf(endMs: number): number {
    return this.#startOfPeriod(this.#periodAround(endMs - 1));
  }

  #periodAround(timeMs: number): number {
    // No zone is a whole day ahead of UTC.
    let period = this.#periods.periodOf(Math.floor(timeMs / DAY_MS) + 1);
    while (this.#startOfPeriod(period) > timeMs) period -= 1;
    return period;
  }

  #startOfPeriod(period: number): number {
    return this.#startOfDay(this.#periods.firstDayOf(period));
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

/** Whether the first of a value's hopping windows no longer takes it. @param finalMs  `lateMs` counts up to this time */
export function hasClosedFirst(
  { hopping, lateMs }: { readonly hopping: Hopping | null; readonly lateMs: number },
  timeMs: number,
  finalMs: number,
): boolean {
  return hopping !== null && timeMs < finalMs && endsBetween(hopping, timeMs, timeMs, finalMs - lateMs).length > 0;
}
