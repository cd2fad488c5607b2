/** Milliseconds since 1970 as text, `2024-05-01T10:00:00.000Z`, like `Date.toISOString`: the core has no `Date`. */

const DAY_MS = 86_400_000;
/** From the first of March of the year 0 to 1970. */
const DAYS_BEFORE_1970 = 719_468;
const DAYS_OF_400_YEARS = 146_097;
/** The earliest and latest times that RFC 3339 can express. */
const OLDEST_MS = Date.parse('0000-01-01T00:00:00Z');
const NEWEST_MS = Date.parse('9999-12-31T23:59:59.999Z');

/** A burst asks for the same time again and again. */
const last = { timeMs: Number.NaN, text: '' };

/** Times outside the years 0 to 9999 are clamped. */
export function isoTime(timeMs: number): string {
  if (timeMs !== last.timeMs) last.text = textOf(timeMs);
  last.timeMs = timeMs;
  return last.text;
}

const USUAL_LENGTH = '2024-05-01T10:00:00.000Z'.length;
const DATE_LENGTH = '2024-05-01T'.length;
const USUAL_DATE = /^\d{4}-\d{2}-\d{2}T$/;
const [ZERO, COLON, DOT, UPPER_Z] = [0x30, 0x3a, 0x2e, 0x5a];
/** What each byte is worth as a digit. Any other is worth more than two digits can be. */
const ONES = Uint16Array.from({ length: 256 }, (_, byte) => (byte >= ZERO && byte <= ZERO + 9 ? byte - ZERO : 100));
const TENS = ONES.map((worth) => 10 * worth);
const spelled = new Uint8Array(USUAL_LENGTH);
/** The date that was read last. Its start is NaN if it is not valid. */
const lastDay = { bytes: new Uint8Array(DATE_LENGTH), startMs: Number.NaN };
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
  for (let at = 0; at < DATE_LENGTH; at += 1) if (bytes[from + at] !== lastDay.bytes[at]) readDay(bytes, from);
  // This runs for each record of a backlog. A loop over the digits would take twice as long.
  const at = from + DATE_LENGTH;
  if (bytes[at + 2] !== COLON || bytes[at + 5] !== COLON || bytes[at + 8] !== DOT || bytes[at + 12] !== UPPER_Z)
    return Number.NaN;
  const hours = (TENS[bytes[at] as number] as number) + (ONES[bytes[at + 1] as number] as number);
  const minutes = (TENS[bytes[at + 3] as number] as number) + (ONES[bytes[at + 4] as number] as number);
  const seconds = (TENS[bytes[at + 6] as number] as number) + (ONES[bytes[at + 7] as number] as number);
  const hundredths = (TENS[bytes[at + 9] as number] as number) + (ONES[bytes[at + 10] as number] as number);
  const ms = ONES[bytes[at + 11] as number] as number;
  if (hours > 23 || minutes > 59 || seconds > 59 || hundredths > 99 || ms > 9) return Number.NaN;
  return lastDay.startMs + ((hours * 60 + minutes) * 60 + seconds) * 1000 + hundredths * 10 + ms;
}

function readDay(bytes: Uint8Array, from: number): void {
  lastDay.bytes.set(bytes.subarray(from, from + DATE_LENGTH));
  const date = String.fromCharCode(...lastDay.bytes);
  lastDay.startMs = USUAL_DATE.test(date) ? Date.parse(`${date}00:00:00.000Z`) : Number.NaN;
}

/** The times of a stream differ, but most share their day with the one before. */
let [textDay, dayText] = [Number.NaN, ''];
const TWO_DIGITS = Array.from({ length: 60 }, (_, value) => String(value).padStart(2, '0'));

function textOf(timeMs: number): string {
  const ms = Math.min(Math.max(Math.floor(timeMs), OLDEST_MS), NEWEST_MS);
  const days = Math.floor(ms / DAY_MS);
  if (days !== textDay) [textDay, dayText] = [days, `${dateOf(days)}T`];
  const rest = ms - days * DAY_MS;
  const seconds = Math.floor(rest / 1000);
  const hours = Math.floor(seconds / 3600);
  const minutes = Math.floor(seconds / 60) % 60;
  // Each `+` would allocate a string.
  const time = String.fromCharCode(
    ZERO + Math.floor(hours / 10),
    ZERO + (hours % 10),
    COLON,
    ZERO + Math.floor(minutes / 10),
    ZERO + (minutes % 10),
    COLON,
    ZERO + Math.floor((seconds % 60) / 10),
    ZERO + (seconds % 10),
    DOT,
    ZERO + (Math.floor(rest / 100) % 10),
    ZERO + (Math.floor(rest / 10) % 10),
    ZERO + (rest % 10),
    UPPER_Z,
  );
  return dayText + time;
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
  return `${String(year).padStart(4, '0')}-${TWO_DIGITS[month >= 10 ? month - 9 : month + 3]}-${TWO_DIGITS[day]}`;
}
