/**
 * Counts the events of a partition. Offsets will not do: transaction markers, aborted events and compacted events have offsets too.
 *
 * Counting means reading, so each range is read once and remembered, and a call reads no more than its budget allows. It estimates the
 * rest, and later calls continue where it stopped.
 */

import type { OffsetJumps } from '../../../core/events/records/offset-jumps.ts';
import { monotonicMs } from '../../kit/clock.ts';
import { readEvents } from './batches.ts';
import type { Partition } from './partition.ts';

const READ_BYTES = 256 << 10;
/** Compaction removes events from ranges that were counted. */
const COMPACTED_VALID_MS = 30_000;

export interface EventCount {
  readonly events: number;
  /** False: the count includes an estimate. */
  readonly isExact: boolean;
}

/** Bytes that may still be read. Several counts can share one. */
export interface ReadBudget {
  bytes: number;
}

/** The offsets first … next - 1. */
interface CountedRange {
  readonly first: number;
  readonly next: number;
  readonly events: number;
  readonly bytes: number;
  readonly countedMs: number;
}

/** Ascending, without overlaps. */
const counted = new WeakMap<Partition, readonly CountedRange[]>();

/** The visible events from an offset on. A partition without an owner is estimated. */
export async function countEvents(partition: Partition, offset: number, budget: ReadBudget): Promise<EventCount> {
  const { start, highWater: end, isCompacted } = partition;
  const from = Math.max(offset, start);
  const nowMs = monotonicMs();
  const known = (counted.get(partition) ?? []).filter(
    ({ first, countedMs }) => first >= start && (!isCompacted || nowMs - countedMs < COMPACTED_VALID_MS),
  );
  const ranges: CountedRange[] = [];
  let at = from;
  const readUpTo = async (until: number): Promise<void> => {
    while (at < until && budget.bytes > 0 && partition.servedBy !== null) {
      const range = await readRange(partition, { first: at, until }, budget);
      if (range === null) return;
      append(ranges, range);
      at = range.next;
    }
  };
  for (const range of known.filter(({ first, next }) => first >= from && next <= end)) {
    await readUpTo(range.first);
    append(ranges, range);
    at = range.next;
  }
  await readUpTo(end);
  // Small ranges are quickly read again, and a group that keeps up would leave one behind with each call.
  const earlier = known.filter(({ next, bytes }) => next <= from && bytes >= READ_BYTES / 4);
  if (ranges.length > 0) counted.set(partition, [...earlier, ...ranges]);
  return estimate(ranges, partition.jumps.count(from, end), partition.jumps);
}

/** All visible events of a topic. */
export async function countTopic(partitions: readonly Partition[], budget: ReadBudget): Promise<EventCount> {
  let [events, isExact] = [0, true];
  for (const partition of partitions) {
    const count = await countEvents(partition, 0, budget);
    events += count.events;
    isExact &&= count.isExact;
  }
  return { events, isExact };
}

/** The offsets without an event, from an offset on. */
export async function countGaps(partition: Partition, offset: number, budget: ReadBudget): Promise<number> {
  const offsets = partition.jumps.count(Math.max(offset, partition.start), partition.highWater);
  return offsets - (await countEvents(partition, offset, budget)).events;
}

/** One fetch. Null if the partition is closed. */
async function readRange(
  partition: Partition,
  { first, until }: { readonly first: number; readonly until: number },
  budget: ReadBudget,
): Promise<CountedRange | null> {
  const reply = await partition.read(first, READ_BYTES);
  if (reply === null || reply.next <= first) return null;
  const { topic, index } = partition;
  const logged = readEvents(reply, { topic, partition: index, from: first, onProblem: () => undefined });
  let [events, bytes] = [0, 0];
  for (let next = logged.next(); next.done !== true && next.value.offset < until; next = logged.next()) {
    events += 1;
    bytes += next.value.bytes;
  }
  budget.bytes -= Math.max(bytes, reply.bytes.length);
  return { first, next: Math.min(reply.next, until), events, bytes, countedMs: monotonicMs() };
}

/** Joins small neighbors, so that a slow topic does not collect a range for each call. */
function append(ranges: CountedRange[], range: CountedRange): void {
  const last = ranges.at(-1);
  if (last === undefined || last.next !== range.first || last.bytes + range.bytes > READ_BYTES) ranges.push(range);
  else {
    const sums = { events: last.events + range.events, bytes: last.bytes + range.bytes };
    ranges[ranges.length - 1] = { ...last, ...sums, next: range.next };
  }
}

/** Assumes that the offsets that were not read have as many events as the others, and at least one. */
function estimate(ranges: readonly CountedRange[], offsets: number, jumps: OffsetJumps): EventCount {
  const events = ranges.reduce((sum, range) => sum + range.events, 0);
  const read = ranges.reduce((sum, { first, next }) => sum + jumps.count(first, next), 0);
  if (read === offsets) return { events, isExact: true };
  return { events: read === 0 ? offsets : Math.max(1, Math.round((events * offsets) / read)), isExact: false };
}
