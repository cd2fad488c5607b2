/** Reads the times that a statement compares. Our form is `2027-01-03T15:00:00.000Z`, whose order as text is that of the instants. */

import { isoTime } from '../iso-time.ts';
import { parseTime } from '../written-time.ts';
import { QueryError } from './query-error.ts';

/** The SQL functions that bring an operand into our form. */
export const INSTANT_FUNCTIONS = {
  /** Refuses what is no time. */
  strict: 'threadkeeper_instant',
  /** The same, but leaves a beginning as it is. That sorts just before its first instant. */
  upperBound: 'threadkeeper_upper_bound',
  /** Leaves what is no time as it is. */
  lenient: 'threadkeeper_instant_or_same',
} as const;

const BEGINNING = /^\d{4}(?:-\d\d(?:-\d\d(?:T\d\d(?::\d\d(?::\d\d(?:\.\d{1,3})?)?)?)?)?)?$/;

/** In our form. Null unless it begins with the year. Without an offset, it is in UTC. */
export function instantOf(text: string): string | null {
  if (!/^\d{4}(?:-|$)/.test(text)) return null;
  try {
    return isoTime(parseTime(text.length === 4 ? `${text}-01` : text));
  } catch {
    return null;
  }
}

/** Such as `2027-01-03T15`. */
export function isBeginning(text: string): boolean {
  return BEGINNING.test(text);
}

/** @throws QueryError for what is no time */
export function checkedInstant(value: unknown): string {
  const instant = typeof value === 'string' ? instantOf(value) : null;
  if (instant !== null) return instant;
  throw typeof value === 'string' ? notATime(JSON.stringify(value.slice(0, 80))) : numberForTime();
}

function notATime(shown: string): QueryError {
  return new QueryError(
    `expected a time, found ${shown}. Write '2027-01-03T15:00Z', a beginning such as '2027-01-03', or datetime('now', '-1 hour')`,
  );
}

/** Seconds, milliseconds and days all occur, so we don't guess the unit. */
export function numberForTime(): QueryError {
  return new QueryError(
    "expected a time, found a number. Write datetime('now', '-1 hour') or datetime(seconds, 'unixepoch'), or pass a Date",
  );
}
