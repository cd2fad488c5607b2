/**
 * Event time and its progress: the watermark, kept in an operator's state.
 *
 * The watermark says that no older events are expected. It trails the newest event by `outOfOrderMs`. While a partition
 * is idle, ticks can advance it with the clock (`idleMs`), so that the last windows close. Events never do that, so
 * waiting in the topic does not make an event late.
 *
 * An event far ahead of the system clock is too early, and does not move the watermark. The exception is a stream that
 * has been in the future since its first event, such as a forecast. If a present-day event follows, the first one came
 * from a wrong clock, and event time restarts. Only then does the watermark move back.
 * Source: Akidau et al., "The Dataflow Model" (VLDB 2015).
 */

import type { CloudEvent } from '../envelope/envelope.ts';
import type { StateStore } from './state-table.ts';

/** How far events may be out of order, and when a partition counts as idle. */
export interface EventClockRules {
  /** How much older than the newest event an event can be and still count as on time. */
  readonly outOfOrderMs: number;
  /** The idle time after which the watermark advances with the clock. Null means never. */
  readonly idleMs: number | null;
}

/** The newest event time, when the last event was seen, and how far idle time has moved the watermark. */
interface WatermarkState {
  readonly newestMs: number;
  readonly atMs: number;
  readonly floorMs: number;
}

/** Sorts before all keys that operators use for entries by time. */
const KEY = '!clock';

/** Events that were published together have the same time, and parsing it is slow. */
const lastParsed = { time: '', ms: Number.NaN };

/** The event's `time` in milliseconds, or `nowMs` if it has none. */
export function eventTimeMs({ time }: CloudEvent, nowMs: number): number {
  if (time === undefined) return nowMs;
  if (time !== lastParsed.time) {
    lastParsed.ms = Date.parse(time);
    lastParsed.time = time;
  }
  return lastParsed.ms;
}

interface EventClockOptions extends EventClockRules {
  /** How far an event can be ahead of both the system clock and the newest event. */
  readonly aheadMs: number;
  /** Called with a log message when event time restarts. */
  readonly onRestart: (text: string) => void;
}

/** Tracks an operator's watermark. The object holds only the rules; each partition's progress is in its state. */
export class EventClock {
  readonly #options: EventClockOptions;

  constructor(options: EventClockOptions) {
    this.#options = options;
  }

  /** Records an event's time. @returns the new watermark, or null if the event is too early and was ignored */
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
    if (newestMs !== seen?.newestMs || (idleMs !== null && nowMs !== seen.atMs))
      store(state, { newestMs, atMs: nowMs, floorMs });
    return Math.max(floorMs, newestMs - outOfOrderMs);
  }

  /** Returns the watermark for a tick, advanced by idle time. The advance is temporary unless you call `keep`. */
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

  /**
   * Keeps the watermark at or after this time. Call it once you have emitted results up to that time. Idle time beyond
   * it makes no event late.
   */
  keep(state: StateStore, watermarkMs: number): void {
    const seen = seenIn(state);
    if (seen !== null && watermarkMs > seen.floorMs) store(state, { ...seen, floorMs: watermarkMs });
  }
}

/**
 * Updates the watermark with an event's time. @returns the watermark, -Infinity before the first event
 * @deprecated Use `EventClock`. This function mistakes a backlog for idle time, and trusts every sender's clock.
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

/** The current watermark. @deprecated Use `EventClock`. */
export function watermark(state: StateStore, nowMs: number, { outOfOrderMs, idleMs }: EventClockRules): number {
  const seen = seenIn(state);
  if (seen === null) return Number.NEGATIVE_INFINITY;
  // The clock was set back. Idle time counts from here, or the last windows would stay open until the clock has caught up.
  if (idleMs !== null && nowMs < seen.atMs) store(state, { ...seen, atMs: nowMs });
  const idleForMs = nowMs - seen.atMs;
  const passedMs = idleMs === null || idleForMs < idleMs ? 0 : idleForMs;
  return Math.max(seen.floorMs, seen.newestMs + passedMs - outOfOrderMs);
}

function store(state: StateStore, { newestMs, atMs, floorMs }: WatermarkState): void {
  // JSON has no -Infinity.
  state.put(KEY, floorMs === Number.NEGATIVE_INFINITY ? [newestMs, atMs] : [newestMs, atMs, floorMs]);
}

function seenIn(state: StateStore): WatermarkState | null {
  const value = state.get(KEY);
  if (!Array.isArray(value)) return null;
  const [newestMs, atMs, floorMs = Number.NEGATIVE_INFINITY] = value;
  const isSeen = typeof newestMs === 'number' && typeof atMs === 'number' && typeof floorMs === 'number';
  return isSeen ? { newestMs, atMs, floorMs } : null;
}

/**
 * Encodes a time as a string that sorts chronologically, for use in keys. Works from long before 1970 until 9999-12-31.
 */
export function timeKey(ms: number): string {
  // Shifted to be positive, because negative numbers sort in the wrong order as text.
  return Math.max(0, Math.round(ms) + 1e15)
    .toString()
    .padStart(16, '0');
}

/** Decodes a string from `timeKey`. */
export function timeOfKey(text: string): number {
  return Number(text) - 1e15;
}
