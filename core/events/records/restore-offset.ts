/**
 * Chooses the offset at which partitions continue after a restore (E181). Every start loads this file, so it imports nothing.
 *
 * That offset is the time of the restore in microseconds. A counter would not do: a backup cannot know how often it has been restored.
 */

export const JUMP_MIN = 300_000;
/** For a clock that is wrong. */
const BLIND_JUMP = 10_000_000_000;
/** Leaves room below 2^53. */
const OFFSET_MAX = 8e15;

/** Whether a restore may have skipped offsets of this range. */
export function mayHaveJump(from: number, end: number): boolean {
  return end >= BLIND_JUMP && end - from >= JUMP_MIN;
}

/** @param used  the highest offset that is known to be used or reserved */
export function offsetAfterRestore(used: number, nowMs: number): number {
  const byTime = Math.floor(nowMs) * 1000;
  return byTime >= Math.max(used + JUMP_MIN, BLIND_JUMP) && byTime < OFFSET_MAX ? byTime : used + BLIND_JUMP;
}
