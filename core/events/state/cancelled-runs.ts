/**
 * The jobs that a stored cancel has ended, and whose records don't say so yet (E470). Lists and counts take them out of their places in
 * the indexes, and show them as `cancelled`.
 */

import type { KeyFilter, LabelIndex } from '../labels/label-index.ts';
import { DELAYED_LABEL, type LabelFilter, PROBLEM_LABEL } from '../labels/labels.ts';
import { firstKeys, type KeyRange } from '../store/ordered-store.ts';

/** Where the indexes still have such a job: in a group of the phase index, or under its label `status`. */
export const PLACES = ['ready', 'delayed', 'unsure', 'held', 'failed'] as const;
export type Place = (typeof PLACES)[number];
export type PlaceCounts = Record<Place, number>;

/** The statuses on which a cancel can act. */
export const CANCELLABLE: readonly string[] = ['running', 'held', 'failed'];
const LOST_LABELS = ['waitsFor', PROBLEM_LABEL, DELAYED_LABEL];

export interface CancelledRuns {
  has(key: string): boolean;
  counts(): PlaceCounts;
}

export function noPlaces(): PlaceCounts {
  return { ready: 0, delayed: 0, unsure: 0, held: 0, failed: 0 };
}

/** Corrects the counts of the label `status`. A status that no key has is left out. */
export function countsByStatus(labelled: ReadonlyMap<string, number>, places: PlaceCounts): Map<string, number> {
  const { held, failed } = places;
  const running = places.ready + places.delayed + places.unsure;
  const changes = { running: -running, held: -held, failed: -failed, cancelled: running + held + failed };
  const counts = new Map(labelled);
  for (const [status, change] of Object.entries(changes)) counts.set(status, (counts.get(status) ?? 0) + change);
  return new Map([...counts].filter(([, count]) => count > 0));
}

/** Selects keys by the labels that they will have. @param where  at least one label */
export function filterWithCancelled(labels: LabelIndex, where: LabelFilter, cancelled: CancelledRuns): KeyFilter {
  const { status = true, ...others } = where;
  const takesCancelled = (status === true || status === 'cancelled') && !LOST_LABELS.some((name) => name in others);
  return {
    candidates: (range) =>
      status === 'cancelled' ? cancelledCandidates(labels, range) : labels.candidates(where, range),
    matches: (key) => (cancelled.has(key) ? takesCancelled && labels.matches(key, others) : labels.matches(key, where)),
  };
}

export function cancelledCandidates(labels: LabelIndex, range: KeyRange): string[] {
  const keys = ['cancelled', ...CANCELLABLE].flatMap((status) => labels.candidates({ status }, range));
  return firstKeys(keys, range);
}
