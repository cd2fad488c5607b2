/**
 * The two codes of zstd: Huffman's for literals, and finite state entropy (FSE), where each state represents a symbol
 * and names the states that may follow. Source: RFC 8878, sections 4.1 and 4.2.
 */

/** Bits that are read from the end towards the beginning. The last byte's highest one only marks where they start. */
export class BackwardBits {
  readonly #bytes: Uint8Array;
  readonly #begin: number;
  /** Below 0: more was read than there is. What lies beyond the beginning is 0. */
  left: number;

  constructor(bytes: Uint8Array, begin: number, end: number) {
    const last = end > begin ? (bytes[end - 1] as number) : 0;
    if (last === 0) throw new RangeError('a stream of bits has no end');
    this.#bytes = bytes;
    this.#begin = begin;
    this.left = (end - begin) * 8 - 1 - (Math.clz32(last) - 24);
  }

  /** @param count  up to 25 */
  peek(count: number): number {
    const from = this.left - count;
    if (from < 0) return this.left <= 0 ? 0 : (this.#bitsAt(0) & ((1 << this.left) - 1)) << -from;
    return this.#bitsAt(from) & ((1 << count) - 1);
  }

  /** @param count  up to 25 */
  read(count: number): number {
    const value = this.peek(count);
    this.left -= count;
    return value;
  }

  #bitsAt(place: number): number {
    const bytes = this.#bytes;
    const at = this.#begin + (place >>> 3);
    const [a, b, c, d] = [bytes[at] ?? 0, bytes[at + 1] ?? 0, bytes[at + 2] ?? 0, bytes[at + 3] ?? 0];
    return (a | (b << 8) | (c << 16) | (d << 24)) >>> (place & 7);
  }
}

export interface FseTable {
  /** Bits of a state. */
  readonly log: number;
  readonly symbols: Uint8Array;
  /** The next state is `next` and as many more bits. */
  readonly bits: Uint8Array;
  readonly next: Uint16Array;
}

interface FseLimits {
  readonly logMax: number;
  readonly symbolMax: number;
}

/** For a symbol that never changes. */
export function onlySymbol(symbol: number): FseTable {
  return { log: 0, symbols: Uint8Array.of(symbol), bits: Uint8Array.of(0), next: Uint16Array.of(0) };
}

/** @param shares  of each symbol in 2^log states; -1: less than one, which gets one all the same */
export function fseTable(log: number, shares: readonly number[]): FseTable {
  const size = 1 << log;
  const symbols = new Uint8Array(size);
  const counts = shares.map(Math.abs);
  let high = size;
  for (const [symbol, share] of shares.entries()) if (share === -1) symbols[--high] = symbol;
  let place = 0;
  for (const [symbol, share] of shares.entries()) {
    for (let count = 0; count < share; count++) {
      symbols[place] = symbol;
      do place = (place + (size >>> 1) + (size >>> 3) + 3) & (size - 1);
      while (place >= high);
    }
  }
  if (place !== 0) throw new RangeError('the shares of a table are wrong');
  const bits = new Uint8Array(size);
  const next = new Uint16Array(size);
  for (let state = 0; state < size; state++) {
    const symbol = symbols[state] as number;
    const count = counts[symbol] as number;
    counts[symbol] = count + 1;
    bits[state] = log - highestBit(count);
    next[state] = (count << (bits[state] as number)) - size;
  }
  return { log, symbols, bits, next };
}

/** Reads a table's shares, and returns where they end. */
export function readFseTable(
  bytes: Buffer,
  begin: number,
  { logMax, symbolMax }: FseLimits,
): { readonly table: FseTable; readonly end: number } {
  let place = begin * 8;
  const read = (count: number): number => {
    const at = place >>> 3;
    const value = (bytes.readUInt8(at) | ((bytes[at + 1] ?? 0) << 8) | ((bytes[at + 2] ?? 0) << 16)) >>> (place & 7);
    place += count;
    return value & ((1 << count) - 1);
  };
  const log = read(4) + 5;
  if (log > logMax) throw new RangeError('a table is too large');
  const shares: number[] = [];
  for (let left = 1 << log; left > 0;) {
    // Values up to left + 1; the smallest ones take one bit less.
    const count = highestBit(left + 1) + 1;
    const short = (1 << count) - 2 - left;
    const half = 1 << (count - 1);
    let value = read(count);
    if ((value & (half - 1)) < short) {
      value &= half - 1;
      place -= 1;
    } else if (value >= half) value -= short;
    shares.push(value - 1);
    left -= Math.abs(value - 1);
    for (let zeros = value === 1 ? 3 : 0; zeros === 3;) {
      zeros = read(2);
      for (let index = 0; index < zeros; index++) shares.push(0);
    }
    if (left < 0 || shares.length > symbolMax + 1) throw new RangeError('the shares of a table are wrong');
  }
  return { table: fseTable(log, shares), end: (place + 7) >>> 3 };
}

export interface HuffmanTable {
  /** The length of the longest code. */
  readonly log: number;
  /** By the next `log` bits. */
  readonly symbols: Uint8Array;
  readonly bits: Uint8Array;
}

const HUFFMAN_LOG_MAX = 11;
const WEIGHT_LIMITS = { logMax: 6, symbolMax: 12 };

/** Reads the codes' weights, and returns where they end. */
export function readHuffmanTable(bytes: Buffer, begin: number): { readonly table: HuffmanTable; readonly end: number } {
  const size = bytes.readUInt8(begin);
  if (size < 128) {
    const end = begin + 1 + size;
    return { table: huffmanTable(packedWeights(bytes, begin + 1, end)), end };
  }
  const count = size - 127;
  const end = begin + 1 + ((count + 1) >>> 1);
  const weights = Array.from({ length: count }, (_, index) => {
    const pair = bytes.readUInt8(begin + 1 + (index >>> 1));
    return index % 2 === 0 ? pair >>> 4 : pair & 15;
  });
  return { table: huffmanTable(weights), end };
}

/** Two states take turns until the bits are used up; then the other one still has a symbol. */
function packedWeights(bytes: Buffer, begin: number, end: number): number[] {
  const { table, end: from } = readFseTable(bytes, begin, WEIGHT_LIMITS);
  const bits = new BackwardBits(bytes, from, end);
  let state = bits.read(table.log);
  let other = bits.read(table.log);
  const weights: number[] = [];
  while (weights.length < 255) {
    weights.push(table.symbols[state] as number);
    const next = (table.next[state] as number) + bits.read(table.bits[state] as number);
    if (bits.left < 0) return [...weights, table.symbols[other] as number];
    [state, other] = [other, next];
  }
  throw new RangeError('a Huffman code has too many symbols');
}

/** The last weight is not written: it fills up the codes. */
function huffmanTable(weights: readonly number[]): HuffmanTable {
  const sum = weights.reduce((total, weight) => total + (weight === 0 ? 0 : 2 ** (weight - 1)), 0);
  const log = sum === 0 ? 0 : highestBit(sum) + 1;
  const rest = 2 ** log - sum;
  if (log === 0 || log > HUFFMAN_LOG_MAX || (rest & (rest - 1)) !== 0) throw new RangeError('a Huffman code is wrong');
  const all = [...weights, highestBit(rest) + 1];
  const symbols = new Uint8Array(2 ** log);
  const bits = new Uint8Array(2 ** log);
  let place = 0;
  for (let weight = 1; weight <= log; weight++) {
    for (const [symbol, own] of all.entries()) {
      if (own !== weight) continue;
      const end = place + 2 ** (weight - 1);
      symbols.fill(symbol, place, end);
      bits.fill(log + 1 - weight, place, end);
      place = end;
    }
  }
  return { log, symbols, bits };
}

/** Fills `target` with the symbols of one stream, which has to have exactly as many. */
export function readHuffman(table: HuffmanTable, stream: BackwardBits, target: Uint8Array): void {
  const { log, symbols, bits } = table;
  for (let index = 0; index < target.length; index++) {
    const code = stream.peek(log);
    target[index] = symbols[code] as number;
    stream.left -= bits[code] as number;
  }
  if (stream.left !== 0) throw new RangeError('literals do not fit their bits');
}

function highestBit(value: number): number {
  return 31 - Math.clz32(value);
}
