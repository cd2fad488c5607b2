/**
 * Reduces input to 224 bytes with the same CRC-32C, sixteen bytes at a time and without a table.
 *
 * x^209 + x^144 + x^54 + x^39 + x^14 + 1 is a multiple of the CRC's polynomial, and so is the same with x^8 in place of x. So the CRC
 * stays as it is if a byte is cleared, and XORed into five later ones at fixed distances. Doing so from the front leaves only the end.
 * Source: S. Russell, "Chorba: A novel CRC32 implementation", arXiv:2412.16398.
 */

const DISTANCES = [144, 54, 39, 14, 0].map((exponent) => 209 - exponent);
/** Bytes of one step. Sizes are multiples of it. */
export const FOLD_STEP = 16;
/** What is left: the longest distance, rounded up. */
export const FOLDED_BYTES = 224;
export const FOLD_BYTES_MAX = 32 << 10;

/** The memory: zeros, which the first steps read; the bytes; the result. */
const BYTES_AT = FOLDED_BYTES;
const RESULT_AT = BYTES_AT + FOLD_BYTES_MAX;

// The parts of the WebAssembly API that we use. Node.js's types don't include it.
declare const WebAssembly: {
  readonly Module: new (bytes: Uint8Array) => object;
  readonly Instance: new (module: object) => { readonly exports: WasmExports };
};

interface WasmExports {
  readonly memory: { readonly buffer: ArrayBuffer };
  readonly fold: (crc: number, end: number) => void;
}

/**
 * @param bytes  from FOLDED_BYTES + FOLD_STEP to FOLD_BYTES_MAX
 * @param crc  the CRC's register before them
 * @returns bytes that leave the same register if it begins with 0; valid until the next call
 */
type Fold = (bytes: Uint8Array, crc: number) => Uint8Array;

/** Returns null if WebAssembly or its SIMD is disabled, or it cannot reserve address space. */
export function startFolding(): Fold | null {
  try {
    const { memory, fold } = new WebAssembly.Instance(new WebAssembly.Module(assemble())).exports;
    const all = new Uint8Array(memory.buffer);
    const result = all.subarray(RESULT_AT, RESULT_AT + FOLDED_BYTES);
    return (bytes, crc) => {
      all.set(bytes, BYTES_AT);
      fold(crc, bytes.length - FOLDED_BYTES);
      return result;
    };
  } catch {
    return null;
  }
}

/**
 * The module: a page of memory, and one function. Each step XORs in what earlier steps contribute:
 *
 *     bytes[0] ^= crc;
 *     step = () => bytes[at] ^ bytes[at - 65] ^ bytes[at - 155] ^ …
 *     do { bytes[at] = step(); at += 16; } while (at < end);
 *     do { result[at - end] = step(); bytes[at] = 0; at += 16; } while (at - end < FOLDED_BYTES);
 *
 * Source: WebAssembly specification 2.0, section 5, "Binary Format".
 */
function assemble(): Uint8Array {
  const INT32 = 0x7f;
  const [crc, end, at] = [0, 1, 2];
  const get = (local: number) => [0x20, local];
  const value = (number: number) => [0x41, ...leb128(number)];
  const [isBelow, add, subtract, xor] = [0x49, 0x6a, 0x6b, 0x73];
  const vector = {
    load: (offset: number) => [...get(at), 0xfd, 0x00, 0, ...leb128(offset)],
    store: (offset: number) => [0xfd, 0x0b, 0, ...leb128(offset)],
    zeros: [0xfd, 0x0c, ...new Array<number>(FOLD_STEP).fill(0)],
    xor: [0xfd, 0x51],
  };
  const step = [
    ...vector.load(BYTES_AT),
    ...DISTANCES.flatMap((back) => [...vector.load(BYTES_AT - back), ...vector.xor]),
  ];
  const [loop, noResult, branchIf, close, tee, load, store] = [0x03, 0x40, 0x0d, 0x0b, 0x22, 0x28, 0x36];
  const repeat = (body: readonly number[], limit: readonly number[]) => [
    ...[loop, noResult, ...body],
    ...[...get(at), ...value(FOLD_STEP), add, tee, at, ...limit, isBelow, branchIf, 0, close],
  ];
  const intoResult = [...get(at), ...get(end), subtract, ...step, ...vector.store(RESULT_AT)];
  const body = [
    ...[1, 1, INT32],
    ...[...value(BYTES_AT), ...value(BYTES_AT), load, 0, 0, ...get(crc), xor, store, 0, 0],
    ...repeat([...get(at), ...step, ...vector.store(BYTES_AT)], get(end)),
    ...repeat(
      [...intoResult, ...get(at), ...vector.zeros, ...vector.store(BYTES_AT)],
      [...get(end), ...value(FOLDED_BYTES), add],
    ),
    close,
  ];
  const section = (id: number, content: readonly number[]) => [id, ...leb128(content.length), ...content];
  const exported = (name: string, kind: number) => [name.length, ...Buffer.from(name), kind, 0];
  return Uint8Array.from([
    ...[0x00, 0x61, 0x73, 0x6d, 1, 0, 0, 0],
    ...section(1, [1, 0x60, 2, INT32, INT32, 0]),
    ...section(3, [1, 0]),
    ...section(5, [1, 0, 1]),
    ...section(7, [2, ...exported('memory', 2), ...exported('fold', 0)]),
    ...section(10, [1, ...leb128(body.length), ...body]),
  ]);
}

/** For numbers that are not negative; it reads the same signed and unsigned. */
function leb128(value: number): readonly number[] {
  return value < 64 ? [value] : [(value & 0x7f) | 0x80, ...leb128(value >>> 7)];
}
