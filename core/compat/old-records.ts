/** Reads small records as earlier releases have stored them. */

import type { DeadLetter, Delivery } from '../events/contracts.ts';
import type { SegmentFacts } from '../events/log/partition/segment-checkpoint.ts';
import { propertiesOf } from '../kit/properties.ts';

/** The record of a crash had the event's id itself, and not its hash. */
export function oldCrashIdOf({ event }: Delivery): string {
  return `~${event.id}`.slice(0, 200);
}

/** A cancel's mark lacks this flag up to format 9, which moved topics whose cancelled events were unread. */
export function markText(mark: object): string {
  return JSON.stringify({ ...mark, ignoresTimes: true });
}

/** Without the flag, only the records' times identify those events. */
export function parseMark(text: string) {
  const { ignoresTimes, ...mark } = JSON.parse(text);
  return ignoresTimes ? mark : { ...mark, beforeMs: mark.atMs };
}

/** False for what a generator yielded, and for an emitted event that its topic did not accept. */
export function hasFailedHere({ partition, cause }: DeadLetter): boolean {
  // Earlier releases gave the dead letter of a timer no partition, so its hook has to tell.
  return partition !== null || /^(handler|operator)/.test(cause.hook);
}

/** A group's znode had a range of offsets that it had skipped with its end before its start. */
export function unlessSkipped(first: number, next: number): [number, number][] {
  return next > first ? [[first, next]] : [];
}

/** A partition's checkpoint had no checksums of index files, and still listed the segments that retention had removed. */
export function mayHaveExpired({ abortedChecksum, baseOffset }: SegmentFacts, firstOnDisk: number): boolean {
  return abortedChecksum === undefined && baseOffset <= firstOnDisk;
}

/** A store of keys saves this from data format 8 on, which indexes a backlog differently. */
export const STORE_FORMAT = { hasPacks: true };
export const OLD_BACKLOG = 'it has a backlog of data format 7';

export function hasOldBacklog(saved: unknown, counts: { backlog?: { events: number } | undefined }[]) {
  return !propertiesOf(saved).hasPacks && counts.some(({ backlog }) => backlog?.events);
}

/** The store of an earlier release has not counted its delayed keys, so more may leave than the count has. */
export function addDelayedKeys(count: number | undefined, more: number): number {
  return Math.max(0, (count ?? 0) + more);
}
