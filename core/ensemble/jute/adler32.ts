/** Adler-32 (RFC 1950), the checksum of ZooKeeper's logs and snapshots. To continue a sum, pass the previous one. */

import { wordsOf } from '../../kit/jute-writer.ts';

const MODULUS = 65521;
/** Up to 5552 bytes the second sum fits in 32 bits (zlib's NMAX). */
const RUN = 4096;
const ROUND = 16;

export const ADLER32_START = 1;

export function adler32(bytes: Uint8Array, start = 0, end = bytes.length, previous = ADLER32_START): number {
  return adler32In(wordsOf(bytes), start, end, previous);
}

/** For many sums over the same memory. */
export function adler32In(words: DataView, start: number, end: number, previous = ADLER32_START): number {
  let sum = previous;
  for (let at = start; at < end; at += RUN) sum = sumRun(words, at, Math.min(at + RUN, end), sum);
  return sum >>> 0;
}

/**
 * In a round of 16 bytes, `a` grows by their sum, and `b` by 16 times the first, 15 times the second, and so on. Each int holds two sums
 * of 16 bits, of the even or the odd bytes of the words. A multiplication weighs both, and adds them up in its upper half.
 */
function sumRun(words: DataView, start: number, end: number, previous: number): number {
  let a = previous & 0xffff;
  let b = previous >>> 16;
  let at = start;
  for (; at + ROUND <= end; at += ROUND) {
    const word1 = words.getInt32(at, true);
    const word2 = words.getInt32(at + 4, true);
    const word3 = words.getInt32(at + 8, true);
    const word4 = words.getInt32(at + 12, true);
    const even1 = word1 & 0xff00ff;
    const even2 = even1 + (word2 & 0xff00ff);
    const even3 = even2 + (word3 & 0xff00ff);
    const even4 = even3 + (word4 & 0xff00ff);
    const odd1 = (word1 >>> 8) & 0xff00ff;
    const odd2 = odd1 + ((word2 >>> 8) & 0xff00ff);
    const odd3 = odd2 + ((word3 >>> 8) & 0xff00ff);
    const odd4 = odd3 + ((word4 >>> 8) & 0xff00ff);
    const earlier = Math.imul(even1 + even2 + even3 + odd1 + odd2 + odd3, 0x40004);
    b = (b + (a << 4) + ((earlier + Math.imul(even4, 0x40002) + Math.imul(odd4, 0x30001)) >>> 16)) | 0;
    a = (a + (Math.imul(even4 + odd4, 0x10001) >>> 16)) | 0;
  }
  for (; at < end; at++) {
    a = (a + words.getUint8(at)) | 0;
    b = (b + a) | 0;
  }
  return (((b >>> 0) % MODULUS) << 16) | (a % MODULUS);
}
