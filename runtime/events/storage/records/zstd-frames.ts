/**
 * Unpacks zstd frames for a Node.js that cannot (before 22.15), so it can go when we drop those versions. We don't use `fzstd`,
 * because it allocated 256 MiB for a frame of ten bytes.
 *
 *     frame     = magic=0xfd2fb528 flags [window 1] [dictionary 0 to 4] [contentSize 0 to 8] { block } [checksum 4]
 *     flags     = bits 6 and 7: size of contentSize; 5: no window; 2: checksum; 0 and 1: size of dictionary
 *     block     = header 3, then its bytes                          header = size * 8 + type * 2 + isLast
 *     type      = 0 as it is, 1 one byte repeated, 2 compressed
 *     compressed = literals sequences
 *     sequence  = count of literals, and how much to repeat from which distance
 *
 * Numbers are little-endian. Checksums are stepped over, since a batch has its own. The window does not matter, because the
 * whole content is kept. Source: RFC 8878, section 3.1.
 */

import { UnpackedBytes } from './unpacked-bytes.ts';
import {
  BackwardBits,
  type FseTable,
  fseTable,
  type HuffmanTable,
  onlySymbol,
  readFseTable,
  readHuffman,
  readHuffmanTable,
} from './zstd-entropy.ts';

const MAGIC = 0xfd2fb528;
const NO_WINDOW = 32;
const CHECKSUM = 4;
const DICTIONARY_BYTES = [0, 1, 2, 4] as const;
const BLOCK_BYTES_MAX = 128 << 10;

/** What blocks take over from the one before. */
interface FrameState {
  huffman: HuffmanTable | null;
  readonly tables: Record<SequencePart, FseTable | null>;
  /** The last three distances, which sequences can name shortly. */
  recent: readonly [number, number, number];
}

type SequencePart = 'literals' | 'distance' | 'match';

/** What a part's codes mean: the smallest value of each, and how many more bits follow. */
interface Codes {
  readonly bases: readonly number[];
  readonly bits: readonly number[];
  readonly logMax: number;
  readonly usual: FseTable;
}

const LITERAL_BITS = [...Array(16).fill(0), 1, 1, 1, 1, 2, 2, 3, 3, 4, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16];
const MATCH_BITS = [...Array(32).fill(0), 1, 1, 1, 1, 2, 2, 3, 3, 4, 4, 5, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16];
const DISTANCE_BITS = Array.from({ length: 32 }, (_, code) => code);

const CODES: Readonly<Record<SequencePart, Codes>> = {
  literals: codes(LITERAL_BITS, 0, 9, [
    ...[4, 3, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 1, 1, 1, 2, 2, 2, 2, 2, 2, 2, 2, 2, 3, 2, 1, 1, 1, 1, 1],
    ...[-1, -1, -1, -1],
  ]),
  distance: codes(DISTANCE_BITS, 1, 8, [
    ...[1, 1, 1, 1, 1, 1, 2, 2, 2, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1],
    ...[-1, -1, -1, -1, -1],
  ]),
  match: codes(MATCH_BITS, 3, 9, [1, 4, 3, 2, 2, 2, 2, 2, 2, ...Array(37).fill(1), ...Array(7).fill(-1)]),
};

function codes(bits: readonly number[], first: number, logMax: number, shares: readonly number[]): Codes {
  let next = first;
  const bases = bits.map((count) => {
    const base = next;
    next += 2 ** count;
    return base;
  });
  const size = shares.reduce((sum, share) => sum + Math.abs(share), 0);
  return { bases, bits, logMax, usual: fseTable(Math.log2(size), shares) };
}

/** @throws RangeError, also for more than `bytesMax` */
export function unpackZstd(bytes: Buffer, bytesMax: number): Buffer {
  const output = new UnpackedBytes(4 * bytes.length, bytesMax);
  let at = 0;
  while (at < bytes.length) at = unpackFrame(bytes, at, output);
  return output.all;
}

/** Returns where the frame ends. */
function unpackFrame(bytes: Buffer, begin: number, output: UnpackedBytes): number {
  if (bytes.readUInt32LE(begin) !== MAGIC) throw new RangeError('no frame begins here');
  const flags = bytes.readUInt8(begin + 4);
  const hasWindow = (flags & NO_WINDOW) === 0;
  const sizeBytes = flags >>> 6 === 0 ? (hasWindow ? 0 : 1) : 1 << (flags >>> 6);
  let at = begin + (hasWindow ? 6 : 5) + (DICTIONARY_BYTES[flags & 3] ?? 0) + sizeBytes;
  const state: FrameState = {
    huffman: null,
    tables: { literals: null, distance: null, match: null },
    recent: [1, 4, 8],
  };
  for (let isLast = false; !isLast;) {
    const header = bytes.readUIntLE(at, 3);
    isLast = (header & 1) === 1;
    at = unpackBlock(bytes, at + 3, { type: (header >>> 1) & 3, size: header >>> 3 }, state, output);
  }
  return at + ((flags & CHECKSUM) === 0 ? 0 : 4);
}

/** Returns where the block ends. */
function unpackBlock(
  bytes: Buffer,
  at: number,
  { type, size }: { readonly type: number; readonly size: number },
  state: FrameState,
  output: UnpackedBytes,
): number {
  const end = at + (type === 1 ? 1 : size);
  if (type === 3 || size > BLOCK_BYTES_MAX || end > bytes.length) throw new RangeError('a block is wrong or cut off');
  if (type === 0) output.add(bytes, at, end);
  else if (type === 1) output.add(Buffer.alloc(size, bytes[at]), 0, size);
  else {
    const block = bytes.subarray(at, end);
    const { literals, end: sequencesAt } = readLiterals(block, state);
    unpackSequences(block, sequencesAt, literals, state, output);
  }
  return end;
}

/** Returns where they end, too. */
function readLiterals(block: Buffer, state: FrameState): { readonly literals: Buffer; readonly end: number } {
  const first = block.readUInt8(0);
  const [type, format] = [first & 3, (first >>> 2) & 3];
  if (type < 2) {
    const headerBytes = format === 1 ? 2 : format === 3 ? 3 : 1;
    const size = block.readUIntLE(0, headerBytes) >>> (headerBytes === 1 ? 3 : 4);
    const end = headerBytes + (type === 0 ? size : 1);
    if (size > BLOCK_BYTES_MAX || end > block.length) throw new RangeError('literals are cut off');
    return { literals: type === 0 ? block.subarray(headerBytes, end) : Buffer.alloc(size, block[headerBytes]), end };
  }
  const headerBytes = format < 2 ? 3 : format + 2;
  const sizeRange = 2 ** (format < 2 ? 10 : format === 2 ? 14 : 18);
  const sizes = Math.floor(block.readUIntLE(0, headerBytes) / 16);
  const size = sizes % sizeRange;
  const end = headerBytes + Math.floor(sizes / sizeRange);
  if (size > BLOCK_BYTES_MAX || end > block.length) throw new RangeError('literals are cut off');
  let at = headerBytes;
  if (type === 2) ({ table: state.huffman, end: at } = readHuffmanTable(block, at));
  if (state.huffman === null) throw new RangeError('literals have no code');
  const literals = Buffer.allocUnsafe(size);
  const streams = format === 0 ? [{ from: at, to: end }] : fourStreams(block, at, end);
  const part = Math.ceil(size / streams.length);
  for (const [index, { from, to }] of streams.entries()) {
    const target = literals.subarray(part * index, index === streams.length - 1 ? size : part * (index + 1));
    readHuffman(state.huffman, new BackwardBits(block, from, to), target);
  }
  return { literals, end };
}

/** The sizes of the first three streams precede them. */
function fourStreams(block: Buffer, at: number, end: number) {
  const sizes = [0, 2, 4].map((place) => block.readUInt16LE(at + place));
  let from = at + 6;
  const streams = sizes.map((size) => {
    const stream = { from, to: from + size };
    from += size;
    return stream;
  });
  if (from > end) throw new RangeError('literals are cut off');
  return [...streams, { from, to: end }];
}

function unpackSequences(
  block: Buffer,
  begin: number,
  literals: Buffer,
  state: FrameState,
  output: UnpackedBytes,
): void {
  const { count, end } = readCount(block, begin);
  let used = 0;
  if (count > 0) {
    const bits = readTables(block, end, state);
    const [literal, distance, match] = [
      new Part('literals', state),
      new Part('distance', state),
      new Part('match', state),
    ];
    literal.start(bits);
    distance.start(bits);
    match.start(bits);
    for (let left = count; left > 0; left--) {
      const distanceValue = distance.value(bits);
      const matchLength = match.value(bits);
      const literalCount = literal.value(bits);
      if (literalCount > literals.length - used) throw new RangeError('a sequence has too many literals');
      output.add(literals, used, used + literalCount);
      used += literalCount;
      output.repeat(distanceOf(distanceValue, literalCount === 0, state), matchLength);
      if (left === 1) break;
      literal.advance(bits);
      match.advance(bits);
      distance.advance(bits);
    }
    if (bits.left !== 0) throw new RangeError('sequences do not fit their bits');
  }
  output.add(literals, used, literals.length);
}

function readCount(block: Buffer, at: number): { readonly count: number; readonly end: number } {
  const first = block.readUInt8(at);
  if (first < 128) return { count: first, end: at + 1 };
  if (first < 255) return { count: ((first - 128) << 8) + block.readUInt8(at + 1), end: at + 2 };
  return { count: block.readUInt16LE(at + 1) + 0x7f00, end: at + 3 };
}

/** Reads which tables the block uses, and returns its bits. */
function readTables(block: Buffer, begin: number, state: FrameState): BackwardBits {
  const modes = block.readUInt8(begin);
  let at = begin + 1;
  for (const [part, shift] of [
    ['literals', 6],
    ['distance', 4],
    ['match', 2],
  ] as const) {
    const { bases, logMax, usual } = CODES[part];
    const mode = (modes >>> shift) & 3;
    if (mode === 0) state.tables[part] = usual;
    else if (mode === 1) state.tables[part] = onlySymbol(block.readUInt8(at++));
    else if (mode === 2) {
      ({ table: state.tables[part], end: at } = readFseTable(block, at, { logMax, symbolMax: bases.length - 1 }));
    }
  }
  return new BackwardBits(block, at, block.length);
}

/** One of the three numbers of sequences, with the state of its code. */
class Part {
  readonly #codes: Codes;
  readonly #table: FseTable;
  #state = 0;

  constructor(part: SequencePart, { tables }: FrameState) {
    const table = tables[part];
    if (table === null) throw new RangeError('sequences have no code');
    this.#codes = CODES[part];
    this.#table = table;
  }

  start(bits: BackwardBits): void {
    this.#state = bits.read(this.#table.log);
  }

  value(bits: BackwardBits): number {
    const code = this.#table.symbols[this.#state] as number;
    const base = this.#codes.bases[code];
    const count = this.#codes.bits[code];
    if (base === undefined || count === undefined) throw new RangeError(`the code ${code} of a sequence is unknown`);
    return count <= 16 ? base + bits.read(count) : base + bits.read(count - 16) * 2 ** 16 + bits.read(16);
  }

  advance(bits: BackwardBits): void {
    const { next, bits: counts } = this.#table;
    this.#state = (next[this.#state] as number) + bits.read(counts[this.#state] as number);
  }
}

/** Values up to 3 name recent distances, and one less than the last. Without literals the last one is left out. */
function distanceOf(value: number, isWithoutLiterals: boolean, state: FrameState): number {
  const [first, second, third] = state.recent;
  const place = value > 3 ? 4 : value + (isWithoutLiterals ? 1 : 0);
  if (place === 1) return first;
  const distance = place === 4 ? (value > 3 ? value - 3 : first - 1) : place === 2 ? second : third;
  state.recent = [distance, first, place === 2 ? third : second];
  return distance;
}
