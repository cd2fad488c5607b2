/**
 * Finds the partitions that keep a result back only because they get no events, and have no `idleMs`.
 *
 * A quiet night is ordinary, and so is a sparse partition in a long window. So at least half of the other partitions have to be well past
 * the result: by the length of a window, but by at least five minutes and at most a day.
 */

import type { Outlook } from '../operators/timed-operator.ts';
import type { Remark } from './remarks.ts';

const SILENT_MS = 60_000;
const PASSED_MS = { min: 300_000, max: 86_400_000 };
const PARTITIONS_SHOWN = 10;

/** One clock in all partitions that have had events. */
export interface ClockFacts {
  /** Of the partitions of this process that have no backlog. */
  readonly outlooks: ReadonlyMap<number, Outlook>;
  /** Also of other processes. */
  readonly watermarks: ReadonlyMap<number, number>;
  readonly nowMs: number;
}

/** Whether only a new event of its own can release a result, and none has come for a while. */
export function waitsForEvents(outlook: Outlook, nowMs: number): boolean {
  const closesMs = closesMsOf(outlook);
  return (
    outlook.idleMs === null && closesMs < Infinity && closesMs > outlook.freeMs && nowMs - outlook.atMs >= SILENT_MS
  );
}

/** Null if there is no such partition. */
export function quietPartitions(
  { outlooks, watermarks, nowMs }: ClockFacts,
  timeText: (ms: number) => string,
): Remark | null {
  const descending = [...watermarks.values()].sort((a, b) => b - a);
  // The partition in question is behind this one, so the other half is rounded up.
  const othersMs = descending[Math.floor(descending.length / 2) - 1] ?? -Infinity;
  const quiet = [...outlooks].filter(([, outlook]) => {
    const passedMs = Math.min(PASSED_MS.max, Math.max(PASSED_MS.min, outlook.spanMs));
    return waitsForEvents(outlook, nowMs) && othersMs >= closesMsOf(outlook) + passedMs;
  });
  if (quiet.length === 0) return null;
  const dueAt = timeText(Math.min(...quiet.map(([, outlook]) => closesMsOf(outlook))));
  const subject = subjectOf(quiet.map(([partition]) => partition).sort((a, b) => a - b));
  const detail = `${subject} no events, so windows or joins that are due at ${dueAt} stay open. Other partitions have reached ${timeText(othersMs)}`;
  return { code: 'quiet-partition', detail };
}

/** Infinity if it has nothing to emit. An expiry alone keeps no result back. */
function closesMsOf({ dueMs, pending }: Outlook): number {
  return Math.max(dueMs, pending.timeMs);
}

function subjectOf(partitions: readonly number[]): string {
  if (partitions.length === 1) return `partition ${partitions[0]} gets`;
  const more = partitions.length - PARTITIONS_SHOWN;
  return `partitions ${partitions.slice(0, PARTITIONS_SHOWN).join(', ')}${more > 0 ? ` and ${more} more` : ''} get`;
}
