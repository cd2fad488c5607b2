/**
 * Converts streamed text in common encodings (`core/kit/saved-text.ts`) to UTF-8 without a byte order mark.
 */

import { encodingFrom, openDecoder } from '../kit/saved-text.ts';

const UTF_8_MARK = Uint8Array.of(0xef, 0xbb, 0xbf);

/**
 * Converts a text stream to UTF-8, chunk by chunk, and strips any byte order mark. UTF-8 input is not validated.
 * @param encoding  the Encoding Standard name to use if the text is neither UTF-8 nor UTF-16
 */
export async function* asUtf8(chunks: AsyncIterable<Uint8Array>, encoding?: string): AsyncGenerator<Uint8Array> {
  let start: Uint8Array | null = new Uint8Array();
  let decode: ((piece: Uint8Array) => Uint8Array) | null = null;
  for await (const chunk of chunks) {
    let next = chunk;
    if (start !== null) {
      start = Buffer.concat([start, chunk]);
      // Buffer as little as possible: a user who types one character and Enter has sent two bytes and expects a
      // response.
      if (start.length < 2 || (start.length < UTF_8_MARK.length && isMarked(start))) continue;
      next = isMarked(start) ? start.subarray(UTF_8_MARK.length) : start;
      decode = isMarked(start) ? null : toUtf8(start, encoding);
      start = null;
    }
    yield decode === null ? next : decode(next);
  }
  if (start !== null) yield toUtf8(start, encoding)?.(start) ?? start;
}

/** Returns null if the input is already UTF-8. */
function toUtf8(start: Uint8Array, encoding: string | undefined): ((piece: Uint8Array) => Uint8Array) | null {
  const found = encodingFrom(start, encoding);
  if (found === 'utf-8') return null;
  const decode = openDecoder(found);
  return (piece) => Buffer.from(decode(piece, { stream: true }));
}

/** Whether the bytes so far match the UTF-8 byte order mark. */
function isMarked(start: Uint8Array): boolean {
  return UTF_8_MARK.every((byte, index) => index >= start.length || start[index] === byte);
}
