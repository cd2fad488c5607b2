/**
 * The clock of a window or a join in a stream. It judges no value's time, and only remembers how far its step has come: the newest value,
 * the time that it was told (`advancedMs`), and the time up to which it has released results.
 *
 * It does what an `EventClock` does that is pinned and has no `outOfOrderMs`, and stores the same entry.
 */

import { type Cell, opened } from './cells.ts';
import { CLOCK_CELL, type EventClock, NEVER } from './event-clock.ts';
import type { StateStore } from './state-store.ts';

/** What a window or a join needs of its clock. */
export type StepClock = Pick<EventClock, 'observeValue' | 'atTick' | 'finalMs' | 'keepBoth' | 'progress'>;

/** `heldMs` is missing if it is the later of the other two. */
type Entry = readonly [newestMs: number, atMs: number, floorMs?: number, heldMs?: number];

const FIELDS = ['0', '1', '2'];
const HELD_FIELDS = [...FIELDS, '3'];

export const pinnedClock: StepClock = {
  observeValue(state, timeMs, nowMs) {
    const advancedMs = state.limits?.advancedMs ?? NEVER;
    return raiseClock(opened(state, CLOCK_CELL), timeMs, advancedMs, advancedMs, nowMs);
  },
  atTick({ state, nowMs }) {
    const advancedMs = state.limits?.advancedMs ?? -Infinity;
    const cell = opened(state, CLOCK_CELL);
    if (cell.value === undefined && advancedMs === -Infinity) return -Infinity;
    return raiseClock(cell, NEVER, advancedMs, advancedMs, nowMs);
  },
  finalMs: ({ state }) => progress(state)?.finalMs ?? -Infinity,
  keepBoth(state, watermarkMs, finalMs) {
    const cell = opened(state, CLOCK_CELL);
    if (cell.value !== undefined && !Number.isNaN(watermarkMs)) raiseClock(cell, NEVER, watermarkMs, finalMs, 0);
  },
  progress,
};

/**
 * Each of its times only rises. A value raises all three, the last two to its step's time.
 * @param timeMs  `NEVER` without a value
 * @returns the time that it has released
 */
export function raiseClock(cell: Cell, timeMs: number, toFloorMs: number, toReleasedMs: number, nowMs: number): number {
  const entry = cell.value as Entry | undefined;
  const newestBefore = entry === undefined ? NEVER : entry[0];
  const floorBefore = entry?.[2] ?? NEVER;
  const releasedBefore = entry === undefined ? NEVER : (entry[3] ?? Math.max(newestBefore, floorBefore));
  // Unlike `Math.max`, a choice allocates no number.
  const isNewest = timeMs > newestBefore;
  const raisesFloor = toFloorMs > floorBefore;
  const releases = toReleasedMs > releasedBefore;
  const releasedMs = releases ? toReleasedMs : releasedBefore;
  // An unchanged table needs no commit.
  if (entry === undefined || isNewest || raisesFloor || releases) {
    const isHeld = releasedMs < Math.max(newestBefore, timeMs, floorBefore, toFloorMs);
    const isDraft = cell.draft !== undefined && entry?.length === (isHeld ? 4 : 3);
    // As a list of any values, it shares its numbers with the event.
    const next = (isDraft ? entry : isHeld ? [null, null, null, null] : [null, null, null]) as unknown[];
    if (isDraft) cell.beforeEdit(next, isHeld ? HELD_FIELDS : FIELDS);
    else cell.set(next, true);
    next[0] = isNewest ? timeMs : (entry?.[0] ?? NEVER);
    next[1] = isNewest || entry === undefined ? nowMs : entry[1];
    next[2] = raisesFloor ? toFloorMs : floorBefore;
    if (isHeld) next[3] = releasedMs;
  }
  return releasedMs === NEVER ? -Infinity : releasedMs;
}

function progress(state: StateStore): ReturnType<StepClock['progress']> {
  const entry = opened(state, CLOCK_CELL).value as Entry | undefined;
  if (entry === undefined) return null;
  const { 0: newestMs, 1: atMs, 2: storedMs = NEVER, 3: heldMs } = entry;
  const floorMs = storedMs === NEVER ? -Infinity : storedMs;
  const freeMs = Math.max(floorMs, newestMs);
  const finalMs = heldMs === NEVER ? -Infinity : (heldMs ?? freeMs);
  return { outOfOrderMs: 0, idleMs: null, newestMs, atMs, floorMs, freeMs, finalMs };
}
