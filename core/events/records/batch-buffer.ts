/**
 * A batch under construction: records straight into one growing buffer, and the header in front of them at the end.
 *
 *     record  = length attributes=0 timeDelta offsetDelta key value headerCount { header }
 *     key, value, header's name and value = length bytes        length -1: null
 *
 * All numbers but the attributes are zigzag varints: 0, -1, 1, -2 become 0, 1, 2, 3, written seven bits a byte, the lowest
 * first. A number that is known only after what follows it leaves room, and is put there later.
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

/** What a producer says of a batch, so that one that is sent twice is known by it. */
export interface ProducerStamp {
  readonly producerId: number;
  readonly producerEpoch: number;
  /** Of the first record. Each counts one; 0 comes after 2^31 - 1. */
  readonly baseSequence: number;
  readonly isTransactional: boolean;
}

/** What the buffer does not know by itself. */
export type BatchFacts = Omit<BatchHeader, 'bytes' | 'baseTimeMs' | 'recordCount' | 'codec'>;

/** Room for the length of a record; nearly all have between 64 and 8191 bytes. */
const LENGTH_BYTES = 2;
const VARINT_BYTES_MAX = 8;
/** Up to here a loop over ASCII beats Node.js's encoder. */
const SHORT_TEXT = 32;
const FIRST_BYTES = 4096;
/** A buffer that is larger than this is given back after use. */
const KEPT_BYTES = 1 << 20;

/** Looked up once, because V8 does not cache method lookups on a Buffer. */
const encode: (text: string, at: number) => number = Buffer.prototype.write;

export class BatchBuffer {
  /** Valid up to `at`; replaced when it grows. */
  bytes: Buffer = Buffer.allocUnsafeSlow(FIRST_BYTES);
  /** The same memory. */
  words = wordsOf(this.bytes);
  #size = FIRST_BYTES;
  at = BATCH_HEADER_SIZE;
  count = 0;
  baseTimeMs = 0;
  maxTimeMs = 0;

  /** @throws RangeError for a time that is not whole or beyond TIME_MS_MAX */
  beginRecord(timeMs: number, offsetDelta: number): void {
    if (!Number.isInteger(timeMs) || Math.abs(timeMs) > TIME_MS_MAX) throw new RangeError(`${timeMs} is no time`);
    if (this.count === 0) this.baseTimeMs = timeMs;
    this.room(LENGTH_BYTES + 1 + 2 * VARINT_BYTES_MAX);
    this.at += LENGTH_BYTES;
    this.bytes[this.at++] = 0;
    this.putVarint(timeMs - this.baseTimeMs);
    this.putVarint(offsetDelta);
  }

  /** @throws BatchTooLargeError */
  endRecord(begin: number, timeMs: number): void {
    this.putBefore(begin, LENGTH_BYTES, this.at - begin - LENGTH_BYTES);
    if (this.at > BATCH_BYTES_MAX) throw new BatchTooLargeError(this.at);
    this.maxTimeMs = this.count === 0 ? timeMs : Math.max(this.maxTimeMs, timeMs);
    this.count += 1;
  }

  /** Drops what was written from `begin` on. */
  dropRecord(begin: number): void {
    this.at = begin;
  }

  /** Makes sure that `size` more bytes fit; of texts it is three times their length. @throws BatchTooLargeError */
  room(size: number): void {
    if (this.at + size > this.#size) this.#enlarge(size);
  }

  #enlarge(size: number): void {
    if (size > 4 * BATCH_BYTES_MAX) throw new BatchTooLargeError(this.at + Math.floor(size / 3));
    const larger = Buffer.allocUnsafeSlow(Math.max(this.at + size, this.bytes.length * 2));
    larger.set(this.bytes.subarray(0, this.at));
    this.#use(larger);
  }

  /** Checks no room, as all methods below that do not say so. @param value  whole, up to 2^52 either side of 0 */
  putVarint(value: number): void {
    const { bytes } = this;
    let rest = value < 0 ? -2 * value - 1 : 2 * value;
    for (; rest > 0x7fffffff; rest = Math.floor(rest / 128)) bytes[this.at++] = (rest % 128) | 0x80;
    for (; rest > 0x7f; rest >>>= 7) bytes[this.at++] = (rest & 0x7f) | 0x80;
    bytes[this.at++] = rest;
  }

  /** Puts a number that is not negative into the `reserved` bytes at `place`; what follows moves if they are not its size. */
  putBefore(place: number, reserved: number, value: number): void {
    const size = varintBytes(value);
    const end = this.at + size - reserved;
    if (size !== reserved) {
      this.room(Math.max(size - reserved, 0));
      this.bytes.copyWithin(place + size, place + reserved, this.at);
    }
    this.at = place;
    this.putVarint(value);
    this.at = end;
  }

  /** Makes room. */
  putCount(value: number): void {
    this.room(VARINT_BYTES_MAX);
    this.putVarint(value);
  }

  /** Writes a text as UTF-8, with the count of its bytes in front. Makes room. */
  putText(text: string): void {
    this.room(text.length * 3 + VARINT_BYTES_MAX);
    if (text.length <= SHORT_TEXT && this.#putAscii(text)) return;
    // As many bytes as characters, in nearly all texts.
    const reserved = varintBytes(text.length);
    const begin = this.at;
    this.at += reserved;
    this.putUtf8(text);
    this.putBefore(begin, reserved, this.at - begin - reserved);
  }

  /** Writes a text without a count. Makes room. */
  putUtf8(text: string): void {
    this.room(text.length * 3);
    this.at += encode.call(this.bytes, text, this.at);
  }

  /** Writes bytes with their count in front. Makes room. */
  putBytes(value: Uint8Array | null): void {
    this.room((value?.length ?? 0) + VARINT_BYTES_MAX);
    this.putVarint(value?.length ?? -1);
    if (value === null) return;
    this.bytes.set(value, this.at);
    this.at += value.length;
  }

  /** Repeats a few bytes that stand in the batch. Makes room. */
  repeat(from: number, to: number): void {
    const size = to - from;
    // Four at a time, which may write up to three too many: after the end, where nothing is written yet.
    this.room(size + 3);
    const words = this.words;
    const { at } = this;
    for (let done = 0; done < size; done += 4) words.setInt32(at + done, words.getInt32(from + done, true), true);
    this.at += size;
  }

  /** The batch, in memory of its own, so that it can be handed to another thread; the buffer is ready for the next one. */
  finish(facts: Partial<BatchFacts>): Buffer {
    const batch = Buffer.allocUnsafeSlow(this.at);
    this.bytes.copy(batch, BATCH_HEADER_SIZE, BATCH_HEADER_SIZE, this.at);
    // Field by field: spread, the objects took longer than the records of a small batch.
    writeBatchHeader(batch, 0, {
      bytes: batch.length,
      codec: 'none',
      recordCount: this.count,
      baseTimeMs: this.baseTimeMs,
      maxTimeMs: this.maxTimeMs,
      baseOffset: facts.baseOffset ?? 0,
      lastOffsetDelta: facts.lastOffsetDelta ?? this.count - 1,
      leaderEpoch: facts.leaderEpoch ?? -1,
      isLogAppendTime: facts.isLogAppendTime ?? false,
      isTransactional: facts.isTransactional ?? false,
      isControl: facts.isControl ?? false,
      hasDeleteHorizon: facts.hasDeleteHorizon ?? false,
      producerId: facts.producerId ?? -1,
      producerEpoch: facts.producerEpoch ?? -1,
      baseSequence: facts.baseSequence ?? -1,
    });
    this.reset();
    return batch;
  }

  /** Forgets what was written. */
  reset(): void {
    if (this.bytes.length > KEPT_BYTES) this.#use(Buffer.allocUnsafeSlow(FIRST_BYTES));
    this.at = BATCH_HEADER_SIZE;
    this.count = 0;
  }

  #use(bytes: Buffer): void {
    this.bytes = bytes;
    this.words = wordsOf(bytes);
    this.#size = bytes.length;
  }

  #putAscii(text: string): boolean {
    const { bytes, at } = this;
    const { length } = text;
    for (let index = 0; index < length; index++) {
      const unit = text.charCodeAt(index);
      if (unit > 0x7f) return false;
      bytes[at + 1 + index] = unit;
    }
    bytes[at] = length * 2;
    this.at = at + 1 + length;
    return true;
  }
}

/** Of a number that is not negative. */
function varintBytes(value: number): number {
  if (value < 1 << 13) return value < 1 << 6 ? 1 : 2;
  let size = 1;
  for (let rest = value; rest > 0x3f; rest = Math.floor(rest / 128)) size += 1;
  return size;
}
