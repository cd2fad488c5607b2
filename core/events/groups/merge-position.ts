/**
 * How far a `merge` has read: its generator's checkpoint.
 *
 * It is no consumer group, because a group decides which partition delivers next, and a merge has to choose that itself.
 */

import { propertiesOf } from '../../kit/properties.ts';

export interface InputPosition {
  readonly topic: string;
  readonly topicId: string;
  /** The next offset of each partition. */
  readonly offsets: readonly number[];
}

/** A handler has emitted to a topic without declaring it. */
export type SeenOutput = readonly [storedName: string, topic: string];

export interface MergePosition {
  readonly merged: readonly InputPosition[];
  /** After a restart, the merge has to wait for these handlers before they have emitted again. */
  readonly seen: readonly SeenOutput[];
}

/** The pipeline may have had another generator, whose checkpoint counts as nothing read. */
export function mergePositionIn(checkpoint: unknown): MergePosition {
  const { merged, seen } = propertiesOf(checkpoint);
  const isValid = Array.isArray(merged) && merged.every(isInput) && Array.isArray(seen) && seen.every(Array.isArray);
  return isValid ? (checkpoint as MergePosition) : { merged: [], seen: [] };
}

function isInput(value: unknown): boolean {
  const { topic, topicId, offsets } = propertiesOf(value);
  return (
    typeof topic === 'string' &&
    typeof topicId === 'string' &&
    Array.isArray(offsets) &&
    offsets.every(Number.isSafeInteger)
  );
}

/** Empty if nothing of this topic is merged. */
export function mergedOffsets({ merged }: MergePosition, topic: string, topicId: string): readonly number[] {
  return merged.find((one) => one.topic === topic && one.topicId === topicId)?.offsets ?? [];
}
