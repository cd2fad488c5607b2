/** A place in a topic, and the offset that it means in one partition. */

import type { TopicPlace } from '../../../../core/hooks/topic-access.ts';
import type { Partition } from '../partition.ts';

export type StartPosition = TopicPlace;

/** Never above what readers see. Of a time: the first offset whose event is of that time or later. Waits for an owner. */
export async function offsetAtPlace(partition: Partition, place: StartPosition): Promise<number> {
  const end = await partition.visibleEnd();
  if (end === null) throw new Error(`topic ${partition.topic} was closed`);
  if (place === 'end' || end === 0) return end;
  if (place === 'start') return partition.start;
  if ('offset' in place) return Math.min(place.offset, end);
  return (await partition.offsetAt(place.timeMs)) ?? end;
}
