/**
 * CRC-32C (Castagnoli, reflected 0x82F63B78), the checksum of Kafka's record batches. Results are signed 32-bit numbers;
 * `>>> 0` makes them unsigned.
 *
 * Every byte of every event goes through here, and Node.js has no native one. So long input is first folded to a few hundred bytes.
 */

import { FOLD_BYTES_MAX, FOLD_STEP, FOLDED_BYTES, startFolding } from './crc32c-folding.ts';

const POLYNOMIAL = 0x82f63b78;
/** TABLES[256 * k + b]: what byte b does to the sum once k more bytes have followed it. */
const TABLES = makeTables();
/** Below this, copying the bytes to where WebAssembly sees them costs more than it saves. */
const WORTH_FOLDING = 512;
const fold = startFolding();

export function crc32c(bytes: Uint8Array, start: number, end: number): number {
  let crc = -1;
  let at = start;
  while (end - at >= WORTH_FOLDING && fold !== null) {
    const size = Math.min(FOLD_BYTES_MAX, (end - at) & -FOLD_STEP);
    crc = sumOf(fold(bytes.subarray(at, at + size), crc), 0, FOLDED_BYTES, 0);
    at += size;
  }
  return ~sumOf(bytes, at, end, crc);
}

function sumOf(bytes: Uint8Array, start: number, end: number, before: number): number {
  const t = TABLES;
  let crc = before;
  let at = start;
  for (; at + 8 <= end; at += 8) {
    const low =
      crc ^
      ((bytes[at] as number) |
        ((bytes[at + 1] as number) << 8) |
        ((bytes[at + 2] as number) << 16) |
        ((bytes[at + 3] as number) << 24));
    crc =
      (t[1792 + (low & 0xff)] as number) ^
      (t[1536 + ((low >>> 8) & 0xff)] as number) ^
      (t[1280 + ((low >>> 16) & 0xff)] as number) ^
      (t[1024 + (low >>> 24)] as number) ^
      (t[768 + (bytes[at + 4] as number)] as number) ^
      (t[512 + (bytes[at + 5] as number)] as number) ^
      (t[256 + (bytes[at + 6] as number)] as number) ^
      (t[bytes[at + 7] as number] as number);
  }
  for (; at < end; at++) crc = (crc >>> 8) ^ (t[(crc ^ (bytes[at] as number)) & 0xff] as number);
  return crc;
}

function makeTables(): Int32Array {
  const tables = new Int32Array(8 * 256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc & 1) === 1 ? (crc >>> 1) ^ POLYNOMIAL : crc >>> 1;
    tables[byte] = crc;
  }
  for (let at = 256; at < tables.length; at++) {
    const before = tables[at - 256] as number;
    tables[at] = (before >>> 8) ^ (tables[before & 0xff] as number);
  }
  return tables;
}
