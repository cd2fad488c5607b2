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

/** A zero stands for any digit. */
const USUAL_FORM = Uint8Array.from('0000-00-00T00:00:00.000Z', (char) => char.charCodeAt(0));
const USUAL_LENGTH = USUAL_FORM.length;
const DATE_LENGTH = '0000-00-00'.length;
const spelled = new Uint8Array(USUAL_LENGTH);
let lastDay = { date: -1, startMs: Number.NaN };
/** Events that were published together have the same time. */
let lastUnusual = { text: '', timeMs: Number.NaN };

/** Like `Date.parse`, but faster for a text in the form of `isoTime` that has the same date as the one before. */
export function parseIsoTime(text: string): number {
  // A plugin in JavaScript may pass anything.
  if (typeof text !== 'string' || text.length !== USUAL_LENGTH) return parseUnusual(text);
  let all = 0;
  for (let at = 0; at < USUAL_LENGTH; at += 1) {
    const unit = text.charCodeAt(at);
    spelled[at] = unit;
    all |= unit;
  }
  const timeMs = all < 0x80 ? usualTimeMsAt(spelled, 0, USUAL_LENGTH) : Number.NaN;
  return Number.isNaN(timeMs) ? parseUnusual(text) : timeMs;
}

function parseUnusual(text: string): number {
  if (text !== lastUnusual.text) lastUnusual = { text, timeMs: Date.parse(text) };
  return lastUnusual.timeMs;
}

/** Reads a time from bytes. NaN unless they have the form of `isoTime`, and `Date.parse` accepts them. */
export function usualTimeMsAt(bytes: Uint8Array, from: number, to: number): number {
  if (to - from !== USUAL_LENGTH) return Number.NaN;
  // Their digits as numbers, such as 20240501 and 100000000.
  let date = 0;
  let clock = 0;
  for (let at = 0; at < USUAL_LENGTH; at += 1) {
    const expected = USUAL_FORM[at] as number;
    const digit = (bytes[from + at] as number) - expected;
    if (expected !== ZERO) {
      if (digit !== 0) return Number.NaN;
    } else if (!(digit >= 0 && digit <= 9)) return Number.NaN;
    else if (at < DATE_LENGTH) date = date * 10 + digit;
    else clock = clock * 10 + digit;
  }
  const hours = Math.trunc(clock / 10_000_000);
  const minutes = Math.trunc(clock / 100_000) % 100;
  const ofMinuteMs = clock % 100_000;
  if (hours > 23 || minutes > 59 || ofMinuteMs >= 60_000) return Number.NaN;
  const ofDayMs = (hours * 60 + minutes) * 60_000 + ofMinuteMs;
  if (date !== lastDay.date)
    lastDay = { date, startMs: Date.parse(String.fromCharCode(...bytes.subarray(from, to))) - ofDayMs };
  return lastDay.startMs + ofDayMs;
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
