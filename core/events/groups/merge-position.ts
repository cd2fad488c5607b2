/**
 * How far a `merge` has read: its generator's checkpoint.
 *
 * It is no consumer group, because a group decides which partition delivers next, and a merge has to choose that itself.
 */

import { propertiesOf } from '../../kit/properties.ts';
import type { GroupPosition } from './offset-tracker.ts';

export interface InputPosition {
  readonly topic: string;
  readonly topicId: string;
  /** The next offset of each partition. */
  readonly offsets: readonly number[];
  /** What a stream has settled beyond those, such as delayed events. */
  readonly ahead?: readonly (readonly [partition: number, first: number, next: number])[];
}

/** By partition. */
export function placesOf({ offsets, ahead = [] }: InputPosition): readonly GroupPosition[] {
  return offsets.map((offset, partition) => ({
    offset,
    ahead: ahead.flatMap(([of, first, next]) => (of === partition ? [[first, next] as const] : [])),
  }));
}

export function withPlaces(
  { topic, topicId }: Pick<InputPosition, 'topic' | 'topicId'>,
  places: readonly GroupPosition[],
): InputPosition {
  const ahead = places.flatMap((place, partition) => place.ahead.map((range) => [partition, ...range] as const));
  return { topic, topicId, offsets: places.map(({ offset }) => offset), ...(ahead.length > 0 && { ahead }) };
}

/** An output that the configuration does not show: a handler does not declare it, or runs in another pool. */
export type SeenOutput = readonly [storedName: string, topic: string];

export function seenTopicsOf(storedName: string, seen: readonly SeenOutput[]): readonly string[] {
  return seen.flatMap(([pipeline, topic]) => (pipeline === storedName ? topic : []));
}

export function seenOutputsIn(value: unknown): readonly SeenOutput[] {
  return Array.isArray(value) && value.every(Array.isArray) ? (value as unknown as SeenOutput[]) : [];
}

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

/**
 * For retention (E613): by stream, the first offset that it has not settled in each partition of a topic.
 * @param checkpoints  those of the streams that read it, or those of all pipelines
 */
export function unsettledIn(topic: string, checkpoints: readonly unknown[], of: 'readers' | 'all', topicId?: string) {
  return checkpoints.flatMap((checkpoint) => {
    const isOfTopic = (one: InputPosition) => one.topic === topic && one.topicId === (topicId ?? one.topicId);
    const { offsets = [] } = mergePositionIn(checkpoint).merged.find(isOfTopic) ?? {};
    // Only the checkpoint of a stream has a count.
    return of === 'readers' || (offsets.length > 0 && 'count' in propertiesOf(checkpoint)) ? [offsets] : [];
  });
}

/** What `events move` has noted. Each entry lists the same position in the copies of one input. */
export type MovedInputs = readonly (readonly InputPosition[])[];

export function movedInputsPath(storedName: string): string {
  return `/threadkeeper/pipelines/${storedName}/moved-inputs`;
}

export function movedInputsIn(value: unknown): MovedInputs {
  return Array.isArray(value) ? value.filter((equal) => Array.isArray(equal) && equal.every(isInput)) : [];
}

export interface FoundPosition {
  readonly position: InputPosition;
  /** The entry of the checkpoint that it comes from. */
  readonly stored: InputPosition;
  /** Whether that entry has changed since the move. */
  readonly isOutdated: boolean;
}

/** Where a merge continues in the topic with this id. Null if it has read neither that topic nor a copy of it. */
export function positionIn(
  topicId: string,
  merged: readonly InputPosition[],
  moved: MovedInputs,
): FoundPosition | null {
  const own = merged.find((one) => one.topicId === topicId);
  if (own !== undefined) return { position: own, stored: own, isOutdated: false };
  const equal = moved.find((sides) => sides.some((side) => side.topicId === topicId)) ?? [];
  const position = equal.find((side) => side.topicId === topicId);
  for (const stored of merged) {
    const before = equal.find((side) => side.topicId === stored.topicId);
    if (position !== undefined && before !== undefined)
      return { position, stored, isOutdated: before.offsets.join() !== stored.offsets.join() };
  }
  return null;
}
