/**
 * Pairs the values of two sides that have the same key and are close in time, for the operator and the step `join`.
 *
 * The caller says what to store of a value, as `Payload`, and gets that back when the value finds a partner or expires without one.
 */

import {
  EventClock,
  type OperatorScope,
  type PluginLog,
  type StateStore,
  type TickScope,
  timeKey,
  timeOfKey,
  warnOnce,
} from 'threadkeeper/plugin';
import { type TimedEntry, TimeIndex } from '../../../core/events/operators/time-index.ts';
import type { Holds, TimedOperator } from '../../../core/events/operators/timed-operator.ts';
import type { InspectedItem } from '../../../core/hooks/operator.ts';

export const JOIN_EFFECTS = {
  withinMs: 'Waiting events match and expire by the new span. Those that have expired stay gone',
  unmatched: 'It applies to the waiting events too',
};

export type Side = 'left' | 'right';

/** The options of the operator explain them. */
interface JoinRules {
  readonly withinMs: number;
  readonly unmatched: Side | 'none' | 'both';
  readonly perKeyMax: number;
  readonly outOfOrderMs: number;
  readonly idleMs: number | null;
  readonly aheadMs: number;
  readonly holds: Holds;
  /** An entry repeats its side, and one of the index its place, although their names have those. Only the operator's stored format has that. */
  readonly repeatsPlaces: boolean;
}

interface Arrival<Payload> {
  readonly side: Side;
  readonly key: string;
  readonly timeMs: number;
  /** These two tell apart the values of one key and time. */
  readonly source: string;
  readonly id: string;
  readonly payload: Payload;
}

type Stored<Payload> = Payload & { readonly isMatched: boolean };

/** With the name of its entry, and the side that the name says. */
export type Found<Payload> = Stored<Payload> & { readonly place: string; readonly side: Side };

interface Joined<Payload> {
  /** The values that have expired without a partner, and are emitted on their own. They go first. */
  readonly alone: readonly Found<Payload>[];
  /** By time. Null: the value is late. */
  readonly partners: readonly Found<Payload>[] | null;
  readonly watermarkMs: number;
}

interface Expired<Payload> {
  /** Those without a partner, by time. */
  readonly events: readonly Found<Payload>[];
  /** The lowest watermark at which they all expire; -Infinity if nothing waits. */
  readonly reachedMs: number;
  readonly hasMore: boolean;
}

export class Joining<Payload> {
  readonly timed: TimedOperator;
  readonly #rules: JoinRules;
  readonly #clock: EventClock;
  readonly #buffer: JoinBuffer<Payload>;

  constructor(rules: JoinRules, log: PluginLog) {
    const { outOfOrderMs, idleMs, aheadMs, holds } = rules;
    this.#rules = rules;
    this.#clock = new EventClock({ outOfOrderMs, idleMs, aheadMs, onRestart: warnOnce(log), holds });
    this.#buffer = new JoinBuffer(rules, this.#clock);
    this.timed = { holds, outlook: (state) => this.#outlook(state) };
  }

  /** Whether a value of this side is emitted if it has no partner. */
  readonly goesAlone = (side: Side): boolean => this.#rules.unmatched === 'both' || this.#rules.unmatched === side;

  /**
   * Null if the value is too early.
   * @param keyMs  a time that its key has reached, which may be ahead of the clock
   * @throws RangeError at the bound of its key
   */
  add(
    arrival: Arrival<Payload>,
    { state, nowMs, tickAgain }: OperatorScope,
    keyMs = -Infinity,
  ): Joined<Payload> | null {
    const watermarkMs = this.#clock.observe(state, arrival.timeMs, nowMs);
    if (watermarkMs === null) return null;
    const expired = this.#buffer.expire(state, watermarkMs);
    if (expired.hasMore) tickAgain?.();
    const ownMs = Math.max(watermarkMs, keyMs);
    return { alone: this.#aloneIn(expired), partners: this.#buffer.add(state, arrival, ownMs), watermarkMs: ownMs };
  }

  /** @returns the values that have expired without a partner, and are emitted on their own */
  tick(scope: TickScope): readonly Found<Payload>[] {
    const expired = this.#buffer.expire(scope.state, this.#clock.atTick(scope));
    this.#clock.keep(scope.state, expired.reachedMs);
    if (expired.hasMore) scope.tickAgain?.();
    return this.#aloneIn(expired);
  }

  /** False before the partition's first value. */
  hasBegun(state: StateStore): boolean {
    return this.#clock.progress(state) !== null;
  }

  countDue(state: StateStore, watermarkMs: number, max: number): number {
    return EXPIRIES.countDue(state, watermarkMs - this.#rules.withinMs - 1, max);
  }

  /** A key's waiting values. It changes nothing. */
  inspect(
    key: string,
    state: StateStore,
    max: number,
    show: (found: Found<Payload>) => Omit<InspectedItem, 'kind'>,
  ): readonly InspectedItem[] {
    return (['left', 'right'] as const)
      .flatMap((side) => state.range(keyPlace(side, key) + SEPARATOR, keyPlace(side, key) + AFTER, max))
      .map(([place, value]) => {
        const waiting = foundAt<Payload>(place, value);
        return { kind: `${waiting.side} event, ${waiting.isMatched ? 'matched' : 'waiting'}`, ...show(waiting) };
      });
  }

  #aloneIn({ events }: Expired<Payload>): readonly Found<Payload>[] {
    return events.filter(({ side }) => this.goesAlone(side));
  }

  #outlook(state: StateStore): ReturnType<TimedOperator['outlook']> {
    const { withinMs, unmatched } = this.#rules;
    const reading = this.#clock.progress(state);
    if (reading === null) return null;
    const dueMs = EXPIRIES.firstMs(state) + withinMs + 1;
    const timeMs = unmatched === 'none' ? Infinity : this.#buffer.firstAloneMs(state, this.goesAlone);
    const pending = { timeMs, fromMs: timeMs };
    // A definition asks after each event, and one literal is several times faster than a spread.
    const { outOfOrderMs, idleMs, newestMs, atMs, freeMs, finalMs } = reading;
    return {
      outOfOrderMs,
      idleMs,
      newestMs,
      atMs,
      freeMs,
      finalMs,
      dueMs,
      heldDueMs: dueMs,
      pending,
      spanMs: withinMs,
    };
  }
}

/** A missing side has no id. */
export function idOfPair(left: { readonly id: string } | null, right: { readonly id: string } | null): string {
  return `${left?.id ?? ''}+${right?.id ?? ''}`;
}

const SEPARATOR = '\u0000';
const AFTER = '\u0001';
const EXPIRIES = new TimeIndex({ prefix: `x${SEPARATOR}` });
/** Each batch looks at so many of the oldest events at most. */
const PEEK_MAX = 32;
/** The value of an entry of the index whose name ends after the key. Most keys have one value on a side, so that is enough to find it. */
const SHORT = 1;
const LETTER: Readonly<Record<Side, string>> = { left: 'l', right: 'r' };
const OTHER: Readonly<Record<Side, Side>> = { left: 'right', right: 'left' };

/**
 * The values of both sides that wait for a partner, by key and time.
 *
 * State: `l|r <key> <time> <id>` holds a value and whether it had a partner; `x <time> …` lists them by time, to find expired ones.
 * Bounds: `perKeyMax` events of one key and side that are near each other in time; another one fails.
 */
class JoinBuffer<Payload> {
  readonly #withinMs: number;
  /** Without a hold, the events that wait are no further from a new one. With one, far more may wait. */
  readonly #nearMs: number;
  readonly #perKeyMax: number;
  readonly #repeatsPlaces: boolean;
  readonly #clock: EventClock;

  constructor({ withinMs, outOfOrderMs, perKeyMax, repeatsPlaces }: JoinRules, clock: EventClock) {
    this.#clock = clock;
    this.#nearMs = withinMs + outOfOrderMs;
    this.#withinMs = withinMs;
    this.#perKeyMax = perKeyMax;
    this.#repeatsPlaces = repeatsPlaces;
  }

  /**
   * Stores an event, unless it has already expired.
   * @returns its partners so far, by time; null if it has expired without any, which may be because they are gone
   * @throws RangeError at the bound of its key
   */
  add(
    state: StateStore,
    { side, key, timeMs, source, id, payload }: Arrival<Payload>,
    watermarkMs: number,
  ): readonly Found<Payload>[] | null {
    // Older events may still be stored because much was due at once. The result must not depend on that.
    const oldestMs = watermarkMs - this.#withinMs;
    const own = keyPlace(side, key);
    // Events that only a hold has kept count only against others of their kind.
    const unheldMs = (this.#clock.progress(state)?.freeMs ?? watermarkMs) - this.#withinMs;
    const nearFromMs = Math.max(oldestMs, timeMs >= unheldMs ? unheldMs : timeMs - this.#nearMs);
    const nearToMs = timeMs + this.#nearMs;
    const waiting = countIn(state, own + SEPARATOR + timeKey(nearFromMs), own + SEPARATOR + timeKey(nearToMs) + AFTER);
    if (timeMs >= oldestMs && waiting >= this.#perKeyMax) {
      throw new RangeError(`${this.#perKeyMax} events of ${JSON.stringify(key)} already wait on the ${side}`);
    }
    const others = keyPlace(OTHER[side], key);
    const from = others + SEPARATOR + timeKey(Math.max(oldestMs, timeMs - this.#withinMs));
    const below = others + SEPARATOR + timeKey(timeMs + this.#withinMs) + AFTER;
    const partners = state.range(from, below).map(([place, value]) => {
      const partner = value as Stored<Payload>;
      if (!partner.isMatched) state.put(place, { ...partner, isMatched: true });
      return foundAt<Payload>(place, partner);
    });
    if (timeMs < oldestMs) return partners.length === 0 ? null : partners;
    const place = own + SEPARATOR + timeKey(timeMs) + SEPARATOR + source + SEPARATOR + id;
    const isMatched = partners.length > 0;
    state.put(place, this.#repeatsPlaces ? { side, ...payload, isMatched } : { isMatched, ...payload });
    if (this.#repeatsPlaces) state.put(EXPIRIES.nameOf(timeMs, place), place);
    else if (waiting === 0 && !key.includes(SEPARATOR)) state.put(EXPIRIES.nameOf(timeMs, own + SEPARATOR), SHORT);
    else listInFull(state, { timeMs, own, place });
    return partners;
  }

  /** No event that may be emitted without a partner is earlier. */
  firstAloneMs(state: StateStore, goesAlone: (side: Side) => boolean): number {
    const oldest = EXPIRIES.peek(state, PEEK_MAX);
    const first = oldest.find((entry) =>
      listedBy(entry, state).some(([place, waiting]) => !waiting.isMatched && goesAlone(sideAt(place))),
    );
    return (first ?? oldest[PEEK_MAX - 1])?.timeMs ?? Infinity;
  }

  /** Removes events that can no longer find a partner. */
  expire(state: StateStore, watermarkMs: number): Expired<Payload> {
    const { entries, reachedMs, hasMore } = EXPIRIES.takeDue(state, watermarkMs - this.#withinMs - 1);
    const events: Found<Payload>[] = [];
    for (const entry of entries) {
      for (const [place, waiting] of listedBy(entry, state)) {
        state.delete(place);
        if (!waiting.isMatched) events.push(foundAt(place, waiting));
      }
    }
    return { events, reachedMs: reachedMs + this.#withinMs + 1, hasMore };
  }
}

type Listed = readonly (readonly [place: string, waiting: Stored<unknown>])[];

/** What an entry of the index stands for. */
function listedBy({ timeMs, rest, value }: TimedEntry, state: StateStore): Listed {
  if (value === SHORT) {
    const lead = rest + timeKey(timeMs);
    return state.range(lead + SEPARATOR, lead + AFTER) as Listed;
  }
  const waiting = state.get(rest) as Stored<unknown> | undefined;
  return waiting === undefined ? [] : [[rest, waiting]];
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

function countIn(state: StateStore, from: string, below: string): number {
  return state.countRange?.(from, below) ?? state.range(from, below).length;
}

export function keyOfJoinEntry(name: string): string | null {
  return (EXPIRIES.restOf(name) ?? name).split(SEPARATOR)[1] ?? null;
}

/** Only for a key and an id without `SEPARATOR`. */
export function arrivalAt(place: string): Pick<Arrival<unknown>, 'key' | 'timeMs' | 'id'> {
  const [, key = '', time = '', ...rest] = place.split(SEPARATOR);
  return { key, timeMs: timeOfKey(time), id: rest.at(-1) ?? '' };
}

function foundAt<Payload>(place: string, stored: unknown): Found<Payload> {
  return { place, side: sideAt(place), ...(stored as Stored<Payload>) };
}

function sideAt(place: string): Side {
  return place.startsWith(LETTER.left) ? 'left' : 'right';
}

function keyPlace(side: Side, key: string): string {
  return LETTER[side] + SEPARATOR + key;
}
