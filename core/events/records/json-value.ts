/**
 * Writes plain data into a batch as JSON: the same bytes as `JSON.stringify`, and faster for the small objects of most events.
 */

import type { BatchBuffer } from './batch-buffer.ts';

/** Room for the size of a value; most have between 64 and 8191 bytes. */
const SIZE_BYTES = 2;
/** Deeper data is left to `JSON.stringify`, which finds cycles. */
const DEPTH_MAX = 16;
/** Up to here a loop beats the search for escapes and Node.js's encoder. */
const SHORT_TEXT = 32;

const [QUOTE, BACKSLASH, COMMA, COLON] = [0x22, 0x5c, 0x2c, 0x3a];
const [OPEN_LIST, CLOSE_LIST, OPEN_OBJECT, CLOSE_OBJECT] = [0x5b, 0x5d, 0x7b, 0x7d];

/** Writes the data with the count of its bytes in front. @returns false, with the buffer unchanged, if it is not plain */
export function putJson(buffer: BatchBuffer, data: unknown): boolean {
  const begin = buffer.at;
  buffer.room(SIZE_BYTES);
  buffer.at += SIZE_BYTES;
  const isPlain = putValue(buffer, data, 0);
  if (isPlain) buffer.putBefore(begin, SIZE_BYTES, buffer.at - begin - SIZE_BYTES);
  else buffer.at = begin;
  return isPlain;
}

function putValue(buffer: BatchBuffer, value: unknown, depth: number): boolean {
  if (typeof value === 'string') putString(buffer, value);
  else if (typeof value === 'number') putWord(buffer, Number.isFinite(value) ? String(value) : 'null');
  else if (typeof value === 'boolean' || value === null) putWord(buffer, String(value));
  else if (typeof value !== 'object' || depth === DEPTH_MAX || (value as { toJSON?: unknown }).toJSON !== undefined)
    return false;
  else return Array.isArray(value) ? putList(buffer, value, depth + 1) : putObject(buffer, value, depth + 1);
  return true;
}

function putList(buffer: BatchBuffer, list: readonly unknown[], depth: number): boolean {
  putByte(buffer, OPEN_LIST);
  for (let index = 0; index < list.length; index++) {
    if (index > 0) putByte(buffer, COMMA);
    if (!putValue(buffer, list[index], depth)) return false;
  }
  putByte(buffer, CLOSE_LIST);
  return true;
}

function putObject(buffer: BatchBuffer, object: object, depth: number): boolean {
  if (Object.getPrototypeOf(object) !== Object.prototype) return false;
  putByte(buffer, OPEN_OBJECT);
  const begin = buffer.at;
  for (const name in object) {
    const value = (object as Readonly<Record<string, unknown>>)[name];
    // biome-ignore lint/suspicious/noPrototypeBuiltins: V8 answers this form from the loop, without a look-up
    if (value === undefined || !Object.prototype.hasOwnProperty.call(object, name)) continue;
    if (buffer.at > begin) putByte(buffer, COMMA);
    putString(buffer, name);
    putByte(buffer, COLON);
    if (!putValue(buffer, value, depth)) return false;
  }
  putByte(buffer, CLOSE_OBJECT);
  return true;
}

function putString(buffer: BatchBuffer, text: string): void {
  if (text.length <= SHORT_TEXT) return putShortString(buffer, text);
  const begin = buffer.at;
  putByte(buffer, QUOTE);
  buffer.putUtf8(text);
  if (text.isWellFormed() && !needsEscapes(buffer.words, begin + 1, buffer.at)) return putByte(buffer, QUOTE);
  buffer.at = begin;
  buffer.putUtf8(JSON.stringify(text));
}

/**
 * Looks for control characters, quotes and backslashes in at least four bytes, four at a time. Subtracting n from each byte sets the
 * high bit of one below n, and a byte that is searched for is 0 after an XOR with itself.
 * Source: S. E. Anderson, "Bit Twiddling Hacks", "Determine if a word has a byte less than n".
 */
function needsEscapes(words: DataView, start: number, end: number): boolean {
  let found = 0;
  for (let at = start; at < end; at += 4) {
    const word = words.getInt32(Math.min(at, end - 4), true);
    found |= ((word - 0x20202020) | ((word ^ 0x22222222) - 0x01010101) | ((word ^ 0x5c5c5c5c) - 0x01010101)) & ~word;
  }
  return (found & 0x80808080) !== 0;
}

function putShortString(buffer: BatchBuffer, text: string): void {
  const { length } = text;
  buffer.room(length + 2);
  const { bytes, at } = buffer;
  for (let index = 0; index < length; index++) {
    const unit = text.charCodeAt(index);
    if (unit < 0x20 || unit > 0x7f || unit === QUOTE || unit === BACKSLASH) return buffer.putUtf8(JSON.stringify(text));
    bytes[at + 1 + index] = unit;
  }
  bytes[at] = QUOTE;
  bytes[at + 1 + length] = QUOTE;
  buffer.at = at + length + 2;
}

/** @param word  ASCII */
function putWord(buffer: BatchBuffer, word: string): void {
  const { length } = word;
  buffer.room(length);
  const { bytes, at } = buffer;
  for (let index = 0; index < length; index++) bytes[at + index] = word.charCodeAt(index);
  buffer.at = at + length;
}

function putByte(buffer: BatchBuffer, byte: number): void {
  buffer.room(1);
  buffer.bytes[buffer.at++] = byte;
}
