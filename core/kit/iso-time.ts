/** Milliseconds since 1970 as text, `2024-05-01T10:00:00.000Z`, like `Date.toISOString`: the core has no `Date`. */

const DAY_MS = 86_400_000;
const ZERO = 0x30;
/** From the first of March of the year 0 to 1970. */
const DAYS_BEFORE_1970 = 719_468;
const DAYS_OF_400_YEARS = 146_097;
/** The earliest and latest times that RFC 3339 can express. */
const OLDEST_MS = Date.parse('0000-01-01T00:00:00Z');
const NEWEST_MS = Date.parse('9999-12-31T23:59:59.999Z');

/** A burst asks for the same time again and again. */
let last = { timeMs: Number.NaN, text: '' };

/** Times outside the years 0 to 9999 are clamped. */
export function isoTime(timeMs: number): string {
  if (timeMs !== last.timeMs) last = { timeMs, text: textOf(timeMs) };
  return last.text;
}

const USUAL_LENGTH = '2024-05-01T10:00:00.000Z'.length;
const [DASH, COLON, DOT, UPPER_T, UPPER_Z] = [0x2d, 0x3a, 0x2e, 0x54, 0x5a];
let lastDay = { date: Number.NaN, startMs: Number.NaN };
/** Events that were published together have the same time. */
let lastUnusual = { text: '', timeMs: Number.NaN };

/** Like `Date.parse`, but faster for a text in the form of `isoTime` that has the same date as the one before. */
export function parseIsoTime(text: string): number {
  if (!hasUsualSeparators(text)) return parseUnusual(text);
  const ofDayMs = ofDayMsIn(text);
  const date =
    twoDigitsAt(text, 0) * 1e6 + twoDigitsAt(text, 2) * 1e4 + twoDigitsAt(text, 5) * 100 + twoDigitsAt(text, 8);
  if (Number.isNaN(ofDayMs + date)) return parseUnusual(text);
  if (date !== lastDay.date) lastDay = { date, startMs: Date.parse(text) - ofDayMs };
  return lastDay.startMs + ofDayMs;
}

function parseUnusual(text: string): number {
  if (text !== lastUnusual.text) lastUnusual = { text, timeMs: Date.parse(text) };
  return lastUnusual.timeMs;
}

/** A decoded time is a slice of a longer string. For those, a pattern or a comparison costs more than reading each character. */
function hasUsualSeparators(text: string): boolean {
  return (
    // A plugin in JavaScript may pass anything.
    typeof text === 'string' &&
    text.length === USUAL_LENGTH &&
    text.charCodeAt(4) === DASH &&
    text.charCodeAt(7) === DASH &&
    text.charCodeAt(10) === UPPER_T &&
    text.charCodeAt(13) === COLON &&
    text.charCodeAt(16) === COLON &&
    text.charCodeAt(19) === DOT &&
    text.charCodeAt(23) === UPPER_Z
  );
}

/** NaN unless a clock can show it. */
function ofDayMsIn(text: string): number {
  const hours = twoDigitsAt(text, 11);
  const minutes = twoDigitsAt(text, 14);
  const seconds = twoDigitsAt(text, 17);
  if (hours > 23 || minutes > 59 || seconds > 59) return Number.NaN;
  return ((hours * 60 + minutes) * 60 + seconds) * 1000 + twoDigitsAt(text, 20) * 10 + digitAt(text, 22);
}

function twoDigitsAt(text: string, at: number): number {
  return digitAt(text, at) * 10 + digitAt(text, at + 1);
}

/** NaN for any other character. */
function digitAt(text: string, at: number): number {
  const digit = text.charCodeAt(at) - ZERO;
  return digit >= 0 && digit <= 9 ? digit : Number.NaN;
}

/** The times of a stream differ, but most share their second with the one before. */
let lastSecond = { startMs: Number.NaN, text: '' };

function textOf(timeMs: number): string {
  const ms = Math.min(Math.max(Math.floor(timeMs), OLDEST_MS), NEWEST_MS);
  const startMs = 1000 * Math.floor(ms / 1000);
  if (startMs !== lastSecond.startMs) lastSecond = { startMs, text: secondOf(startMs) };
  return `${lastSecond.text}.${String(ms - startMs).padStart(3, '0')}Z`;
}

function secondOf(ms: number): string {
  const days = Math.floor(ms / DAY_MS);
  const rest = ms - days * DAY_MS;
  const hours = twoDigits(Math.floor(rest / 3_600_000));
  const minutes = twoDigits(Math.floor(rest / 60_000) % 60);
  const seconds = twoDigits(Math.floor(rest / 1000) % 60);
  return `${dateOf(days)}T${hours}:${minutes}:${seconds}`;
}

/** Years begin in March here, so that the leap day is the last. Source: Howard Hinnant, "chrono-Compatible Low-Level Date Algorithms". */
function dateOf(daysSince1970: number): string {
  const days = daysSince1970 + DAYS_BEFORE_1970;
  const era = Math.floor(days / DAYS_OF_400_YEARS);
  const dayOfEra = days - era * DAYS_OF_400_YEARS;
  const yearOfEra = Math.floor(
    (dayOfEra - Math.floor(dayOfEra / 1460) + Math.floor(dayOfEra / 36_524) - Math.floor(dayOfEra / 146_096)) / 365,
  );
  const dayOfYear = dayOfEra - (365 * yearOfEra + Math.floor(yearOfEra / 4) - Math.floor(yearOfEra / 100));
  const month = Math.floor((5 * dayOfYear + 2) / 153);
  const day = dayOfYear - Math.floor((153 * month + 2) / 5) + 1;
  const year = yearOfEra + era * 400 + (month >= 10 ? 1 : 0);
  return `${String(year).padStart(4, '0')}-${twoDigits(month >= 10 ? month - 9 : month + 3)}-${twoDigits(day)}`;
}

function twoDigits(value: number): string {
  return value < 10 ? `0${value}` : String(value);
}
