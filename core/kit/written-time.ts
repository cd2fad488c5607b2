/**
 * Parses common time formats: all forms of ISO 8601, other dates with the year first or a month name, and Unix time in
 * seconds to nanoseconds.
 *
 * Returns milliseconds since 1970. A time without an offset is in UTC, so it means the same on every machine. Nothing
 * is guessed: unless the caller gives the order, `01.02.2024` is rejected with both interpretations. Two-digit years
 * and time zone names are rejected too.
 */

import { firstMomentAt, localTimeIn } from './time-zone.ts';

export type DateOrder = 'day-first' | 'month-first';

/** JavaScript's own format, with a zone name, takes about 70 characters. */
const CHARS_MAX = 100;
const SECOND_MS = 1000;
const MINUTE_MS = 60 * SECOND_MS;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
/** The range of RFC 3339: the years 0000 to 9999. */
const OLDEST_MS = Date.parse('0000-01-01');
const NEWEST_MS = Date.parse('9999-12-31T23:59:59.999Z');
/** The smallest number that is treated as Unix time: 1973, in seconds. Smaller numbers usually mean something else. */
export const UNIX_TIME_MIN = 1e8;

const MONTHS =
  'jan(?:uary)?|feb(?:ruary)?|mar(?:ch)?|apr(?:il)?|may|june?|july?|aug(?:ust)?|sept?(?:ember)?|oct(?:ober)?|nov(?:ember)?|dec(?:ember)?';
const MONTH_STARTS = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];

/** Digits alone are a date in these centuries only: others are more often a number. */
const NEAR = '(?<year>(?:1[6-9]|2[01])\\d\\d)';

/** A time of day may follow each of them, except those that end with `$`. */
const DATES: readonly RegExp[] = [
  /^(?<year>\d{4})([-/.])(?<month>\d{1,2})\2(?<day>\d{1,2})(?!\d)/,
  new RegExp(`^${NEAR}(?<month>\\d\\d)(?<day>\\d\\d)(?!\\d)`),
  new RegExp(`^${NEAR}$`),
  /^(?<year>\d{4})[-/](?<month>\d{1,2})$/,
  new RegExp(`^${NEAR}(?<dayOfYear>\\d{3})(?!\\d)`),
  /^(?<year>\d{4})-(?<dayOfYear>\d{3})(?!\d)/,
  /^(?<year>\d{4})-?w(?<week>\d\d)(-?(?<weekday>[1-7])(?!\d)|$)/i,
  /^(?<first>\d{1,2})([-/.])(?<second>\d{1,2})\2(?<year>\d{4})(?!\d)/,
  new RegExp(`^(?<day>\\d{1,2})(?:st|nd|rd|th)?[-/. ]*(?<name>${MONTHS})[-/., ]*(?<year>\\d{4})(?!\\d)`, 'i'),
  new RegExp(`^(?<name>${MONTHS})\\.?[- ]+(?<day>\\d{1,2})(?:st|nd|rd|th)?[-, ]+(?<year>\\d{4})(?!\\d)`, 'i'),
  new RegExp(`^(?<year>\\d{4})[- ](?<name>${MONTHS})[- ](?<day>\\d{1,2})(?!\\d)`, 'i'),
  new RegExp(`^(?<name>${MONTHS})[-/., ]*(?<year>\\d{4})$`, 'i'),
];

const CLOCK =
  /^(?:t|,? +|:)(?<hour>\d{1,2})(?::?(?<minute>\d\d)(?::?(?<second>\d\d))?)?(?:[.,](?<fraction>\d+))?(?: ?(?<half>[ap])\.?m\.?)?(?: ?(?<zone>z|(?:utc|gmt|ut)?(?<offset>[-+]\d\d(?::?\d\d)?)|utc|gmt|ut))?$/i;
/** XML Schema has dates with an offset. */
const NO_CLOCK = /^(?<zone>z|(?<offset>[-+]\d\d:\d\d))?$/i;

type Parts = Readonly<Record<string, string | undefined>>;

/**
 * Parses a date or time into milliseconds since 1970. Without an offset, it is in UTC or in `zone`.
 * @param order  the order of day and month in dates like 01.02.2024, if you know it
 * @param zone  the IANA name of the time zone of times without an offset. A time that the clocks repeat is its first one
 * @throws RangeError that names the expected format, or the possible interpretations
 */
export function parseTime(text: string, order?: DateOrder, zone = 'UTC'): number {
  const { timeMs, hasZone } = readTime(text, order);
  if (hasZone || zone === 'UTC') return timeMs;
  if (lastZone?.name !== zone) lastZone = { name: zone, localTime: localTimeIn(zone) };
  return firstMomentAt(timeMs, lastZone.localTime);
}

const AGE = /^(\d{1,9})(ms|s|m|h|d)$/;
const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: SECOND_MS, m: MINUTE_MS, h: HOUR_MS, d: DAY_MS };

/** Null unless the text is an age, such as `15m`. */
export function timeAgo(text: string, nowMs: number): number | null {
  const [, count, unit = ''] = AGE.exec(text) ?? [];
  return count === undefined ? null : Math.max(0, nowMs - Number(count) * (UNIT_MS[unit] ?? 0));
}

/** Loading a zone costs many times what reading a time does. */
let lastZone: { readonly name: string; readonly localTime: (timeMs: number) => number } | undefined;

/** Whether `parseTime` has only assumed UTC. @throws RangeError as that does */
export function lacksZone(text: string): boolean {
  return !readTime(text, undefined).hasZone;
}

function readTime(text: string, order: DateOrder | undefined): { readonly timeMs: number; readonly hasZone: boolean } {
  const written = text.length > CHARS_MAX ? '' : tidy(text);
  for (const pattern of DATES) {
    const found = pattern.exec(written);
    const rest = written.slice(found?.[0].length ?? 0);
    const clock = found === null ? null : (NO_CLOCK.exec(rest) ?? CLOCK.exec(rest));
    if (found === null || clock === null) continue;
    const timeMs = dayOf(found.groups ?? {}, text, order) + timeOfDay(clock.groups ?? {});
    if (timeMs >= OLDEST_MS && timeMs <= NEWEST_MS) return { timeMs, hasZone: clock.groups?.zone !== undefined };
  }
  const number = text.length <= CHARS_MAX && /^\s*-?\d+(\.\d+)?\s*$/.test(text) ? Number(text) : 0;
  const timeMs = Math.abs(number) >= UNIX_TIME_MIN ? unixTimeMs(number) : Number.NaN;
  if (timeMs >= OLDEST_MS && timeMs <= NEWEST_MS) return { timeMs, hasZone: true };
  throw new RangeError(`expected a time such as 2024-05-01T10:00:00Z, found ${JSON.stringify(text.slice(0, 80))}`);
}

/**
 * Converts Unix time in seconds, milliseconds, microseconds or nanoseconds to milliseconds. The unit is inferred from
 * the magnitude, which works from 1973 to 5138.
 * @param largest  the largest of the values that share this unit
 */
export function unixTimeMs(value: number, largest: number = value): number {
  const size = Math.abs(largest);
  if (size < 1e11) return Math.round(value * SECOND_MS);
  return Math.round(size < 1e14 ? value : size < 1e17 ? value / 1e3 : value / 1e6);
}

/** Removes redundant parts, and puts the rest in the usual order. */
function tidy(text: string): string {
  return (
    text
      .trim()
      .replaceAll('\u2212', '-')
      .replace(/^(?:mon|tues?|wed(?:nes)?|thu(?:rs)?|fri|sat(?:ur)?|sun)(?:day)?[,.]? +/i, '')
      // The name of a zone after its offset, as Java, JavaScript and Go write it.
      .replace(/(?<=\dz?) ?(?:\[[^\]]*\]|\([^)]*\))$/i, '')
      .replace(/(?<= [-+]\d{4}) [a-z]{3,5}$/i, '')
      // The format of `date` and C's asctime.
      .replace(/^([a-z]+ +\d+) (\d+:\d+:\d+)( [a-z]+| [-+]\d+)? (\d{4})$/i, '$1 $4 $2$3')
      .replace(/^\+00(?=\d{4}-)/, '')
      .replace(/^((?:1[6-9]|2[01])\d{6})(?=\d{4}(?:\d\d)?(?:[.,]\d+)?$)/, '$1T')
  );
}

/** Returns NaN for an invalid date. */
function dayOf(parts: Parts, text: string, order: DateOrder | undefined): number {
  const { year = '', month, day = '1', name, dayOfYear, week, weekday = '1', first, second } = parts;
  if (dayOfYear !== undefined) return within(Number(dayOfYear), yearStart(year), yearStart(next(year)));
  if (week !== undefined) return dayOfWeek(year, Number(week), Number(weekday));
  if (first !== undefined && second !== undefined) return dayOfNumbers({ year, first, second }, text, order);
  const named = name === undefined ? month : String(MONTH_STARTS.indexOf(name.slice(0, 3).toLowerCase()) + 1);
  return calendarDay(year, named ?? '1', day);
}

interface Numbers {
  readonly year: string;
  readonly first: string;
  readonly second: string;
}

function dayOfNumbers({ year, first, second }: Numbers, text: string, order: DateOrder | undefined): number {
  const dayFirst = calendarDay(year, second, first);
  const monthFirst = calendarDay(year, first, second);
  if (order !== undefined) return order === 'day-first' ? dayFirst : monthFirst;
  if (Number.isNaN(dayFirst) || dayFirst === monthFirst) return monthFirst;
  if (Number.isNaN(monthFirst)) return dayFirst;
  const [one, other] = [second, first].map((part) => part.padStart(2, '0'));
  const readings = `${year}-${one}-${other} or ${year}-${other}-${one}`;
  throw new RangeError(`${JSON.stringify(text)} is ${readings}: write it with the year first`);
}

function calendarDay(year: string, month: string, day: string): number {
  const start = Date.parse(`${year}-${month.padStart(2, '0')}`);
  const end =
    month === '12' ? yearStart(next(year)) : Date.parse(`${year}-${String(Number(month) + 1).padStart(2, '0')}`);
  return within(Number(day), start, end);
}

/** Week 1 is the one with the 4th of January, and a week begins on Monday. */
function dayOfWeek(year: string, week: number, weekday: number): number {
  const fourth = yearStart(year) + 3 * DAY_MS;
  const daysSinceMonday = (((fourth / DAY_MS + 3) % 7) + 7) % 7;
  const monday = fourth - daysSinceMonday * DAY_MS + (week - 1) * 7 * DAY_MS;
  const isOfYear = week >= 1 && monday + 3 * DAY_MS < yearStart(next(year));
  return isOfYear ? monday + (weekday - 1) * DAY_MS : Number.NaN;
}

function within(day: number, startMs: number, endMs: number): number {
  const dayMs = startMs + (day - 1) * DAY_MS;
  return day >= 1 && dayMs < endMs ? dayMs : Number.NaN;
}

/** For the years 0000 to 10000. */
function yearStart(year: string): number {
  return Date.parse(year.length === 4 ? year : `+0${year}`);
}

function next(year: string): string {
  return String(Number(year) + 1).padStart(4, '0');
}

/** Milliseconds from midnight UTC, or NaN for an invalid time. */
function timeOfDay({ hour = '0', minute, second, fraction = '', half, offset }: Parts): number {
  const hours = half === undefined ? Number(hour) : (Number(hour) % 12) + (/p/i.test(half) ? 12 : 0);
  const unitMs = second !== undefined ? SECOND_MS : minute !== undefined ? MINUTE_MS : HOUR_MS;
  const digits = fraction.slice(0, 9);
  const partMs = Math.floor((Number(digits) * unitMs) / 10 ** digits.length);
  const clockMs = hours * HOUR_MS + Number(minute ?? 0) * MINUTE_MS + Number(second ?? 0) * SECOND_MS + partMs;
  // A leap second is the first one of the next minute here, and 24:00 the next day.
  const isClock = Number(minute ?? 0) <= 59 && Number(second ?? 0) <= 60 && (hours <= 23 || clockMs === DAY_MS);
  const isHalf = half === undefined || (Number(hour) >= 1 && Number(hour) <= 12);
  return isClock && isHalf ? clockMs - offsetMs(offset) : Number.NaN;
}

function offsetMs(offset = '+00'): number {
  const [, sign, hours = '0', minutes = '0'] = /^([-+])(\d\d):?(\d\d)?$/.exec(offset) ?? [];
  if (Number(hours) > 23 || Number(minutes) > 59) return Number.NaN;
  return (sign === '-' ? -1 : 1) * (Number(hours) * HOUR_MS + Number(minutes) * MINUTE_MS);
}
