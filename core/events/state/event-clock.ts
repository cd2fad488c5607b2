/**
 * Event time and its progress: the watermark, kept in an operator's state.
 *
 * The watermark says that no older events are expected. It follows the newest event at a distance (`outOfOrderMs`), and never
 * goes back. While a partition is idle it can advance with the clock (`idleMs`), so that the last windows close. Later events
 * that are older than that are late, and the watermark stays where it is until events have caught up.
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

/** The newest event time, when it was seen, and the watermark at that moment. */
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

/** Updates the watermark with an event's time. @returns the watermark, -Infinity before the first event */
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

/** The present watermark. */
export function watermark(state: StateStore, nowMs: number, { outOfOrderMs, idleMs }: EventClockRules): number {
  const seen = seenIn(state);
  if (seen === null) return Number.NEGATIVE_INFINITY;
  // The clock was set back. Idle time counts from here, or the last windows would stay open until the clock has caught up.
  if (idleMs !== null && nowMs < seen.atMs) state.put(KEY, [seen.newestMs, nowMs, ...floorOf(seen)]);
  const idleForMs = nowMs - seen.atMs;
  const passedMs = idleMs === null || idleForMs < idleMs ? 0 : idleForMs;
  return Math.max(seen.floorMs, seen.newestMs + passedMs - outOfOrderMs);
}

/** Omitted at the start, because JSON has no -Infinity. */
function floorOf({ floorMs }: Seen): readonly number[] {
  return floorMs === Number.NEGATIVE_INFINITY ? [] : [floorMs];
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
