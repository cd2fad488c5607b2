/** Reads a topic's partitions without a group, a piece at a time. Its guarantees are in core/hooks/topic-access.ts. */

import type { RecordedEvent, RecordedEvents, TopicReader } from '../../../../core/hooks/topic-access.ts';
import { type ReadBatches, readEvents } from '../batches.ts';
import { offsetAtPlace } from '../groups/place.ts';
import type { Partition } from '../partition.ts';
import type { TopicLog } from '../topic-log.ts';

export function topicReader(topic: TopicLog): TopicReader {
  return {
    partitions: topic.partitions.length,
    offsetAt: async (partition, place) => await offsetAtPlace(topic.partition(partition), place),
    read: async (partition, from, bytesMax) => await readPiece(topic.partition(partition), from, bytesMax),
  };
}

async function readPiece(partition: Partition, from: number, bytesMax: number): Promise<RecordedEvents> {
  const end = (await partition.visibleEnd()) ?? 0;
  if (from >= end) return { events: [], next: from, problems: [] };
  const reply = await partition.read(from, bytesMax);
  if (reply === null) throw new Error(`topic ${partition.topic} was closed while it was read`);
  // Otherwise the caller would ask for the same offset forever.
  if (reply.next <= from) throw new Error(`${nameOf(partition)}: nothing follows offset ${from} of ${end}`);
  const problems = reply.problem === null ? [] : [`${nameOf(partition)}: ${reply.problem}`];
  const events = decode(partition, reply, { from, end, problems });
  return { events, next: Math.min(reply.next, end), problems };
}

function decode(
  partition: Partition,
  batches: ReadBatches,
  { from, end, problems }: { readonly from: number; readonly end: number; readonly problems: string[] },
): readonly RecordedEvent[] {
  const onProblem = (text: string): void => void problems.push(`${nameOf(partition)}: ${text}`);
  const logged = readEvents(batches, { topic: partition.topic, partition: partition.index, from, onProblem });
  const events: RecordedEvent[] = [];
  for (let next = logged.next(); next.done !== true; next = logged.next()) {
    const { offset, timeMs } = next.value;
    if (offset >= end) break;
    try {
      events.push({ offset, timeMs, event: next.value.event() });
    } catch (error) {
      onProblem(`offset ${offset}: ${String(error)}`);
    }
  }
  return events;
}

function nameOf({ topic, index }: Partition): string {
  return `${topic}/${index}`;
}
