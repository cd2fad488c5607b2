/**
 * Turns bytes into text, by the rule of the Encoding Standard: a byte order mark decides, then the encoding that the caller names, and
 * else it is UTF-8. Nothing is guessed from the content.
 */

import { decoderOf } from './encoding-standard.ts';
import { withCode } from './errors.ts';
import { checkOptionNames } from './option-names.ts';

/** The encodings that a byte order mark can name. */
export type TextEncoding = 'utf-8' | 'utf-16le' | 'utf-16be';

/**
 * Returns the encoding that the byte order mark names, or else UTF-8.
 * @param start  the first three bytes of the text, or fewer if it is shorter
 */
export function encodingOf(start: Uint8Array): TextEncoding {
  return markedEncodingOf(start) ?? 'utf-8';
}

/**
 * Returns the encoding that the byte order mark names, or else `named`, or else UTF-8.
 * @param start  the first three bytes of the text, or fewer if it is shorter
 * @returns the lowercase name from the Encoding Standard
 */
export function encodingFrom(start: Uint8Array, named: string | undefined): string {
  return markedEncodingOf(start) ?? decoderOf(named).encoding;
}

/**
 * Decodes bytes as text, without the byte order mark.
 * @param encoding  a name from the Encoding Standard, for text without a byte order mark. Default UTF-8.
 * @throws TypeError for invalid bytes and for zeros, with the line number
 */
export function decodeText(bytes: Uint8Array, encoding?: string): string {
  const name = encodingFrom(bytes, encoding);
  const text = textOrNull(bytes, name);
  if (text === null || text.includes('\0')) throw notText(bytes, name);
  // Files saved on Windows have a byte order mark, which ends up in the middle of concatenated files.
  return text.includes('\ufeff') ? text.replace(/^\ufeff/gm, '') : text;
}

/** For text of which only the ASCII matters. Invalid bytes become U+FFFD. */
export function decodeLossy(bytes: Uint8Array): string {
  return decoderOf(encodingOf(bytes)).decode(bytes);
}

/** Null if the bytes are not valid in this encoding. */
export function textOrNull(bytes: Uint8Array, encoding: string): string | null {
  try {
    return openDecoder(encoding, { fatal: true })(bytes);
  } catch {
    return null;
  }
}

/**
 * Creates a function that decodes bytes in this encoding, also in pieces.
 * @throws RangeError for an unknown encoding
 */
export function openDecoder(
  encoding: string | undefined,
  options: { readonly fatal?: boolean } = {},
): (bytes: Uint8Array, how?: { readonly stream: boolean }) => string {
  checkOptionNames('openDecoder', options, ['fatal']);
  const decoder = decoderOf(encoding, options);
  return (bytes, how) => decoder.decode(bytes, how);
}

/** Keeps a byte order mark; null if the bytes are not valid UTF-8. */
export function utf8In(bytes: Buffer): string | null {
  const text = bytes.toString();
  // The replacement character may be there for invalid bytes, or be part of the text.
  return !text.includes('\ufffd') || bytes.equals(Buffer.from(text)) ? text : null;
}

/** Whether there is a text encoding of this name. */
export function isEncoding(name: string): boolean {
  try {
    return decoderOf(name).encoding !== '';
  } catch {
    return false;
  }
}

function markedEncodingOf(start: Uint8Array): TextEncoding | null {
  if (start[0] === 0xef && start[1] === 0xbb && start[2] === 0xbf) return 'utf-8';
  if (start[0] === 0xff && start[1] === 0xfe) return 'utf-16le';
  return start[0] === 0xfe && start[1] === 0xff ? 'utf-16be' : null;
}

function notText(bytes: Uint8Array, encoding: string): TypeError {
  const text = decoderOf(encoding).decode(bytes);
  const at = text.search(/[\0\ufffd]/);
  const line = text.slice(0, at).split('\n').length;
  const found = text.includes('\0') ? 'zeros, as in UTF-16 without a byte order mark,' : 'another encoding';
  const message = `expected text in ${encoding.toUpperCase()}, found ${found} in line ${line}: save it as UTF-8`;
  return withCode('NOT_TEXT', new TypeError(message));
}
