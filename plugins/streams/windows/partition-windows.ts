/** The windows of a partition under the current options, and those that earlier options have left open. */

import type { StateStore } from 'threadkeeper/plugin';
import { CHANGE_ENTRY, type Change, type Layout, Reader } from './changes.ts';
import type { ClosedWindows } from './closed-windows.ts';
import { type FixedWindowRules, FixedWindows } from './fixed-windows.ts';
import { gridOf, gridsOf } from './grids.ts';
import { fitsPanes } from './pane-windows.ts';
import { SessionWindows } from './sessions.ts';
import type { WindowCells, Windows } from './window-cells.ts';
import type { Added, Closing, InspectedWindow, TimedValue } from './windows.ts';

/** Creates the `Windows` for a partition's change, and keeps them while partitions use them. */
export function windowsUnder(layout: Layout, kept: ClosedWindows | null): (change: Change | null) => Windows {
  const grids = {
    grid: gridOf(layout),
    gridOf: gridsOf(layout),
    paned: fitsPanes(layout) ? layout.hopping : null,
    kept,
  };
  const steady = windowsOf(layout, grids, null);
  const byChange = new WeakMap<Change, Windows>();
  return (change) => {
    if (change === null) return steady;
    const windows = byChange.get(change) ?? windowsOf(layout, grids, change);
    byChange.set(change, windows);
    return windows;
  };
}

function windowsOf(
  layout: Layout,
  grids: Pick<FixedWindowRules, 'grid' | 'gridOf' | 'paned' | 'kept'>,
  change: Change | null,
): Windows {
  const reader = new Reader(layout, change);
  const fixed = new FixedWindows({ ...grids, lateMs: layout.lateMs, reader });
  const gapMs = layout.session?.gapMs ?? change?.gapMs ?? null;
  if (gapMs === null) return fixed;
  const sessions = new SessionWindows(gapMs, reader);
  if (change === null) return sessions;
  return layout.session === null ? new BothKinds(fixed, sessions) : new BothKinds(sessions, fixed);
}

/**
 * Forgets a change once it can touch no more windows. Only an event may do that: idle time does not keep earlier events away.
 * @param closing  what the event has closed
 */
export function endChange(state: StateStore, { untilMs }: Change, closing: Closing, finalMs: number): void {
  if (finalMs >= untilMs && !closing.hasMore) state.delete(CHANGE_ENTRY);
}

/** After a change between fixed windows and sessions, the former kind gets no events, and still closes. */
class BothKinds implements Windows {
  readonly reader: Reader;
  readonly #current: Windows;
  readonly #former: Windows;

  constructor(current: Windows, former: Windows) {
    this.reader = current.reader;
    this.#current = current;
    this.#former = former;
  }

  addUsual(): null {
    return null;
  }

  add(cells: WindowCells, timed: TimedValue, watermarkMs: number, finalMs: number): Added {
    return this.#current.add(cells, timed, watermarkMs, finalMs);
  }

  close(cells: WindowCells, watermarkMs: number, finalMs: number): Closing {
    const [former, current] = [
      this.#former.close(cells, watermarkMs, finalMs),
      this.#current.close(cells, watermarkMs, finalMs),
    ];
    return {
      closed: [...former.closed, ...current.closed].sort((a, b) => a.endMs - b.endMs),
      reachedMs: Math.max(former.reachedMs, current.reachedMs),
      hasMore: former.hasMore || current.hasMore,
    };
  }

  inspect(state: StateStore, key: string, max: number): readonly InspectedWindow[] {
    return [...this.#former.inspect(state, key, max), ...this.#current.inspect(state, key, max)];
  }
}
