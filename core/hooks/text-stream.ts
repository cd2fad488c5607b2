/** Converts streamed text to UTF-8, by the rule of `core/kit/saved-text.ts`. */

import { encodingFrom, openDecoder } from '../kit/saved-text.ts';

const UTF_8_MARK = Buffer.of(0xef, 0xbb, 0xbf);

/**
 * Converts a text stream to UTF-8, chunk by chunk, and strips any byte order mark. UTF-8 input is not validated.
 * @param encoding  a name from the Encoding Standard, for text without a byte order mark. Default UTF-8.
 */
export async function* asUtf8(chunks: AsyncIterable<Uint8Array>, encoding?: string): AsyncGenerator<Uint8Array> {
  const pieces = withWholeMark(chunks);
  try {
    const start = (await pieces.next()).value ?? new Uint8Array();
    const name = encodingFrom(start, encoding);
    if (name === 'utf-8') {
      yield UTF_8_MARK.equals(start.subarray(0, UTF_8_MARK.length)) ? start.subarray(UTF_8_MARK.length) : start;
      return yield* pieces;
    }
    const decode = openDecoder(name);
    yield Buffer.from(decode(start, { stream: true }));
    for await (const piece of pieces) yield Buffer.from(decode(piece, { stream: true }));
    yield Buffer.from(decode(new Uint8Array()));
  } finally {
    await pieces.return();
  }
}

/** The same bytes, with all of a byte order mark in the first chunk. */
async function* withWholeMark(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
  let start: Buffer | null = Buffer.alloc(0);
  for await (const chunk of chunks) {
    const bytes: Uint8Array = start === null ? chunk : Buffer.concat([start, chunk]);
    // No mark has a line feed, and a user who has typed a short line expects a response.
    const mayGrow: boolean = start !== null && bytes.length < UTF_8_MARK.length && !bytes.includes(0x0a);
    start = mayGrow ? Buffer.from(bytes) : null;
    if (!mayGrow) yield bytes;
  }
  if (start !== null) yield start;
}
