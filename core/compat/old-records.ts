/** Reads small records and errors as earlier releases have stored or sent them. */

import type { DeadLetter, Delivery } from '../events/contracts.ts';
import type { SegmentFacts } from '../events/log/partition/segment-checkpoint.ts';

/** The record of a crash had the event's id itself, and not its hash. */
export function oldCrashIdOf({ event }: Delivery): string {
  return `~${event.id}`.slice(0, 200);
}

export interface MarkFormat {
  /** Absent up to format 9, which moved topics whose cancelled events were unread. Only the records' times identify those. */
  readonly ignoresTimes?: true;
}

export function coversByTime(mark: MarkFormat & { readonly atMs: number }, { offset, timeMs = Infinity }: Delivery) {
  return !mark.ignoresTimes && offset >= 0 && timeMs < mark.atMs;
}

/** False for what a generator yielded, and for an emitted event that its topic did not accept. */
export function hasFailedHere({ partition, cause }: DeadLetter): boolean {
  // Earlier releases gave the dead letter of a timer no partition, so its hook has to tell.
  return partition !== null || /^(handler|operator)/.test(cause.hook);
}

const WITHOUT_CODE = /^there is no pipeline (\S+) |^pipeline (\S+) does not handle topic /;

/** Releases up to data format 9 send no code with the error for an unknown pipeline, and recognize ours by its first words too. */
export function pipelineInMessage(error: unknown): string | undefined {
  const found = error instanceof RangeError ? WITHOUT_CODE.exec(error.message) : null;
  return found?.[1] ?? found?.[2];
}

/** A group's znode had a range of offsets that it had skipped with its end before its start. */
export function unlessSkipped(first: number, next: number): [number, number][] {
  return next > first ? [[first, next]] : [];
}

/** A partition's checkpoint had no checksums of index files, and still listed the segments that retention had removed. */
export function mayHaveExpired({ abortedChecksum, baseOffset }: SegmentFacts, firstOnDisk: number): boolean {
  return abortedChecksum === undefined && baseOffset <= firstOnDisk;
}

/** What a store of keys saves to notice that an earlier release has written it. */
export interface StoreFormat {
  /** Absent before data format 8, which indexes a backlog differently. */
  readonly hasPacks?: true;
  /** The position for which the phase index is right. An older release keeps this field, while it moves on without that index. */
  readonly phasesAt?: string | undefined;
}

export const OLD_BACKLOG = 'it has a backlog of data format 7';

export function hasOldBacklog(saved: StoreFormat | null, counts: { backlog?: { events: number } | undefined }[]) {
  return !saved?.hasPacks && counts.some(({ backlog }) => backlog?.events);
}
