/**
 * CRC-32C (Castagnoli, reflected 0x82F63B78), the checksum of Kafka's record batches. Results are signed 32-bit numbers;
 * `>>> 0` makes them unsigned.
 *
 * Every byte of every event goes through here, and Node.js has no native one. So long input is first folded to a few hundred bytes.
 */

import { crcOf, crcTables } from './crc32.ts';
import { FOLD_BYTES_MAX, FOLD_STEP, FOLDED_BYTES, startFolding } from './crc32c-folding.ts';

const TABLES = crcTables(0x82f63b78);
/** Below this, copying the bytes to where WebAssembly sees them costs more than it saves. */
const WORTH_FOLDING = 512;
/** Undefined until the first long input, because WebAssembly takes memory. Null without WebAssembly. */
let fold: ReturnType<typeof startFolding> | undefined;

export function crc32c(bytes: Uint8Array, start: number, end: number): number {
  let crc = -1;
  let at = start;
  while (end - at >= WORTH_FOLDING) {
    if (fold === undefined) fold = startFolding();
    if (fold === null) break;
    const size = Math.min(FOLD_BYTES_MAX, (end - at) & -FOLD_STEP);
    crc = crcOf(TABLES, fold(bytes.subarray(at, at + size), crc), 0, FOLDED_BYTES, 0);
    at += size;
  }
  return ~crcOf(TABLES, bytes, at, end, crc);
}
