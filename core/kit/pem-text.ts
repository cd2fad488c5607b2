/**
 * Normalizes PEM keys and certificates to the form that OpenSSL reads.
 */

import { decodeLossy } from './saved-text.ts';

/**
 * OpenSSL needs lines that begin with the dashes, but text from YAML is indented, and text from an old Mac is one line.
 * @returns the text with normal line endings and no indentation, or null if the file contains no PEM
 */
export function pemText(bytes: Buffer): string | null {
  // Comments in front of a certificate may be in any encoding.
  const text = decodeLossy(bytes);
  return text.includes('-----BEGIN ') ? text.replace(/\r\n?/g, '\n').replace(/^[ \t]+|[ \t]+$/gm, '') : null;
}
