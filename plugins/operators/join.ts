/**
 * The `join` operator: pairs events from two streams that have the same key and are close in time.
 *
 *     {
 *       "use": "join",
 *       "options": {
 *         "left": { "part": "type", "is": "order" },
 *         "right": { "part": "type", "is": "payment" },
 *         "withinMs": 3600000
 *       }
 *     }
 *
 * A pair's data is `{ left, right }`, with the data of each event, or null for a missing side. Its time is that of the later event. Both
 * streams must be in the same topic, keyed by the join key: use [`merge`](reference/joins-and-windows.md#join-two-topics) to bring them there. An event that belongs to neither
 * stream passes through unchanged.
 *
 * As in SQL, an event whose `by` part is absent, `null` or empty matches nothing. It is emitted on its own if `unmatched` includes its
 * side, and [discarded](reference/operators.md#discarded-events) otherwise. Events that are too early, or too late to find a match, are discarded
 * too.
 */

import {
  type CloudEvent,
  condition,
  DEFAULT_AHEAD_MS,
  defineOperator,
  discardLate,
  discardTooEarly,
  discardWithoutKey,
  EventClock,
  type EventInit,
  eventTimeMs,
  fields,
  flag,
  keyAt,
  number,
  oneOf,
  optional,
  partitionCheck,
  type StateStore,
  text,
  timeKey,
  type ValuesOf,
  warnOnce,
} from 'threadkeeper/plugin';
import { JoinSides } from '../../core/events/notices/join-sides.ts';
import { TimeIndex } from '../../core/events/operators/time-index.ts';
import type { HeldItem } from '../../core/hooks/operator.ts';
import { type ChangeEffects, StateDefinition } from '../../core/hooks/state-definition.ts';

const ms = { min: 0, max: 1e12, whole: true };

const shape = {
  /** Selects the events of the left stream. */
  left: condition(),
  /** Selects the events of the right stream. */
  right: condition(),
  /** Part of the event to join on. */
  by: text('partitionkey'),
  /** Maximum time between the two events, in event time. */
  withinMs: number(ms),
  /** How late an event may arrive and still be matched. */
  outOfOrderMs: number({ ...ms, otherwise: 0 }),
  /** The side whose unmatched events are emitted, as in an outer join. */
  unmatched: oneOf(['none', 'left', 'right', 'both'], 'none'),
  /** Maximum number of events per key and side that wait close together in time. Any further event fails. */
  perKeyMax: number({ min: 1, max: 100_000, whole: true, otherwise: 1000 }),
  /** After this long without events, event time follows the system clock. */
  idleMs: optional(number({ ...ms, min: 1 })),
  /** How far an event may be ahead of the system clock. */
  aheadMs: number({ ...ms, max: 1e15, otherwise: DEFAULT_AHEAD_MS }),
  /** Topic for discarded events. By default, they are only counted. */
  discarded: optional(text()),
  /** Whether events wait for partners that are on their way through your app's pipelines. */
  hold: flag(true),
  /** Type of the pairs. */
  type: text('join'),
};

const KEEP_SIDES = 'Waiting events keep their side and key';

const changeEffects: ChangeEffects<ValuesOf<typeof shape>> = {
  left: KEEP_SIDES,
  right: KEEP_SIDES,
  by: KEEP_SIDES,
  withinMs: 'Waiting events match and expire by the new span. Those that have expired stay gone',
  outOfOrderMs: 'Waiting events expire by the new watermark. Those that have expired stay gone',
  unmatched: 'It applies to the waiting events too',
  perKeyMax: null,
  idleMs: null,
  hold: null,
  aheadMs: null,
  discarded: null,
  type: null,
};

export default defineOperator({
  name: 'join',
  options: fields(shape),
  changeEffects,
  create(options, { log, followNotices }) {
    const { left, right, by, withinMs, outOfOrderMs, unmatched, perKeyMax, idleMs, aheadMs, discarded, type } = options;
    const definition = new StateDefinition({ options, effects: changeEffects, log });
    const holds = options.hold ? 'watermark' : 'nothing';
    const clock = new EventClock({ outOfOrderMs, idleMs, aheadMs, onRestart: warnOnce(log), holds });
    const checkPartition = partitionCheck(log, by, 'they are not joined');
    const buffer = new JoinBuffer({ withinMs, outOfOrderMs, perKeyMax }, clock);
    const sideOf = (event: CloudEvent): Side | null => (left(event) ? 'left' : right(event) ? 'right' : null);
    const sides = followNotices && new JoinSides(options, followNotices);
    const paired = (side: Side, event: CloudEvent, other: CloudEvent | null) =>
      output(side === 'left' ? pair(event, other, type) : pair(other, event, type));
    const goesAlone = (side: Side): boolean => unmatched === 'both' || unmatched === side;
    const alone = ({ events }: Expired) =>
      events.flatMap(({ side, event, isMatched }) =>
        !isMatched && goesAlone(side) ? { ...paired(side, event, null), isResult: true } : [],
      );
    return {
      keyOfEntry,
      timed: {
        holds,
        outlook(state) {
          const reading = clock.progress(state);
          if (reading === null) return null;
          const dueMs = EXPIRIES.firstMs(state) + withinMs + 1;
          const timeMs = unmatched === 'none' ? Infinity : buffer.firstAloneMs(state, goesAlone);
          const pending = { timeMs, fromMs: timeMs };
          return Object.assign(reading, { dueMs, heldDueMs: dueMs, pending, spanMs: withinMs });
        },
      },
      countDue: (state, ms, max) => EXPIRIES.countDue(state, ms - withinMs - 1, max),
      inspect,
      apply(event, { state, partition, nowMs, tickAgain }) {
        const side = sideOf(event);
        const timeMs = eventTimeMs(event, nowMs);
        sides?.see(side, event.type, timeMs);
        if (side === null) return [output(event)];
        const key = keyAt(event, by);
        if (key === null)
          return [goesAlone(side) ? paired(side, event, null) : discardWithoutKey(event, by, discarded)];
        definition.record(state);
        const watermarkMs = clock.observe(state, timeMs, nowMs);
        if (watermarkMs === null) return [discardTooEarly(event, discarded)];
        checkPartition(key, partition);
        const due = buffer.expire(state, watermarkMs);
        if (due.hasMore) tickAgain?.();
        const expired = alone(due);
        const partners = buffer.add(state, { side, key, timeMs, event }, watermarkMs);
        if (partners === null) return [...expired, discardLate(event, watermarkMs, discarded)];
        return [...expired, ...partners.map((other) => paired(side, event, other.event))];
      },
      tick(scope) {
        if (clock.progress(scope.state) !== null) definition.record(scope.state);
        const expired = buffer.expire(scope.state, clock.atTick(scope));
        clock.keep(scope.state, expired.reachedMs);
        if (expired.hasMore) scope.tickAgain?.();
        return alone(expired);
      },
    };
  },
});

function output(event: EventInit) {
  return { event, topic: null };
}

function pair(left: CloudEvent | null, right: CloudEvent | null, type: string): EventInit {
  const both = [left, right].filter((event) => event !== null);
  const time = both
    .flatMap((event) => event.time ?? [])
    .sort((a, b) => Date.parse(a) - Date.parse(b))
    .at(-1);
  const key = both.find((event) => event.partitionkey !== undefined)?.partitionkey;
  return {
    type,
    id: `${left?.id ?? ''}+${right?.id ?? ''}`,
    data: { left: left?.data ?? null, right: right?.data ?? null },
    ...(time === undefined ? {} : { time }),
    ...(key === undefined ? {} : { partitionkey: key }),
  };
}

export type Side = 'left' | 'right';

interface Arrival {
  readonly side: Side;
  readonly key: string;
  readonly timeMs: number;
  readonly event: CloudEvent;
}

export interface BufferedEvent {
  readonly side: Side;
  readonly event: CloudEvent;
  readonly isMatched: boolean;
}

interface Expired {
  /** By time. */
  readonly events: readonly BufferedEvent[];
  /** The lowest watermark at which they all expire; -Infinity if nothing waits. */
  readonly reachedMs: number;
  readonly hasMore: boolean;
}

const SEPARATOR = '\u0000';
const AFTER = '\u0001';
const EXPIRIES = new TimeIndex({ prefix: `x${SEPARATOR}` });
/** Each batch looks at so many of the oldest events at most. */
const PEEK_MAX = 32;
const LETTER: Readonly<Record<Side, string>> = { left: 'l', right: 'r' };
const OTHER: Readonly<Record<Side, Side>> = { left: 'right', right: 'left' };

/**
 * The events of both sides that wait for a partner, by key and time.
 *
 * State: `l|r <key> <time> <id>` holds an event and whether it had a partner; `x <time> …` lists them by time, to find expired ones.
 * Bounds: `perKeyMax` events of one key and side that are near each other in time; another one fails.
 */
class JoinBuffer {
  readonly #withinMs: number;
  /** Without a hold, the events that wait are no further from a new one. With one, far more may wait. */
  readonly #nearMs: number;
  readonly #perKeyMax: number;
  readonly #clock: EventClock;

  constructor(
    { withinMs, outOfOrderMs, perKeyMax }: Record<'withinMs' | 'outOfOrderMs' | 'perKeyMax', number>,
    clock: EventClock,
  ) {
    this.#clock = clock;
    this.#nearMs = withinMs + outOfOrderMs;
    this.#withinMs = withinMs;
    this.#perKeyMax = perKeyMax;
  }

  /**
   * Stores an event, unless it has already expired.
   * @returns its partners so far, by time; null if it has expired without any, which may be because they are gone
   * @throws RangeError at the bound of its key
   */
  add(state: StateStore, { side, key, timeMs, event }: Arrival, watermarkMs: number): readonly BufferedEvent[] | null {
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
      const partner = value as BufferedEvent;
      if (!partner.isMatched) state.put(place, { ...partner, isMatched: true });
      return partner;
    });
    if (timeMs < oldestMs) return partners.length === 0 ? null : partners;
    const place = own + SEPARATOR + timeKey(timeMs) + SEPARATOR + event.source + SEPARATOR + event.id;
    state.put(place, { side, event, isMatched: partners.length > 0 });
    state.put(EXPIRIES.nameOf(timeMs, place), place);
    return partners;
  }

  /** No event that may be emitted without a partner is earlier. */
  firstAloneMs(state: StateStore, goesAlone: (side: Side) => boolean): number {
    const oldest = EXPIRIES.peek(state, PEEK_MAX);
    const first = oldest.find(({ rest: place }) => {
      const waiting = state.get(place) as BufferedEvent | undefined;
      return waiting?.isMatched === false && goesAlone(waiting.side);
    });
    return (first ?? oldest[PEEK_MAX - 1])?.timeMs ?? Infinity;
  }

  /** Removes events that can no longer find a partner. */
  expire(state: StateStore, watermarkMs: number): Expired {
    const { entries, reachedMs, hasMore } = EXPIRIES.takeDue(state, watermarkMs - this.#withinMs - 1);
    const events = entries.flatMap(({ rest: place }) => {
      const waiting = state.get(place) as BufferedEvent | undefined;
      state.delete(place);
      return waiting ?? [];
    });
    return { events, reachedMs: reachedMs + this.#withinMs + 1, hasMore };
  }
}

function countIn(state: StateStore, from: string, below: string): number {
  return state.countRange?.(from, below) ?? state.range(from, below).length;
}

function keyOfEntry(name: string): string | null {
  return (EXPIRIES.restOf(name) ?? name).split(SEPARATOR)[1] ?? null;
}

function inspect(key: string, state: StateStore, max: number): readonly HeldItem[] {
  return (['left', 'right'] as const)
    .flatMap((side) => state.range(keyPlace(side, key) + SEPARATOR, keyPlace(side, key) + AFTER, max))
    .map(([, value]) => {
      const { side, event, isMatched } = value as BufferedEvent;
      const kind = `${side} event, ${isMatched ? 'matched' : 'waiting'}`;
      return { kind, name: event.id, start: event.time, value: event.data ?? null };
    });
}

function keyPlace(side: Side, key: string): string {
  return LETTER[side] + SEPARATOR + key;
}
