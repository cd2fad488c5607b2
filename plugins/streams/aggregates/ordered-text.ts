/** Numbers and values as text that sorts as they do. In the names of entries, it makes the table an index. */

import { canonicalJson } from '../../../core/kit/json-text.ts';

export const NUMBER_LENGTH = 16;
/** The name of an entry has to fit into a record, and a result has several such values. */
const VALUE_CHARS_MAX = 20_000;

/** The text of a string is this, and the string. */
export const STRING_MARK = 's';

const SIGN = 0x8000_0000;
const BITS = new DataView(new ArrayBuffer(8));

/** The bits of a double sort as its magnitude does. So those of a negative one are inverted, and the others go after them. */
export function textOfNumber(number: number): string {
  BITS.setFloat64(0, number === 0 ? 0 : number);
  const [high, low] = [BITS.getUint32(0), BITS.getUint32(4)];
  return number < 0 ? hexOf(~high) + hexOf(~low) : hexOf(high ^ SIGN) + hexOf(low);
}

/** It ignores what follows the number. */
export function numberOfText(text: string): number {
  const [high, low] = [Number.parseInt(text.slice(0, 8), 16), Number.parseInt(text.slice(8, NUMBER_LENGTH), 16)];
  const isNegative = high < SIGN;
  BITS.setUint32(0, isNegative ? ~high : high ^ SIGN);
  BITS.setUint32(4, isNegative ? ~low : low);
  return BITS.getFloat64(0);
}

function hexOf(word: number): string {
  return (word >>> 0).toString(16).padStart(8, '0');
}

/** Numbers go first, then strings, and then all other JSON by its text. */
export function textOfValue(value: unknown): string {
  if (typeof value === 'number') return `n${textOfNumber(value)}`;
  return typeof value === 'string' ? STRING_MARK + value : `x${canonicalJson(value)}`;
}

export function valueOfText(text: string): unknown {
  const rest = text.slice(1);
  if (text.startsWith('n')) return numberOfText(rest);
  return text.startsWith(STRING_MARK) ? rest : JSON.parse(rest);
}

/** @throws RangeError if the text is too long for the name of an entry */
export function nameable(text: string, what: string): string {
  if (text.length <= VALUE_CHARS_MAX) return text;
  throw new RangeError(`${what} has more than ${VALUE_CHARS_MAX} characters: return a shorter value, such as an id`);
}
