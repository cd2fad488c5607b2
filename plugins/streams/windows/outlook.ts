/** Tells the engine when a partition's next window is due, and which times it may still emit. */

import { opened } from '../../../core/events/operators/cells.ts';
import type { StepClock } from '../../../core/events/operators/pinned-clock.ts';
import type { StateStore } from '../../../core/events/operators/state-store.ts';
import type { Holds, Pending, TimedOperator } from '../../../core/events/operators/timed-operator.ts';
import type { Layout } from './changes.ts';
import { OPEN } from './due-windows.ts';
import { CLOSED } from './fixed-windows.ts';
import { gridOf, hasZonePart, longestMs } from './grids.ts';
import { firstPanesMs } from './panes.ts';
import { ENDS, firstSessionStart } from './sessions.ts';

const TIMERS = (state: StateStore) => ({ open: OPEN.in(state), ends: ENDS.in(state) });

/** A `late` topic or `lateMs` says that you want results promptly, and deal with late events. */
export function holdsOf({ hold, late, lateMs }: { hold: boolean | null; late: string | null; lateMs: number }): Holds {
  if (hold !== null) return hold ? 'watermark' : 'nothing';
  if (late !== null) return 'nothing';
  return lateMs > 0 ? 'final' : 'watermark';
}

export interface TimedWindows extends TimedOperator {
  readonly spanMs: number;
  /** The end of the window that is due first, and the earliest start of one that ends then. */
  firstDue(state: StateStore): Pending;
}

export function timedWindows(clock: StepClock, layout: Layout, holds: Holds): TimedWindows {
  const grid = gridOf(layout);
  const spanMs = layout.session?.gapMs ?? longestMs(layout);
  // In another time zone, a window that ends later may begin earlier.
  const hasZones = hasZonePart(layout);
  const startBy = (endMs: number): number => (hasZones ? endMs - spanMs : (grid?.startOf(endMs) ?? endMs));
  const firstDue = (state: StateStore): Pending => {
    const { open, ends } = opened(state, TIMERS);
    const timeMs = Math.min(open.firstMs, firstPanesMs(state), ends.firstMs);
    return { timeMs, fromMs: timeMs === Infinity ? timeMs : Math.min(startBy(timeMs), firstSessionStart(ends)) };
  };
  return {
    holds,
    spanMs,
    firstDue,
    expiryMs: (state) => CLOSED.firstMs(state) + layout.lateMs,
    outlook(state) {
      const reading = clock.progress(state);
      if (reading === null) return null;
      const pending = firstDue(state);
      const dueMs = pending.timeMs;
      const heldDueMs = holds === 'final' ? Math.min(dueMs, CLOSED.firstMs(state)) + layout.lateMs : dueMs;
      const { outOfOrderMs, idleMs, newestMs, atMs, freeMs, finalMs } = reading;
      return { outOfOrderMs, idleMs, newestMs, atMs, freeMs, finalMs, dueMs, heldDueMs, pending, spanMs };
    },
  };
}
