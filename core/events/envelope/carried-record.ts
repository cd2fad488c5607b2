/**
 * An event carries the Kafka record that it was read from, so forwarding it preserves the original bytes.
 *
 * The record is in the event's `[RECORD]` property. JSON and `for … in` ignore symbols; a spread and `Object.assign`
 * copy them. The property is absent if writing the event produces the same record anyway, so events that we publish
 * have no overhead.
 *
 * To forward an event:
 * - To a topic: publish the event, or a spread of it. The writers find what differs from the record
 *   (`passed-record.ts`), and write the original record if nothing does. Adding an attribute permanently turns a plain
 *   record into a CloudEvent, so don't use attributes for temporary notes: nest the event instead.
 * - Nested in the data of another event, or in any JSON: store `recordJsonOf(event)` beside it, and join the two again with
 *   `withRecordJson` (`record-json.ts`).
 * - To another thread: structured clone drops symbols. Send `packRecords(events)` along, and call `unpackRecords` there.
 * - With data that was decoded from its bytes: use `withDecodedData` (`passed-record.ts`).
 */

import { BatchBuffer } from '../batch-bytes/batch-buffer.ts';
import { VarintReader } from '../batch-bytes/varint-reader.ts';

/** Registered, because a plugin may bring its own copy of this module. */
export const RECORD: unique symbol = Symbol.for('threadkeeper.record');

/** Header names can repeat, and values can be null. */
export type RecordHeader = readonly [name: string, value: Buffer | null];

/** The raw bytes of a Kafka record. */
export interface RawRecord {
  readonly key: Buffer | null;
  /** Null for a tombstone. */
  readonly value: Buffer | null;
  readonly headers: readonly RecordHeader[];
}

/**
 * Where a record was read from. A record that your program built has the topic `''` and its requested partition, or -1.
 */
export interface RecordLocation {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  /** The record's timestamp, or null if it is assigned on write. */
  readonly timeMs: number | null;
}

export interface UnpackedRecord extends RawRecord {
  readonly place: RecordLocation;
  /** The data that a schema decoded from the value, as JSON, or null. */
  readonly decoded: string | null;
}

/** From this size on, copies of a record matter more than the time to make them. */
export const LARGE_RECORD_BYTES = 4 << 20;

/** A large record. Threads share its content, so it is not copied for them. */
interface SharedRecord {
  /** As a packed string, up to the content. */
  readonly head: string;
  readonly content: SharedArrayBuffer;
}

/**
 * One string: `topic partition offset timeMs`, the decoded data, and the record from its key on in Kafka's format as Latin-1,
 * with a line break between the three. A string holds no fetched batch in memory, is immutable, and crosses threads cheaply.
 */
export class CarriedRecord {
  // Private, so that printing an event does not print its bytes again.
  readonly #stored: string | SharedRecord;

  constructor(stored: string | SharedRecord) {
    this.#stored = stored;
  }

  get stored(): string | SharedRecord {
    return this.#stored;
  }

  /** Makes a copy of a large record. */
  get packed(): string {
    const stored = this.#stored;
    return typeof stored === 'string' ? stored : stored.head + Buffer.from(stored.content).toString('latin1');
  }

  /** The length of `packed`. */
  get size(): number {
    const stored = this.#stored;
    return typeof stored === 'string' ? stored.length : stored.head.length + stored.content.byteLength;
  }

  /** `packed`, at least up to the content. */
  get head(): string {
    return typeof this.#stored === 'string' ? this.#stored : this.#stored.head;
  }
}

interface Carrier {
  [RECORD]?: CarriedRecord | undefined;
}

const scratch = new BatchBuffer();

export function carriedBy(event: object): CarriedRecord | undefined {
  return (event as Carrier)[RECORD];
}

/** Changes the event, and returns it. */
export function carry<Event extends object>(event: Event, record: CarriedRecord | undefined): Event {
  if (record !== undefined) (event as Carrier)[RECORD] = record;
  return event;
}

/** @param bytes  hold the record from its key on, between `from` and `to` */
export function packContent(
  { bytes, from, to }: { readonly bytes: Buffer; readonly from: number; readonly to: number },
  place: RecordLocation,
  decoded: string | null = null,
): CarriedRecord {
  const head = `${placeText(place)}\n${decoded ?? ''}\n`;
  if (to - from < LARGE_RECORD_BYTES) return new CarriedRecord(head + bytes.toString('latin1', from, to));
  const content = new SharedArrayBuffer(to - from);
  bytes.copy(new Uint8Array(content), 0, from, to);
  return new CarriedRecord({ head, content });
}

function placeText({ topic, partition, offset, timeMs }: RecordLocation): string {
  return `${topic} ${partition} ${offset} ${timeMs ?? ''}`;
}

/** The same record from another place. It copies no bytes. */
export function withPlace({ stored, head }: CarriedRecord, place: RecordLocation): CarriedRecord {
  const moved = placeText(place) + head.slice(head.indexOf('\n'));
  return new CarriedRecord(typeof stored === 'string' ? moved : { head: moved, content: stored.content });
}

export function pack(record: RawRecord, place: RecordLocation, decoded: string | null = null): CarriedRecord {
  try {
    const end = scratch.putContent(0, record);
    return packContent({ bytes: scratch.reach(end), from: 0, to: end }, place, decoded);
  } finally {
    scratch.reset();
  }
}

/** The bytes are a new copy. */
export function unpack(carried: CarriedRecord): UnpackedRecord {
  const { packed } = carried;
  const decodedAt = packed.indexOf('\n') + 1;
  const contentAt = packed.indexOf('\n', decodedAt) + 1;
  const bytes = Buffer.from(packed.slice(contentAt), 'latin1');
  const reader = new VarintReader(bytes, 0, bytes.length);
  const next = (): Buffer | null => {
    const size = reader.skipBytes();
    return size < 0 ? null : bytes.subarray(reader.at - size, reader.at);
  };
  const [key, value] = [next(), next()];
  const headers: RecordHeader[] = [];
  for (let left = reader.readVarint(); left > 0; left--) headers.push([String(next()), next()]);
  const decoded = packed.slice(decodedAt, contentAt - 1) || null;
  return { key, value, headers, place: placeOf(carried), decoded };
}

export function placeOf({ head }: CarriedRecord): RecordLocation {
  const [topic = '', partition, offset, time] = head.slice(0, head.indexOf('\n')).split(' ');
  return { topic, partition: Number(partition), offset: Number(offset), timeMs: time === '' ? null : Number(time) };
}

/** Whether a program has built the record, so that it was not read from a topic. */
export function isBuilt({ head }: CarriedRecord): boolean {
  return head[0] === ' ';
}

/** Records on their way to another thread, by the index of their events; null if no event has one. */
export type PackedRecords = readonly (string | SharedRecord | null)[] | null;

export function packRecords(holders: readonly { readonly event: object }[]): PackedRecords {
  if (!holders.some(({ event }) => RECORD in event)) return null;
  return holders.map(({ event }) => carriedBy(event)?.stored ?? null);
}

/** The bytes of the large ones among them. */
export function largeBytesIn(records: PackedRecords): number {
  let bytes = 0;
  for (const one of records ?? []) if (typeof one === 'object') bytes += one?.content.byteLength ?? 0;
  return bytes;
}

/** Reattaches the records to events that have arrived from another thread. */
export function unpackRecords(holders: readonly { readonly event: object }[], records: PackedRecords): void {
  if (records === null) return;
  for (const [index, { event }] of holders.entries()) {
    const stored = records[index] ?? null;
    if (stored !== null) carry(event, new CarriedRecord(stored));
  }
}
