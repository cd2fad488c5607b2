/**
 * Follows a topic of the event log from a position, without a group. Each piece says where it ends, so a reader can
 * resume there. Anything missing between two pieces is reported as a gap. Events are in order within each partition.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import { keyOf } from '../../../../core/events/envelope/envelope.ts';
import type { FollowedPiece, FollowPosition } from '../../../../core/hooks/followed-topic.ts';
import type { Partition } from '../partition.ts';
import type { TopicLog } from '../topic-log.ts';
import { readPiece } from './topic-reader.ts';

/** Bytes of one round of reads, for all partitions together. */
const READ_BYTES = 1 << 20;
const READ_BYTES_MIN = 16 << 10;

export interface FollowOptions {
  /** The topic as it is now: it may have been deleted and created again. */
  readonly open: () => Promise<TopicLog>;
  readonly from: FollowPosition;
  /** Ends the reading once everything visible has been read. */
  readonly signal: AbortSignal;
}

export async function* followTopic({ open, from, signal }: FollowOptions): AsyncGenerator<FollowedPiece> {
  let topic: TopicLog | null = null;
  let place = from;
  let ends: readonly number[] | null = null;
  const stopped = new Set<Partition>();
  for (;;) {
    if (topic === null || topic.partitions.some(({ isClosed }) => isClosed)) {
      const opened = await open();
      if (opened === topic) throw new Error(`topic ${opened.name} was closed`);
      topic = opened;
      const fitted = await fit(place, topic);
      place = fitted.place;
      // The first piece names the stopped partitions, because its subscriber may then move to another reader.
      yield { ...fitted, gaps: [...fitted.gaps, ...newStopsOf(topic, stopped)] };
    }
    // The topic has grown: new partitions are read from their start.
    if (place.offsets.length < topic.partitions.length)
      place = { ...place, offsets: topic.partitions.map(({ index }) => place.offsets[index] ?? 0) };
    const gaps = newStopsOf(topic, stopped);
    if (gaps.length > 0) yield { deliveries: [], gaps, place };
    if (signal.aborted) ends ??= await Promise.all(topic.partitions.map(endOf));
    const isBehind = ({ index, highWater, stoppedFor }: Partition): boolean =>
      stoppedFor === null && (place.offsets[index] ?? 0) < (ends?.[index] ?? highWater);
    const behind = topic.partitions.filter(isBehind);
    if (behind.length > 0) {
      const piece = await readRound(behind, place);
      place = piece.place;
      yield piece;
    } else if (ends !== null) return;
    else await untilChange(topic.partitions, signal);
  }
}

/** Adds the stopped partitions to `known`. @returns a gap for each that is new */
function newStopsOf(topic: TopicLog, known: Set<Partition>): readonly string[] {
  const stops = topic.partitions.filter((one) => one.stoppedFor !== null && !known.has(one));
  for (const one of stops) known.add(one);
  return stops.map(({ index, stoppedFor }) => `partition ${index} is stopped: ${stoppedFor}`);
}

async function endOf(partition: Partition): Promise<number> {
  return (partition.stoppedFor === null ? await partition.visibleEnd() : null) ?? partition.highWater;
}

/** Adjusts a position to this topic, which may have grown, been truncated, or been recreated. */
async function fit({ topicId, offsets }: FollowPosition, topic: TopicLog): Promise<FollowedPiece> {
  const ends = await Promise.all(topic.partitions.map(endOf));
  const isSame = topicId === topic.id;
  const gaps = isSame ? [] : ['the topic was created again'];
  const fitted = ends.map((end, index) => {
    const offset = isSame ? (offsets[index] ?? 0) : 0;
    const undone = topic.partition(index).jumps.undoneFrom(offset);
    if (undone !== null) {
      gaps.push(`a restore has undone the events of partition ${index} from offset ${undone} on`);
      return undone;
    }
    if (offset <= end || topic.partition(index).stoppedFor !== null) return offset;
    gaps.push(`partition ${index} now ends at offset ${end}, before offset ${offset}`);
    return end;
  });
  return { deliveries: [], gaps, place: { topicId: topic.id, offsets: fitted } };
}

async function readRound(partitions: readonly Partition[], place: FollowPosition): Promise<FollowedPiece> {
  const bytesMax = Math.max(READ_BYTES_MIN, Math.floor(READ_BYTES / partitions.length));
  const offsets = [...place.offsets];
  const gaps: string[] = [];
  const reads = partitions.map(async (one) => {
    const { topic, index: partition } = one;
    const from = offsets[partition] ?? 0;
    const { events, next, problems } = await readPiece(one, { from, bytesMax }, (logged): Delivery => {
      const event = logged.event();
      return { topic, partition, offset: logged.offset, key: keyOf(event), event, timeMs: logged.timeMs };
    });
    const kept = Math.min(one.start, events[0]?.offset ?? next);
    if (kept > from) gaps.push(`retention removed offsets ${from} to ${kept - 1} of partition ${partition}`);
    gaps.push(...problems);
    offsets[partition] = next;
    return events;
  });
  return { deliveries: (await Promise.all(reads)).flat(), gaps, place: { ...place, offsets } };
}

function untilChange(partitions: readonly Partition[], signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const wake = (): void => {
      for (const stop of stops) stop();
      signal.removeEventListener('abort', wake);
      resolve();
    };
    const stops = partitions.map((partition) => partition.watch(wake));
    signal.addEventListener('abort', wake);
  });
}
