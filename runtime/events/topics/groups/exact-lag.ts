/**
 * How many events a group has not read. Offsets alone count transaction markers and aborted events too, so the events are counted.
 * Above `COUNTED_MAX` offsets, a call reads a bounded amount, and estimates the rest.
 */

import { countGaps, type ReadBudget } from '../event-count.ts';
import type { Partition } from '../partition.ts';

const COUNTED_MAX = 1000;
/** For all partitions of a topic. */
const READ_BYTES = 4 << 20;

export interface PartitionLag {
  readonly partition: number;
  /** The first that is not read. */
  readonly offset: number;
  readonly lag: number;
}

export async function exactLags(
  partitions: readonly Partition[],
  lags: readonly PartitionLag[],
): Promise<readonly PartitionLag[]> {
  const budget = { bytes: READ_BYTES };
  return await Promise.all(lags.map((known) => exactLag(partitions[known.partition], known, budget)));
}

async function exactLag(
  partition: Partition | undefined,
  known: PartitionLag,
  shared: ReadBudget,
): Promise<PartitionLag> {
  const { offset, lag } = known;
  if (partition === undefined || lag === 0) return known;
  const isShort = partition.jumps.count(Math.max(offset, partition.start), partition.highWater) <= COUNTED_MAX;
  const gaps = await countGaps(partition, offset, isShort ? { bytes: Infinity } : shared);
  // Only a complete count may say that nothing is left: a topic grows on that condition.
  return { ...known, lag: Math.max(isShort ? 0 : 1, lag - gaps) };
}
