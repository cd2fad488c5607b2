/** Lets a record without a CloudEvents type keep the name of its topic as its type, when it is passed on to another topic. */

import { carriedBy, carry, pack, type RecordHeader, unpack } from './carried-record.ts';
import type { CloudEvent } from './envelope.ts';
import { ATTRIBUTE_PREFIX } from './kafka-binding.ts';
import { isAsItCame, viewOf } from './passed-record.ts';

/**
 * Adds only that header, and one for the round. So the record keeps its timestamp, and gets the id of its new position.
 * @returns null if the event keeps its type anyway
 */
export function withFixedType(event: CloudEvent, round: string | undefined): CloudEvent | null {
  const carried = carriedBy(event);
  if (carried === undefined || !isAsItCame(event)) return null;
  const { place, decoded, ...record } = unpack(carried);
  if (viewOf(record, { ...place, topic: `${place.topic}.other` }).type === event.type) return null;
  const added = { type: event.type, ...(round !== undefined && { reprocessround: round }) };
  const headers = Object.entries(added).map(
    ([name, text]): RecordHeader => [ATTRIBUTE_PREFIX + name, Buffer.from(text)],
  );
  return carry({ ...event, ...added }, pack({ ...record, headers: [...record.headers, ...headers] }, place, decoded));
}
