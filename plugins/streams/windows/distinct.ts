/** The aggregate `distinct`: an exact count of different values. Each value is a piece, and the window's entry has their number. */

import { hash } from 'node:crypto';
import { canonicalJson } from '../../../core/kit/json-text.ts';
import { type Spilled, spilling } from './spilling.ts';

/** A longer value is stored as its SHA-256. */
const CHARS_MAX = 64;

/** Several steps often count the same string of an event. They then share its piece, and that piece's hash. */
let [lastString, lastPiece] = ['', ''];

/** The piece for a value, or undefined if it does not count. `NA` counts, because it may be a name, such as Namibia's code. */
export function distinctPiece(value: unknown): string | undefined {
  if (value === undefined || value === null || value === '') return undefined;
  if (value === lastString) return lastPiece;
  const text = typeof value === 'string' ? JSON.stringify(value) : canonicalJson(value);
  // No JSON begins with #.
  if (text.length > CHARS_MAX) return `#${hash('sha256', text, 'base64url')}`;
  if (typeof value !== 'string') return text;
  lastString = value;
  lastPiece = text;
  return text;
}

export const DISTINCT = spilling<string, Spilled>({
  isUnique: true,
  begin: (sets) => ({ sets, count: 0 }),
  add(state, piece, pieces) {
    const { sets } = state;
    const { rows, key } = pieces;
    const set = String(sets[0]);
    if (rows.find(set, piece, key) || (sets.length > 1 && pieces.isIn(sets, piece))) return state;
    rows.add(set, piece, 1, key);
    return { sets, count: state.count + 1 };
  },
  // An exact count has to compare the sessions. It reads the smaller one, so a value is read again only when its session has doubled.
  merge(larger, smaller, pieces) {
    const counted = [...larger.sets];
    let { count } = larger;
    for (const set of smaller.sets) {
      for (const piece of pieces.namesIn(set)) if (!pieces.isIn(counted, piece)) count += 1;
      counted.push(set);
    }
    return { ...larger, count };
  },
  combine: () => 1,
  resultOfList: (values) => values.length,
  result: ({ count }) => count,
});
