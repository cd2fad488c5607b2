/** Finds the fixed windows that are due. A window has an entry of its own, or panes, or both after an upgrade or a change. */

import type { StateStore } from 'threadkeeper/plugin';
import { DUE_MAX, NOTHING_DUE, TimeIndex } from '../../../core/events/operators/time-index.ts';
import { type Series, type Share, seriesIn } from './panes.ts';
import { SEPARATOR } from './windows.ts';

export const OPEN = new TimeIndex({ prefix: `o${SEPARATOR}` });

/** The windows of a key that end at one time. */
export interface DueWindow {
  readonly timeMs: number;
  /** The key. */
  readonly rest: string;
  /** Their entry, if they have one. */
  readonly value: unknown;
  /** Oldest series first. */
  readonly shares?: readonly Share[];
}

interface DueWindows {
  readonly entries: readonly DueWindow[];
  readonly reachedMs: number;
  readonly hasMore: boolean;
}

/** Like `TimeIndex.takeDue`. */
export function takeDueWindows(state: StateStore, watermarkMs: number): DueWindows {
  const untilMs = Math.round(watermarkMs);
  const series = seriesIn(state).filter(({ dueMs }) => dueMs <= untilMs);
  if (series.length === 0) return OPEN.takeDue(state, untilMs);
  const lists = series.map((one) => firstShares(one, untilMs, DUE_MAX));
  const entries = firstWindows(state, lists.flat(), untilMs, DUE_MAX);
  const taken = new Set(entries.flatMap(({ shares = [] }) => shares));
  for (const { timeMs, rest, value } of entries) if (value !== undefined) OPEN.delete(state, timeMs, rest);
  for (const [at, shares] of lists.entries()) {
    const closed = shares.filter((share) => taken.has(share));
    series[at]?.close(closed, shares[closed.length]);
  }
  return { entries, reachedMs: entries.at(-1)?.timeMs ?? NOTHING_DUE.reachedMs, hasMore: entries.length === DUE_MAX };
}

/** Like `TimeIndex.countDue`. */
export function countDueWindows(state: StateStore, untilMs: number, max: number): number {
  const shares = seriesIn(state).flatMap((series) => firstShares(series, untilMs, max));
  return shares.length === 0 ? OPEN.countDue(state, untilMs, max) : firstWindows(state, shares, untilMs, max).length;
}

/** Up to `max` that are due, and the next one, which the series continues with. */
function firstShares(series: Series, untilMs: number, max: number): readonly Share[] {
  const shares: Share[] = [];
  for (const share of series.open()) if (shares.push(share) > max || share.endMs > untilMs) break;
  return shares;
}

function firstWindows(state: StateStore, shares: readonly Share[], untilMs: number, max: number): readonly DueWindow[] {
  const parts: DueWindow[] = [...OPEN.peek(state, OPEN.countDue(state, untilMs, max))];
  for (const share of shares)
    if (share.endMs <= untilMs) parts.push({ timeMs: share.endMs, rest: share.key, value: undefined, shares: [share] });
  const windows: DueWindow[] = [];
  for (const part of parts.sort(byEndAndKey)) {
    const last = windows.at(-1);
    if (last === undefined || byEndAndKey(last, part) !== 0) windows.push(part);
    else windows[windows.length - 1] = { ...last, shares: [...(last.shares ?? []), ...(part.shares ?? [])] };
  }
  return windows.slice(0, max);
}

function byEndAndKey(a: DueWindow, b: DueWindow): number {
  return a.timeMs - b.timeMs || Number(a.rest > b.rest) - Number(a.rest < b.rest);
}
