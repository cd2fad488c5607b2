/**
 * Reads the attributes of a record that is like an earlier one of its batch: the same headers in the same order, with the same source
 * and type. Most records are. What they share is compared as bytes, and is neither decoded nor checked again. The other attributes,
 * such as the id and the time, are slices of one string.
 */

import { VarintReader } from '../batch-bytes/varint-reader.ts';
import { type CloudEvent, isSoundAttribute } from '../envelope/envelope.ts';

const SHARED = new Set(['specversion', 'source', 'type']);
/** V8 copies a shorter slice. A longer one keeps its whole string alive, and a key may stay in the state for long. */
const COPIED_SLICE_CHARS = 12;

/** An attribute that differs from record to record, after bytes that don't. */
interface Piece {
  readonly leadAt: number;
  readonly leadSize: number;
  readonly name: string;
}

/** Where a record's parts are, in the bytes of its batch. */
interface RecordPlaces {
  readonly keyEnd: number;
  readonly keySize: number;
  readonly valueEnd: number;
  readonly end: number;
}

interface Sample {
  /** Writing it gives the same record, and it has no trace and only strings as attributes. */
  readonly event: CloudEvent;
  /** Whether a content type comes before its attributes. */
  readonly isImplied: boolean;
}

interface Comparer {
  isSame(a: number, b: number, size: number): boolean;
}

export class HeaderPattern {
  readonly #bytes: Buffer;
  readonly #comparer: Comparer;
  readonly #pieces: Piece[] = [];
  readonly #tailAt: number;
  readonly #tailSize: number;
  readonly #event: CloudEvent;

  constructor(bytes: Buffer, comparer: Comparer, { valueEnd, end }: RecordPlaces, { event, isImplied }: Sample) {
    const reader = new VarintReader(bytes, valueEnd, end);
    let leadAt = valueEnd;
    reader.readVarint();
    if (isImplied) {
      reader.skipBytes();
      reader.skipBytes();
    }
    // The event has its attributes in the order of their headers, and then the content type and the data.
    for (const name of Object.keys(event)) {
      if (name === 'datacontenttype' || name === 'data') break;
      reader.skipBytes();
      const leadSize = reader.at - leadAt;
      reader.skipBytes();
      if (SHARED.has(name)) continue;
      this.#pieces.push({ leadAt, leadSize, name });
      leadAt = reader.at;
    }
    this.#bytes = bytes;
    this.#comparer = comparer;
    this.#tailAt = leadAt;
    this.#tailSize = end - leadAt;
    this.#event = { ...event, data: undefined };
  }

  /** The event without its data. Null if the record differs, or one of its attributes is long, invalid or not ASCII. */
  read(record: RecordPlaces): Record<string, unknown> | null {
    const bytes = this.#bytes;
    const { valueEnd, end } = record;
    if (record.keySize >= 0 !== (this.#event.partitionkey !== undefined)) return null;
    const text = bytes.toString('latin1', valueEnd, end);
    const event: Record<string, unknown> = { ...this.#event };
    let at = valueEnd;
    for (const { leadAt, leadSize, name } of this.#pieces) {
      if (at + leadSize >= end || !this.#comparer.isSame(at, leadAt, leadSize)) return null;
      const size = shortSizeAt(bytes, at + leadSize);
      const from = at + leadSize + 1;
      at = from + size;
      if (size === 0 || at > end || !isAscii(bytes, from, at)) return null;
      const value = text.slice(from - valueEnd, at - valueEnd);
      if (name === 'id') event.id = value;
      else if (name === 'partitionkey') {
        if (size !== record.keySize || !this.#comparer.isSame(from, record.keyEnd - size, size)) return null;
        event.partitionkey = size <= COPIED_SLICE_CHARS ? value : bytes.toString('latin1', from, at);
      } else if (!isSoundAttribute(name, value)) return null;
      else if (name === 'time') event.time = value;
      else event[name] = value;
    }
    return end - at === this.#tailSize && this.#comparer.isSame(at, this.#tailAt, this.#tailSize) ? event : null;
  }
}

/** 0 unless the size is positive and takes one byte. */
function shortSizeAt(bytes: Buffer, at: number): number {
  const byte = bytes[at] as number;
  return (byte & 0x81) === 0 ? byte >>> 1 : 0;
}

function isAscii(bytes: Buffer, from: number, to: number): boolean {
  let all = 0;
  for (let at = from; at < to; at += 1) all |= bytes[at] as number;
  return all < 0x80;
}
