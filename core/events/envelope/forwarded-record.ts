/**
 * Lets a stream pass on another program's record. Kafka clients get its key, its value and its headers as they came. Our own readers
 * get the event that the steps have made, because its attributes are added as headers (`passed-record.ts`).
 */

import { isSameJson } from '../../kit/json-text.ts';
import {
  type CarriedRecord,
  carriedBy,
  carry,
  pack,
  placeOf,
  type RawRecord,
  unpack,
  withPlace,
} from './carried-record.ts';
import type { CloudEvent } from './envelope.ts';
import { NULL_DATA, TYPES } from './kafka-binding.ts';

/** No topic has this name. So no event equals the record by itself, and it gets its attributes and a timestamp when it is written. */
const FORWARDED = { topic: '(forwarded)', partition: 0, offset: 0, timeMs: null };

/** Gives the event the record of its cause, if it has the same data. It changes the event, and returns it. */
export function withRecordOf(cause: CloudEvent, event: CloudEvent): CloudEvent {
  const carried = carriedBy(cause);
  if (carried === undefined || !isSameJson(event.data ?? null, cause.data ?? null)) return event;
  const record = unpack(carried);
  // Its bytes mean something only in a topic with the same schema.
  if (record.decoded !== null || isOwnForm(record, event)) return event;
  const isNull = record.value === null && event.data === null;
  return carry(event, isNull ? pack(readingAsNull(record), FORWARDED) : withPlace(carried, FORWARDED));
}

/** Whether `withRecordOf` has given the event its record. */
export function isForwarded(event: CloudEvent): boolean {
  const carried = carriedBy(event);
  return carried !== undefined && placeOf(carried).topic === FORWARDED.topic;
}

/** Whether the event deletes its key in a compacted topic. */
export function isTombstone(event: CloudEvent): boolean {
  if (event.data_base64 !== undefined) return false;
  return event.data === undefined || (event.data === null && hasNoValue(carriedBy(event)));
}

function hasNoValue(carried: CarriedRecord | undefined): boolean {
  return carried !== undefined && unpack(carried).value === null;
}

/** Most producers write what we would write too, and an event without a record is written several times as fast. */
function isOwnForm({ key, value, headers }: RawRecord, { partitionkey, data }: CloudEvent): boolean {
  const isSame = (bytes: Buffer | null, text: string | undefined): boolean =>
    bytes === null || text === undefined ? bytes === null && text === undefined : bytes.equals(Buffer.from(text));
  return headers.length === 0 && data !== undefined && isSame(key, partitionkey) && isSame(value, JSON.stringify(data));
}

function readingAsNull(record: RawRecord): RawRecord {
  const others = record.headers.findLast(([name]) => name === TYPES)?.[1]?.toString() ?? '';
  const types = [...others.split(' ').filter((pair) => pair !== '' && !pair.startsWith('data=')), `data=${NULL_DATA}`];
  const headers = record.headers.filter(([name]) => name !== TYPES);
  return { ...record, headers: [...headers, [TYPES, Buffer.from(types.join(' '))]] };
}
