/**
 * Reads the times of a column together, because a single value may be ambiguous: 01.02.2024 is in February if the column also has
 * 31.01.2024, and 43131.5 is a spreadsheet's day if all values are such numbers.
 *
 * What the column leaves open is an error that names the option to set.
 */

import { parseTime, UNIX_TIME_MIN, unixTimeMs } from 'threadkeeper/plugin';
import { halfWidth } from './column-type.ts';

export const DATE_ORDERS = ['day-first', 'month-first', 'year-first'] as const;
type Order = (typeof DATE_ORDERS)[number];

export interface TimeRules {
  readonly dates: Order | null;
  /** The first of the hundred years that two digits can mean. */
  readonly yearsFrom: number | null;
  /** Of times without an offset. */
  readonly timezone: string;
  readonly nowMs: number;
  readonly warn: (problem: string) => void;
}

/** A value that is not a time, with its index in the column. */
export class TimeColumnError extends Error {
  readonly index: number;

  constructor(index: number, reason: string) {
    super(reason);
    this.index = index;
  }
}

const DAY_MS = 86_400_000;
/** Days as spreadsheets count them, of the years 1954 to 2119. */
const SERIAL = { from: 20_000, until: 80_000, of1970: 25_569 };
/** Decimal years, as climate data have them. */
const YEARS = { from: 1600, until: 2200 };
/** As `%y` of POSIX strptime. */
const YEARS_FROM = 1969;
/** A recording whose clock starts later than this is suspect. */
const RECORDING_START_MS_MAX = 10_000;

const NUMBER = /^-?\d+(\.\d+)?$/;
/** Years, days and seconds written without marks: 1880, 20240501, 20240501100000. */
const CALENDAR = /^(?:1[6-9]|2[01])\d\d(?:\d{4}|\d{8}|\d{10})?$/;
const YEAR_AND_MONTH = /^((?:18|19|20)\d\d)(0[1-9]|1[0-2])$/;
const YEAR_AND_DAY = /^(?:19|20)\d\d[0-3]\d\d$/;
/** 240501 and 01052024. A spreadsheet drops the leading zero. */
const PACKED_DATES = [/^(\d\d?)(\d\d)(\d\d)$/, /^(\d\d?)(\d\d)((?:19|20)\d\d)$/];
const SHORT_DATE = /^(\d\d?)([-/.])(\d\d?)\2(\d\d)(?![\d/.-])/;
/** What precedes the year in 31-JAN-18, Jan 31, 18 and Jan-18. */
const SHORT_YEAR_AFTER_NAME =
  /^((?:[a-z]+,? )?(?:\d\d?[-/. ]*[a-z]{3,9}[-/., ]*|[a-z]{3,9}\.?[- ]\d\d?(?:, ?|-))|[a-z]{3,9}-(?=\d\d$))(\d\d)(?![\d,]|:\d\d(?::\d\d)? )/i;

/** The values of one row's time columns as one string: a date and a time of day, or year, month, day, hour, minute and second. */
export function writtenTime(values: readonly unknown[]): string {
  const parts = values.map(textOf);
  const [date = '', ...rest] = parts;
  if (rest.length === 0) return date;
  // Spreadsheets and databases export a date with midnight as its time.
  if (!/^\d{4}$/.test(date)) return [date.replace(/[T ]0?0:00(?::00(?:\.0+)?)?$/, ''), ...rest].join(' ').trim();
  const [month = '', day = '1', ...clock] = rest;
  const time = clock.map((part) => part.padStart(2, '0')).join(':');
  return `${date}-${month}-${day} ${time}`.trim();
}

/** MongoDB exports a time as an object: `{"$date": "2024-05-01T10:00:00Z"}`, or with a `$numberLong` inside. */
function textOf(value: unknown): string {
  if (typeof value === 'string') return halfWidth(value.trim());
  if (typeof value === 'object' && value !== null) {
    if ('$date' in value) return textOf(value.$date);
    if ('$numberLong' in value && typeof value.$numberLong === 'string') return value.$numberLong;
  }
  return JSON.stringify(value) ?? '';
}

/** @returns milliseconds since 1970 @throws TimeColumnError */
export function timesOf(texts: readonly string[], rules: TimeRules): readonly number[] {
  return texts.every((text) => NUMBER.test(text)) ? timesOfNumbers(texts, rules) : timesOfTexts(texts, rules);
}

function timesOfNumbers(texts: readonly string[], rules: TimeRules): readonly number[] {
  const numbers = texts.map(Number);
  const areIn = ({ from, until }: typeof YEARS): boolean => numbers.every((one) => one >= from && one < until);
  if (areIn(SERIAL)) return numbers.map((days) => timeOfSerial(days, rules));
  const dates = timesOfDigits(texts, rules);
  if (dates !== null) return dates;
  if (texts.every((text) => CALENDAR.test(text))) return timesOfTexts(texts, rules);
  if (areIn(YEARS)) return numbers.map(timeOfDecimalYear);
  const largest = numbers.reduce((most, number) => Math.max(most, Math.abs(number)), 0);
  if (largest >= UNIX_TIME_MIN) return numbers.map((number) => unixTimeMs(number, largest));
  if (numbers.every((number) => number > RECORDING_START_MS_MAX))
    rules.warn(`numbers such as ${texts[0]} are not dates, so they are read as milliseconds since 1970`);
  return numbers;
}

/** Null unless all values are dates in one form without separators. */
function timesOfDigits(texts: readonly string[], rules: TimeRules): readonly number[] | null {
  const forms: (readonly string[])[] = [];
  if (texts.every((text) => CALENDAR.test(text))) forms.push(texts);
  if (rules.dates === null || rules.dates === 'year-first') {
    if (texts.every((text) => YEAR_AND_DAY.test(text))) forms.push(texts);
  }
  if (rules.dates === null && texts.every((text) => YEAR_AND_MONTH.test(text)))
    forms.push(texts.map((text) => text.replace(YEAR_AND_MONTH, '$1-$2')));
  for (const packed of PACKED_DATES) {
    if (texts.every((text) => packed.test(text)))
      forms.push(texts.map((text) => text.replace(packed, '$1-$2-$3').replace(/^\d-/, '0$&')));
  }
  const form = forms.find((dates) =>
    ordersFor(dates, rules).some((order) => dates.every((date) => isTime(date, order, rules))),
  );
  return form === undefined ? null : timesOfTexts(form, rules);
}

function timeOfSerial(days: number, { timezone }: TimeRules): number {
  const local = new Date(Math.round((days - SERIAL.of1970) * DAY_MS)).toISOString().slice(0, -1);
  return parseTime(local, undefined, timezone);
}

function timeOfDecimalYear(year: number): number {
  const [start, end] = [Math.floor(year), Math.floor(year) + 1].map((whole) => parseTime(`${whole}-01`));
  return start === undefined || end === undefined ? Number.NaN : Math.round(start + (year % 1) * (end - start));
}

interface DateOrderCandidate {
  readonly order: Order;
  /** NaN where the value is not a time in this order. */
  readonly times: readonly number[];
  readonly faults: number;
}

function timesOfTexts(texts: readonly string[], rules: TimeRules): readonly number[] {
  const readings = ordersFor(texts, rules).map((order): DateOrderCandidate => {
    const times = texts.map((text) => timeOrNaN(text, order, rules));
    return { order, times, faults: times.filter(Number.isNaN).length };
  });
  const [best, ...others] = readings.sort((a, b) => a.faults - b.faults);
  if (best === undefined) return [];
  const times = best.faults === 0 ? agreed(texts, best, others, rules) : eachByItself(texts, best, others, rules);
  if (rules.yearsFrom === null) checkCentury(texts, times, rules);
  return times;
}

/** A recording has no rows from the future, so a two-digit year there is probably of the last century. @throws TimeColumnError */
function checkCentury(texts: readonly string[], times: readonly number[], rules: TimeRules): void {
  const index = times.findIndex((timeMs, at) => timeMs > rules.nowMs + DAY_MS && hasShortYear(texts[at] ?? ''));
  if (index === -1) return;
  const reading = `${JSON.stringify(texts[index])} would be ${dayOf(times[index], rules)}, which is in the future`;
  throw new TimeColumnError(index, `${reading}: set yearsFrom to the earliest year that two digits can mean`);
}

/** The orders that the column may have. People who put a two-digit year first separate it with a hyphen. */
function ordersFor(texts: readonly string[], { dates }: TimeRules): readonly Order[] {
  if (dates !== null) return [dates];
  if (texts.some((text) => SHORT_DATE.exec(text)?.[2] === '-')) return DATE_ORDERS;
  return texts.some((text) => /(?:^|\s)\d\d?[-/.]\d/.test(text)) ? ['day-first', 'month-first'] : ['day-first'];
}

/** @throws TimeColumnError if another order fits the whole column too, and gives other times */
function agreed(
  texts: readonly string[],
  best: DateOrderCandidate,
  others: readonly DateOrderCandidate[],
  rules: TimeRules,
): readonly number[] {
  const rivals = others.filter(({ faults }) => faults === 0);
  const index = best.times.findIndex((time, at) => rivals.some(({ times }) => times[at] !== time));
  if (index === -1) return best.times;
  const all = [best, ...rivals];
  const days = [...new Set(all.map(({ times }) => dayOf(times[index], rules)))].join(' or ');
  const orders = all.map(({ order }) => order).join(' or ');
  throw new TimeColumnError(
    index,
    `${JSON.stringify(texts[index])} is ${days}: write a four-digit year first, or set dates to ${orders}`,
  );
}

/** For a column that no single order fits. @throws TimeColumnError for the value that is to blame */
function eachByItself(
  texts: readonly string[],
  best: DateOrderCandidate,
  others: readonly DateOrderCandidate[],
  { dates }: TimeRules,
): readonly number[] {
  const found = texts.map((_, at) => [
    ...new Set([best, ...others].map(({ times }) => times[at] ?? Number.NaN).filter((time) => !Number.isNaN(time))),
  ]);
  // Among numbers, blame a word: a single number may not parse as a time even though a column of them does.
  const word = found.findIndex((times, at) => times.length === 0 && !NUMBER.test(texts[at] ?? ''));
  const wrong = word === -1 ? found.findIndex((times) => times.length === 0) : word;
  if (wrong !== -1) {
    const value = JSON.stringify(texts[wrong]?.slice(0, 80));
    const expected = dates === null ? 'a time' : `a date that is ${dates}, as the option dates says, or a time`;
    throw new TimeColumnError(wrong, `expected ${expected} such as 2024-05-01T10:00:00Z, found ${value}`);
  }
  if (found.every((times) => times.length === 1)) return found.flat();
  const odd = best.times.findIndex(Number.isNaN);
  throw new TimeColumnError(
    odd,
    `${JSON.stringify(texts[odd])} is not ${best.order}, as other dates of the column are`,
  );
}

function isTime(text: string, order: Order, rules: TimeRules): boolean {
  return !Number.isNaN(timeOrNaN(text, order, rules));
}

function timeOrNaN(text: string, order: Order, { yearsFrom, timezone }: TimeRules): number {
  try {
    return parseTime(
      withFullYear(text, order, yearsFrom ?? YEARS_FROM),
      order === 'year-first' ? undefined : order,
      timezone,
    );
  } catch {
    return Number.NaN;
  }
}

function hasShortYear(text: string): boolean {
  return SHORT_DATE.test(text) || SHORT_YEAR_AFTER_NAME.test(text);
}

function withFullYear(text: string, order: Order, from: number): string {
  const full = (year: string): number => from + ((Number(year) - (from % 100) + 100) % 100);
  return text
    .replace(SHORT_DATE, (_, first: string, _mark: string, second: string, third: string) =>
      order === 'year-first' ? `${full(first)}-${second}-${third}` : `${first}/${second}/${full(third)}`,
    )
    .replace(SHORT_YEAR_AFTER_NAME, (_, before: string, year: string) => `${before}${full(year)}`);
}

/** Swedish has the order of ISO 8601. */
function dayOf(timeMs: number | undefined, { timezone: timeZone }: TimeRules): string {
  return new Date(timeMs ?? 0).toLocaleDateString('sv', { timeZone });
}
