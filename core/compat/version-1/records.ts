/**
 * The records of a batch of version 1: events with their keys and times.
 *
 *     record     = size rest                                    size: varint, bytes of the rest
 *     rest       = offsetDelta timeDelta key attributes payload
 *     offsetDelta, timeDelta = varint, signed varint            added to firstOffset and firstTimeMs of the header
 *     key        = varint: 0 no key, else 1 + byte count; bytes UTF-8
 *     attributes = { attribute } 00
 *     attribute  = tag [name: text] [value]                     tag = code * 8 + kind, the name only with code 31
 *     code       = 1 id, 2 source, 3 type, 4 time, 5 subject, 6 datacontenttype, 7 dataschema, 8 partitionkey,
 *                  9 traceparent, 10 tracestate, 11 data_base64, 31 any other extension
 *     kind       = 0 text, 4 the record's key; with code 31 also 1 true, 2 false, 3 a signed whole number
 *     payload    = kind, then all that is left of the record
 *     kind       = 0 nothing: deletes its key (a tombstone), 1 `data` as JSON, 2 the bytes of `data_base64`
 */

import type { CloudEvent } from '../../events/envelope/envelope.ts';
import { parseStoredJson } from '../../kit/json-text.ts';
import type { BatchHeader } from './batch-header.ts';
import { BatchFormatError, ByteReader } from './byte-reader.ts';

const NAMES = [
  '',
  'id',
  'source',
  'type',
  'time',
  'subject',
  'datacontenttype',
  'dataschema',
  'partitionkey',
  'traceparent',
  'tracestate',
  'data_base64',
] as const;
const OTHER = 31;
const TEXT = 0;
const TRUE = 1;
const FALSE = 2;
const WHOLE = 3;
const KEY = 4;
const NOTHING = 0;
const JSON_TEXT = 1;
const BYTES = 2;
const EXTENSION_NAME = /^[a-z0-9]+$/;

export interface EventRecord {
  readonly offset: number;
  readonly timeMs: number;
  readonly key: string | null;
  readonly event: CloudEvent;
}

/** An event under construction. */
type EventFields = Record<string, unknown>;

/** All records of a body, which is unpacked. @throws BatchFormatError */
export function readRecords(body: Buffer, { firstOffset, firstTimeMs, count }: BatchHeader): EventRecord[] {
  const reader = new ByteReader(body, 0, body.length);
  const records: EventRecord[] = [];
  while (reader.at < body.length) {
    const size = reader.readVarint();
    const begin = reader.skip(size);
    const record = new ByteReader(body, begin, begin + size);
    const offset = firstOffset + record.readVarint();
    const timeMs = firstTimeMs + record.readSigned();
    const keySize = record.readVarint();
    const keyAt = keySize === 0 ? -1 : record.skip(keySize - 1);
    const key = keyAt < 0 ? null : body.toString('utf8', keyAt, record.at);
    records.push({ offset, timeMs, key, event: readEvent(record, key) });
  }
  if (records.length === count) return records;
  throw new BatchFormatError(`it holds ${records.length} records and claims ${count}`);
}

function readEvent(reader: ByteReader, key: string | null): CloudEvent {
  const fields: EventFields = { specversion: '1.0' };
  for (let tag = reader.readByte(); tag !== 0; tag = reader.readByte()) {
    const code = tag >>> 3;
    // In this order: the name stands first.
    const name = readName(reader, code);
    fields[name] = readValue(reader, { code, kind: tag & 7 }, key);
  }
  const { bytes, end } = reader;
  const kind = reader.readByte();
  if (kind === JSON_TEXT) fields.data = dataIn(bytes.toString('utf8', reader.at, end));
  else if (kind === BYTES) fields.data_base64 = bytes.toString('base64', reader.at, end);
  else if (kind !== NOTHING) throw new BatchFormatError(`the payload is of the unknown kind ${kind}`);
  if (!isEvent(fields)) throw new BatchFormatError('an event lacks id, source or type, or has two payloads');
  return fields;
}

function readName(reader: ByteReader, code: number): string {
  const name = code === OTHER ? reader.readText() : (NAMES[code] ?? '');
  // Names become keys of an object: `__proto__` must not get that far.
  if (EXTENSION_NAME.test(name) || name === 'data_base64') return name;
  throw new BatchFormatError(`${JSON.stringify(name)} is no attribute's name`);
}

function readValue(
  reader: ByteReader,
  { code, kind }: { readonly code: number; readonly kind: number },
  key: string | null,
): string | boolean | number {
  if (kind === TEXT) return reader.readText();
  if (kind === KEY && key !== null) return key;
  if (code === OTHER && (kind === TRUE || kind === FALSE)) return kind === TRUE;
  if (code === OTHER && kind === WHOLE) return reader.readSigned();
  throw new BatchFormatError(`the attribute ${code} is of the kind ${kind}`);
}

function isEvent(fields: EventFields): fields is EventFields & CloudEvent {
  const hasPayloads = fields.data !== undefined && fields.data_base64 !== undefined;
  return (
    [fields.id, fields.source, fields.type].every((text) => typeof text === 'string' && text !== '') && !hasPayloads
  );
}

function dataIn(text: string): unknown {
  try {
    return parseStoredJson(text);
  } catch {
    throw new BatchFormatError('the data is not JSON');
  }
}
