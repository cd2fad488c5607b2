/** Kafka records for plugins and programs: the record behind an event, and events that are written as a given record. */

import { TIME_MS_MAX } from '../batch-bytes/batch-buffer.ts';
import { carriedBy, carry, pack, type RawRecord, type RecordHeader, unpack } from './carried-record.ts';
import { type CloudEvent, type EventInit, isRecord } from './envelope.ts';
import { ownRecordOf, viewOf } from './passed-record.ts';

/** A record as it is stored in its topic. The buffers are copies, so you can modify them safely. */
export interface DeliveredRecord extends RawRecord {
  /** The headers as UTF-8 strings, by name. A repeated header has its last value, and null values are left out. */
  readonly textHeaders: Readonly<Record<string, string>>;
  /** Milliseconds since 1970. */
  readonly timestamp: number;
}

/** A string is written as UTF-8. */
type Bytes = string | Uint8Array | null;

/** The argument of `plainRecord`. */
export interface PlainRecordInit {
  /** Determines the partition, as in Kafka's Java client. Default: null. */
  readonly key?: Bytes | undefined;
  /** Null writes a tombstone. */
  readonly value: Bytes;
  /** Name-value pairs, or an object. In an object, an array repeats the header and undefined omits it. */
  readonly headers?:
    | Iterable<readonly [name: string, value: Bytes]>
    | Readonly<Record<string, Bytes | readonly Bytes[] | undefined>>
    | undefined;
  /** Milliseconds since 1970. Default: the time of writing. */
  readonly timestamp?: number | undefined;
  /** Default: chosen by the key. */
  readonly partition?: number | undefined;
}

/**
 * The record that the event was read from.
 * @param timeMs  the record's timestamp, if you know it. Otherwise an event that Threadkeeper wrote uses its own
 * `time`.
 */
export function recordOf(event: CloudEvent, timeMs?: number): DeliveredRecord {
  const carried = carriedBy(event);
  const { key, value, headers, place } =
    carried === undefined ? { ...ownRecordOf(event), place: null } : unpack(carried);
  const texts = headers.flatMap(([name, bytes]) => (bytes === null ? [] : [[name, bytes.toString()] as const]));
  const timestamp = timeMs ?? place?.timeMs ?? (event.time === undefined ? -1 : Date.parse(event.time));
  return { key, value, headers, textHeaders: Object.fromEntries(texts), timestamp };
}

/**
 * Creates an event that is written as exactly this record, without CloudEvents headers. Emit, yield or publish it like
 * any other event.
 *
 * The event keeps its record through a spread or a remote call, but not through JSON or `structuredClone`.
 * @throws TypeError that names the invalid part
 */
export function plainRecord(init: PlainRecordInit): EventInit {
  if (!isRecord(init as unknown)) throw new TypeError('plainRecord: expected { key, value, headers }');
  const { timestamp = null, partition = null } = init;
  if (timestamp !== null && !isWhole(timestamp, { min: -1, max: TIME_MS_MAX })) {
    throw new TypeError(`plainRecord: timestamp: expected whole milliseconds since 1970, found ${timestamp}`);
  }
  if (partition !== null && !isWhole(partition, { min: 0, max: 2 ** 31 - 1 })) {
    throw new TypeError(`plainRecord: partition: expected a whole number from 0, found ${JSON.stringify(partition)}`);
  }
  const record = {
    key: bytesOf(init.key ?? null, 'key'),
    value: bytesOf(init.value, 'value'),
    headers: headersOf(init.headers ?? []),
  };
  const place = { topic: '', partition: partition ?? -1, offset: -1, timeMs: timestamp };
  // Without these, the event gets an id of its own, which topics with deduplication need.
  const { id: _, source: __, time: ___, ...event } = viewOf(record, place);
  return carry(event as EventInit, pack(record, place));
}

function isWhole(value: number, { min, max }: { readonly min: number; readonly max: number }): boolean {
  return Number.isInteger(value) && value >= min && value <= max;
}

function headersOf(given: NonNullable<PlainRecordInit['headers']>): readonly RecordHeader[] {
  if (typeof given !== 'object') throw new TypeError('plainRecord: headers: expected an object, or pairs');
  const pairs: readonly unknown[] =
    Symbol.iterator in given
      ? [...given]
      : Object.entries(given).flatMap(([name, value]) =>
          value === undefined ? [] : [value].flat().map((one) => [name, one]),
        );
  return pairs.map((pair) => {
    if (Array.isArray(pair) && typeof pair[0] === 'string') return [pair[0], bytesOf(pair[1], `header ${pair[0]}`)];
    throw new TypeError('plainRecord: headers: expected pairs of a name and a value');
  });
}

function bytesOf(value: unknown, part: string): Buffer | null {
  if (value === null) return null;
  if (typeof value === 'string') return Buffer.from(value);
  if (ArrayBuffer.isView(value)) return Buffer.from(value.buffer, value.byteOffset, value.byteLength);
  const hint = typeof value === 'object' ? 'an object: use JSON.stringify' : String(value);
  throw new TypeError(`plainRecord: ${part}: expected a string, bytes or null, found ${hint}`);
}
