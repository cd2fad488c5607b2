/** The checksum of the store's records: the rounds of MurmurHash3, over pairs of UTF-16 units. */

/** `charCodeAt` checks how the string is stored at each call. From this length on, copying the string to bytes first is faster. */
const WORTH_COPYING = 128;
const PIECE_CHARS = 8192;
const bytes = Buffer.allocUnsafeSlow(2 * PIECE_CHARS);
const pairs = new DataView(bytes.buffer);

export function checksum(text: string): number {
  const { length } = text;
  let sum = length;
  let at = 0;
  while (length - at >= WORTH_COPYING) {
    const count = bytes.write(text.slice(at, at + PIECE_CHARS), 'utf16le') >> 2;
    for (let pair = 0; pair < count; pair += 1) sum = mix(sum, pairs.getInt32(4 * pair, true));
    at += 2 * count;
  }
  for (; at < length; at += 2)
    sum = mix(sum, text.charCodeAt(at) | (at + 1 < length ? text.charCodeAt(at + 1) << 16 : 0));
  return sum;
}

function mix(sum: number, pair: number): number {
  const spread = Math.imul(pair, 0xcc9e2d51);
  const mixed = sum ^ Math.imul((spread << 15) | (spread >>> 17), 0x1b873593);
  return (Math.imul((mixed << 13) | (mixed >>> 19), 5) + 0xe6546b64) | 0;
}
