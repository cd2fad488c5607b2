/**
 * Unpacks the body of a batch of version 1.
 *
 *     compressed body = size 4, then one gzip stream; or snappy blocks of up to 64 KiB, each with its length in 4 bytes in front
 *     size            = bytes of the body when unpacked
 *
 * A body never takes more memory than BATCH_BODY_BYTES_MAX, whatever it claims.
 */

import { gunzipSync } from 'node:zlib';
import {
  BATCH_BODY_BYTES_MAX,
  BATCH_HEADER_SIZE,
  type BatchHeader,
} from '../../../../core/compat/version-1/batch-header.ts';
import { BatchFormatError } from '../../../../core/compat/version-1/byte-reader.ts';
import { type EventRecord, readRecords } from '../../../../core/compat/version-1/records.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { decodeBlock } from '../../../ensemble/storage/snappy-block.ts';

const SIZE_BYTES = 4;
const BLOCK_BYTES = 64 << 10;

/** @param batch  whole and sound, as its checksums say @throws BatchFormatError */
export function recordsOf(batch: Buffer, header: BatchHeader): EventRecord[] {
  const body = unmasked(batch.subarray(BATCH_HEADER_SIZE), header.mask);
  if (header.compression === 'none') return readRecords(body, header);
  if (body.length < SIZE_BYTES) throw new BatchFormatError('a compressed body does not say how long it is');
  const size = body.readUInt32BE(0);
  if (size > BATCH_BODY_BYTES_MAX) throw new BatchFormatError(`a compressed body claims ${size} bytes`);
  return readRecords(unpack(body.subarray(SIZE_BYTES), size, header.compression), header);
}

function unmasked(body: Buffer, mask: number): Buffer {
  if (mask === 0) return body;
  const parts = [mask >>> 16, (mask >>> 8) & 0xff, mask & 0xff];
  return Buffer.from(body.map((byte, index) => byte ^ (parts[index % 3] as number)));
}

function unpack(packed: Buffer, size: number, compression: 'gzip' | 'snappy'): Buffer {
  try {
    const body = compression === 'gzip' ? gunzipSync(packed, { maxOutputLength: Math.max(size, 1) }) : unsnap(packed);
    if (body.length === size) return body;
    throw new BatchFormatError(`a body unpacks to ${body.length} bytes and claims ${size}`);
  } catch (error) {
    if (error instanceof BatchFormatError) throw error;
    throw new BatchFormatError(`${compression}: ${messageOf(error)}`);
  }
}

function unsnap(packed: Buffer): Buffer {
  const parts: Buffer[] = [];
  let bytes = 0;
  for (let at = 0; at < packed.length && bytes <= BATCH_BODY_BYTES_MAX;) {
    const end = at + SIZE_BYTES + packed.readUInt32BE(at);
    const block = decodeBlock(packed.subarray(at + SIZE_BYTES, end), BLOCK_BYTES);
    parts.push(block);
    bytes += block.length;
    at = end;
  }
  return Buffer.concat(parts);
}
