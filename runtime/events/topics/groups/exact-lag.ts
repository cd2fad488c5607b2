/**
 * How many events a group has not read. Offsets alone count ends of transactions and aborted events too, so the last events are read and
 * counted. Above `COUNTED_MAX` offsets the difference does not matter.
 */

import { readEvents } from '../batches.ts';
import type { Partition } from '../partition.ts';

const COUNTED_MAX = 1000;
const READ_BYTES = 256 << 10;

export interface PartitionLag {
  readonly partition: number;
  /** The first that is not read. */
  readonly offset: number;
  readonly lag: number;
}

export async function exactLag(partition: Partition, known: PartitionLag): Promise<PartitionLag> {
  const { offset, lag } = known;
  const { highWater: end, start } = partition;
  const from = Math.max(offset, start);
  if (lag === 0 || end - from > COUNTED_MAX) return known;
  const gaps = end - from - (await countEvents(partition, from, end));
  return { ...known, lag: Math.max(0, lag - gaps) };
}

async function countEvents(partition: Partition, start: number, end: number): Promise<number> {
  const { topic, index } = partition;
  let count = 0;
  for (let from = start; from < end; ) {
    const reply = await partition.read(from, READ_BYTES);
    if (reply === null || reply.next <= from) break;
    const events = readEvents(reply, { topic, partition: index, from, onProblem: () => undefined });
    for (let next = events.next(); next.done !== true && next.value.offset < end; next = events.next()) count += 1;
    from = reply.next;
  }
  return count;
}
