/** Reads a time that a user gives as an object. Whatever takes a `Date` takes an `Instant` or a `ZonedDateTime` too. */

import { propertiesOf } from './properties.ts';

/** For messages. */
export const TIME_CLASSES = 'a Date, an Instant, a ZonedDateTime';

/** Milliseconds since 1970. NaN for an invalid Date, for a Temporal value without a zone, and for anything else that is not a time. */
export function epochMsOf(time: unknown): number {
  if (typeof time !== 'object' || time === null) return Number.NaN;
  const { epochMilliseconds, getTime } = propertiesOf(time);
  try {
    // The times of libraries such as Luxon and Day.js have only `valueOf`. That of a Temporal value throws.
    const ms: unknown = epochMilliseconds ?? (typeof getTime === 'function' ? getTime.call(time) : time.valueOf());
    return typeof ms === 'number' ? ms : Number.NaN;
  } catch {
    return Number.NaN;
  }
}
