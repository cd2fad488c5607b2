/**
 * Where a topic's partitions ended each time that it grew. A growth moves keys, so a reprocess reads up to those offsets in all
 * partitions before it continues in any.
 */

import { type InputPosition, mergePositionIn } from './merge-position.ts';

export function growthsPath(topic: string): string {
  return `/threadkeeper/growths/${topic}`;
}

/** Oldest first. A topic that was deleted or moved has left some with another id. */
export function growthsIn(json: unknown, topicId: string): readonly InputPosition[] {
  return mergePositionIn({ merged: json, seen: [] }).merged.filter((one) => one.topicId === topicId);
}

/** A growth that has failed may have left its offsets too. */
export function withGrowth(json: unknown, growth: InputPosition): readonly InputPosition[] {
  const earlier = growthsIn(json, growth.topicId).filter(({ offsets }) => offsets.length < growth.offsets.length);
  return [...earlier, growth];
}
