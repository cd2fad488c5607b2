/**
 * Event time and its progress: the watermark, kept in an operator's state.
 *
 * The watermark says that no older events are expected. It follows the newest event at a distance (`outOfOrderMs`). While a
 * partition is idle, ticks can advance it with the clock (`idleMs`), so that the last windows close. Events never do that: one
 * that has waited in the topic is as punctual as it was when it arrived.
 *
 * An event far ahead of the machine's clock is too early, and does not move the watermark. The exception is a stream that has
 * been in the future from its first event, such as a forecast. If an event of the present follows, the first one came from a
 * wrong clock, and event time starts again. Only then does the watermark go back.
 * Source: Akidau et al., "The Dataflow Model" (VLDB 2015).
 */

import type { CloudEvent } from '../envelope/envelope.ts';
import type { StateStore } from './state-table.ts';

export interface EventClockRules {
  /** How much older than the newest event others may be and still count as in time. */
  readonly outOfOrderMs: number;
  /** Idle time after which the watermark advances with the clock; null: never. */
  readonly idleMs: number | null;
}

/** The newest event time, when the last event was seen, and how far idle time has moved the watermark. */
interface Seen {
  readonly newestMs: number;
  readonly atMs: number;
  readonly floorMs: number;
}

/** Sorts before all keys that operators use for entries by time. */
const KEY = '!clock';

/** When the event happened; without a `time`, when it is handled. */
export function eventTimeMs(event: CloudEvent, nowMs: number): number {
  return event.time === undefined ? nowMs : Date.parse(event.time);
}

interface EventClockOptions extends EventClockRules {
  /** How far an event may be ahead of the machine's clock and of the newest event. */
  readonly aheadMs: number;
  /** Called when event time starts again, with a message for the log. */
  readonly onRestart: (text: string) => void;
}

/** The watermark of an operator. It holds only rules; each partition's progress is in that partition's state. */
export class EventClock {
  readonly #options: EventClockOptions;

  constructor(options: EventClockOptions) {
    this.#options = options;
  }

  /** Takes the time of an event. @returns the watermark after it; null if the event is too early, which changes nothing */
  observe(state: StateStore, timeMs: number, nowMs: number): number | null {
    const { aheadMs, outOfOrderMs, idleMs, onRestart } = this.#options;
    let seen = seenIn(state);
    if (seen !== null && seen.newestMs <= nowMs + aheadMs) {
      if (timeMs > Math.max(nowMs, seen.newestMs) + aheadMs) return null;
    } else if (seen !== null && timeMs <= nowMs + aheadMs && timeMs < seen.newestMs - outOfOrderMs - aheadMs) {
      const hours = Math.round((seen.newestMs - nowMs) / 3_600_000);
      onRestart(
        `event time was ${hours} h in the future, so a clock was wrong: it starts again with the present events`,
      );
      seen = null;
    }
    const newestMs = Math.max(timeMs, seen?.newestMs ?? timeMs);
    const floorMs = seen?.floorMs ?? Number.NEGATIVE_INFINITY;
    // An unchanged table needs no commit.
    if (newestMs !== seen?.newestMs || idleMs !== null) store(state, { newestMs, atMs: nowMs, floorMs });
    return Math.max(floorMs, newestMs - outOfOrderMs);
  }

  /** The watermark for a tick, with idle time. It lasts only as far as the tick then calls `keep`. */
  atTick({ state, nowMs, runningMs }: { state: StateStore; nowMs: number; runningMs: number }): number {
    const { outOfOrderMs, idleMs } = this.#options;
    const seen = seenIn(state);
    if (seen === null) return Number.NEGATIVE_INFINITY;
    // The clock was set back. Idle time counts from here, or the last windows would stay open until the clock has caught up.
    if (idleMs !== null && nowMs < seen.atMs) store(state, { ...seen, atMs: nowMs });
    const silentMs = nowMs - seen.atMs;
    const isIdle = idleMs !== null && Math.min(silentMs, runningMs) >= idleMs;
    return Math.max(seen.floorMs, seen.newestMs + (isIdle ? silentMs : 0) - outOfOrderMs);
  }

  /** Keeps the watermark at this time or later, because results up to it are out. Silence beyond it makes no event late. */
  keep(state: StateStore, watermarkMs: number): void {
    const seen = seenIn(state);
    if (seen !== null && watermarkMs > seen.floorMs) store(state, { ...seen, floorMs: watermarkMs });
  }
}

/**
 * Updates the watermark with an event's time. @returns the watermark, -Infinity before the first event
 * @deprecated Use `EventClock`. This takes a backlog for idle time, and trusts every sender's clock.
 */
export function observeTime(state: StateStore, timeMs: number, nowMs: number, rules: EventClockRules): number {
  const before = seenIn(state);
  // Written for newer events only, because an unchanged table needs no commit.
  if (before === null || timeMs > before.newestMs) {
    const floorMs = watermark(state, nowMs, rules);
    const isAhead = floorMs > timeMs - rules.outOfOrderMs;
    state.put(KEY, isAhead ? [timeMs, nowMs, floorMs] : [timeMs, nowMs]);
  }
  return watermark(state, nowMs, rules);
}

/** The present watermark. @deprecated Use `EventClock`. */
export function watermark(state: StateStore, nowMs: number, { outOfOrderMs, idleMs }: EventClockRules): number {
  const seen = seenIn(state);
  if (seen === null) return Number.NEGATIVE_INFINITY;
  // The clock was set back. Idle time counts from here, or the last windows would stay open until the clock has caught up.
  if (idleMs !== null && nowMs < seen.atMs) store(state, { ...seen, atMs: nowMs });
  const idleForMs = nowMs - seen.atMs;
  const passedMs = idleMs === null || idleForMs < idleMs ? 0 : idleForMs;
  return Math.max(seen.floorMs, seen.newestMs + passedMs - outOfOrderMs);
}

function store(state: StateStore, { newestMs, atMs, floorMs }: Seen): void {
  // JSON has no -Infinity.
  state.put(KEY, floorMs === Number.NEGATIVE_INFINITY ? [newestMs, atMs] : [newestMs, atMs, floorMs]);
}

function seenIn(state: StateStore): Seen | null {
  const value = state.get(KEY);
  if (!Array.isArray(value)) return null;
  const [newestMs, atMs, floorMs = Number.NEGATIVE_INFINITY] = value;
  const isSeen = typeof newestMs === 'number' && typeof atMs === 'number' && typeof floorMs === 'number';
  return isSeen ? { newestMs, atMs, floorMs } : null;
}

/** A time as part of a key that sorts like the time itself, from long before 1970 until 9999-12-31. */
export function timeKey(ms: number): string {
  // Shifted to be positive, because negative numbers sort in the wrong order as text.
  return Math.max(0, Math.round(ms) + 1e15)
    .toString()
    .padStart(16, '0');
}

/** The time in a key that `timeKey` created. */
export function timeOfKey(text: string): number {
  return Number(text) - 1e15;
}
