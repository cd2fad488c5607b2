/** Named time zones: an option that holds one, and their offsets from UTC. */

import { checked, type Field, text } from './fields.ts';

/** An option that holds the IANA name of a time zone. Default `UTC`. */
export function timeZone(): Field<string> {
  return checked(text('UTC'), (name) => {
    try {
      // Loading the zones takes about 20 ms, so skip it for the default.
      if (name !== 'UTC') new Intl.DateTimeFormat('en', { timeZone: name });
      return null;
    } catch {
      return 'an IANA time zone, Europe/Berlin for instance';
    }
  });
}

const OFFSET = /GMT([-+−])(\d+):(\d+)(?::(\d+))?/;

/** Returns a function that converts a UTC time to the zone's local time, both in milliseconds since 1970. */
export function localTimeIn(zone: string): (timeMs: number) => number {
  if (zone === 'UTC') return (timeMs) => timeMs;
  const format = new Intl.DateTimeFormat('en', { timeZone: zone, timeZoneName: 'longOffset' });
  return (timeMs) => {
    const [, sign, hours = 0, minutes = 0, seconds = 0] = OFFSET.exec(format.format(timeMs)) ?? [];
    const offsetMs = ((Number(hours) * 60 + Number(minutes)) * 60 + Number(seconds)) * 1000;
    return sign === '+' ? timeMs + offsetMs : timeMs - offsetMs;
  };
}

/** No zone is this far from UTC. */
const DAY_MS = 86_400_000;

/** Undoes `localTimeIn`. A time that the clocks repeat is its first one, and a time that they skip is the moment of the change. */
export function firstMomentAt(localMs: number, localTime: (timeMs: number) => number): number {
  let [before, after] = [localMs - DAY_MS, localMs + DAY_MS];
  const withoutChange = localMs - (localTime(before) - before);
  if (localTime(withoutChange) === localMs) return withoutChange;
  while (after - before > 1) {
    const middle = Math.floor((before + after) / 2);
    if (localTime(middle) >= localMs) after = middle;
    else before = middle;
  }
  return after;
}
