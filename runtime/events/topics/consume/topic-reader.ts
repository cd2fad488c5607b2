/** Reads a topic's partitions without a group, a piece at a time. Its guarantees are in core/hooks/topic-access.ts. */

import type { StoredBatches, TopicBounds, TopicExtent } from '../../../../core/hooks/merge-access.ts';
import type { TopicReader } from '../../../../core/hooks/topic-access.ts';
import { lossAdvice } from '../../shared/loss-advice.ts';
import { decodedBytes, type LoggedEvent, PIECE_BYTES_MAX, readEvents } from '../batches.ts';
import { countEvents } from '../event-count.ts';
import { offsetAtPlace } from '../groups/place.ts';
import type { Partition } from '../partition.ts';
import type { TopicLog } from '../topic-log.ts';

export function topicReader(topic: TopicLog): TopicReader {
  return {
    partitions: topic.partitions.length,
    offsetAt: async (partition, place) => await offsetAtPlace(topic.partition(partition), place),
    read: async (partition, from, bytesMax) =>
      await readPiece(topic.partition(partition), { from, bytesMax }, (logged) => {
        return { offset: logged.offset, timeMs: logged.timeMs, event: logged.event() };
      }),
  };
}

const COUNTED_BYTES = 1 << 20;

export function topicBounds(topic: TopicLog): TopicBounds {
  const endOf = async (partition: Partition): Promise<number> => {
    const end = await partition.writtenEnd();
    if (end === null) throw new Error(`topic ${topic.name} was closed while it was read`);
    return end;
  };
  const knownExtent = (): TopicExtent | null => {
    const ends: number[] = [];
    for (const { knownEnd } of topic.partitions) {
      if (knownEnd === null) return null;
      ends.push(knownEnd);
    }
    return { topicId: topic.id, ends };
  };
  return {
    knownExtent,
    extent: async () => knownExtent() ?? { topicId: topic.id, ends: await Promise.all(topic.partitions.map(endOf)) },
    startOf: (partition) => topic.partition(partition).latestStart(),
    countFrom: async (partition, offset) =>
      (await countEvents(topic.partition(partition), offset, { bytes: COUNTED_BYTES })).events,
    batchesAt: (partition, from, bytesMax) => batchesAt(topic.partition(partition), from, bytesMax),
    watch(listener, signal) {
      for (const partition of topic.partitions)
        signal.addEventListener('abort', partition.watchToRead(listener), { once: true });
    },
  };
}

async function batchesAt(partition: Partition, from: number, bytesMax: number): Promise<StoredBatches> {
  if (from >= ((await partition.visibleEnd()) ?? Infinity)) return { bytes: Buffer.alloc(0), aborted: [], next: from };
  const reply = await partition.read(from, bytesMax);
  if (reply === null) throw new Error(`topic ${partition.topic} was closed while it was read`);
  if (reply.problem === null || reply.isAccepted === true) return reply;
  throw new Error(`${nameOf(partition)} cannot be read: ${reply.problem}: ${lossAdvice(partition.topic)}`);
}

/** Like `TopicReader.read`, but converts each record with `decode`. `isAccepted`: the only problem is an accepted loss. */
export async function readPiece<Decoded>(
  partition: Partition,
  { from, bytesMax }: { readonly from: number; readonly bytesMax: number },
  decode: (logged: LoggedEvent) => Decoded,
): Promise<{
  readonly events: readonly Decoded[];
  readonly next: number;
  readonly problems: readonly string[];
  readonly isAccepted?: boolean;
}> {
  const end = (await partition.visibleEnd()) ?? 0;
  if (from >= end) return { events: [], next: from, problems: [] };
  const reply = await partition.read(from, bytesMax);
  if (reply === null) throw new Error(`topic ${partition.topic} was closed while it was read`);
  // Otherwise the caller would ask for the same offset forever.
  if (reply.next <= from) throw new Error(`${nameOf(partition)}: nothing follows offset ${from} of ${end}`);
  const problems = reply.problem === null ? [] : [`${nameOf(partition)}: ${reply.problem}`];
  if (reply.isAccepted === true) return { events: [], next: Math.min(reply.next, end), problems, isAccepted: true };
  const onProblem = (text: string): void => void problems.push(`${nameOf(partition)}: ${text}`);
  const logged = readEvents(reply, { topic: partition.topic, partition: partition.index, from, onProblem });
  const events: Decoded[] = [];
  let room = Math.max(bytesMax, PIECE_BYTES_MAX);
  for (let next = logged.next(); next.done !== true; next = logged.next()) {
    const { offset } = next.value;
    if (offset >= end) break;
    // `bytesMax` counts stored bytes, which may be compressed.
    if (room <= 0) return { events, next: offset, problems };
    room -= decodedBytes(next.value);
    try {
      events.push(decode(next.value));
    } catch (error) {
      onProblem(`offset ${offset}: ${String(error)}`);
    }
  }
  return { events, next: Math.min(reply.next, end), problems };
}

function nameOf({ topic, index }: Partition): string {
  return `${topic}/${index}`;
}
