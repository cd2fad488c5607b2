/** What the engine learns of `window` and `join`, to hold their time and that of later pipelines. */

import type { StateStore } from './state-table.ts';

/** What waits for events that are on their way through the app's pipelines: the `watermark`, only the end of revisions, or `nothing`. */
export type Holds = 'watermark' | 'final' | 'nothing';

/** The earliest event that an operator may still emit from its state. */
export interface Pending {
  readonly timeMs: number;
  /** The earliest time in its data, such as the start of a window. */
  readonly fromMs: number;
}

export const NOT_PENDING: Pending = { timeMs: Infinity, fromMs: Infinity };

export function earlier(one: Pending, other: Pending): Pending {
  return { timeMs: Math.min(one.timeMs, other.timeMs), fromMs: Math.min(one.fromMs, other.fromMs) };
}

/** An operator's `EventClock` in one partition. */
export interface ClockReading {
  readonly outOfOrderMs: number;
  readonly idleMs: number | null;
  readonly newestMs: number;
  /** When the last event came, by the system clock. */
  readonly atMs: number;
  /** The watermark without a hold, and as far as the hold has released it. */
  readonly freeMs: number;
  readonly finalMs: number;
}

export interface Outlook extends ClockReading {
  /** The watermark at which the next entry is emitted or dropped. Infinity if there is none. */
  readonly dueMs: number;
  /** In a stream, for `status`: the step that is due next. One that will emit goes before one that only forgets. */
  readonly next?: { readonly step: string; readonly dueMs: number } | undefined;
  /** The same for the work that the hold delays. */
  readonly heldDueMs: number;
  readonly pending: Pending;
  /** How far the start of a result can lie before its time. */
  readonly spanMs: number;
  /** Only in a stream: see `latestMsIn`. */
  readonly latestMs?: number;
}

export interface TimedOperator {
  readonly holds: Holds;
  /** An event may be committed while its value still waits for a target (E715). */
  readonly hasLoneWaits?: boolean;
  /** Null before the partition's first event. It changes nothing. */
  outlook(state: StateStore): Outlook | null;
  /** The watermark at which a tick next deletes an entry that `dueMs` leaves out. It changes nothing. */
  expiryMs?(state: StateStore): number;
}

/**
 * How long a silence has to go on before a tick does something. It may say too little, because it leaves out what holds the time.
 * @param now  as in `TickScope`
 */
export function untilIdleDueMs(
  timed: TimedOperator,
  state: StateStore,
  now: { nowMs: number; runningMs: number },
): number {
  const outlook = timed.outlook(state);
  if (outlook === null || outlook.idleMs === null) return Infinity;
  const { atMs, newestMs, outOfOrderMs, idleMs } = outlook;
  // Operators round the watermark.
  const dueMs = Math.min(outlook.dueMs, outlook.heldDueMs, timed.expiryMs?.(state) ?? Infinity) - 1;
  const silentMs = Math.max(idleMs, dueMs + outOfOrderMs - newestMs);
  return Math.max(0, atMs + silentMs - now.nowMs, idleMs - now.runningMs);
}
