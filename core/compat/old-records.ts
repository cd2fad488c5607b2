/** Reads the small records of a pipeline as earlier releases stored them. */

import type { DeadLetter, Delivery } from '../events/contracts.ts';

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
