/** Reads the past of a topic at an external broker, without a group. */

import type { Delivery } from '../../../../core/events/contracts.ts';
import type { FollowPosition } from '../../../../core/hooks/followed-topic.ts';
import type { ExternalTopic } from '../../../../core/hooks/steps.ts';

const SILENCE_MS = 20_000;
/** Offsets that a search by id covers, in all partitions together. */
const SEARCHED_MAX = 20_000;
const NO_RESPONSE = 'Kafka does not respond';

export async function endOf(topic: ExternalTopic): Promise<FollowPosition> {
  const end = await topic.end();
  if (end === null) throw new Error(NO_RESPONSE);
  return end;
}

/** @param from  by partition @throws Error if the broker falls silent, or the topic closes */
export async function* readBetween(
  topic: ExternalTopic,
  from: readonly number[],
  end: FollowPosition,
): AsyncGenerator<readonly Delivery[]> {
  const isAtEnd = (offsets: readonly number[]): boolean => end.offsets.every((last, at) => (offsets[at] ?? 0) >= last);
  if (isAtEnd(from)) return;
  const silence = new AbortController();
  const timer = setTimeout(() => silence.abort(), SILENCE_MS);
  try {
    for await (const { deliveries, place } of topic.follow({ ...end, offsets: from }, silence.signal)) {
      const wanted = deliveries.filter(({ partition, offset }) => offset < (end.offsets[partition] ?? 0));
      if (wanted.length > 0) timer.refresh();
      yield wanted;
      if (isAtEnd(place.offsets)) return;
    }
    throw new Error(NO_RESPONSE);
  } finally {
    clearTimeout(timer);
  }
}

interface WantedEvent {
  readonly id: string;
  readonly partition: number | null;
  readonly offset: number | null;
}

/** Looks at its offset, and then among the newest events, because a move changes offsets. */
export async function findEvent(
  topic: ExternalTopic,
  { id, partition, offset }: WantedEvent,
): Promise<Delivery | null> {
  const end = await endOf(topic);
  const search = async (from: readonly number[], offsets: readonly number[]): Promise<Delivery | null> => {
    for await (const deliveries of readBetween(topic, from, { ...end, offsets })) {
      const found = deliveries.find(({ event }) => event.id === id);
      if (found !== undefined) return found;
    }
    return null;
  };
  const at = (place: number) => end.offsets.map((last, index) => (index === partition ? Math.min(place, last) : last));
  const newest = end.offsets.map((last) => Math.max(0, last - Math.ceil(SEARCHED_MAX / end.offsets.length)));
  return (offset === null ? null : await search(at(offset), at(offset + 1))) ?? (await search(newest, end.offsets));
}
