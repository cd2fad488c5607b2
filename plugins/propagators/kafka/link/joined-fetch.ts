/** Joins the fetches of several readers into one Fetch request, and finds each reader's part of the response. */

import type { fetchV17 } from '@platformatic/kafka';
import type { FetchedPartition, FetchResponse } from '../fetch-response.ts';

export const READ_COMMITTED = 1;
/** For all readers together, unless one alone asks for more. */
const RESPONSE_BYTES_MAX = 16 << 20;

/** What one reader wants from one broker. */
export interface TopicFetch {
  readonly topicId: string;
  /** By partition. The first ones are served first. */
  readonly offsets: ReadonlyMap<number, number>;
  /** How long the broker may wait for the first record. */
  readonly maxWaitMs: number;
  readonly bytesMax: number;
  readonly partitionBytesMax: number;
}

/** A request has one offset for each partition. */
export function canJoin(one: TopicFetch, other: TopicFetch): boolean {
  if (one.topicId !== other.topicId) return true;
  return [...one.offsets].every(([partition, offset]) => (other.offsets.get(partition) ?? offset) === offset);
}

export function requestFor(fetches: readonly TopicFetch[], maxWaitMs: number): fetchV17.FetchRequest {
  const wanted = new Map<string, Map<number, fetchV17.FetchRequestPartition>>();
  for (const { topicId, offsets, partitionBytesMax } of fetches) {
    const partitions = wanted.getOrInsertComputed(topicId, () => new Map<number, fetchV17.FetchRequestPartition>());
    for (const [partition, offset] of offsets) {
      const place = { partition, fetchOffset: BigInt(offset), currentLeaderEpoch: -1, lastFetchedEpoch: -1 };
      if (!partitions.has(partition)) partitions.set(partition, { ...place, partitionMaxBytes: partitionBytesMax });
    }
  }
  const topics = Array.from(wanted, ([topicId, partitions]) => ({ topicId, partitions: [...partitions.values()] }));
  const limits = fetches.map(({ bytesMax }) => bytesMax);
  const sum = limits.reduce((all, one) => all + one, 0);
  const bytesMax = Math.max(...limits, Math.min(sum, RESPONSE_BYTES_MAX));
  return [maxWaitMs, 1, bytesMax, READ_COMMITTED, 0, -1, topics, [], ''];
}

export function partOf({ responses }: FetchResponse, { topicId, offsets }: TopicFetch): readonly FetchedPartition[] {
  return responses
    .filter((topic) => topic.topicId === topicId)
    .flatMap(({ partitions }) => partitions.filter(({ partitionIndex }) => offsets.has(partitionIndex)));
}
