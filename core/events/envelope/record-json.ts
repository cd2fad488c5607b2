/**
 * Converts an event's original record to JSON, for dead letters, other events that are nested in data, and remote calls.
 */

import { carriedBy, carry, pack, type RecordLocation, unpack } from './carried-record.ts';
import { type CloudEvent, isRecord } from './envelope.ts';
import { viewOf } from './passed-record.ts';

/** A Kafka record as JSON. The key, the value and header values are base64-encoded. This is a stored format. */
export interface RecordJson extends RecordLocation {
  readonly key: string | null;
  readonly value: string | null;
  readonly headers: readonly (readonly [name: string, value: string | null])[];
  /** The data that a schema decoded from the value, as JSON. */
  readonly decoded?: string;
}

/** Undefined if the event carries no record: it then needs none. */
export function recordJsonOf(event: unknown): RecordJson | undefined {
  const carried = isRecord(event) ? carriedBy(event) : undefined;
  if (carried === undefined) return undefined;
  const { key, value, headers, place, decoded } = unpack(carried);
  return {
    ...place,
    key: base64Of(key),
    value: base64Of(value),
    headers: headers.map(([name, bytes]) => [name, base64Of(bytes)]),
    ...(decoded === null ? {} : { decoded }),
  };
}

/** The event with its record again; the event itself if `json` is not what `recordJsonOf` returns. */
export function withRecordJson<Event extends object>(event: Event, json: unknown): Event {
  return isRecordJson(json) ? carry({ ...event }, pack(recordIn(json), json, json.decoded ?? null)) : event;
}

/** The records of these events, by index; undefined if no event has one. */
export function recordsJsonOf(events: readonly unknown[]): readonly (RecordJson | null)[] | undefined {
  const records = events.map((event) => recordJsonOf(event) ?? null);
  return records.some((record) => record !== null) ? records : undefined;
}

/** The events with their records again. @param json  what `recordsJsonOf` has returned */
export function withRecordsJson<Event extends object>(events: readonly Event[], json: unknown): readonly Event[] {
  return Array.isArray(json) ? events.map((event, at) => withRecordJson(event, json[at])) : events;
}

/** The event that the record was read as; null if `json` is not what `recordJsonOf` returns. */
export function eventOfRecordJson(json: unknown): CloudEvent | null {
  return isRecordJson(json) ? withRecordJson(viewOf(recordIn(json), json), json) : null;
}

function recordIn({ key, value, headers }: RecordJson) {
  return {
    key: bytesIn(key),
    value: bytesIn(value),
    headers: headers.map(([name, text]) => [name, bytesIn(text)] as const),
  };
}

function base64Of(bytes: Buffer | null): string | null {
  return bytes?.toString('base64') ?? null;
}

function bytesIn(base64: string | null): Buffer | null {
  return base64 === null ? null : Buffer.from(base64, 'base64');
}

/** Anybody can write to the topic that it was read from. */
function isRecordJson(json: unknown): json is RecordJson {
  if (!isRecord(json)) return false;
  const { topic, partition, offset, timeMs, key, value, headers, decoded = '' } = json;
  const isBytes = (part: unknown): boolean => part === null || typeof part === 'string';
  return (
    typeof topic === 'string' &&
    !/\s/.test(topic) &&
    typeof decoded === 'string' &&
    !decoded.includes('\n') &&
    [partition, offset, timeMs ?? 0].every(Number.isSafeInteger) &&
    isBytes(key) &&
    isBytes(value) &&
    Array.isArray(headers) &&
    headers.every((header) => Array.isArray(header) && typeof header[0] === 'string' && isBytes(header[1]))
  );
}
