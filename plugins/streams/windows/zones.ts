/** The option `timezone` of calendar windows: the name of a zone, or the part of each event that has it. */

import { type Field, object, text, timeZone } from 'threadkeeper/plugin';
import type { TimedValue } from './windows.ts';

export type Zone = string | { readonly part: string };

export function zoneField(): Field<Zone> {
  const [name, part] = [timeZone(), object({ part: text() })];
  return {
    expected: 'a time zone, or { "part": … }',
    otherwise: { value: 'UTC' },
    schema: (annotate) => ({ anyOf: [name.schema?.(annotate), part.schema?.(annotate)] }),
    read: (value, path, issues) =>
      (typeof value === 'object' && value !== null ? part : name).read(value, path, issues),
  };
}

/** More than there are zones. Each has a formatter, which is slow to create. */
export const ZONES_MAX = 1000;
const NAME_CHARS_MAX = 64;

/**
 * Returns a function that gives what `create` has made for an event's zone.
 * It throws a TypeError if the event has no valid zone: a guess would count the event in a wrong window.
 * @param create  throws for an unknown zone
 */
export function byZoneAt<Made>(part: string, create: (zone: string) => Made): (timed: TimedValue) => Made {
  const cache = new Map<string, Made>();
  return (timed) => {
    const zone = timed.part(part);
    if (typeof zone !== 'string' || zone.length > NAME_CHARS_MAX) throw notAZone(timed, part, zone);
    // Case does not matter in a zone's name.
    const name = zone.toLowerCase();
    const known = cache.get(name);
    if (known !== undefined) return known;
    try {
      const made = create(zone);
      if (cache.size >= ZONES_MAX) cache.delete(cache.keys().next().value ?? '');
      cache.set(name, made);
      return made;
    } catch {
      throw notAZone(timed, part, zone);
    }
  };
}

function notAZone({ id }: TimedValue, part: string, zone: unknown): TypeError {
  const found = JSON.stringify(zone)?.slice(0, NAME_CHARS_MAX) ?? 'missing';
  return new TypeError(`event ${id}: ${part} is ${found}, not an IANA time zone such as Europe/Berlin`);
}
