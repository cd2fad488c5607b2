/**
 * A usual delivery as a list, for events with a rank. The names of the fields would be half of a small event's text, and its pack is
 * written again whenever a neighbour ends. This is a stored format.
 */

import type { Delivery } from '../contracts.ts';

export type ShortDelivery = readonly [
  key: string,
  offset: number,
  partition: number,
  topic: string,
  topicId: string,
  timeMs: number,
  id: string,
  source: string,
  time: string,
  type: string,
  /** The event's other attributes, and its data. */
  rest: Record<string, unknown> | null,
  /** Set if its `filledtime` is its `time`. */
  isFilled?: 1,
];

/** Null if the list cannot hold all of it, or if it does not come from a topic. */
export function shortDeliveryOf(delivery: Delivery): ShortDelivery | null {
  const { key, offset, partition, topic, topicId, timeMs, event } = delivery;
  const { id, source, time, type, partitionkey } = event;
  if (key !== partitionkey || offset < 0 || topicId === undefined || timeMs === undefined || time === undefined)
    return null;
  if ('replyId' in delivery || !hasUsualFields(delivery)) return null;
  const isFilled = event.filledtime === time;
  let rest: Record<string, unknown> | null = null;
  for (const name in event) {
    if (name === 'id' || name === 'source' || name === 'time' || name === 'type' || name === 'partitionkey') continue;
    if (name === 'specversion' || (name === 'filledtime' && isFilled)) continue;
    rest ??= {};
    rest[name] = event[name];
  }
  const short = [key, offset, partition, topic, topicId, timeMs, id, source, time, type, rest] as const;
  return isFilled ? [...short, 1] : short;
}

/** Whether it has only the fields of a plain event or request. Each compact form must hold or refuse all of them. */
export function hasUsualFields(delivery: Delivery): boolean {
  for (const name in delivery) {
    if (name === 'topic' || name === 'partition' || name === 'offset' || name === 'key' || name === 'event') continue;
    if (name !== 'timeMs' && name !== 'assignment' && name !== 'topicId' && name !== 'replyId') return false;
  }
  return true;
}

export function isShort(stored: Delivery | ShortDelivery): stored is ShortDelivery {
  return Array.isArray(stored);
}

export function fullDeliveryOf(short: ShortDelivery): Delivery {
  const [key, offset, partition, topic, topicId, timeMs, id, source, time, type, rest, isFilled] = short;
  const event = {
    specversion: '1.0',
    id,
    source,
    time,
    type,
    partitionkey: key,
    ...rest,
    ...(isFilled && { filledtime: time }),
  } as const;
  return { topic, partition, offset, key, event, timeMs, topicId };
}
