/**
 * LZ4 frames, as Kafka's clients write them. We don't use `lz4js`, because it truncates silently at its limit.
 *
 *     frame    = magic=0x184d2204 flags sizes [contentSize 8] [dictionary 4] headerChecksum { block } 0 0 0 0 [checksum 4]
 *     flags    = bits 6 and 7: version 1; 4: each block has a checksum; 3: content size; 2: checksum; 0: dictionary
 *     block    = size 4, its bytes [checksum 4]                     highest bit of the size: not compressed
 *     sequence = token [more literals] literals offset 2 [more match]           the last one ends with its literals
 *     token    = count of literals * 16 + length of the match - 4               15: more follows, as bytes up to one below 255
 *
 * Numbers are little-endian. Checksums are stepped over, since a batch has its own. A block may repeat what earlier ones
 * hold. Source: "LZ4 Frame Format Description" 1.6 and "LZ4 Block Format Description".
 */

import { UnpackedBytes } from './unpacked-bytes.ts';

const MAGIC = 0x184d2204;
const BLOCK_CHECKSUM = 16;
const CONTENT_SIZE = 8;
const CONTENT_CHECKSUM = 4;
const DICTIONARY = 1;
const NOT_COMPRESSED = 0x80000000;

const BLOCK_BYTES = 64 << 10;
/** Independent blocks of up to 64 KiB and nothing else, with the checksum that this header always has. */
const HEADER = Buffer.from('04224d18604082', 'hex');
const MATCH_MIN = 4;
/** No match begins in the last 12 bytes of a block, and the last 5 are literals. */
const LAST_MATCH = 12;
const LAST_LITERALS = 5;
const HASH_BITS = 13;
const HASH_FACTOR = 0x9e3779b1;

/** @throws RangeError, also for more than `bytesMax` */
export function unpackLz4(bytes: Buffer, bytesMax: number): Buffer {
  const output = new UnpackedBytes(4 * bytes.length, bytesMax);
  let at = 0;
  while (at < bytes.length) at = unpackFrame(bytes, at, output);
  return output.all;
}

/** Returns where the frame ends. */
function unpackFrame(bytes: Buffer, begin: number, output: UnpackedBytes): number {
  if (bytes.readUInt32LE(begin) !== MAGIC) throw new RangeError('no frame begins here');
  const flags = bytes.readUInt8(begin + 4);
  if (flags >>> 6 !== 1) throw new RangeError(`frames of version ${flags >>> 6} are unknown`);
  if ((flags & DICTIONARY) !== 0) throw new RangeError('the frame needs a dictionary');
  let at = begin + 7 + ((flags & CONTENT_SIZE) === 0 ? 0 : 8);
  while (true) {
    const size = bytes.readUInt32LE(at);
    at += 4;
    if (size === 0) return at + ((flags & CONTENT_CHECKSUM) === 0 ? 0 : 4);
    const end = at + (size & ~NOT_COMPRESSED);
    if (end > bytes.length) throw new RangeError('a block is cut off');
    if (size >= NOT_COMPRESSED) output.add(bytes, at, end);
    else unpackBlock(bytes, at, end, output);
    at = end + ((flags & BLOCK_CHECKSUM) === 0 ? 0 : 4);
  }
}

function unpackBlock(bytes: Buffer, begin: number, end: number, output: UnpackedBytes): void {
  let at = begin;
  // A count of 15 continues in the next bytes.
  const countFrom = (nibble: number): number => {
    let count = nibble;
    for (let more = nibble === 15 ? 255 : 0; more === 255; count += more) more = bytes.readUInt8(at++);
    return count;
  };
  while (at < end) {
    const token = bytes.readUInt8(at++);
    const literals = countFrom(token >>> 4);
    if (literals > end - at) throw new RangeError('literals are cut off');
    output.add(bytes, at, at + literals);
    at += literals;
    if (at === end) return;
    const distance = bytes.readUInt16LE(at);
    at += 2;
    output.repeat(distance, countFrom(token & 15) + MATCH_MIN);
  }
  throw new RangeError('a block ends with a match');
}

export function packLz4(bytes: Buffer): Buffer {
  const parts: Buffer[] = [HEADER];
  for (let at = 0; at < bytes.length; at += BLOCK_BYTES) {
    const plain = bytes.subarray(at, at + BLOCK_BYTES);
    const packed = packBlock(plain);
    const isSmaller = packed.length < plain.length;
    const size = Buffer.alloc(4);
    size.writeUInt32LE(isSmaller ? packed.length : plain.length + NOT_COMPRESSED);
    parts.push(size, isSmaller ? packed : plain);
  }
  parts.push(Buffer.alloc(4));
  return Buffer.concat(parts);
}

function packBlock(input: Buffer): Buffer {
  // Room for the worst case, in which nothing matches.
  const output = Buffer.allocUnsafe(16 + input.length + Math.ceil(input.length / 255));
  const table = new Uint16Array(1 << HASH_BITS);
  let out = 0;
  let literalFrom = 0;
  for (let at = 1; at <= input.length - LAST_MATCH;) {
    const word = input.readInt32LE(at);
    const slot = Math.imul(word, HASH_FACTOR) >>> (32 - HASH_BITS);
    const candidate = table[slot] as number;
    table[slot] = at;
    if (candidate >= at || input.readInt32LE(candidate) !== word) {
      // Larger steps while nothing matches, so that incompressible data costs little time.
      at += 1 + ((at - literalFrom) >> 6);
      continue;
    }
    let length = MATCH_MIN;
    const lengthMax = input.length - LAST_LITERALS - at;
    while (length < lengthMax && input[candidate + length] === input[at + length]) length += 1;
    out = writeSequence(output, out, input.subarray(literalFrom, at), length - MATCH_MIN);
    out = output.writeUInt16LE(at - candidate, out);
    out = writeMore(output, out, length - MATCH_MIN);
    at += length;
    literalFrom = at;
  }
  return output.subarray(0, writeSequence(output, out, input.subarray(literalFrom), 0));
}

/** Token and literals. Returns where they end. */
function writeSequence(output: Buffer, out: number, literals: Buffer, match: number): number {
  output[out] = (Math.min(literals.length, 15) << 4) | Math.min(match, 15);
  const at = writeMore(output, out + 1, literals.length);
  return at + literals.copy(output, at);
}

/** What a count has beyond the 15 in its token. */
function writeMore(output: Buffer, out: number, count: number): number {
  if (count < 15) return out;
  let at = out;
  let rest = count - 15;
  for (; rest >= 255; rest -= 255) output[at++] = 255;
  output[at++] = rest;
  return at;
}
