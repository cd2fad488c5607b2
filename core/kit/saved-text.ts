/**
 * Decodes text files in UTF-8 or UTF-16, with or without a byte order mark.
 *
 * Takes bytes and returns text without the mark. No other encoding is guessed, because code pages all look alike: a
 * setting must name it, or the text is rejected.
 */

import { withCode } from './errors.ts';

export type TextEncoding = 'utf-8' | 'utf-16le' | 'utf-16be';

/** Windows-1252 between 0x80 and 0x9f. Some versions of Node.js take it for ISO-8859-1, which has no letters there. */
const WINDOWS_1252 = '€\x81‚ƒ„…†‡ˆ‰Š‹Œ\x8dŽ\x8f\x90‘’“”•–—˜™š›œ\x9džŸ';

/**
 * Detects UTF-8 or UTF-16. Without a byte order mark, a zero byte in the first character means UTF-16.
 * @param start  the first two bytes of the text, or fewer if it is shorter
 */
export function encodingOf([first, second]: Uint8Array): TextEncoding {
  if (first === 0xff && (second ?? 0xfe) === 0xfe) return 'utf-16le';
  if (first === 0xfe && (second ?? 0xff) === 0xff) return 'utf-16be';
  if (first === undefined || second === undefined || (first === 0) === (second === 0)) return 'utf-8';
  return second === 0 ? 'utf-16le' : 'utf-16be';
}

/**
 * Returns the encoding of streamed text: the one that its first bytes indicate, or else `named`.
 * @param start  the first three bytes of the text, or fewer if it is shorter
 * @returns the lowercase name from the Encoding Standard
 */
export function encodingFrom(start: Uint8Array, named: string | undefined): string {
  const found = encodingOf(start);
  return found !== 'utf-8' || named === undefined || isMarked(start) ? found : new TextDecoder(named).encoding;
}

/**
 * Decodes bytes as text.
 * @param encoding  the Encoding Standard name to use if the text is neither UTF-8 nor UTF-16. A byte order mark
 * overrides it.
 * @throws TypeError for invalid bytes, with the line number
 */
export function decodeText(bytes: Uint8Array, encoding?: string): string {
  const decode = decoderOf(isMarked(bytes) || encoding === undefined ? encodingOf(bytes) : encoding);
  const text = decode(bytes);
  // Files saved on Windows have a byte order mark, which ends up in the middle of concatenated files.
  if (text !== null) return text.includes('\ufeff') ? text.replace(/^\ufeff/gm, '') : text;
  const found = `found another encoding in line ${lineOfFault(bytes, decode)}`;
  if (encoding !== undefined) throw withCode('NOT_TEXT', new TypeError(`expected text in ${encoding}, ${found}`));
  const sign = bytes.includes(0) ? 'there are zeros, as in UTF-16' : 'Windows-1252, perhaps';
  const message = `expected text in UTF-8, or in UTF-16, ${found} (${sign}): save it as UTF-8`;
  throw withCode('NOT_TEXT', new TypeError(message));
}

/** Reads whole pieces of text: null for one that is in another encoding, or holds a zero, as UTF-16 does. */
function decoderOf(encoding: string): (bytes: Uint8Array) => string | null {
  const decode = openDecoder(encoding, { fatal: true });
  return (bytes) => {
    try {
      const text = decode(bytes);
      return text.includes('\0') ? null : text;
    } catch {
      return null;
    }
  };
}

/**
 * Creates a function that decodes bytes in this encoding, also in pieces.
 * @throws RangeError for an unknown encoding
 */
export function openDecoder(
  encoding: string | undefined,
  options: { readonly fatal?: boolean } = {},
): (bytes: Uint8Array, how?: { readonly stream: boolean }) => string {
  const decoder = new TextDecoder(encoding, options);
  if (decoder.encoding !== 'windows-1252') return (bytes, how) => decoder.decode(bytes, how);
  return (bytes, how) =>
    decoder.decode(bytes, how).replace(/[\x80-\x9f]/g, (char) => WINDOWS_1252[char.charCodeAt(0) - 0x80] ?? char);
}

/** Keeps a byte order mark; null if the bytes are not valid UTF-8. */
export function utf8In(bytes: Buffer): string | null {
  const text = bytes.toString();
  // The replacement character may be there for invalid bytes, or be part of the text.
  if (!text.includes('\ufffd')) return text;
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return null;
  }
}

/** Whether there is a text encoding of this name. */
export function isEncoding(name: string): boolean {
  try {
    return new TextDecoder(name).encoding !== '';
  } catch {
    return false;
  }
}

function isMarked([first, second, third]: Uint8Array): boolean {
  const isUtf16 = (first === 0xff && second === 0xfe) || (first === 0xfe && second === 0xff);
  return isUtf16 || (first === 0xef && second === 0xbb && third === 0xbf);
}

/** The line number, starting at 1. */
function lineOfFault(bytes: Uint8Array, decode: (bytes: Uint8Array) => string | null): number {
  let line = 1;
  for (let from = 0, end = bytes.indexOf(0x0a); end !== -1; from = end + 1, end = bytes.indexOf(0x0a, from)) {
    if (decode(bytes.subarray(from, end)) === null) break;
    line += 1;
  }
  return line;
}
