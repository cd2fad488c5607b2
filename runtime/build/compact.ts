/**
 * Removes the comments and the spare white space of a script, and escapes what is not ASCII. Every line keeps its number.
 *
 * V8 keeps the source of each script in memory, and a single character such as an ellipsis makes it use two bytes for all the others.
 */

import { parse, type Token } from 'acorn';

/** The end of a token and the start of the next, if they could read as something else without a space in between. */
const NEEDS_SPACE = /^(?:[\w$\\#/.\P{ASCII}]{2}|[-+*/<>!=?]{2})$/u;
const NOT_ASCII = /[\u0080-\uffff]/g;

export function compact(script: string): string {
  const parts: string[] = [];
  let lastEnd = 0;
  const onToken = ({ start, end }: Token): void => {
    if (start > lastEnd) parts.push(separator(script, lastEnd, start));
    parts.push(script.slice(start, end));
    lastEnd = end;
  };
  parse(script, { ecmaVersion: 'latest', onToken });
  const text = parts.join('');
  const [raw] = /String\.raw`[^`]*\P{ASCII}/u.exec(text) ?? [];
  if (raw !== undefined) throw new Error(`an escape would change the value of ${raw}: use a plain string`);
  return text.replace(NOT_ASCII, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/** What remains of the gap between two tokens. */
function separator(script: string, from: number, to: number): string {
  const lineBreaks = script.slice(from, to).replace(/[^\n]+/g, '');
  if (lineBreaks !== '') return lineBreaks;
  return NEEDS_SPACE.test(script.charAt(from - 1) + script.charAt(to)) ? ' ' : '';
}
