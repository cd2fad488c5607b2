/**
 * Decides which record an event is written as, if it carries the record that it was read from (`carried-record.ts`).
 *
 * The record is read as an event again, and compared with the event. That also finds changes that were made in place.
 * - Nothing differs: the record as it came, with its timestamp.
 * - Only the trace differs: the same, with new trace headers.
 * - Otherwise the differing parts are rewritten, and all others keep their bytes. A plain record gets all attributes as
 *   headers, so that it reads back as this event.
 */

import { isoTime } from '../../kit/iso-time.ts';
import { isSameJson } from '../../kit/json-text.ts';
import {
  type CarriedRecord,
  carriedBy,
  carry,
  pack,
  type RawRecord,
  type RecordHeader,
  type RecordLocation,
  type UnpackedRecord,
  unpack,
} from './carried-record.ts';
import { type CloudEvent, LEADING_ATTRIBUTES } from './envelope.ts';
import {
  ATTRIBUTE_PREFIX,
  CONTENT_TYPE,
  dataOf,
  dataTypeOf,
  hasImpliedType,
  headerTextsOf,
  impliesJson,
  JSON_TYPE,
  type KafkaRecord,
  keyText,
  kindOf,
  readKafkaRecord,
  recordValue,
  structuredTextOf,
  TRACE_HEADERS,
  TYPES,
  typesIn,
  usualKindOf,
  writeKafkaRecord,
} from './kafka-binding.ts';
import { isShortEntry } from './short-entry.ts';
import { canStayText, isUsualStart, TEXT_CHARS_MIN, withTextData } from './text-data.ts';

/** A record that is about to be written. */
export interface OutgoingRecord extends RawRecord {
  /** Null means the time of writing. */
  readonly timeMs: number | null;
}

/** In the set of changes: `data` or `data_base64`. */
const DATA = 'data';
/** The event type for a record that a program has built. */
const BUILT_TYPE = 'record';

/**
 * Converts a record to an event. The event carries the record, unless writing it would produce the same bytes. Never
 * throws.
 */
export function eventOfRecord(record: RawRecord, place: RecordLocation): CloudEvent {
  const event = viewOf(record, place);
  if (!isWrittenAs(event, record)) return carry(event, pack(record, place));
  return record.value !== null && record.value.length > TEXT_CHARS_MIN ? withTextOfStart(event, record.value) : event;
}

/** Lets a start keep its text instead of its parsed data (E377). @param value  the bytes that writing the event would give */
export function withTextOfStart(event: CloudEvent, value: Buffer | null): CloudEvent {
  if (value === null || !isUsualStart(event) || typeof event.data !== 'object') return event;
  const text = value.toString();
  return canStayText(text) ? withTextData(event, text) : event;
}

/** The record that a topic stores for the event. @throws TypeError for data that JSON cannot express */
export function recordToWrite(event: CloudEvent): OutgoingRecord {
  const carried = carriedBy(event);
  return carried === undefined ? { ...ownRecordOf(event), timeMs: null } : passedRecord(event, carried);
}

/**
 * The event with data that was decoded from its value, in place of that value. As long as nobody changes the data, the event is
 * still passed on with its original bytes.
 */
export function withDecodedData(event: CloudEvent, data: unknown): CloudEvent {
  const { data_base64: _, ...attributes } = event;
  const carried = carriedBy(event);
  // Our own events have all their attributes in headers, so the position does not matter.
  const { place, ...record } =
    carried === undefined
      ? { ...ownRecordOf(event), place: { topic: BUILT_TYPE, partition: 0, offset: 0, timeMs: null } }
      : unpack(carried);
  return carry({ ...attributes, data }, pack(record, place, JSON.stringify(data)));
}

/** Whether the event carries a record, and is unchanged since it was read from it. */
export function isAsItCame(event: CloudEvent): boolean {
  const carried = carriedBy(event);
  return carried !== undefined && changesOf(event, unpack(carried)).size === 0;
}

/** Estimates a record's size in a batch. */
export function recordBytesOf({ key, value, headers }: RawRecord): number {
  let bytes = 32 + (key?.length ?? 0) + (value?.length ?? 0);
  for (const [name, text] of headers) bytes += Buffer.byteLength(name) + (text?.length ?? 0) + 4;
  return bytes;
}

/** The record as an event, without the record. */
export function viewOf(record: RawRecord, { topic, partition, offset, timeMs }: RecordLocation): CloudEvent {
  const place = { topic: topic === '' ? BUILT_TYPE : topic, partition, offset, time: isoTime(timeMs ?? 0) };
  return readKafkaRecord(byName(record), place);
}

export function ownRecordOf(event: CloudEvent): RawRecord {
  const { key, value, headers } = writeKafkaRecord(event);
  return { key, value, headers: [...headers] };
}

/** If a header repeats, its last value wins, as in Kafka's own clients. */
function byName({ key, value, headers }: RawRecord): KafkaRecord {
  const named = new Map<string, Buffer>();
  for (const [name, bytes] of headers) if (bytes !== null) named.set(name, bytes);
  return { key, value, headers: named };
}

/** Whether completing the event and writing it gives this record, or only adds its implied type. A short entry is complete as it is. */
function isWrittenAs(event: CloudEvent, { key, value, headers: all }: RawRecord): boolean {
  const headers = impliesJson(event) && hasImpliedType(all) ? all.slice(1) : all;
  const isComplete = LEADING_ATTRIBUTES.every((name, at) => headers[at]?.[0] === ATTRIBUTE_PREFIX + name);
  if (!isComplete && !isShortEntry(event)) return false;
  const texts = headerTextsOf(event, dataTypeOf(event));
  const isSameHeader = ([name, text]: readonly [string, string], at: number): boolean =>
    headers[at]?.[0] === name && isSame(text, headers[at][1]);
  return (
    texts.length === headers.length &&
    texts.every(isSameHeader) &&
    isSame(event.partitionkey ?? null, key) &&
    isSame(recordValue(event, kindOf(event, usualKindOf(event.datacontenttype))), value)
  );
}

function isSame(content: string | Buffer | null, bytes: Buffer | null): boolean {
  if (content === null || bytes === null) return content === bytes;
  if (typeof content !== 'string') return bytes.equals(content);
  return content.includes('\ufffd') ? bytes.equals(Buffer.from(content)) : bytes.toString() === content;
}

function passedRecord(event: CloudEvent, carried: CarriedRecord): OutgoingRecord {
  const record = unpack(carried);
  const { key, value, headers } = record;
  if (onlyGainsAttributes(event, record)) return withAttributes(record, event);
  const changed = changesOf(event, record);
  if (changed.size === 0) return { key, value, headers, timeMs: record.place.timeMs };
  const whole = structuredTextOf(byName(record));
  if (whole !== null) return changedWhole(event, record, { changed, whole });
  if (![...changed].every((name) => TRACE_HEADERS.includes(name))) return changedBinary(event, record, changed);
  const isEvent = headers.some(([name]) => name === `${ATTRIBUTE_PREFIX}specversion`);
  const names = [...changed].flatMap((name) => (isEvent ? [ATTRIBUTE_PREFIX + name, name] : [name]));
  const stale = [...changed].map((name) => ATTRIBUTE_PREFIX + name);
  return { key, value, headers: replaced(headers, event, { names, stale }), timeMs: record.place.timeMs };
}

/** For a plain record from another source, with its key and its data. A stream forwards many, and `changedBinary` is slower. */
function onlyGainsAttributes(event: CloudEvent, { key, value, headers, place }: UnpackedRecord): boolean {
  if (place.topic === '' || event.source === `kafka:${place.topic}` || event.datacontenttype !== undefined)
    return false;
  if (value === null || headers.some(([name]) => isOfEvents(name))) return false;
  const read: { data?: unknown; data_base64?: string } = dataOf(value, 'json', undefined);
  const hasSameData = event.data_base64 === read.data_base64 && isSameJson(event.data, read.data);
  return hasSameData && keyText(key) === (event.partitionkey ?? '');
}

function isOfEvents(header: string): boolean {
  return header.startsWith(ATTRIBUTE_PREFIX) || [CONTENT_TYPE, TYPES, ...TRACE_HEADERS].includes(header);
}

function withAttributes({ key, value, headers }: RawRecord, event: CloudEvent): OutgoingRecord {
  const all = [...headers];
  for (const [name, text] of headerTextsOf(event, null))
    if (name !== `${ATTRIBUTE_PREFIX}partitionkey`) all.push([name, Buffer.from(text)]);
  return { key, value, headers: all, timeMs: null };
}

/** The names of the attributes in which the event differs from its record. */
function changesOf(event: CloudEvent, record: UnpackedRecord): ReadonlySet<string> {
  const view = viewOf(record, record.place);
  const changed = new Set<string>();
  for (const name in view) if (view[name] !== event[name] && !isData(name)) changed.add(name);
  for (const name in event)
    if (!Object.hasOwn(view, name) && event[name] !== undefined && !isData(name)) changed.add(name);
  // The runtime gives these to every event. A record that a program has built does not want them.
  if (record.place.topic === '') for (const name of ['id', 'source', 'time']) changed.delete(name);
  if (event.data_base64 === view.data_base64 && isSameJson(event.data, view.data)) return changed;
  // What was nested in JSON has lost its -0 and its infinities.
  const json = JSON.stringify(event.data);
  const isAsRead = event.data_base64 === view.data_base64 && json === JSON.stringify(view.data);
  return isAsRead || json === record.decoded ? changed : changed.add(DATA);
}

function isData(name: string): boolean {
  return name === DATA || name === 'data_base64';
}

/** In binary mode, or without CloudEvents headers. */
function changedBinary(event: CloudEvent, record: RawRecord, changed: ReadonlySet<string>): OutgoingRecord {
  const keepsValue = !changed.has(DATA) && !changed.has('datacontenttype');
  const before = byName(record).headers;
  const dataType = keepsValue ? dataTypeIn(before.get(TYPES)) : dataTypeOf(event);
  const texts = new Map(headerTextsOf(event, dataType));
  // The record keeps its own encoding of these while they are unchanged.
  for (const name of ['partitionkey', ...TRACE_HEADERS, ...(keepsValue ? ['datacontenttype'] : [])]) {
    if (!changed.has(name)) for (const header of headerNamesOf(name)) texts.delete(header);
  }
  // New data needs a content type that fits it, or none.
  const gone = [TYPES, ...[...changed].flatMap((name) => headerNamesOf(name === DATA ? 'datacontenttype' : name))];
  const dropped = new Set(gone.filter((name) => !texts.has(name)));
  const added = [...texts].filter(([name, text]) => text !== before.get(name)?.toString());
  for (const [name] of added) dropped.add(name);
  const value = keepsValue ? record.value : recordValue(event, kindOf(event, usualKindOf(event.datacontenttype)));
  const headers = [
    ...record.headers.filter(([name]) => !dropped.has(name)),
    ...added.map(([name, text]) => [name, Buffer.from(text)] as const),
  ];
  return {
    key: changed.has('partitionkey') ? bytesOf(event.partitionkey ?? null) : record.key,
    value: bytesOf(value),
    headers: withTypeInPlace(headers, event, keepsValue ? hasImpliedType(before) : event.data !== undefined),
    timeMs: null,
  };
}

/** The place of the content type says whether the event names it: see `impliesJson`. @param isJson  whether an implied type fits */
function withTypeInPlace(
  headers: readonly RecordHeader[],
  event: CloudEvent,
  isJson: boolean,
): readonly RecordHeader[] {
  if (event.datacontenttype !== undefined) {
    if (!hasImpliedType(byName({ key: null, value: null, headers }).headers)) return headers;
    return headers.toSorted(([a], [b]) => Number(a === CONTENT_TYPE) - Number(b === CONTENT_TYPE));
  }
  if (!isJson) return headers;
  const leading: readonly (readonly [string, string])[] = [
    [CONTENT_TYPE, JSON_TYPE],
    [`${ATTRIBUTE_PREFIX}specversion`, event.specversion],
    [`${ATTRIBUTE_PREFIX}id`, event.id],
  ];
  const others = headers.filter(([name]) => !leading.some(([one]) => one === name));
  return [...leading.map(([name, text]) => [name, Buffer.from(text)] as const), ...others];
}

/** In structured mode: the value is the whole event, and the members of its JSON that stay keep their spelling. */
function changedWhole(
  event: CloudEvent,
  record: RawRecord,
  { changed, whole }: { readonly changed: ReadonlySet<string>; readonly whole: string },
): OutgoingRecord {
  const names = [...changed, ...(changed.has(DATA) ? ['data_base64'] : [])];
  const kept = membersOf(whole).filter((member) => !names.includes(nameOf(member)));
  const added = names.flatMap((name) => {
    const json = JSON.stringify(event[name]);
    return json === undefined ? [] : [`"${name}":${json}`];
  });
  // A producer may repeat attributes as headers, for routers.
  const isRepeated = (name: string): boolean => record.headers.some(([one]) => one === name);
  const repeated = [...changed].filter((name) => name !== DATA && name !== 'datacontenttype').flatMap(headerNamesOf);
  const stale = repeated.filter((name) => isRepeated(name) || TRACE_HEADERS.includes(name));
  return {
    key: changed.has('partitionkey') ? bytesOf(event.partitionkey ?? null) : record.key,
    value: Buffer.from(`{${[...kept, ...added].join(',')}}`),
    headers: replaced(record.headers, event, { names: stale, stale }),
    timeMs: null,
  };
}

/** The headers without `stale` and `names`, followed by those of `names` for which the event has an attribute. */
function replaced(
  headers: readonly RecordHeader[],
  event: CloudEvent,
  { names, stale }: { readonly names: readonly string[]; readonly stale: readonly string[] },
): readonly RecordHeader[] {
  const added = headerTextsOf(event, null).filter(([name]) => names.includes(name));
  return [
    ...headers.filter(([name]) => !names.includes(name) && !stale.includes(name)),
    ...added.map(([name, text]) => [name, Buffer.from(text)] as const),
  ];
}

function headerNamesOf(attribute: string): readonly string[] {
  const name = ATTRIBUTE_PREFIX + attribute;
  if (attribute === 'datacontenttype') return [name, CONTENT_TYPE];
  return TRACE_HEADERS.includes(attribute) ? [name, attribute] : [name];
}

function dataTypeIn(types: Buffer | undefined): string | null {
  return types === undefined ? null : (typesIn(types.toString()).get(DATA) ?? null);
}

function bytesOf(content: string | Buffer | null): Buffer | null {
  return typeof content === 'string' ? Buffer.from(content) : content;
}

const JSON_STRING = /"[^"\\]*(?:\\.[^"\\]*)*"/;
const JSON_STRUCTURE = new RegExp(`${JSON_STRING.source}|[[\\]{},]`, 'g');

/** The members of a valid JSON object, each `"name": value` as it is written. */
function membersOf(json: string): readonly string[] {
  const members: string[] = [];
  let depth = 0;
  let from = 0;
  for (const { 0: token, index } of json.matchAll(JSON_STRUCTURE)) {
    if (depth === 1 && (token === ',' || token === '}')) members.push(json.slice(from, index));
    if (token === '{' || token === '[') depth += 1;
    if (token === '}' || token === ']') depth -= 1;
    if (depth === 1 && (token === ',' || token === '{')) from = index + 1;
  }
  return members;
}

function nameOf(member: string): string {
  return String(JSON.parse(JSON_STRING.exec(member)?.[0] ?? '""'));
}
