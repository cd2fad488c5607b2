/** What an aggregate is, and how one remembers its values: a few stay in the window's entry, and more are stored as pieces. */

import { type AggregatePieces, hasSets, type Sets } from './pieces.ts';

export interface Aggregate {
  /** @param before  null at first */
  add(before: unknown, value: unknown, timed: { readonly timeMs: number }, pieces: AggregatePieces): unknown;
  /** The same for a state with one set, as nearly all that have spilled are. */
  addToSet?(before: never, value: never, pieces: AggregatePieces): unknown;
  merge(a: unknown, b: unknown, pieces: AggregatePieces): unknown;
  result(state: unknown, pieces: AggregatePieces): unknown;
  /** At least the length of the JSON of its result. Only for an aggregate that can say so without walking its whole state. */
  readonly charsMax?: (state: unknown) => number;
}

const LISTED_MAX = 16;

export interface Spilled {
  readonly sets: Sets;
  readonly count: number;
}

export interface SpillRules<Value, State extends Spilled> {
  /** Whether a value counts once, however often it comes. */
  readonly isUnique: boolean;
  /** The state without values. @param first  the value that is added next */
  begin(sets: Sets, first: Value): State;
  add(state: State, value: Value, pieces: AggregatePieces): State;
  /** Returns all but the sets. */
  merge(larger: State, smaller: State, pieces: AggregatePieces): State;
  /** Joins the values that one piece has in two sets. */
  combine(a: unknown, b: unknown): unknown;
  resultOfList(values: readonly Value[]): unknown;
  result(state: State, pieces: AggregatePieces): unknown;
}

export function spilling<Value, State extends Spilled>(rules: SpillRules<Value, State>): Aggregate {
  const isSpilled = hasSets as (stored: unknown) => stored is State;
  // State without a record of its options may be that of another aggregate. This one then begins empty.
  const listOf = (stored: unknown) => (stored as { readonly listed?: readonly Value[] } | null)?.listed ?? [];
  const compacted = (state: State, pieces: AggregatePieces): State =>
    state.sets.length === 1 ? state : { ...state, sets: pieces.compact(state.sets, rules.combine) };
  const addAll = (stored: unknown, values: readonly Value[], pieces: AggregatePieces): unknown => {
    const add = (state: State, value: Value): State => rules.add(state, value, pieces);
    if (isSpilled(stored)) return compacted(values.reduce(add, stored), pieces);
    const all = [...listOf(stored), ...values];
    const listed = rules.isUnique ? [...new Set(all)] : all;
    if (listed.length <= LISTED_MAX) return { listed };
    return listed.reduce(add, rules.begin([pieces.newSet()], listed[0] as Value));
  };
  return {
    add(before, given, _timed, pieces) {
      const value = given as Value;
      if (isSpilled(before)) return compacted(rules.add(before, value, pieces), pieces);
      const listed = listOf(before);
      if (rules.isUnique && listed.includes(value)) return before;
      return listed.length < LISTED_MAX
        ? { listed: listed.toSpliced(listed.length, 0, value) }
        : addAll(before, [value], pieces);
    },
    addToSet: rules.add,
    merge(a, b, pieces) {
      if (!isSpilled(b)) return addAll(a, listOf(b), pieces);
      if (!isSpilled(a)) return addAll(b, listOf(a), pieces);
      const [larger, smaller] = a.count >= b.count ? [a, b] : [b, a];
      return compacted({ ...rules.merge(larger, smaller, pieces), sets: [...larger.sets, ...smaller.sets] }, pieces);
    },
    result: (stored, pieces) => (isSpilled(stored) ? rules.result(stored, pieces) : rules.resultOfList(listOf(stored))),
  };
}
