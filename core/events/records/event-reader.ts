/**
 * Reads records as events by the CloudEvents Kafka protocol binding: the same events as `readKafkaRecord` of
 * kafka-binding.ts, which has the rules. Usual records, ours and those without CloudEvents headers, are read here, fast; all
 * others there.
 */

import { isoTime } from '../../kit/iso-time.ts';
import { JSON_LEVELS_MAX } from '../../kit/json-text.ts';
import { type CloudEvent, EventFormatError, parseEvent } from '../envelope/envelope.ts';
import { dataOf, eventAt, keyText, readKafkaRecord, typed, typesIn } from '../envelope/kafka-binding.ts';
import { CorruptBatchError } from './batch-header.ts';
import type { RecordView } from './record-view.ts';
import { VarintReader } from './varint-reader.ts';

/** As a number, a longer one could lose some. */
const LONG_DIGITS = 16;

export interface PartitionPlace {
  readonly topic: string;
  readonly partition: number;
}

/** The event of a record, decoded again with each call. Any record becomes an event: this never throws. */
export function eventIn(record: RecordView, place: PartitionPlace): CloudEvent {
  try {
    const event = usualEvent(record, place);
    if (event !== null) return event;
  } catch (error) {
    if (!isFault(error)) throw error;
  }
  const { key, value } = record;
  return readKafkaRecord({ key, value, headers: headersOf(record) }, placeOf(record, place));
}

/** None where they do not decode: their sender made them wrong, and the value still counts. */
function headersOf(record: RecordView): ReadonlyMap<string, Buffer> {
  try {
    return new Map(record.headers.flatMap(([name, text]) => (text === null ? [] : [[name, text] as const])));
  } catch (error) {
    if (isFault(error)) return new Map();
    throw error;
  }
}

function isFault(error: unknown): boolean {
  return error instanceof EventFormatError || error instanceof CorruptBatchError;
}

function placeOf({ offset, timeMs }: RecordView, { topic, partition }: PartitionPlace) {
  return { topic, partition, offset, time: isoTime(timeMs) };
}

/** An event under construction. */
interface EventFields {
  [name: string]: unknown;
  specversion?: string;
  id?: string;
  source?: string;
  type?: string;
  time?: string;
  subject?: string;
  datacontenttype?: string;
  partitionkey?: string;
  data?: unknown;
}

/** What the headers say beside attributes. */
interface Remarks {
  contentType: string | undefined;
  types: string | undefined;
  trace: string | undefined;
}

/**
 * Null for a record that needs a closer look.
 * @throws EventFormatError, CorruptBatchError  for one that needs it, too
 */
function usualEvent(record: RecordView, place: PartitionPlace): CloudEvent | null {
  const attributes: EventFields = {};
  const remarks: Remarks = { contentType: undefined, types: undefined, trace: undefined };
  const count = readHeaders(record, attributes, remarks);
  if (count < 0) return null;
  const { contentType, trace } = remarks;
  const kind = record.body.known.valueKindOf(contentType);
  if (kind === 'event') return null;
  const fields: EventFields = count > 0 ? attributes : eventAt(placeOf(record, place), trace);
  if (contentType !== undefined && contentType !== '') fields.datacontenttype = contentType;
  const types = remarks.types === undefined ? null : typesIn(remarks.types);
  if (types !== null) setTypes(fields, types);
  readData(record, fields, types?.get('data') ?? kind);
  if (fields.partitionkey === undefined && record.keySize > 0) fields.partitionkey = keyText(record.key);
  return parseEvent(fields);
}

/** Returns the number of attributes; -1 if something is unusual. */
function readHeaders(record: RecordView, attributes: EventFields, remarks: Remarks): number {
  const { bytes, known } = record.body;
  const reader = new VarintReader(bytes, record.valueEnd, record.end);
  let count = 0;
  known.beginRecord();
  for (let left = reader.readVarint(); left > 0; left--) {
    const nameSize = reader.skipBytes();
    const header = known.find(reader.at - nameSize, nameSize);
    const size = reader.skipBytes();
    if (header === null || nameSize < 0 || size < 0) return -1;
    const { role } = header;
    if (role === 'other') continue;
    const text = known.textOf(header, reader.at - size, size);
    if (role === 'attribute') {
      setAttribute(attributes, header.name, text);
      count += 1;
    } else if (role === 'content type') remarks.contentType = text;
    else if (role === 'types') remarks.types = text;
    else if (role === 'trace') remarks.trace = text;
    else return -1;
  }
  return reader.at === record.end ? count : -1;
}

// By name, so that events of one shape share it: by computed names they would cost three times as much.
function setAttribute(fields: EventFields, name: string, text: string): void {
  switch (name) {
    case 'specversion':
      fields.specversion = text;
      return;
    case 'id':
      fields.id = text;
      return;
    case 'source':
      fields.source = text;
      return;
    case 'type':
      fields.type = text;
      return;
    case 'time':
      fields.time = text;
      return;
    case 'subject':
      fields.subject = text;
      return;
    case 'partitionkey':
      fields.partitionkey = text;
      return;
    default:
      fields[name] = text;
  }
}

function setTypes(fields: EventFields, types: ReadonlyMap<string, string>): void {
  for (const [name, type] of types) {
    const text = fields[name];
    if (typeof text === 'string') fields[name] = typed(text, type);
  }
}

function readData(record: RecordView, fields: EventFields, kind: string): void {
  const { valueEnd, valueSize, body } = record;
  if (valueSize < 0) return;
  if (kind === 'json' && isPlain(body.bytes, valueEnd - valueSize, valueEnd)) {
    try {
      fields.data = JSON.parse(body.bytes.toString('utf8', valueEnd - valueSize, valueEnd));
      return;
    } catch {
      // Not JSON, whatever the headers say.
    }
  }
  const found = dataOf(body.bytes.subarray(valueEnd - valueSize, valueEnd), kind);
  if ('data' in found) fields.data = found.data;
  else fields.data_base64 = found.data_base64;
}

/**
 * Whether `JSON.parse` alone is enough: `parseJson` also looks for too many levels, which need as many bytes, and for numbers
 * of 16 digits and more. Of those, two in a row stand at multiples of eight.
 */
function isPlain(bytes: Buffer, from: number, to: number): boolean {
  let wasDigit = false;
  for (let at = from; at < to; at += 8) {
    const isDigit = isDigitAt(bytes, at);
    if (isDigit && wasDigit && isLongNumber(bytes, at)) return false;
    wasDigit = isDigit;
  }
  return to - from <= 2 * JSON_LEVELS_MAX;
}

/** Times have 13 digits, so they are common. */
function isLongNumber(bytes: Buffer, at: number): boolean {
  let begin = at;
  while (isDigitAt(bytes, begin - 1)) begin -= 1;
  let end = at;
  while (isDigitAt(bytes, end)) end += 1;
  return end - begin >= LONG_DIGITS;
}

function isDigitAt(bytes: Buffer, at: number): boolean {
  const byte = bytes[at];
  return byte !== undefined && byte >= 0x30 && byte <= 0x39;
}
