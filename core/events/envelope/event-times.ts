/**
 * When an event may be handled: not before `notbefore` (a delayed or scheduled event), and not after `expiresat` (its time to
 * live, as a point in time).
 *
 * Both are CloudEvents extension attributes: RFC 3339 strings, checked on arrival (`envelope.ts`), which every
 * propagator preserves.
 */

import type { CloudEvent } from './envelope.ts';

/** The same moment on both clocks. */
export interface Instant {
  /** For pauses and rates: never goes back. */
  readonly elapsedMs: number;
  /** For points in time, milliseconds since 1970: jumps when the machine's clock is set. */
  readonly wallMs: number;
}

interface EventTimes {
  /** Null: no delay. */
  readonly notBeforeMs: number | null;
  /** Null: never. */
  readonly expiresAtMs: number | null;
}

const AT_ANY_TIME: EventTimes = Object.freeze({ notBeforeMs: null, expiresAtMs: null });

export function timesOf({ notbefore, expiresat }: CloudEvent): EventTimes {
  if (notbefore === undefined && expiresat === undefined) return AT_ANY_TIME;
  return { notBeforeMs: millisecondsOf(notbefore), expiresAtMs: millisecondsOf(expiresat) };
}

/** Whether the event is too late, even if it starts as early as it may. */
export function isExpired({ notBeforeMs, expiresAtMs }: EventTimes, wallMs: number): boolean {
  return expiresAtMs !== null && Math.max(wallMs, notBeforeMs ?? wallMs) >= expiresAtMs;
}

/** Null for an invalid time. Events from other writers were not checked, and are handled as if the attribute were missing. */
function millisecondsOf(time: unknown): number | null {
  const parsed = typeof time === 'string' ? Date.parse(time) : Number.NaN;
  return Number.isNaN(parsed) ? null : parsed;
}
