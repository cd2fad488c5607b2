/**
 * CRC-32 (IEEE 802.3, as zlib and java.util.zip) and CRC-32C (Castagnoli, the checksum of Kafka's record batches).
 * Results are signed 32-bit numbers; `>>> 0` makes them unsigned.
 */

import zlib from 'node:zlib';

/** `@types/node` lacks `crc32c`. */
type Zlib = typeof zlib & { readonly crc32c: typeof zlib.crc32 };

const IEEE = crcTables(0xedb88320);
const CASTAGNOLI = crcTables(0x82f63b78);
/** Below this, the tables are faster than a call of zlib: five times for 16 bytes. */
const NATIVE_FROM_BYTES = 256;

/** Continue a sum by passing the previous one. */
export function crc32(bytes: Uint8Array, start: number, end: number, previous: number): number {
  if (end - start < NATIVE_FROM_BYTES) return ~crcOf(IEEE, bytes, start, end, ~previous);
  return zlib.crc32(bytes.subarray(start, end), previous >>> 0) | 0;
}

export function crc32c(bytes: Uint8Array, start: number, end: number): number {
  if (end - start < NATIVE_FROM_BYTES) return ~crcOf(CASTAGNOLI, bytes, start, end, -1);
  return (zlib as Zlib).crc32c(bytes.subarray(start, end)) | 0;
}

/** Continues a sum with the tables `t`, eight bytes a round. It inverts neither `before` nor the result. */
function crcOf(t: Int32Array, bytes: Uint8Array, start: number, end: number, before: number): number {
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

/** At `256 * k + b`: what byte b does to the sum once k more bytes have followed it. */
function crcTables(polynomial: number): Int32Array {
  const tables = new Int32Array(8 * 256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc & 1) === 1 ? (crc >>> 1) ^ polynomial : crc >>> 1;
    tables[byte] = crc;
  }
  for (let at = 256; at < tables.length; at++) {
    const before = tables[at - 256] as number;
    tables[at] = (before >>> 8) ^ (tables[before & 0xff] as number);
  }
  return tables;
}
