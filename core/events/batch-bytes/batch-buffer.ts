/**
 * A batch under construction: records straight into one growing buffer, and the header in front of them at the end.
 *
 *     record  = length attributes=0 timeDelta offsetDelta key value headerCount { header }
 *     key, value, header's name and value = length bytes        length -1: null
 *
 * All numbers but the attributes are zigzag varints: 0, -1, 1, -2 become 0, 1, 2, 3, written seven bits a byte, the lowest
 * first. A number that is known only after what follows it leaves room, and is put there later.
 *
 * Each step takes the place where it writes, and returns the place after it, which is faster than a position in a field.
 * A record that is not ended is overwritten by the next one.
 * Source: `DefaultRecord` and `ByteUtils` of Apache Kafka.
 */

import { wordsOf } from '../../kit/jute-writer.ts';
import { BATCH_HEADER_SIZE, type BatchHeader, writeBatchHeader } from './batch-header.ts';

/** The largest batch, bytes. A record as large as this is still sent, stored and read. */
export const BATCH_BYTES_MAX = 32 << 20;
/** Times up to here, either side of 1970, keep their distances exact. */
export const TIME_MS_MAX = 2 ** 51;

/** The batch would be larger than BATCH_BYTES_MAX. Send fewer events at once, or smaller ones. */
export class BatchTooLargeError extends Error {
  constructor(bytes: number) {
    super(`a batch of ${bytes} bytes is larger than ${BATCH_BYTES_MAX}: send fewer or smaller events`);
    this.name = 'BatchTooLargeError';
  }
}

/** The producer's identification of a batch, which lets the broker detect duplicates. */
export interface ProducerStamp {
  readonly producerId: number;
  readonly producerEpoch: number;
  /** The sequence number of the first record. It increments with each record, and wraps to 0 after 2^31 - 1. */
  readonly baseSequence: number;
  readonly isTransactional: boolean;
}

interface RecordContent {
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly (readonly [name: string, value: Uint8Array | null])[];
}

/** What the buffer does not know by itself. */
export type BatchFacts = Omit<BatchHeader, 'bytes' | 'baseTimeMs' | 'recordCount' | 'codec'>;

/** A batch in its own memory, whose header is still to be written. */
export interface OpenBatch extends Pick<BatchHeader, 'recordCount' | 'baseTimeMs' | 'maxTimeMs'> {
  readonly bytes: Buffer;
}

/** Room for the length of a record; nearly all have between 64 and 8191 bytes. */
const LENGTH_BYTES = 2;
/** The numbers below these take one byte, and two. */
export const ONE_BYTE = 1 << 6;
export const TWO_BYTES = 1 << 13;
const VARINT_BYTES_MAX = 8;
/** What a record has before its key. There is always room for that after the last record. */
const START_BYTES_MAX = LENGTH_BYTES + 1 + 2 * VARINT_BYTES_MAX;
/** Up to here a loop over ASCII beats Node.js's encoder. */
const SHORT_TEXT = 32;
const FIRST_BYTES = 4096;
/** A buffer that is larger than this is given back after use. */
const KEPT_BYTES = 1 << 20;

/** Looked up once, because V8 does not cache method lookups on a Buffer. */
const encode: (text: string, at: number) => number = Buffer.prototype.write;

export class BatchBuffer {
  /** `reach` may replace it. */
  bytes: Buffer = Buffer.allocUnsafeSlow(FIRST_BYTES);
  #words = wordsOf(this.bytes);
  #size = FIRST_BYTES;
  /** Where the last whole record ends. */
  end = BATCH_HEADER_SIZE;
  count = 0;
  #baseTimeMs = 0;
  #maxTimeMs = 0;

  /** @throws RangeError for a time that is not whole or beyond TIME_MS_MAX */
  beginRecord(timeMs: number, offsetDelta: number): number {
    if (!Number.isInteger(timeMs) || Math.abs(timeMs) > TIME_MS_MAX) throw new RangeError(`${timeMs} is no time`);
    if (this.count === 0) this.#baseTimeMs = timeMs;
    const at = this.end + LENGTH_BYTES;
    const bytes = this.bytes;
    bytes[at] = 0;
    // The records of a commit have one time.
    bytes[at + 1] = 0;
    const next = timeMs === this.#baseTimeMs ? at + 2 : putVarint(bytes, at + 1, timeMs - this.#baseTimeMs);
    if (offsetDelta < 0 || offsetDelta >= ONE_BYTE) return putVarint(bytes, next, offsetDelta);
    bytes[next] = offsetDelta << 1;
    return next + 1;
  }

  /** @throws BatchTooLargeError */
  endRecord(at: number, timeMs: number): void {
    const length = at - this.end - LENGTH_BYTES;
    const fits = length >= ONE_BYTE && length < TWO_BYTES;
    if (fits) this.#words.setUint16(this.end, 0x80 | ((length << 1) & 0x7f) | ((length >>> 6) << 8), true);
    const end = fits ? at : this.putBefore(this.end, LENGTH_BYTES, at, length);
    if (end > BATCH_BYTES_MAX) throw new BatchTooLargeError(end);
    if (this.count === 0 || timeMs > this.#maxTimeMs) this.#maxTimeMs = timeMs;
    if (end + START_BYTES_MAX > this.#size) this.#enlarge(end + START_BYTES_MAX);
    this.count += 1;
    this.end = end;
  }

  /** The batch's memory, with room up to `end`. A text needs three times its length. @throws BatchTooLargeError */
  reach(end: number): Buffer {
    if (end > this.#size) this.#enlarge(end);
    return this.bytes;
  }

  #enlarge(end: number): void {
    if (end > 5 * BATCH_BYTES_MAX) throw new BatchTooLargeError(Math.floor(end / 3));
    const larger = Buffer.allocUnsafeSlow(Math.max(end, this.#size * 2));
    larger.set(this.bytes);
    this.#use(larger);
  }

  /**
   * Fills the `reserved` bytes at `place` with a length or a count. What follows them up to `end` moves if it needs more or
   * fewer. @returns where that ends now
   */
  putBefore(place: number, reserved: number, end: number, value: number): number {
    let more = 1 - reserved;
    for (let rest = value; rest >= ONE_BYTE; rest = Math.floor(rest / 128)) more += 1;
    if (end + more > this.#size) this.#enlarge(end + more);
    if (more !== 0) this.bytes.copyWithin(place + reserved + more, place + reserved, end);
    const { bytes } = this;
    for (let at = place, last = place + reserved + more - 1, rest = 2 * value; at <= last; at += 1, rest >>>= 7)
      bytes[at] = at < last ? rest | 0x80 : rest;
    return end + more;
  }

  putCount(at: number, value: number): number {
    if (at + VARINT_BYTES_MAX > this.#size) this.#enlarge(at + VARINT_BYTES_MAX);
    return putVarint(this.bytes, at, value);
  }

  /** Writes a text as UTF-8, with the count of its bytes in front. */
  putText(at: number, text: string): number {
    const { length } = text;
    const end = at + VARINT_BYTES_MAX + 3 * length;
    const bytes = end > this.#size ? this.reach(end) : this.bytes;
    // Nearly all strings have one byte per character.
    const start = length < ONE_BYTE ? at + 1 : length < TWO_BYTES ? at + 2 : putVarint(bytes, at, length);
    if (length < ONE_BYTE) bytes[at] = length << 1;
    else if (length < TWO_BYTES) this.#words.setUint16(at, 0x80 | ((length << 1) & 0x7f) | ((length >>> 6) << 8), true);
    let all = length > SHORT_TEXT ? 0x80 : 0;
    for (let index = 0; index < length && all < 0x80; index++) {
      const unit = text.charCodeAt(index);
      all |= unit;
      bytes[start + index] = unit;
    }
    const size = all < 0x80 ? length : encode.call(bytes, text, start);
    return size === length ? start + size : this.putBefore(at, start - at, start + size, size);
  }

  /**
   * Writes a header whose value is a prefix and a whole number.
   * @param lead  all that comes before the length of that value
   * @param prefix  ASCII, and shorter than 48 characters
   */
  putNumbered(begin: number, lead: Uint8Array, prefix: string, number: number): number {
    const at = begin + lead.length;
    let end = at + 2 + prefix.length;
    for (let bound = 10; bound <= number; bound *= 10) end += 1;
    const bytes = end > this.#size ? this.reach(end) : this.bytes;
    bytes.set(lead, begin);
    bytes[at] = 2 * (end - at - 1);
    for (let index = 0; index < prefix.length; index++) bytes[at + 1 + index] = prefix.charCodeAt(index);
    for (let place = end - 1, rest = number; place > at + prefix.length; place--, rest = Math.floor(rest / 10))
      bytes[place] = 0x30 + (rest % 10);
    return end;
  }

  /** Writes a few bytes without a count. */
  putRaw(at: number, value: Uint8Array): number {
    const end = at + value.length;
    const bytes = end > this.#size ? this.reach(end) : this.bytes;
    for (let index = 0; index < value.length; index++) bytes[at + index] = value[index] as number;
    return end;
  }

  /** Writes bytes with their count in front. */
  putBytes(at: number, value: Uint8Array | null): number {
    const start = this.putCount(at, value?.length ?? -1);
    if (value === null) return start;
    this.reach(start + value.length).set(value, start);
    return start + value.length;
  }

  /** Writes what follows the offset of a record. */
  putContent(begin: number, { key, value, headers }: RecordContent): number {
    let at = this.putCount(this.putBytes(this.putBytes(begin, key), value), headers.length);
    for (const [name, bytes] of headers) at = this.putBytes(this.putText(at, name), bytes);
    return at;
  }

  /** Repeats a few bytes from earlier in the batch. */
  repeat(at: number, from: number, to: number): number {
    const size = to - from;
    // Four at a time, which may write up to three too many: after the end, where nothing is written yet.
    if (at + size + 3 > this.#size) this.#enlarge(at + size + 3);
    const words = this.#words;
    for (let done = 0; done < size; done += 4) words.setInt32(at + done, words.getInt32(from + done, true), true);
    return at + size;
  }

  /**
   * Returns the batch in its own memory, so that it can be transferred to another thread. The buffer is then ready for
   * the next batch.
   */
  finish(facts: Partial<BatchFacts>): Buffer {
    const batch = this.take();
    this.reset();
    return closeBatch(batch, facts);
  }

  /** A copy of the records so far. */
  take(): OpenBatch {
    const bytes = Buffer.allocUnsafeSlow(this.end);
    this.bytes.copy(bytes, BATCH_HEADER_SIZE, BATCH_HEADER_SIZE, this.end);
    return { bytes, recordCount: this.count, baseTimeMs: this.#baseTimeMs, maxTimeMs: this.#maxTimeMs };
  }

  /** Forgets what was written. */
  reset(): void {
    if (this.#size > KEPT_BYTES) this.#use(Buffer.allocUnsafeSlow(FIRST_BYTES));
    this.end = BATCH_HEADER_SIZE;
    this.count = 0;
  }

  #use(bytes: Buffer): void {
    this.bytes = bytes;
    this.#words = wordsOf(bytes);
    this.#size = bytes.length;
  }
}

/** Writes its header, in place of any earlier one. */
export function closeBatch(
  { bytes, recordCount, baseTimeMs, maxTimeMs }: OpenBatch,
  facts: Partial<BatchFacts>,
): Buffer {
  // Field by field: spread, the objects took longer than the records of a small batch.
  writeBatchHeader(bytes, 0, {
    bytes: bytes.length,
    codec: 'none',
    recordCount,
    baseTimeMs,
    maxTimeMs,
    baseOffset: facts.baseOffset ?? 0,
    lastOffsetDelta: facts.lastOffsetDelta ?? recordCount - 1,
    leaderEpoch: facts.leaderEpoch ?? -1,
    isLogAppendTime: facts.isLogAppendTime ?? false,
    isTransactional: facts.isTransactional ?? false,
    isControl: facts.isControl ?? false,
    hasDeleteHorizon: facts.hasDeleteHorizon ?? false,
    producerId: facts.producerId ?? -1,
    producerEpoch: facts.producerEpoch ?? -1,
    baseSequence: facts.baseSequence ?? -1,
  });
  return bytes;
}

/** Needs room for VARINT_BYTES_MAX. @param value  whole, up to 2^52 either side of 0 */
function putVarint(bytes: Buffer, start: number, value: number): number {
  let at = start;
  let rest = value < 0 ? -2 * value - 1 : 2 * value;
  for (; rest > 0x7fffffff; rest = Math.floor(rest / 128)) bytes[at++] = (rest % 128) | 0x80;
  for (; rest > 0x7f; rest >>>= 7) bytes[at++] = (rest & 0x7f) | 0x80;
  bytes[at] = rest;
  return at + 1;
}
