/**
 * CRC-32 (IEEE 802.3, reflected 0xEDB88320, as zlib and java.util.zip), eight bytes a round.
 * Continue a sum by passing the previous one. Results are signed 32-bit numbers; `>>> 0` makes them unsigned.
 */

const TABLES = crcTables(0xedb88320);

/** Below this, the call of a native function costs more than it saves. */
const NATIVE_FROM_BYTES = 256;

type NativeCrc32 = (bytes: Uint8Array, previous: number) => number;
let native: NativeCrc32 | undefined;

/** Installs a faster function with the same results, unsigned: `zlib.crc32`. */
export function useNativeCrc32(sum: NativeCrc32 | undefined): void {
  native = sum;
}

export function crc32(bytes: Uint8Array, start: number, end: number, previous: number): number {
  if (end - start >= NATIVE_FROM_BYTES && native !== undefined)
    return native(bytes.subarray(start, end), previous >>> 0) | 0;
  return ~crcOf(TABLES, bytes, start, end, ~previous);
}

/** Continues a sum with the tables `t`. It inverts neither `before` nor the result. */
export function crcOf(t: Int32Array, bytes: Uint8Array, start: number, end: number, before: number): number {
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
export function crcTables(polynomial: number): Int32Array {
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
