/** A place in a topic, and the offset that it means in one partition. */

import type { TopicPlace } from '../../../../core/hooks/topic-access.ts';
import type { Partition } from '../partition.ts';

export type StartPosition = TopicPlace;

/** A place, or an offset for each partition. A partition beyond the list is new, so it counts from 0. */
export type TopicPosition = StartPosition | readonly number[];

export function isOffsets(position: unknown): position is readonly number[] {
  return Array.isArray(position);
}

/** Never above what readers see. Of a time: the first offset whose event is of that time or later. Waits for an owner. */
export async function offsetAtPlace(partition: Partition, position: TopicPosition): Promise<number> {
  const place = isOffsets(position) ? { offset: position[partition.index] ?? 0 } : position;
  const end = await partition.visibleEnd();
  if (end === null) throw new Error(`topic ${partition.topic} was closed`);
  if (place === 'end' || end === 0) return end;
  if (place === 'start') return partition.start;
  if ('offset' in place) return Math.min(place.offset, end);
  return (await partition.offsetAt(place.timeMs)) ?? end;
}
