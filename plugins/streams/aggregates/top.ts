/**
 * The aggregate `top`: what a value adds to it, and how a window computes it. reversible.ts has the form that takes values back.
 *
 * In a window, each value's total is a piece, and the window's entry lists the leaders. A total never falls, so only the value at hand can
 * join them.
 */

import { isMissing } from '../../../core/events/envelope/parts.ts';
import { TextCache } from '../../../core/kit/text-cache.ts';
import type { Item } from '../item.ts';
import type { UserFunction } from '../step.ts';
import type { AggregatePieces, SetId } from '../windows/pieces.ts';
import { type Aggregate, type Spilled, spilling } from '../windows/spilling.ts';
import { summable } from './exact-sum.ts';
import { nameable, STRING_MARK, textOfValue, valueOfText } from './ordered-text.ts';

/** A value as ordered text, with its weight or its total. */
export type Weighted = readonly [text: string, weight: number];

interface Ranking extends Spilled {
  /** Best first. */
  readonly leaders: readonly Weighted[];
}

/** Gives a value's `Weighted`, or undefined if the rule leaves it out. @param ranked  what `of` has returned */
export type Weigh = (ranked: unknown, value: unknown, item: Item) => Weighted | undefined;

interface Weighing {
  readonly weightOf: UserFunction | null;
  /** Whether the step orders all totals, and not only the leaders. */
  readonly mayFall: boolean;
}

/** What `top` ranks comes again and again. Building its texts would cost more than counting it. */
const UNWEIGHTED = new TextCache((string): Weighted => [textOfValue(string), 1]);
/** By a value's text. As JSON, a piece has no separator. */
const PIECES = new TextCache((text) => JSON.stringify(text));
/** No longer string is cached. */
const CACHED_CHARS_MAX = 200;

export function weighing(name: string, { weightOf, mayFall }: Weighing): Weigh {
  const what = `${name}.weight`;
  return (ranked, value, item) => {
    if (ranked === undefined || ranked === null) return undefined;
    if (weightOf === null && typeof ranked === 'string' && ranked.length <= CACHED_CHARS_MAX)
      return UNWEIGHTED.of(ranked);
    const weight = weightOf === null ? 1 : checkedWeight(weightOf(value, item), what);
    if (weight === null) return undefined;
    if (weight < 0 && !mayFall) throw new RangeError(`${what} is ${weight}, and may not be negative`);
    return [nameable(textOfValue(ranked), `${name}.of`), weight];
  };
}

function checkedWeight(given: unknown, what: string): number | null {
  if (typeof given !== 'number') {
    if (isMissing(given)) return null;
    throw new TypeError(`${what} is ${JSON.stringify(given)}, not a number`);
  }
  return summable(given, what);
}

export function placesOf(leaders: readonly Weighted[]): readonly { value: unknown; total: number }[] {
  const places = new Array<{ value: unknown; total: number }>(leaders.length);
  for (let at = 0; at < leaders.length; at += 1) {
    const { 0: text, 1: total } = leaders[at] as Weighted;
    places[at] = { value: text[0] === STRING_MARK ? text.slice(1) : valueOfText(text), total };
  }
  return places;
}

export function topOfWindow(max: number): Aggregate {
  const aggregate = spilling<Weighted, Ranking>({
    isUnique: false,
    begin: (sets) => ({ sets, count: 0, leaders: [] }),
    add(state, { 0: text, 1: weight }, pieces) {
      const { sets, count } = state;
      const piece = PIECES.of(text);
      const leaders = state.leaders.length === Math.min(max, count) ? state.leaders : leadersOf(state, max, pieces);
      const set = String(sets[0]);
      const known = pieces.rows.find<number>(set, piece, pieces.key);
      // Only sessions that have merged lately have several sets.
      const isNew = known === undefined && (sets.length === 1 || !pieces.isIn(sets, piece));
      const share = (known?.value ?? 0) + weight;
      if (known === undefined) pieces.rows.add(set, piece, share, pieces.key);
      else known.set(share);
      const total = sets.length === 1 ? share : totalOf(sets, piece, pieces);
      const next = total < (leaders[max - 1]?.[1] ?? 0) ? leaders : raised(leaders, text, total, max);
      return next === state.leaders && !isNew ? state : { sets, count: count + Number(isNew), leaders: next };
    },
    // It reads the smaller session, so a value is read again only when its session has doubled.
    merge(larger, smaller, pieces) {
      const all = [...larger.sets, ...smaller.sets];
      let [{ count }, leaders] = [larger, leadersOf(larger, max, pieces)];
      for (const piece of piecesIn(smaller.sets, pieces)) {
        if (!pieces.isIn(larger.sets, piece)) count += 1;
        leaders = raised(leaders, JSON.parse(piece), totalOf(all, piece, pieces), max);
      }
      return { sets: larger.sets, count, leaders };
    },
    combine: (a, b) => Number(a) + Number(b),
    resultOfList(values) {
      const totals = new Map<string, number>();
      for (const [text, weight] of values) totals.set(text, (totals.get(text) ?? 0) + weight);
      return placesOf([...totals].sort(byRank).slice(0, max));
    },
    result: (state, pieces) => placesOf(leadersOf(state, max, pieces)),
  });
  return { ...aggregate, charsMax };
}

/** The JSON of a place, besides its value. A character takes up to six. */
const PLACE_CHARS = 50;

function charsMax(state: unknown): number {
  const { leaders, listed } = (state ?? {}) as Partial<Record<'leaders' | 'listed', readonly Weighted[]>>;
  let chars = 2;
  for (let all = leaders ?? listed ?? [], at = 0; at < all.length; at += 1) {
    const one = all[at] as Weighted;
    chars += Number.isFinite(one[1]) ? PLACE_CHARS + 6 * one[0].length : Infinity;
  }
  return chars;
}

/** A deploy may have changed `max`. If it has raised that, all totals are read once. */
function leadersOf({ sets, count, leaders }: Ranking, max: number, pieces: AggregatePieces): readonly Weighted[] {
  if (leaders.length >= Math.min(max, count)) return leaders.length > max ? leaders.slice(0, max) : leaders;
  let found: readonly Weighted[] = [];
  for (const piece of piecesIn(sets, pieces))
    found = raised(found, JSON.parse(piece), totalOf(sets, piece, pieces), max);
  return found;
}

/** The leaders, once a value's total has risen to this. */
function raised(leaders: readonly Weighted[], text: string, total: number, max: number): readonly Weighted[] {
  const last = leaders[max - 1];
  if (last !== undefined && (last[1] > total || (last[1] === total && last[0] < text))) return leaders;
  let at = 0;
  while (at < leaders.length && (leaders[at] as Weighted)[0] !== text) at += 1;
  const next = leaders.slice();
  // A new leader takes the last place, and then moves up like any other.
  for (at = Math.min(at, max - 1); at > 0; at -= 1) {
    const other = next[at - 1] as Weighted;
    if (other[1] > total || (other[1] === total && other[0] < text)) break;
    next[at] = other;
  }
  next[at] = [text, total];
  return next;
}

/** By index, because a pattern would iterate. */
function byRank(one: Weighted, other: Weighted): number {
  return other[1] - one[1] || Number(one[0] > other[0]) - Number(one[0] < other[0]);
}

function totalOf(sets: readonly SetId[], piece: string, pieces: AggregatePieces): number {
  return sets.reduce<number>((sum, set) => sum + Number(pieces.get(set, piece) ?? 0), 0);
}

/** Each once. */
function* piecesIn(sets: readonly SetId[], pieces: AggregatePieces): Iterable<string> {
  for (const [at, set] of sets.entries()) {
    const earlier = sets.slice(0, at);
    for (const piece of pieces.namesIn(set)) if (!pieces.isIn(earlier, piece)) yield piece;
  }
}
