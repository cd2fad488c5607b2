/**
 * Limits how much a thread unpacks in one turn of its event loop to check the batches of clients. A megabyte of requests can unpack to
 * a gigabyte, and the thread also serves other clients and a replica.
 */

import { BATCH_HEADER_SIZE, readBatchHeader } from '../../../core/events/batch-bytes/batch-header.ts';
import { unpackedBytesSoFar } from '../storage/records/batch-compression.ts';

const TURN_BYTES_MAX = 128 << 20;

/** What this thread had unpacked when the turn began; null: no compressed batch has come in this turn. */
let bytesBefore: number | null = null;

/** False for a compressed batch that has to be sent again later. */
export function mayCheckNow(batch: Buffer): boolean {
  if (batch.length < BATCH_HEADER_SIZE || readBatchHeader(batch, 0).codec === 'none') return true;
  if (bytesBefore === null) {
    bytesBefore = unpackedBytesSoFar();
    setImmediate(() => {
      bytesBefore = null;
    });
  }
  return unpackedBytesSoFar() - bytesBefore < TURN_BYTES_MAX;
}
