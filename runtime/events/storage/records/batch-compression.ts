/**
 * Packs and unpacks the records of batches, in the forms that Kafka's clients write and read.
 *
 *     gzip    RFC 1952
 *     snappy  "SNAPPY" and 10 more bytes, then blocks, each with its length in 4 bytes in front; librdkafka sends a single block
 *     lz4     frames, see lz4-frames.ts
 *     zstd    frames, RFC 8878
 *
 * Unpacked records never take more memory than the caller allows, whatever they claim.
 * Sources: `SnappyOutputStream` of snappy-java, `Lz4BlockOutputStream` of Apache Kafka.
 */

import { constants, gunzipSync, gzipSync, zstdCompressSync, zstdDecompressSync } from 'node:zlib';
import {
  BATCH_HEADER_SIZE,
  type Codec,
  CorruptBatchError,
  OversizedBatchError,
  readBatchHeader,
  writeBatchHeader,
} from '../../../../core/events/batch-bytes/batch-header.ts';
import { UNPACKED_BYTES_MAX } from '../../../../core/events/records/record-view.ts';
import { hasCode, messageOf } from '../../../../core/kit/errors.ts';
import { decodeBlock, encodeBlock } from '../../../ensemble/storage/snappy-block.ts';
import { packLz4, unpackLz4 } from './lz4-frames.ts';
import { TOO_LARGE, tooLarge } from './unpacked-bytes.ts';

/** Speed before size: a batch waits for this. */
const GZIP_LEVEL = 1;
export const FOREIGN_BYTES_MAX = 256 << 20;
const GZIP_RATIO_MAX = 1032;
const SNAPPY_BLOCK_BYTES = 32 << 10;
const SNAPPY_MAGIC = Buffer.from('\x82SNAPPY\0', 'latin1');
/** Its version, and the oldest that can read it. */
const SNAPPY_HEADER = Buffer.concat([SNAPPY_MAGIC, Buffer.from([0, 0, 0, 1, 0, 0, 0, 1])]);

/** Every reader loads these tables, so they touch a codec's module only for a batch that needs it. */
const UNPACK: Readonly<Record<Codec, (bytes: Buffer, bytesMax: number) => Buffer>> = {
  none: (bytes) => bytes,
  gzip: unpackGzip,
  snappy: unpackSnappy,
  lz4: (bytes, bytesMax) => unpackLz4(bytes, bytesMax),
  zstd: (bytes, maxOutputLength) => zstdDecompressSync(bytes, { maxOutputLength }),
};

const PACK: Readonly<Record<Codec, (bytes: Buffer) => Buffer>> = {
  none: (bytes) => bytes,
  gzip: packGzip,
  snappy: packSnappy,
  lz4: (bytes) => packLz4(bytes),
  zstd: (bytes) => zstdCompressSync(bytes),
};

let unpackedBytes = 0;

/** A measure of the work of `decompress` on this thread. A failure counts as the most that it may have cost. */
export function unpackedBytesSoFar(): number {
  return unpackedBytes;
}

/** @throws CorruptBatchError */
export function decompress(codec: Codec, bytes: Buffer, bytesMax: number): Buffer {
  try {
    const records = UNPACK[codec](bytes, bytesMax);
    unpackedBytes += records.length;
    return records;
  } catch (error) {
    unpackedBytes += bytesMax;
    const isTooLarge = hasCode(error, TOO_LARGE);
    const reason = `its records do not unpack, ${codec}: ${messageOf(error)}`;
    throw isTooLarge ? new OversizedBatchError(reason) : new CorruptBatchError(reason);
  }
}

/** For batches of another broker, which its own limits have let in. @throws CorruptBatchError */
export function decompressForeign(codec: Codec, bytes: Uint8Array, bytesMax = FOREIGN_BYTES_MAX): Buffer {
  return decompress(codec, Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length), bytesMax);
}

/**
 * The batch with its records in another form; the very batch where they have it already, or would not get smaller.
 * @throws CorruptBatchError
 */
export function compressBatch(batch: Buffer, codec: Codec): Buffer {
  const header = readBatchHeader(batch, 0);
  if (header.codec === codec) return batch;
  const records = decompress(header.codec, batch.subarray(BATCH_HEADER_SIZE, header.bytes), UNPACKED_BYTES_MAX);
  const packed = PACK[codec](records);
  if (header.codec === 'none' && packed.length >= records.length) return batch;
  const bytes = BATCH_HEADER_SIZE + packed.length;
  const result = Buffer.allocUnsafeSlow(bytes);
  packed.copy(result, BATCH_HEADER_SIZE);
  writeBatchHeader(result, 0, { ...header, codec, bytes });
  return result;
}

/** The last four bytes claim the unpacked size. If that fits one chunk, zlib need not join chunks, which takes twice the memory. */
function unpackGzip(bytes: Buffer, maxOutputLength: number): Buffer {
  const claimed = bytes.length < 4 ? 0 : bytes.readUInt32LE(bytes.length - 4);
  const isPlausible = claimed <= Math.min(maxOutputLength, bytes.length * GZIP_RATIO_MAX);
  const chunkSize = Math.max(constants.Z_DEFAULT_CHUNK, isPlausible ? claimed + 1 : 0);
  return gunzipSync(bytes, { maxOutputLength, chunkSize });
}

function packGzip(bytes: Buffer): Buffer {
  return gzipSync(bytes, { level: GZIP_LEVEL });
}

function packSnappy(bytes: Buffer): Buffer {
  const parts: Buffer[] = [SNAPPY_HEADER];
  for (let at = 0; at < bytes.length; at += SNAPPY_BLOCK_BYTES) {
    const block = encodeBlock(bytes.subarray(at, at + SNAPPY_BLOCK_BYTES));
    const length = Buffer.alloc(4);
    length.writeInt32BE(block.length);
    parts.push(length, block);
  }
  return Buffer.concat(parts);
}

/** A block begins with its unpacked length, seven bits in each byte. */
function unpackSnappyBlock(block: Buffer, bytesMax: number): Buffer {
  let length = 0;
  for (const [index, byte] of block.subarray(0, 5).entries()) {
    length += (byte & 0x7f) * 128 ** index;
    if (byte < 0x80) break;
  }
  if (length > bytesMax) throw tooLarge(bytesMax);
  return decodeBlock(block, bytesMax);
}

function unpackSnappy(bytes: Buffer, bytesMax: number): Buffer {
  if (!bytes.subarray(0, SNAPPY_MAGIC.length).equals(SNAPPY_MAGIC)) return unpackSnappyBlock(bytes, bytesMax);
  const parts: Buffer[] = [];
  let left = bytesMax;
  for (let at = SNAPPY_HEADER.length; at < bytes.length;) {
    const length = bytes.readInt32BE(at);
    const end = at + 4 + length;
    if (length < 0 || end > bytes.length) throw new RangeError(`a block of ${length} bytes is cut off`);
    const part = unpackSnappyBlock(bytes.subarray(at + 4, end), left);
    left -= part.length;
    parts.push(part);
    at = end;
  }
  return Buffer.concat(parts);
}
