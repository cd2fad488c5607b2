/** What a caller gives to `advanceTime`, and what the command shows before it asks. */

import { epochMsOf, TIME_CLASSES } from '../../kit/given-time.ts';
import { parseTime } from '../../kit/written-time.ts';

/** The end of the year 9999. Operators cannot sort later times. */
export const ADVANCE_MS_MAX = 253_402_300_799_999;
/** A report counts up to this many due entries of an operator in each partition. */
export const DUE_COUNT_MAX = 10_000;

export interface DueCount {
  readonly operator: string;
  /** Its open windows or waiting events that the time ends. Null if the operator does not say, or its state is not loaded yet. */
  readonly count: number | null;
  /** There are more than it has counted. */
  readonly hasMore: boolean;
}

export interface AdvanceReport {
  readonly pipeline: string;
  /** For each operator that acts on time. It leaves out the events that the pipeline has not handled yet. */
  readonly closes: readonly DueCount[];
  readonly warnings: readonly string[];
}

/** @throws TypeError */
export function advanceMsOf(time: unknown, name = 'time'): number {
  const ms = typeof time === 'string' ? parsed(time) : typeof time === 'number' ? time : epochMsOf(time);
  if (Math.abs(ms) <= ADVANCE_MS_MAX) return Math.floor(ms);
  const objects = typeof time === 'object' ? TIME_CLASSES : 'a date';
  throw new TypeError(
    `${name}: expected ${objects}, a time such as 2024-05-01T10:00:00Z or milliseconds since 1970, up to the year 9999, found ${String(time)}`,
  );
}

function parsed(text: string): number {
  try {
    return parseTime(text);
  } catch {
    return Number.NaN;
  }
}

/** Adds up the counts of partitions or processes, whose lists have the same order. */
export function sumOfDue(lists: readonly (readonly DueCount[])[]): readonly DueCount[] {
  return (lists[0] ?? []).map(({ operator }, at) => ({
    operator,
    count: lists.every((list) => list[at]?.count === null)
      ? null
      : lists.reduce((sum, list) => sum + (list[at]?.count ?? 0), 0),
    hasMore: lists.some((list) => list[at]?.hasMore),
  }));
}
