/**
 * The head of a record batch of version 1, as earlier releases wrote it. It is only read, to convert a partition.
 *
 *     batch   = header body                     all numbers big-endian
 *     header  =  0 magic           4  "TKB" and the version of the format, 1
 *                4 headerChecksum  4  CRC-32 of bytes 8 to 73
 *                8 bodyBytes       4
 *               12 bodyChecksum    4  CRC-32 of the body as it stands, compressed and masked or not
 *               16 firstOffset     8
 *               24 epoch           4  of the owner that appended it
 *               28 count           4  records in the body; fewer than offsets once compaction has been here
 *               32 lastOffsetDelta 4  the batch uses the offsets firstOffset to firstOffset + lastOffsetDelta
 *               36 firstTimeMs     8  what time deltas are added to
 *               44 maxTimeMs       8
 *               52 producerId      8  -1: none
 *               60 producerEpoch   2
 *               62 attributes      1  bits 0 and 1: compression; bit 2: control; the others are 0
 *               63 mask            3  what the body is combined with (exclusive or), over and over, so that it holds no magic
 *               66 sequence        8  of the first record; -1: none
 *               74 voidSuffix        1  0: visible, 0xff: aborted
 *               75 reserved        1  0
 *     body    = 76 records, see records.ts; compressed, see runtime/events/storage/version-1/batch-body.ts; then masked
 */

import { readLong } from '../../events/batch-bytes/batch-header.ts';
import { crc32 } from '../../kit/crc32.ts';

export const BATCH_HEADER_SIZE = 76;
/** A longer body is damage. */
export const BATCH_BODY_BYTES_MAX = 16 << 20;
const MAGIC = 0x544b4201;
export const MAGIC_BYTES = Buffer.from([0x54, 0x4b, 0x42, 1]);
const CHECKED_FROM = 8;
const CHECKED_TO = 74;
const VOID_FLAG_AT = 74;
const VOID_FLAG = 0xff;
const ATTRIBUTES_MASK = 7;
const CONTROL = 4;
const COMPRESSIONS = ['none', 'gzip', 'snappy'] as const;

export type BatchHeader = Readonly<ReturnType<typeof readBatchHeader>>;

/** Why the bytes at `at` are not a batch header, or null if they are. */
export function headerFault(bytes: Buffer, at: number): string | null {
  if (bytes.length - at < BATCH_HEADER_SIZE) return 'the header is cut off';
  if (bytes.readUInt32BE(at) !== MAGIC) return 'no batch begins here';
  if (bytes.readUInt32BE(at + 4) !== checksum(bytes, at + CHECKED_FROM, at + CHECKED_TO)) {
    return 'the checksum of the header is wrong';
  }
  const attributes = bytes[at + 62] as number;
  if ((attributes & ~ATTRIBUTES_MASK) !== 0 || (attributes & 3) >= COMPRESSIONS.length) {
    return `the attributes 0x${attributes.toString(16)} are unknown`;
  }
  return bytes.readUInt32BE(at + 8) > BATCH_BODY_BYTES_MAX ? 'the body is too long' : null;
}

/** Why the body after a sound header is not what was written; null when it is. */
export function bodyFault(bytes: Buffer, header: BatchHeader, at: number): string | null {
  const from = at + BATCH_HEADER_SIZE;
  const to = from + header.bodyBytes;
  if (to > bytes.length) return `the body is cut off after ${bytes.length - from} of ${header.bodyBytes} bytes`;
  const flag = bytes[at + VOID_FLAG_AT] as number;
  if (flag !== 0 && flag !== VOID_FLAG) return `the void mark 0x${flag.toString(16)} is neither 0 nor 0xff`;
  return checksum(bytes, from, to) === header.bodyChecksum ? null : 'the checksum of the body is wrong';
}

/** Reads a header in which `headerFault` found nothing. */
export function readBatchHeader(bytes: Buffer, at: number) {
  const attributes = bytes[at + 62] as number;
  return {
    bodyBytes: bytes.readUInt32BE(at + 8),
    bodyChecksum: bytes.readUInt32BE(at + 12),
    firstOffset: readLong(bytes, at + 16),
    epoch: bytes.readUInt32BE(at + 24),
    count: bytes.readUInt32BE(at + 28),
    lastOffsetDelta: bytes.readUInt32BE(at + 32),
    firstTimeMs: readLong(bytes, at + 36),
    producerId: readLong(bytes, at + 52),
    producerEpoch: bytes.readUInt16BE(at + 60),
    sequence: readLong(bytes, at + 66),
    compression: COMPRESSIONS[attributes & 3] ?? 'none',
    mask: bytes.readUIntBE(at + 63, 3),
    isControl: (attributes & CONTROL) !== 0,
    isVoid: bytes[at + VOID_FLAG_AT] === VOID_FLAG,
  };
}

export function checksum(bytes: Uint8Array, start: number, end: number): number {
  return crc32(bytes, start, end, 0) >>> 0;
}
