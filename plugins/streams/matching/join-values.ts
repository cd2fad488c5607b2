/**
 * Where the values of a join wait.
 *
 * State: `l|r <key> <time> <source> <id>` holds a value and whether it had a partner; `x <time> …` lists them by time, to find expired ones.
 *
 * That index always has the oldest values of each key. The step leaves most others out, and lists one when it has become the oldest. It is
 * usually due within the same commit then, so its place in the index costs no record.
 */

import { timeKey, timeOfKey } from 'threadkeeper/plugin';
import { TimedRows } from '../../../core/events/operators/cell-rows.ts';
import { type Cell, type CellStore, opened } from '../../../core/events/operators/cells.ts';
import { DUE_MAX, type TimedEntry, TimeIndex, type Timer } from '../../../core/events/operators/time-index.ts';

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

/** The values of one partition. */
export interface JoinValues<Payload> {
  /** It replaces a value with the same side, key, time, source and id. */
  put(waiting: Waiting<Payload>): void;
  /** There are no more values than this. */
  readonly entries: number;
  /** Whether the span has at least so many. */
  isFull(span: Span, max: number): boolean;
  /** Notes that they have a partner. @returns them by time, source and id */
  match(span: Span): readonly Waiting<Payload>[];
  /** In that order too. */
  ofKey(side: Side, key: string, max: number): readonly Waiting<Payload>[];
  /** The time of the oldest value; Infinity if there is none. */
  readonly firstMs: number;
  /** No value that may be emitted on its own is earlier. It looks at the oldest `PEEK_MAX`. */
  firstAloneMs(): number;
  countDue(untilMs: number, max: number): number;
  /** Removes some of the values up to that time. */
  takeDue(untilMs: number): Expired<Payload>;
}

export interface Layout {
  /** Whether a value of this side is emitted if it has no partner. */
  readonly goesAlone: (side: Side) => boolean;
  /** An entry repeats its side, and one of the index its place, although their names have those. Only the operator's stored format has that. */
  readonly repeatsPlaces: boolean;
}

const PEEK_MAX = 32;
/** Later than any date. */
const LAST_MS = 8e15;
const SEPARATOR = '\u0000';
const AFTER = '\u0001';
const EXPIRIES = new TimeIndex({ prefix: `x${SEPARATOR}` });
/** The value of an entry of the index whose name ends after the key. Most keys have one value on a side, so that is enough to find it. */
const SHORT = 1;
const LETTER: Readonly<Record<Side, string>> = { left: 'l', right: 'r' };

const ROWS = {
  left: TimedRows.opener(LETTER.left + SEPARATOR, '<row>\0<time>\0<rest>'),
  right: TimedRows.opener(LETTER.right + SEPARATOR, '<row>\0<time>\0<rest>'),
};
const TIME_LENGTH = timeKey(0).length;
const NONE: readonly never[] = [];
const NOTHING_EXPIRED: Expired<never> = { alone: NONE, reachedMs: -Infinity, hasMore: false };

type Stored = { readonly isMatched: boolean };

/** No row can have a key with a `\0`, so the values of such a key go by their names. */
export class SingleValues<Payload> implements JoinValues<Payload> {
  readonly #state: CellStore;
  readonly #layout: Layout;
  readonly #rows: Readonly<Record<Side, TimedRows>>;
  readonly #expiries: Timer;

  constructor(state: CellStore, layout: Layout) {
    this.#state = state;
    this.#layout = layout;
    this.#rows = { left: opened(state, ROWS.left), right: opened(state, ROWS.right) };
    this.#expiries = EXPIRIES.in(state);
  }

  put(waiting: Waiting<Payload>): void {
    const { side, key, timeMs, source, id, payload, isMatched } = waiting;
    const { repeatsPlaces } = this.#layout;
    const stored = repeatsPlaces ? { side, ...payload, isMatched } : { isMatched, ...payload };
    const hasRow = !key.includes(SEPARATOR);
    const twins = hasRow && !repeatsPlaces ? this.#rows[side].between(key, timeMs, timeMs, 2).length : -1;
    // `firstAloneMs` has to find a value that may go alone.
    const isLeftOut = twins === 0 && (isMatched || !this.#layout.goesAlone(side)) && this.#hasOlder(waiting);
    if (hasRow) this.#rows[side].put(key, timeMs, source + SEPARATOR + id, stored);
    else this.#state.put(placeOf(waiting), stored);
    if (twins === 1) this.#listTwins(waiting);
    else if (twins !== 0) this.#expiries.put(timeMs, placeOf(waiting), repeatsPlaces ? placeOf(waiting) : 0);
    else if (!isLeftOut) this.#expiries.put(timeMs, keyPlace(side, key) + SEPARATOR, SHORT);
  }

  #hasOlder({ side, key, timeMs }: Arrival<Payload>): boolean {
    const [own, other] = side === 'left' ? [this.#rows.left, this.#rows.right] : [this.#rows.right, this.#rows.left];
    const untilMs = Math.round(timeMs) - 1;
    return other.between(key, -Infinity, untilMs, 1).length > 0 || own.between(key, -Infinity, untilMs, 1).length > 0;
  }

  /** Values of one key and time need an entry each, because the index bounds how many expire at once. */
  #listTwins({ side, key, timeMs }: Arrival<Payload>): void {
    const short = this.#expiries.find(timeMs, keyPlace(side, key) + SEPARATOR);
    if (short?.value === SHORT) short.set(undefined);
    for (const cell of this.#rows[side].between(key, timeMs, timeMs))
      this.#expiries.put(timeMs, placeOf(this.#waitingIn(side, cell)), 0);
  }

  /** Call it once a value of the key has expired. */
  #listOldest(key: string): void {
    const left = this.#rows.left.between(key, -Infinity, LAST_MS, 2);
    const right = this.#rows.right.between(key, -Infinity, LAST_MS, 2);
    const timeMs = Math.min(left[0]?.timeMs ?? Infinity, right[0]?.timeMs ?? Infinity);
    if (left[0]?.timeMs === timeMs && left[1]?.timeMs !== timeMs) this.#list('left', left[0]);
    if (right[0]?.timeMs === timeMs && right[1]?.timeMs !== timeMs) this.#list('right', right[0]);
  }

  /** For the only value of its side, key and time. */
  #list(side: Side, { row: key, timeMs, rest }: Cell): void {
    const short = keyPlace(side, key) + SEPARATOR;
    const isListed = (place: string): boolean => this.#expiries.find(timeMs, place) !== undefined;
    if (!isListed(short) && !isListed(short + timeKey(timeMs) + SEPARATOR + rest))
      this.#expiries.put(timeMs, short, SHORT);
  }

  isFull(span: Span, max: number): boolean {
    const { side, key, fromMs, toMs } = span;
    if (key.includes(SEPARATOR)) return (this.#state.countRange?.(...rangeOf(span)) as number) >= max;
    return this.#rows[side].hasAtLeast(key, fromMs, toMs, max);
  }

  match(span: Span): readonly Waiting<Payload>[] {
    const partners: Waiting<Payload>[] = [];
    for (const cell of this.#within(span, Infinity)) {
      const stored = cell.value as Stored;
      partners.push(this.#waitingIn(span.side, cell));
      if (!stored.isMatched) cell.set({ ...stored, isMatched: true });
    }
    return partners;
  }

  ofKey(side: Side, key: string, max: number): readonly Waiting<Payload>[] {
    return this.#within({ side, key, fromMs: -Infinity, toMs: LAST_MS }, max).map((cell) =>
      this.#waitingIn(side, cell),
    );
  }

  get entries(): number {
    return this.#expiries.part.entries;
  }

  get firstMs(): number {
    return this.#expiries.firstMs;
  }

  firstAloneMs(): number {
    // Usually one of the first few decides.
    for (let from = 0, max = 2; ; from = max, max *= 4) {
      const oldest = this.#expiries.oldest(Infinity, max);
      for (const entry of oldest.slice(from))
        if (this.#listedBy(entry).some((cell) => this.#isAlone(sideAt(entry.rest), cell))) return entry.timeMs;
      if (oldest.length < max || max >= PEEK_MAX) return oldest[PEEK_MAX - 1]?.timeMs ?? Infinity;
    }
  }

  countDue(untilMs: number, max: number): number {
    const listed = this.#expiries.oldest(untilMs, max);
    const lastMs = Math.round(untilMs);
    let count = 0;
    for (const key of new Set(listed.map(({ rest }) => keyAt(rest))))
      for (const rows of Object.values(this.#rows))
        if (count < max) count += rows.between(key, -Infinity, lastMs, max - count).length;
    // A key with a `\0` has no rows.
    return Math.max(count, listed.length);
  }

  takeDue(untilMs: number): Expired<Payload> {
    if (this.#expiries.firstMs > Math.round(untilMs)) return NOTHING_EXPIRED;
    const alone: Waiting<Payload>[] = [];
    let reachedMs = -Infinity;
    for (let left = DUE_MAX; left > 0; left -= 1) {
      const entry = this.#expiries.takeFirst(untilMs);
      if (entry === undefined) return { alone, reachedMs, hasMore: false };
      const side = sideAt(entry.rest);
      for (const cell of this.#listedBy(entry)) {
        if (this.#isAlone(side, cell)) alone.push(this.#waitingIn(side, cell));
        cell.set(undefined);
      }
      if (!this.#layout.repeatsPlaces) this.#listOldest(keyAt(entry.rest));
      reachedMs = entry.timeMs;
    }
    return { alone, reachedMs, hasMore: true };
  }

  #isAlone(side: Side, { value }: Cell): boolean {
    return !(value as Stored).isMatched && this.#layout.goesAlone(side);
  }

  #within(span: Span, max: number): readonly Cell[] {
    const { side, key, fromMs, toMs } = span;
    if (!key.includes(SEPARATOR)) return this.#rows[side].between(key, fromMs, toMs, max);
    return this.#state.range(...rangeOf(span), max).flatMap(([place]) => this.#named(place));
  }

  /** What an entry of the index stands for. */
  #listedBy({ timeMs, rest: place, value }: TimedEntry): readonly Cell[] {
    const rows = this.#rows[sideAt(place)];
    const end = place.indexOf(SEPARATOR, 2);
    const key = place.slice(2, end);
    if (value === SHORT) return rows.between(key, timeMs, timeMs);
    const cell = rows.find(key, timeMs, place.slice(end + TIME_LENGTH + 2));
    return cell !== undefined && place.startsWith(timeKey(timeMs), end + 1) ? [cell] : this.#named(place);
  }

  #named(place: string): readonly Cell[] {
    const { table, prefix } = this.#state;
    return this.#state.get(place) === undefined ? NONE : [table.named(prefix + place) as Cell];
  }

  #waitingIn(side: Side, cell: Cell): Waiting<Payload> {
    const { row: key, timeMs, rest, value } = cell;
    if (cell.family !== this.#rows[side]) return waitingAt(String(cell.name).slice(this.#state.prefix.length), value);
    const idAt = rest.lastIndexOf(SEPARATOR) + 1;
    const { isMatched } = value as Stored;
    const source = rest.slice(0, idAt - 1);
    return { side, key, timeMs, source, id: rest.slice(idAt), payload: value as Payload, isMatched };
  }
}

/** Null for an entry that is neither a value nor in their index. */
export function keyOfJoinEntry(name: string): string | null {
  const place = EXPIRIES.restOf(name) ?? name;
  return place[1] === SEPARATOR ? (place.split(SEPARATOR)[1] ?? null) : null;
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

function keyAt(place: string): string {
  return place.slice(2, place.indexOf(SEPARATOR, 2));
}

function keyPlace(side: Side, key: string): string {
  return LETTER[side] + SEPARATOR + key;
}
