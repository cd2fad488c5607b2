/** The checksum of the store's records: the rounds of MurmurHash3, over pairs of UTF-16 units. An odd last unit is paired with 0. */

const PIECE_CHARS = 8192;
/** `charCodeAt` checks how the string is stored at each call, so copying the string to bytes first is faster. */
const bytes = Buffer.allocUnsafeSlow(2 * PIECE_CHARS + 2);
const pairs = new DataView(bytes.buffer);

export function checksum(text: string): number {
  let sum = text.length;
  for (let from = 0; from < text.length; from += PIECE_CHARS) {
    const end = bytes.write(text.slice(from, from + PIECE_CHARS), 'utf16le');
    pairs.setUint16(end, 0);
    for (let at = 0; at < end; at += 4) {
      const spread = Math.imul(pairs.getInt32(at, true), 0xcc9e2d51);
      const mixed = sum ^ Math.imul((spread << 15) | (spread >>> 17), 0x1b873593);
      sum = (Math.imul((mixed << 13) | (mixed >>> 19), 5) + 0xe6546b64) | 0;
    }
  }
  return sum;
}
