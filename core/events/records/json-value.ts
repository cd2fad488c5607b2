/**
 * Writes plain data into a batch as JSON: the same bytes as `JSON.stringify`, and faster for the small objects of most events.
 */

import type { BatchBuffer } from '../batch-bytes/batch-buffer.ts';

/** Room for the size of a value; most have between 64 and 8191 bytes. */
const SIZE_BYTES = 2;
/** Deeper data is left to `JSON.stringify`, which finds cycles. */
const DEPTH_MAX = 16;
/** Up to here a loop beats the search for escapes and Node.js's encoder. */
const SHORT_TEXT = 32;

const [QUOTE, BACKSLASH, COMMA, COLON] = [0x22, 0x5c, 0x2c, 0x3a];
const [OPEN_LIST, CLOSE_LIST, OPEN_OBJECT, CLOSE_OBJECT] = [0x5b, 0x5d, 0x7b, 0x7d];

/** Returned instead of an end position. */
export const NOT_PLAIN = -1;

/** Writes the data with the count of its bytes in front. @returns where it ends, or NOT_PLAIN */
export function putJson(buffer: BatchBuffer, at: number, data: unknown): number {
  const end = putValue(buffer, at + SIZE_BYTES, data, 0);
  return end === NOT_PLAIN ? end : buffer.putLength(at, SIZE_BYTES, end);
}

function putValue(buffer: BatchBuffer, at: number, value: unknown, depth: number): number {
  if (typeof value === 'string') return putString(buffer, at, value);
  if (typeof value === 'number') return putWord(buffer, at, Number.isFinite(value) ? `${value}` : 'null');
  if (typeof value === 'boolean' || value === null) return putWord(buffer, at, String(value));
  if (typeof value !== 'object' || depth === DEPTH_MAX) return NOT_PLAIN;
  if ((value as { toJSON?: unknown }).toJSON !== undefined) return NOT_PLAIN;
  return Array.isArray(value) ? putList(buffer, at, value, depth + 1) : putObject(buffer, at, value, depth + 1);
}

function putList(buffer: BatchBuffer, begin: number, list: readonly unknown[], depth: number): number {
  let at = putByte(buffer, begin, OPEN_LIST);
  for (let index = 0; index < list.length; index++) {
    at = putValue(buffer, index === 0 ? at : putByte(buffer, at, COMMA), list[index], depth);
    if (at === NOT_PLAIN) return at;
  }
  return putByte(buffer, at, CLOSE_LIST);
}

function putObject(buffer: BatchBuffer, begin: number, object: object, depth: number): number {
  if (Object.getPrototypeOf(object) !== Object.prototype) return NOT_PLAIN;
  let at = putByte(buffer, begin, OPEN_OBJECT);
  for (const name in object) {
    const value = (object as Readonly<Record<string, unknown>>)[name];
    // biome-ignore lint/suspicious/noPrototypeBuiltins: V8 answers this form from the loop, without a look-up
    if (value === undefined || !Object.prototype.hasOwnProperty.call(object, name)) continue;
    at = putString(buffer, at === begin + 1 ? at : putByte(buffer, at, COMMA), name);
    at = putValue(buffer, putByte(buffer, at, COLON), value, depth);
    if (at === NOT_PLAIN) return at;
  }
  return putByte(buffer, at, CLOSE_OBJECT);
}

function putString(buffer: BatchBuffer, at: number, text: string): number {
  if (text.length <= SHORT_TEXT) return putShortString(buffer, at, text);
  const end = buffer.putUtf8(putByte(buffer, at, QUOTE), text);
  const isPlain = text.isWellFormed() && !text.includes('"') && !text.includes('\\');
  if (isPlain && !hasControls(buffer.words, at + 1, end)) return putByte(buffer, end, QUOTE);
  return buffer.putUtf8(at, JSON.stringify(text));
}

/**
 * Looks for control characters in at least eight bytes, eight at a time. Subtracting n from each byte sets the high bit of one
 * below n.
 * Source: S. E. Anderson, "Bit Twiddling Hacks", "Determine if a word has a byte less than n".
 */
function hasControls(words: DataView, start: number, end: number): boolean {
  let found = controlsAt(words, end - 8);
  for (let at = start; at < end - 8; at += 8) found |= controlsAt(words, at);
  return (found & 0x80808080) !== 0;
}

function controlsAt(words: DataView, at: number): number {
  const low = words.getInt32(at, true);
  const high = words.getInt32(at + 4, true);
  return ((low - 0x20202020) & ~low) | ((high - 0x20202020) & ~high);
}

function putShortString(buffer: BatchBuffer, at: number, text: string): number {
  const { length } = text;
  const bytes = buffer.reach(at + length + 2);
  for (let index = 0; index < length; index++) {
    const unit = text.charCodeAt(index);
    if (unit < 0x20 || unit > 0x7f || unit === QUOTE || unit === BACKSLASH)
      return buffer.putUtf8(at, JSON.stringify(text));
    bytes[at + 1 + index] = unit;
  }
  bytes[at] = QUOTE;
  bytes[at + 1 + length] = QUOTE;
  return at + length + 2;
}

/** @param word  ASCII */
function putWord(buffer: BatchBuffer, at: number, word: string): number {
  const { length } = word;
  const bytes = buffer.reach(at + length);
  for (let index = 0; index < length; index++) bytes[at + index] = word.charCodeAt(index);
  return at + length;
}

function putByte(buffer: BatchBuffer, at: number, byte: number): number {
  buffer.reach(at + 1)[at] = byte;
  return at + 1;
}
