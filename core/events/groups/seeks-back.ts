/**
 * Which delayed events outlive seeks back: those that no seek since they were stored delivers again (E82).
 *
 * The last offset alone cannot tell. An event that an earlier seek has cleared may still be in the store, beside its new copy.
 */

import type { Delivery } from '../contracts.ts';

const STEPS_MAX = 64;

export interface SeeksBack {
  /** Events from another topic, or from before a move, have other offsets. */
  readonly topicId: string;
  /** Both ascend. Events that were stored before `seek` stay only below `offset`. */
  readonly steps: readonly (readonly [seek: number, offset: number])[];
}

export function afterSeekBack(
  before: { readonly seek?: number | undefined; readonly seeksBack?: SeeksBack | undefined },
  { topicId, seek, offset }: { readonly topicId: string; readonly seek: number; readonly offset: number },
): SeeksBack {
  // Any other kind of seek has cleared them all.
  const earlier = before.seeksBack?.steps ?? [[before.seek ?? 0, 0] as const];
  const steps = [...earlier.filter(([, below]) => below < offset), [seek, offset] as const];
  const [first, second, ...rest] = steps;
  // Joining two steps clears more events, but repeats none.
  return { topicId, steps: first && second && steps.length > STEPS_MAX ? [[second[0], first[1]], ...rest] : steps };
}

/** @param storedAt  the partition's last seek when the event was stored */
export function outlivesSeeks(
  { topicId, steps }: SeeksBack,
  storedAt: number,
  event: Pick<Delivery, 'topicId' | 'offset'>,
): boolean {
  const [, below = 0] = steps.find(([seek]) => seek > storedAt) ?? [];
  return event.topicId === topicId && event.offset >= 0 && event.offset < below;
}
