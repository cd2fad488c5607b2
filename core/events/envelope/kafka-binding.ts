/**
 * Events in Kafka records, by the CloudEvents Kafka protocol binding: other programs read and write the same topics.
 *
 * An event is written in binary mode: attributes are headers (`ce_id`), the data is the value as it is. Both modes are read, and
 * every record becomes an event: one without CloudEvents headers, or with faulty ones, gets what is missing from its place in the
 * topic. An event reads back exactly as it was written. Where headers and content type cannot tell, because a binary header has
 * no type, the header `threadkeeper-types` does; other programs may ignore it.
 * Source: CloudEvents specification 1.0.2, "Kafka Protocol Binding".
 */

import { parseJson } from '../../kit/json-text.ts';
import { decodeText, utf8In } from '../../kit/saved-text.ts';
import { type CloudEvent, parseEvent, withoutNulls } from './envelope.ts';

export interface KafkaRecord {
  /** Decides the partition. Null: any. */
  readonly key: Buffer | null;
  /** Null: no data, which deletes the key in a compacted topic. */
  readonly value: Buffer | null;
  readonly headers: ReadonlyMap<string, Buffer>;
}

/** Where a record stands. */
export interface KafkaPlace {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number | bigint;
  /** The record's timestamp, RFC 3339. Retention goes by it, so it is when the record was written, not when the event happened. */
  readonly time: string;
}

export type DataKind = 'json' | 'text' | 'bytes';

/** In front of an attribute's name. */
export const ATTRIBUTE_PREFIX = 'ce_';
export const CONTENT_TYPE = 'content-type';
/** Of content types: the value is the whole event. */
export const STRUCTURED = /^application\/cloudevents(?:\+json)?\s*(?:;|$)/i;
/** Space-separated `name=type` pairs, for attributes that are no strings, and for the data. */
export const TYPES = 'threadkeeper-types';

/** The event in binary mode. */
export function writeKafkaRecord(event: CloudEvent): KafkaRecord {
  const { data: _, data_base64: __, datacontenttype, ...attributes } = event;
  const headers = new Map<string, Buffer>();
  const types: string[] = [];
  for (const [name, value] of Object.entries(attributes)) {
    if (value === undefined) continue;
    headers.set(ATTRIBUTE_PREFIX + name, Buffer.from(String(value)));
    if (typeof value !== 'string') types.push(`${name}=${typeof value}`);
  }
  if (datacontenttype !== undefined) headers.set(CONTENT_TYPE, Buffer.from(datacontenttype));
  const usual = usualKindOf(datacontenttype);
  const kind = kindOf(event, usual);
  const value = recordValue(event, kind);
  if (value !== null && kind !== usual) types.push(`data=${kind}`);
  if (types.length > 0) headers.set(TYPES, Buffer.from(types.join(' ')));
  return {
    key: event.partitionkey === undefined ? null : Buffer.from(event.partitionkey),
    value: typeof value === 'string' ? Buffer.from(value) : value,
    headers,
  };
}

/** The event of a record, in either mode. Never throws: a record that is no valid CloudEvent becomes one. */
export function readKafkaRecord(record: KafkaRecord, place: KafkaPlace): CloudEvent {
  const contentType = record.headers.get(CONTENT_TYPE)?.toString();
  const event =
    contentType !== undefined && STRUCTURED.test(contentType)
      ? (readStructured(record.value) ?? readBinary(record, place, undefined))
      : readBinary(record, place, contentType);
  const key = event.partitionkey === undefined ? keyText(record.key) : '';
  // Other programs name the key in the record alone, and its events have to keep their order here too.
  return key === '' ? event : { ...event, partitionkey: key };
}

/** @param usual  what data of the event's content type is */
export function kindOf({ data, data_base64: base64 }: CloudEvent, usual: DataKind): DataKind {
  return base64 !== undefined ? 'bytes' : typeof data === 'string' && usual !== 'json' ? 'text' : 'json';
}

/** The record's value, as bytes or as text. */
export function recordValue({ data, data_base64: base64 }: CloudEvent, kind: DataKind): Buffer | string | null {
  if (base64 !== undefined) return Buffer.from(base64, 'base64');
  return kind === 'text' ? String(data) : (JSON.stringify(data) ?? null);
}

function readStructured(value: Buffer | null): CloudEvent | null {
  try {
    return parseEvent(withoutNulls(Object(parseJson(value === null ? '' : jsonText(value)))));
  } catch {
    return null;
  }
}

function readBinary(record: KafkaRecord, place: KafkaPlace, contentType: string | undefined): CloudEvent {
  const types = typesIn(record.headers.get(TYPES)?.toString());
  const attributes: Record<string, unknown> = {};
  for (const [name, bytes] of record.headers) {
    const attribute = name.slice(ATTRIBUTE_PREFIX.length);
    if (!name.startsWith(ATTRIBUTE_PREFIX) || attribute === 'data' || attribute === 'data_base64') continue;
    attributes[attribute] = typed(bytes.toString(), types.get(attribute));
  }
  if (contentType !== undefined && contentType !== '') attributes.datacontenttype = contentType;
  const data = record.value === null ? {} : dataOf(record.value, types.get('data') ?? usualKindOf(contentType));
  try {
    return parseEvent({ ...attributes, ...data });
  } catch {
    const sound = Object.entries(attributes).filter(([name, value]) => isSound(name, value));
    const trace = record.headers.get('traceparent')?.toString();
    return parseEvent({ ...eventAt(place, trace), ...Object.fromEntries(sound), ...data });
  }
}

/** What a record without CloudEvents headers is: its id is its place, the same each time it is read. */
export function eventAt({ topic, partition, offset, time }: KafkaPlace, trace: string | undefined): CloudEvent {
  return {
    specversion: '1.0',
    id: `${partition}-${offset}`,
    source: `kafka:${topic}`,
    type: topic,
    time,
    ...(trace === undefined ? {} : { traceparent: trace }),
  };
}

function isSound(name: string, value: unknown): boolean {
  try {
    parseEvent({ specversion: '1.0', id: '1', source: '/', type: 't', [name]: value });
    return true;
  } catch {
    return false;
  }
}

/** What cannot be read as its kind is text, or else bytes. */
export function dataOf(value: Buffer, kind: string): { readonly data: unknown } | { readonly data_base64: string } {
  try {
    if (kind === 'json') return { data: parseJson(jsonText(value)) };
  } catch {
    // Not JSON, whatever the headers say.
  }
  const text = kind === 'bytes' ? null : utf8In(value);
  return text === null ? { data_base64: value.toString('base64') } : { data: text };
}

/** @throws TypeError for text that is neither UTF-8 nor UTF-16 */
function jsonText(value: Buffer): string {
  const text = value.toString();
  // Nearly all records are plain UTF-8, and this is the fastest way to read it.
  return /^\ufeff|[\0\ufffd]/.test(text) ? decodeText(value) : text;
}

/** Data without a content type is JSON, as in the JSON format of CloudEvents. */
export function usualKindOf(contentType: string | undefined): DataKind {
  if (contentType === undefined || /^[^;]*[/+]json\s*(;|$)/i.test(contentType)) return 'json';
  const isText = /^\s*text\/|^[^;]*[/+]xml\s*(;|$)/i.test(contentType);
  // Text in another charset than UTF-8 stays as its bytes.
  return isText && !/;\s*charset\s*=\s*"?(?!utf-?8)/i.test(contentType) ? 'text' : 'bytes';
}

/** What the header `threadkeeper-types` says, by name. */
export function typesIn(text: string | undefined): ReadonlyMap<string, string> {
  const pairs = text?.split(' ') ?? [];
  return new Map(pairs.map((pair) => [pair.slice(0, pair.indexOf('=')), pair.slice(pair.indexOf('=') + 1)]));
}

export function typed(text: string, type: string | undefined): unknown {
  if (type === 'number') return Number(text);
  return type === 'boolean' ? text === 'true' : text;
}

/** Keys of other programs may be any bytes. Those that are not text become base 64. */
export function keyText(key: Buffer | null): string {
  return key === null ? '' : (utf8In(key) ?? key.toString('base64'));
}
