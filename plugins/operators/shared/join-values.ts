/**
 * Where the values of a join wait, and the plain way to store them: one by one.
 *
 * State: `l|r <key> <time> <source> <id>` holds a value and whether it had a partner; `x <time> …` lists them by time, to find expired ones.
 */

import { type StateStore, timeKey, timeOfKey } from 'threadkeeper/plugin';
import { type TimedEntry, TimeIndex } from '../../../core/events/operators/time-index.ts';

export type Side = 'left' | 'right';

export interface Arrival<Payload> {
  readonly side: Side;
  readonly key: string;
  readonly timeMs: number;
  /** These two tell apart the values of one key and time. */
  readonly source: string;
  readonly id: string;
  readonly payload: Payload;
}

/** If its key or its id has a `\0`, those and its time may come back wrong. Then its payload needs them. */
export interface Waiting<Payload> extends Arrival<Payload> {
  readonly isMatched: boolean;
}

/** The values of one key and side. Both times are inclusive. */
export interface Span extends Pick<Arrival<unknown>, 'side' | 'key'> {
  readonly fromMs: number;
  readonly toMs: number;
}

export interface Expired<Payload> {
  /** Those that are emitted on their own: by time, side, key, source and id. */
  readonly alone: readonly Waiting<Payload>[];
  /** The latest time of all that have expired; -Infinity if none has. */
  readonly reachedMs: number;
  readonly hasMore: boolean;
}

/** The object holds only the layout. Each partition's values are in its state. */
export interface JoinValues<Payload> {
  /** It replaces a value with the same side, key, time, source and id. */
  put(state: StateStore, waiting: Waiting<Payload>): void;
  count(state: StateStore, span: Span): number;
  /** Notes that they have a partner. @returns them by time, source and id */
  match(state: StateStore, span: Span): readonly Waiting<Payload>[];
  /** In that order too. */
  ofKey(state: StateStore, side: Side, key: string, max: number): readonly Waiting<Payload>[];
  /** The time of the oldest value; Infinity if there is none. */
  firstMs(state: StateStore): number;
  /** No value that may be emitted on its own is earlier. It looks at the oldest `PEEK_MAX`. */
  firstAloneMs(state: StateStore): number;
  countDue(state: StateStore, untilMs: number, max: number): number;
  /** Removes some of the values up to that time. */
  takeDue(state: StateStore, untilMs: number): Expired<Payload>;
}

export interface Layout {
  /** Whether a value of this side is emitted if it has no partner. */
  readonly goesAlone: (side: Side) => boolean;
  /** An entry repeats its side, and one of the index its place, although their names have those. Only the operator's stored format has that. */
  readonly repeatsPlaces: boolean;
}

export const PEEK_MAX = 32;
export const SEPARATOR = '\u0000';
const AFTER = '\u0001';
const EXPIRIES = new TimeIndex({ prefix: `x${SEPARATOR}` });
/** The value of an entry of the index whose name ends after the key. Most keys have one value on a side, so that is enough to find it. */
const SHORT = 1;
const LETTER: Readonly<Record<Side, string>> = { left: 'l', right: 'r' };

type Stored = { readonly isMatched: boolean };

export class SingleValues<Payload> implements JoinValues<Payload> {
  readonly #layout: Layout;

  constructor(layout: Layout) {
    this.#layout = layout;
  }

  put(state: StateStore, waiting: Waiting<Payload>): void {
    const { side, key, timeMs, payload, isMatched } = waiting;
    const [own, place] = [keyPlace(side, key), placeOf(waiting)];
    if (this.#layout.repeatsPlaces) {
      state.put(place, { side, ...payload, isMatched });
      state.put(EXPIRIES.nameOf(timeMs, place), place);
      return;
    }
    const isOnly = !key.includes(SEPARATOR) && this.count(state, { side, key, fromMs: timeMs, toMs: timeMs }) === 0;
    state.put(place, { isMatched, ...payload });
    if (isOnly) state.put(EXPIRIES.nameOf(timeMs, own + SEPARATOR), SHORT);
    else listInFull(state, { timeMs, own, place });
  }

  has(state: StateStore, arrival: Arrival<Payload>): boolean {
    return state.get(placeOf(arrival)) !== undefined;
  }

  count(state: StateStore, span: Span): number {
    const [from, below] = rangeOf(span);
    return state.countRange?.(from, below) ?? state.range(from, below).length;
  }

  match(state: StateStore, span: Span): readonly Waiting<Payload>[] {
    return state.range(...rangeOf(span)).map(([place, stored]) => {
      if (!(stored as Stored).isMatched) state.put(place, { ...(stored as Stored), isMatched: true });
      return waitingAt(place, stored);
    });
  }

  ofKey(state: StateStore, side: Side, key: string, max: number): readonly Waiting<Payload>[] {
    const own = keyPlace(side, key);
    return state.range(own + SEPARATOR, own + AFTER, max).map(([place, stored]) => waitingAt(place, stored));
  }

  firstMs(state: StateStore): number {
    return EXPIRIES.firstMs(state);
  }

  /** Of the oldest `PEEK_MAX` values. */
  oldestTimes(state: StateStore): number[] {
    return EXPIRIES.peek(state, PEEK_MAX).map(({ timeMs }) => timeMs);
  }

  firstAloneMs(state: StateStore): number {
    const oldest = EXPIRIES.peek(state, PEEK_MAX);
    const first = oldest.find((entry) => listedBy(entry, state).some((listed) => this.#isAlone(listed)));
    return (first ?? oldest[PEEK_MAX - 1])?.timeMs ?? Infinity;
  }

  countDue(state: StateStore, untilMs: number, max: number): number {
    return EXPIRIES.countDue(state, untilMs, max);
  }

  takeDue(state: StateStore, untilMs: number): Expired<Payload> {
    const { entries, reachedMs, hasMore } = EXPIRIES.takeDue(state, untilMs);
    const alone: Waiting<Payload>[] = [];
    for (const entry of entries) {
      for (const listed of listedBy(entry, state)) {
        state.delete(listed[0]);
        if (this.#isAlone(listed)) alone.push(waitingAt(...listed));
      }
    }
    return { alone, reachedMs, hasMore };
  }

  #isAlone([place, { isMatched }]: Listed): boolean {
    return !isMatched && this.#layout.goesAlone(sideAt(place));
  }
}

type Listed = readonly [place: string, stored: Stored];

/** What an entry of the index stands for. */
function listedBy({ timeMs, rest, value }: TimedEntry, state: StateStore): readonly Listed[] {
  if (value === SHORT) {
    const lead = rest + timeKey(timeMs);
    return state.range(lead + SEPARATOR, lead + AFTER) as readonly Listed[];
  }
  const stored = state.get(rest) as Stored | undefined;
  return stored === undefined ? [] : [[rest, stored]];
}

/** Values of one key and time need an entry each, because the index bounds how many expire at once. */
function listInFull(state: StateStore, { timeMs, own, place }: { timeMs: number; own: string; place: string }): void {
  const short = { timeMs, rest: own + SEPARATOR, value: SHORT };
  const shortName = EXPIRIES.nameOf(timeMs, short.rest);
  state.put(EXPIRIES.nameOf(timeMs, place), 0);
  if (state.get(shortName) !== SHORT) return;
  state.delete(shortName);
  for (const [other] of listedBy(short, state)) state.put(EXPIRIES.nameOf(timeMs, other), 0);
}

/** Null for an entry that is neither a value nor in their index. */
export function keyOfJoinEntry(name: string): string | null {
  const place = EXPIRIES.restOf(name) ?? name;
  return place[1] === SEPARATOR ? (place.split(SEPARATOR)[1] ?? null) : null;
}

/** The order of the index. */
export function byTimeAndPlace(one: Arrival<unknown>, other: Arrival<unknown>): number {
  return one.timeMs - other.timeMs || (placeOf(one) < placeOf(other) ? -1 : 1);
}

function placeOf({ side, key, timeMs, source, id }: Arrival<unknown>): string {
  return keyPlace(side, key) + SEPARATOR + timeKey(timeMs) + SEPARATOR + source + SEPARATOR + id;
}

function rangeOf({ side, key, fromMs, toMs }: Span): [from: string, below: string] {
  const lead = keyPlace(side, key) + SEPARATOR;
  return [lead + timeKey(fromMs), lead + timeKey(toMs) + AFTER];
}

function waitingAt<Payload>(place: string, stored: unknown): Waiting<Payload> {
  const timeAt = place.indexOf(SEPARATOR, 2) + 1;
  const sourceAt = place.indexOf(SEPARATOR, timeAt) + 1;
  const idAt = place.lastIndexOf(SEPARATOR) + 1;
  return {
    side: sideAt(place),
    key: place.slice(2, timeAt - 1),
    timeMs: timeOfKey(place.slice(timeAt, sourceAt - 1)),
    source: place.slice(sourceAt, idAt - 1),
    id: place.slice(idAt),
    payload: stored as Payload,
    isMatched: (stored as Stored).isMatched,
  };
}

function sideAt(place: string): Side {
  return place.startsWith(LETTER.left) ? 'left' : 'right';
}

function keyPlace(side: Side, key: string): string {
  return LETTER[side] + SEPARATOR + key;
}
