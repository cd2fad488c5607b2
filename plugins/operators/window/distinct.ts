/** The aggregate `distinct`: an exact count of different values. Each value is a piece, and the window's entry has their number. */

import { hash } from 'node:crypto';
import { canonicalJson } from '../../../core/kit/json-text.ts';
import type { Pieces, SetId } from './pieces.ts';
import { type Spilled, spilling } from './spilling.ts';

/** A longer value is stored as its SHA-256. */
const CHARS_MAX = 64;

/** The piece for a value, or undefined if it does not count. `NA` counts, because it may be a name, such as Namibia's code. */
export function distinctPiece(value: unknown): string | undefined {
  if (value === undefined || value === null || value === '') return undefined;
  const text = typeof value === 'string' ? JSON.stringify(value) : canonicalJson(value);
  // No JSON begins with #.
  return text.length <= CHARS_MAX ? text : `#${hash('sha256', text, 'base64url')}`;
}

export const DISTINCT = spilling<string, Spilled>({
  isUnique: true,
  begin: (sets) => ({ sets, count: 0 }),
  add(state, piece, pieces) {
    for (const set of state.sets) if (pieces.find(set, piece) !== undefined) return state;
    pieces.add(state.sets[0], piece, 1);
    return { sets: state.sets, count: state.count + 1 };
  },
  // An exact count has to compare the sessions. It reads the smaller one, so a value is read again only when its session has doubled.
  merge(larger, smaller, pieces) {
    const counted = [...larger.sets];
    let { count } = larger;
    for (const set of smaller.sets) {
      for (const piece of pieces.namesIn(set)) if (!isIn(counted, piece, pieces)) count += 1;
      counted.push(set);
    }
    return { ...larger, count };
  },
  combine: () => 1,
  resultOfList: (values) => values.length,
  result: ({ count }) => count,
});

function isIn(sets: readonly SetId[], piece: string, pieces: Pieces): boolean {
  for (const set of sets) if (pieces.find(set, piece) !== undefined) return true;
  return false;
}
