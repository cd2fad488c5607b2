/** The keys under which fixed windows are stored: `<kind> <end> <group>`. */

import { timeKey, timeOfKey } from 'threadkeeper/plugin';

/** Separates the parts of a key in the state. It sorts before every character of a group's name. */
export const SEPARATOR = '\u0000';
/** Appended to a time, it sorts after all keys that begin with that time. */
export const AFTER = '\u0001';
export const OPEN = 'o';
export const CLOSED = 'c';

/** About 10,000 usual keys. */
const CACHE_CHARS_MAX = 1 << 18;

export function placeOf(prefix: string, endMs: number, key: string): string {
  return prefix + SEPARATOR + timeKey(endMs) + SEPARATOR + key;
}

/** Sorts after all windows that end at this time or earlier, and before all others. */
export function beyond(prefix: string, timeMs: number): string {
  return prefix + SEPARATOR + timeKey(timeMs) + AFTER;
}

export function readPlace(place: string): { readonly key: string; readonly endMs: number } {
  const at = place.indexOf(SEPARATOR, OPEN.length + SEPARATOR.length);
  return { endMs: timeOfKey(place.slice(OPEN.length + SEPARATOR.length, at)), key: place.slice(at + 1) };
}

/** Remembers the keys of open windows. Building and hashing a new string costs more than adding an event to its window. */
export class OpenPlaces {
  readonly #byEnd = new Map<number, { readonly prefix: string; readonly byKey: Map<string, string> }>();
  #chars = 0;
  #lastRead = { place: '', endMs: Number.NaN };

  of(endMs: number, key: string): string {
    return this.#byEnd.get(endMs)?.byKey.get(key) ?? this.#add(endMs, key);
  }

  endOf(place: string): number {
    if (place !== this.#lastRead.place) this.#lastRead = { place, endMs: readPlace(place).endMs };
    return this.#lastRead.endMs;
  }

  #add(endMs: number, key: string): string {
    if (this.#chars > CACHE_CHARS_MAX) {
      this.#byEnd.clear();
      this.#chars = 0;
    }
    const known = this.#byEnd.get(endMs) ?? { prefix: placeOf(OPEN, endMs, ''), byKey: new Map() };
    const place = known.prefix + key;
    known.byKey.set(key, place);
    this.#byEnd.set(endMs, known);
    this.#chars += place.length;
    return place;
  }
}
