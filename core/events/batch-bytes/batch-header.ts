/**
 * The head of a record batch, the unit in which events are sent, stored, checked and read: Apache Kafka's format v2.
 *
 *     batch =  0 baseOffset       8  the server sets it
 *              8 length           4  bytes behind this field
 *             12 leaderEpoch      4  the server sets it
 *             16 magic            1  2
 *             17 checksum         4  CRC-32C of byte 21 to the end
 *             21 attributes       2  bits 0 to 2: codec; 3: log append time; 4: transactional; 5: control; 6: delete horizon
 *             23 lastOffsetDelta  4  of the last record when the batch was made; compaction keeps it
 *             27 baseTimeMs       8  what the records' time deltas are added to
 *             35 maxTimeMs        8
 *             43 producerId       8  -1: none
 *             51 producerEpoch    2
 *             53 baseSequence     4  of the first record; -1: none
 *             57 recordCount      4
 *             61 records             compressed as a whole unless the codec is 0
 *
 * All numbers are signed and big-endian. Offsets, times and producer ids are Numbers here: what is beyond 2^53 - 1 is refused.
 * Source: `DefaultRecordBatch` of Apache Kafka, KIP-98.
 */

import { crc32c } from '../../kit/crc32.ts';

export const BATCH_HEADER_SIZE = 61;
/** Bytes in front of what the field `length` counts. */
const LENGTH_FROM = 12;
const MAGIC = 2;

const AT = {
  length: 8,
  leaderEpoch: 12,
  magic: 16,
  checksum: 17,
  attributes: 21,
  lastOffsetDelta: 23,
  baseTime: 27,
  maxTime: 35,
  producerId: 43,
  producerEpoch: 51,
  baseSequence: 53,
  recordCount: 57,
} as const;

const CODEC_BITS = 7;
const LOG_APPEND_TIME = 8;
const TRANSACTIONAL = 16;
const CONTROL = 32;
const DELETE_HORIZON = 64;

/** By their numbers in a batch. */
export const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const;
export type Codec = (typeof CODECS)[number];

export interface BatchHeader {
  readonly baseOffset: number;
  /** The size of the whole batch, including the header. */
  readonly bytes: number;
  readonly leaderEpoch: number;
  readonly codec: Codec;
  /** Every record has the time `maxTimeMs`, whatever it says itself. */
  readonly isLogAppendTime: boolean;
  readonly isTransactional: boolean;
  /** Holds a transaction's end instead of events; clients never see it. */
  readonly isControl: boolean;
  /** `baseTimeMs` is the time from which on compaction may drop the batch's tombstones. */
  readonly hasDeleteHorizon: boolean;
  readonly lastOffsetDelta: number;
  /** -1: none. */
  readonly baseTimeMs: number;
  readonly maxTimeMs: number;
  /** -1: none. */
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly baseSequence: number;
  readonly recordCount: number;
}

/** The bytes are not a record batch, or its fields are inconsistent. */
export class CorruptBatchError extends Error {
  constructor(what: string) {
    super(`corrupt record batch: ${what}`);
    this.name = 'CorruptBatchError';
  }
}

/** The records would unpack to more than the caller allows. */
export class OversizedBatchError extends CorruptBatchError {
  override name = 'OversizedBatchError';
}

/** Reads a header in which `batchFault` found nothing. */
export function readBatchHeader(bytes: Buffer, at: number): BatchHeader {
  const attributes = bytes.readInt16BE(at + AT.attributes);
  return {
    baseOffset: readLong(bytes, at),
    bytes: bytes.readInt32BE(at + AT.length) + LENGTH_FROM,
    leaderEpoch: bytes.readInt32BE(at + AT.leaderEpoch),
    codec: CODECS[attributes & CODEC_BITS] ?? 'none',
    isLogAppendTime: (attributes & LOG_APPEND_TIME) !== 0,
    isTransactional: (attributes & TRANSACTIONAL) !== 0,
    isControl: (attributes & CONTROL) !== 0,
    hasDeleteHorizon: (attributes & DELETE_HORIZON) !== 0,
    lastOffsetDelta: bytes.readInt32BE(at + AT.lastOffsetDelta),
    baseTimeMs: readLong(bytes, at + AT.baseTime),
    maxTimeMs: readLong(bytes, at + AT.maxTime),
    producerId: readLong(bytes, at + AT.producerId),
    producerEpoch: bytes.readInt16BE(at + AT.producerEpoch),
    baseSequence: bytes.readInt32BE(at + AT.baseSequence),
    recordCount: bytes.readInt32BE(at + AT.recordCount),
  };
}

/** The offset after a batch. */
export function nextOffsetOf({ baseOffset, lastOffsetDelta }: BatchHeader): number {
  return baseOffset + lastOffsetDelta + 1;
}

/** Writes a header and the checksum of all that follows it up to `header.bytes`. */
export function writeBatchHeader(target: Buffer, at: number, header: BatchHeader): void {
  writeLong(target, header.baseOffset, at);
  target.writeInt32BE(header.bytes - LENGTH_FROM, at + AT.length);
  target.writeInt32BE(header.leaderEpoch, at + AT.leaderEpoch);
  target[at + AT.magic] = MAGIC;
  target.writeInt16BE(attributesOf(header), at + AT.attributes);
  target.writeInt32BE(header.lastOffsetDelta, at + AT.lastOffsetDelta);
  writeLong(target, header.baseTimeMs, at + AT.baseTime);
  writeLong(target, header.maxTimeMs, at + AT.maxTime);
  writeLong(target, header.producerId, at + AT.producerId);
  target.writeInt16BE(header.producerEpoch, at + AT.producerEpoch);
  target.writeInt32BE(header.baseSequence, at + AT.baseSequence);
  target.writeInt32BE(header.recordCount, at + AT.recordCount);
  seal(target, at);
}

/** Sets a batch's position in the log. The checksum does not cover it. */
export function stampPlace(
  bytes: Buffer,
  at: number,
  { baseOffset, leaderEpoch }: { readonly baseOffset: number; readonly leaderEpoch: number },
): void {
  writeLong(bytes, baseOffset, at);
  bytes.writeInt32BE(leaderEpoch, at + AT.leaderEpoch);
}

/** Gives all records the time of the append, for topics with `message.timestamp.type=LogAppendTime`. */
export function stampAppendTime(bytes: Buffer, at: number, nowMs: number): void {
  bytes.writeInt16BE(bytes.readInt16BE(at + AT.attributes) | LOG_APPEND_TIME, at + AT.attributes);
  writeLong(bytes, nowMs, at + AT.maxTime);
  seal(bytes, at);
}

/** Lets the records have their own times again, for a client that set the flag in a topic that keeps them. */
export function clearAppendTime(bytes: Buffer, at: number): void {
  bytes.writeInt16BE(bytes.readInt16BE(at + AT.attributes) & ~LOG_APPEND_TIME, at + AT.attributes);
  seal(bytes, at);
}

/**
 * Why there is no valid batch at `at`, or null if there is a complete one with the right checksum. Its records may
 * still be invalid.
 * @param end  where the bytes end that count
 */
export function batchFault(bytes: Buffer, at: number, end: number): string | null {
  if (end - at < BATCH_HEADER_SIZE) return `a batch is cut off after ${end - at} bytes of its header`;
  const size = bytes.readInt32BE(at + AT.length) + LENGTH_FROM;
  if (size < BATCH_HEADER_SIZE) return `a batch claims ${size} bytes`;
  if (bytes[at + AT.magic] !== MAGIC) return `a batch has the format ${bytes[at + AT.magic]}, expected ${MAGIC}`;
  if (size > end - at) return `a batch is cut off after ${end - at} of ${size} bytes`;
  if (bytes.readInt32BE(at + AT.checksum) !== crc32c(bytes, at + AT.attributes, at + size))
    return 'the checksum is wrong';
  return contentFault(bytes, at);
}

// What a right checksum does not rule out: the sender may be wrong or hostile.
function contentFault(bytes: Buffer, at: number): string | null {
  const codec = bytes.readInt16BE(at + AT.attributes) & CODEC_BITS;
  if (codec >= CODECS.length) return `the codec ${codec} is unknown`;
  const lastOffsetDelta = bytes.readInt32BE(at + AT.lastOffsetDelta);
  const recordCount = bytes.readInt32BE(at + AT.recordCount);
  if (recordCount < 0 || recordCount > lastOffsetDelta + 1) {
    return `${recordCount} records and a last offset delta of ${lastOffsetDelta} do not fit`;
  }
  if (!isBetween(readLong(bytes, at), 0, Number.MAX_SAFE_INTEGER - 2 ** 31)) return 'the base offset is out of range';
  for (const [name, place] of LONGS) {
    if (!Number.isSafeInteger(readLong(bytes, at + place))) return `the ${name} is out of range`;
  }
  return null;
}

const LONGS = [
  ['base timestamp', AT.baseTime],
  ['max timestamp', AT.maxTime],
  ['producer id', AT.producerId],
] as const;

function isBetween(value: number, low: number, high: number): boolean {
  return value >= low && value <= high;
}

function attributesOf(header: BatchHeader): number {
  return (
    CODECS.indexOf(header.codec) |
    (header.isLogAppendTime ? LOG_APPEND_TIME : 0) |
    (header.isTransactional ? TRANSACTIONAL : 0) |
    (header.isControl ? CONTROL : 0) |
    (header.hasDeleteHorizon ? DELETE_HORIZON : 0)
  );
}

function seal(bytes: Buffer, at: number): void {
  const end = at + bytes.readInt32BE(at + AT.length) + LENGTH_FROM;
  bytes.writeInt32BE(crc32c(bytes, at + AT.attributes, end), at + AT.checksum);
}

function writeLong(target: Buffer, value: number, at: number): void {
  target.writeInt32BE(Math.floor(value / 0x100000000) | 0, at);
  target.writeUInt32BE(value >>> 0, at + 4);
}

export function readLong(bytes: Buffer, at: number): number {
  return bytes.readInt32BE(at) * 0x100000000 + bytes.readUInt32BE(at + 4);
}
