/**
 * Events in Kafka records, by the CloudEvents Kafka protocol binding: other programs read and write the same topics.
 *
 * Events are written in binary mode: attributes are headers (`ce_id`), and the data is the value. Both modes can be
 * read, and every record becomes an event: missing or invalid CloudEvents headers are filled in from the record's
 * position in the topic. An event reads back exactly as it was written. Binary headers have no type, so the
 * `threadkeeper-types` header records types that would be ambiguous; other programs may ignore it. An event alone does
 * not preserve everything in another program's record: `passed-record.ts` does that.
 * Source: CloudEvents specification 1.0.2, "Kafka Protocol Binding".
 */

import { stringifyData } from '../../kit/deep-data.ts';
import { parseJson } from '../../kit/json-text.ts';
import { propertiesOf } from '../../kit/properties.ts';
import { encodingFrom, textOrNull, utf8In } from '../../kit/saved-text.ts';
import { type CloudEvent, parseStoredEvent, withoutNulls } from './envelope.ts';
import { ENTRY_HEADER, EncodedEntry, isShortEntry, shortEntry } from './short-entry.ts';
import { dataTextOf, withoutText } from './text-data.ts';

/** The key, the value and the headers of a Kafka record. */
export interface KafkaRecord {
  /** Determines the partition. Null means any partition. */
  readonly key: Buffer | null;
  /** Null means no data, which deletes the key in a compacted topic. */
  readonly value: Buffer | null;
  readonly headers: ReadonlyMap<string, Buffer>;
}

/** A record's position in a topic. */
export interface KafkaPlace {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number | bigint;
  /** The record's timestamp, in RFC 3339 format. Retention uses it, so it is the time of writing, not of the event. */
  readonly time: string;
}

export type DataKind = 'json' | 'text' | 'bytes';
/**
 * The kind of value that a content type implies. We never write UTF-16, so with such a type we always name the kind.
 */
export type UsualKind = DataKind | 'utf-16';

/** The prefix of attribute headers. */
export const ATTRIBUTE_PREFIX = 'ce_';
export const CONTENT_TYPE = 'content-type';
export const JSON_TYPE = 'application/json';
/** Content types whose value is the whole event. */
export const STRUCTURED = /^application\/cloudevents(?:\+json)?\s*(?:;|$)/i;
/** Space-separated `name=type` pairs, for attributes that are not strings, and for the data. */
export const TYPES = 'threadkeeper-types';
/** The type of the data of a tombstone that a stream has forwarded. Its event has the data null. */
export const NULL_DATA = 'null';

/** W3C Trace Context, under the names that instrumented Kafka clients read and write. */
export const TRACE_HEADERS: readonly string[] = ['traceparent', 'tracestate'];

/** Encodes the event as a Kafka record in binary mode. */
export function writeKafkaRecord(event: CloudEvent): KafkaRecord {
  const json = dataTextOf(event);
  if (json !== undefined) return { ...writeKafkaRecord(withoutText(event)), value: Buffer.from(json) };
  const value = recordValue(event, kindOf(event, usualKindOf(event.datacontenttype)));
  const texts = headerTextsOf(event, value === null ? null : dataTypeOf(event));
  const implied = impliesJson(event) ? [[CONTENT_TYPE, JSON_TYPE] as const] : [];
  return {
    key: event.partitionkey === undefined ? null : Buffer.from(event.partitionkey),
    value: typeof value === 'string' ? Buffer.from(value) : value,
    headers: new Map([...implied, ...texts].map(([name, text]) => [name, Buffer.from(text)])),
  };
}

/**
 * Whether the record begins with `content-type: application/json`, although its event names no type. Without that header, the SDKs of
 * CloudEvents give their readers a string. The event's own type follows its attributes, so we can tell the two apart.
 */
export function impliesJson(event: CloudEvent): boolean {
  if (event.datacontenttype !== undefined || event.data === undefined || isShortEntry(event)) return false;
  const [first, second] = Object.keys(event);
  return first === 'specversion' && second === 'id';
}

/** Whether these headers begin with the type of `impliesJson`. */
export function hasImpliedType([first, second, third]: Iterable<readonly [string, Buffer | null]>): boolean {
  const isBeforeAttributes = second?.[0] === `${ATTRIBUTE_PREFIX}specversion` && third?.[0] === `${ATTRIBUTE_PREFIX}id`;
  return isBeforeAttributes && first?.[0] === CONTENT_TYPE && first[1]?.toString() === JSON_TYPE;
}

/** The headers of the event, in order. @param dataType  see `dataTypeOf` */
export function headerTextsOf(event: CloudEvent, dataType: string | null): readonly (readonly [string, string])[] {
  if (isShortEntry(event)) return [[ENTRY_HEADER, event.id]];
  const texts: (readonly [string, string])[] = [];
  for (const name in event) if (isHeader(name, event[name])) texts.push([ATTRIBUTE_PREFIX + name, String(event[name])]);
  for (const name of TRACE_HEADERS) if (event[name] !== undefined) texts.push([name, String(event[name])]);
  if (event.datacontenttype !== undefined) texts.push([CONTENT_TYPE, event.datacontenttype]);
  const types = typesOf(event, dataType);
  if (types !== undefined) texts.push([TYPES, types]);
  return texts;
}

/** All other members of an event become headers that begin with `ce_`, unless they are undefined. */
export const DATA_MEMBERS: ReadonlySet<string> = new Set(['data', 'data_base64', 'datacontenttype']);

function isHeader(name: string, value: unknown): boolean {
  return value !== undefined && !DATA_MEMBERS.has(name);
}

/** The header `threadkeeper-types`; undefined if the event needs none. */
export function typesOf(event: CloudEvent, dataType: string | null): string | undefined {
  let types = '';
  for (const name in event) {
    const value = event[name];
    if (typeof value !== 'string' && isHeader(name, value)) types += ` ${name}=${typeof value}`;
  }
  if (dataType !== null) types += ` data=${dataType}`;
  return types === '' ? undefined : types.slice(1);
}

/** The kind of the event's data, if a reader could not tell it by the content type. */
export function dataTypeOf(event: CloudEvent, usual = usualKindOf(event.datacontenttype)): DataKind | null {
  const kind = kindOf(event, usual);
  return kind === usual || (event.data === undefined && event.data_base64 === undefined) ? null : kind;
}

/**
 * Decodes a record in binary or structured mode. Never throws: a record that is not a valid CloudEvent is converted to
 * one.
 */
export function readKafkaRecord(record: KafkaRecord, place: KafkaPlace): CloudEvent {
  const entry = readShortEntry(record);
  if (entry !== null) return entry;
  const contentType = hasImpliedType(record.headers) ? undefined : record.headers.get(CONTENT_TYPE)?.toString();
  const isWhole = contentType !== undefined && STRUCTURED.test(contentType);
  const event: Record<string, unknown> = isWhole
    ? (readStructured(record)?.event ?? readBinary(record, place, undefined))
    : readBinary(record, place, contentType);
  for (const name of TRACE_HEADERS) {
    const text = record.headers.get(name)?.toString();
    if (text !== undefined) event[name] ??= text;
  }
  // The record's key chose its partition. An attribute may be stale: programs that change keys do not know of it.
  const key = keyText(record.key);
  if (key !== '') event.partitionkey = key;
  return event as CloudEvent;
}

/** Null for any other record. */
function readShortEntry({ key, value, headers }: KafkaRecord): CloudEvent | null {
  const id = headers.size === 1 ? headers.get(ENTRY_HEADER)?.toString() : undefined;
  if (!id || !key?.length) return null;
  return Object.assign(shortEntry(id, keyText(key)), value && dataOf(value, 'json', undefined));
}

/** The JSON of a record in structured mode; null for any other record. */
export function structuredTextOf(record: KafkaRecord): string | null {
  const isWhole = STRUCTURED.test(record.headers.get(CONTENT_TYPE)?.toString() ?? '');
  return isWhole ? (readStructured(record)?.text ?? null) : null;
}

/** @param usual  the kind that the event's content type implies */
export function kindOf({ data, data_base64: base64 }: CloudEvent, usual: UsualKind): DataKind {
  return base64 !== undefined ? 'bytes' : typeof data === 'string' && usual !== 'json' ? 'text' : 'json';
}

/** The record's value, as bytes or as text. */
export function recordValue(event: CloudEvent, kind: DataKind): Buffer | string | null {
  if (event instanceof EncodedEntry) return event.json ?? null;
  const { data, data_base64: base64 } = event;
  if (base64 !== undefined) return Buffer.from(base64, 'base64');
  return kind === 'text' ? String(data) : (stringifyData(data) ?? null);
}

function readStructured({ value, headers }: KafkaRecord): { readonly event: CloudEvent; readonly text: string } | null {
  try {
    const text = value === null ? '' : (textOfKind(value, 'json', headers.get(CONTENT_TYPE)?.toString()) ?? '');
    return { event: parseStoredEvent(withoutNulls(propertiesOf(parseJson(text)))), text };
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
  const kind = types.get('data') ?? usualKindOf(contentType);
  const data = record.value !== null ? dataOf(record.value, kind, contentType) : kind === NULL_DATA && { data: null };
  try {
    // Plain records are common, and an attempt that fails costs many times what reading them does.
    if (attributes.specversion !== undefined) return parseStoredEvent(Object.assign({}, attributes, data));
  } catch {
    // The valid attributes stay.
  }
  const event: Record<string, unknown> = eventAt(place);
  for (const name in attributes) if (isSound(name, attributes[name])) event[name] = attributes[name];
  return Object.assign(event, data) as CloudEvent;
}

/** The event for a record without CloudEvents headers. Its id is its position, so it is the same on every read. */
export function eventAt({ topic, partition, offset, time }: KafkaPlace): CloudEvent {
  return { specversion: '1.0', id: `${partition}-${offset}`, source: `kafka:${topic}`, type: topic, time };
}

function isSound(name: string, value: unknown): boolean {
  try {
    parseStoredEvent({ specversion: '1.0', id: '1', source: '/', type: 't', [name]: value });
    return true;
  } catch {
    return false;
  }
}

/** An attempt that fails costs many times what reading a record does. */
const MAY_BE_JSON = /^\s*(?:[[{"]|-?\d[\d.eE+-]*\s*$|(?:true|false|null)\s*$)/;

/** A value that is not of its kind is text if it looks like text, and otherwise bytes. */
export function dataOf(
  value: Buffer,
  kind: string,
  contentType: string | undefined,
): { readonly data: unknown } | { readonly data_base64: string } {
  const text = textOfKind(value, kind, contentType);
  try {
    if (text !== null && kind === 'json' && MAY_BE_JSON.test(text)) return { data: parseJson(text) };
  } catch {
    // Not JSON, whatever the headers say.
  }
  const isText = text !== null && (kind !== 'json' || !looksBinary(text));
  return isText ? { data: text } : { data_base64: value.toString('base64') };
}

/** Avro, Protobuf and big-endian numbers are often valid UTF-8. Text has no control characters but tabs, line ends and escapes. */
export function looksBinary(text: string): boolean {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: they are what it looks for
  return /[\0-\x08\x0b\x0c\x0e-\x1a\x1c-\x1f\x7f]/.test(text);
}

const UTF_16 = /;\s*charset\s*=\s*"?utf-?16(le|be|)/i;

/** We write UTF-8 whatever the content type says. Text then has its kind named, and JSON has no zeros, as it has in UTF-16. */
function textOfKind(value: Buffer, kind: string, contentType: string | undefined): string | null {
  if (kind === 'bytes') return null;
  if (kind === 'text') return utf8In(value) ?? textIn(value);
  return textIn(value, kind === 'json' && contentType !== undefined && !value.includes(0) ? undefined : contentType);
}

/** The value as text, without a byte order mark; null if it is binary. UTF-16 is never guessed: small binary numbers look like it. */
function textIn(value: Buffer, contentType?: string): string | null {
  const order = contentType === undefined ? undefined : UTF_16.exec(contentType)?.[1];
  const text = order === undefined ? utf8In(value) : null;
  if (text !== null) return text.replace(/^\ufeff/, '');
  // Two bytes that look like a mark are a number.
  if (order === undefined && value.length <= 2) return null;
  return textOrNull(value, encodingFrom(value, order === undefined ? undefined : `utf-16${order}`));
}

/** Data without a content type is JSON, as in the JSON format of CloudEvents. */
export function usualKindOf(contentType: string | undefined): UsualKind {
  if (contentType === undefined || /^[^;]*[/+]json\s*(;|$)/i.test(contentType)) return 'json';
  if (!/^\s*text\/|^[^;]*[/+]xml\s*(;|$)/i.test(contentType)) return 'bytes';
  if (UTF_16.test(contentType)) return 'utf-16';
  // Text in any other charset stays as its bytes.
  return /;\s*charset\s*=(?!\s*"?utf-?8)/i.test(contentType) ? 'bytes' : 'text';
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
