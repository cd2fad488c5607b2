/**
 * The aggregate `top`: what a value adds to it, and how a window computes it. reversible.ts has the form that takes values back.
 *
 * In a window, each value's total is a piece, and the window's entry lists the leaders. A total never falls, so only the value at hand can
 * join them.
 */

import { isMissing } from '../../../core/events/envelope/parts.ts';
import type { Pieces, SetId } from '../../operators/window/pieces.ts';
import { type Aggregate, type Spilled, spilling } from '../../operators/window/spilling.ts';
import type { UserFunction } from '../step.ts';
import { summable } from './exact-sum.ts';
import { nameable, textOfValue, valueOfText } from './ordered-text.ts';

/** A value as ordered text, with its weight or its total. */
export type Weighted = readonly [text: string, weight: number];

interface Ranking extends Spilled {
  /** Best first. */
  readonly leaders: readonly Weighted[];
}

interface Weighing {
  readonly of: UserFunction;
  readonly weightOf: UserFunction | null;
  /** Whether the step orders all totals, and not only the leaders. */
  readonly mayFall: boolean;
}

/** Returns the function that gives a value's `Weighted`, or undefined if the rule leaves it out. */
export function weighing(name: string, { of, weightOf, mayFall }: Weighing): UserFunction {
  const what = `${name}.weight`;
  return (value, item): Weighted | undefined => {
    const ranked = of(value, item) ?? null;
    if (ranked === null) return undefined;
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
  return leaders.map(([text, total]) => ({ value: valueOfText(text), total }));
}

export function topOfWindow(max: number): Aggregate {
  const aggregate = spilling<Weighted, Ranking>({
    isUnique: false,
    begin: (sets) => ({ sets, count: 0, leaders: [] }),
    add(state, { 0: text, 1: weight }, pieces) {
      const { sets, count } = state;
      // As JSON, it has no separator.
      const piece = JSON.stringify(text);
      const leaders = state.leaders.length === Math.min(max, count) ? state.leaders : leadersOf(state, max, pieces);
      const known = pieces.find<number>(sets[0], piece);
      // Only sessions that have merged lately have several sets.
      const isNew = known === undefined && (sets.length === 1 || !isIn(sets, piece, pieces));
      const share = (known?.value ?? 0) + weight;
      if (known === undefined) pieces.add(sets[0], piece, share);
      else known.set(share);
      const total: Weighted = sets.length === 1 ? [text, share] : totalOf(sets, piece, pieces);
      return { sets, count: count + Number(isNew), leaders: raised(leaders, total, max) };
    },
    // It reads the smaller session, so a value is read again only when its session has doubled.
    merge(larger, smaller, pieces) {
      const all = [...larger.sets, ...smaller.sets];
      let [{ count }, leaders] = [larger, leadersOf(larger, max, pieces)];
      for (const piece of piecesIn(smaller.sets, pieces)) {
        if (!isIn(larger.sets, piece, pieces)) count += 1;
        leaders = raised(leaders, totalOf(all, piece, pieces), max);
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
  for (const one of leaders ?? listed ?? [])
    chars += Number.isFinite(one[1]) ? PLACE_CHARS + 6 * one[0].length : Infinity;
  return chars;
}

/** A deploy may have changed `max`. If it has raised that, all totals are read once. */
function leadersOf({ sets, count, leaders }: Ranking, max: number, pieces: Pieces): readonly Weighted[] {
  if (leaders.length >= Math.min(max, count)) return leaders.length > max ? leaders.slice(0, max) : leaders;
  let found: readonly Weighted[] = [];
  for (const piece of piecesIn(sets, pieces)) found = raised(found, totalOf(sets, piece, pieces), max);
  return found;
}

/** The leaders, once a value has this total. */
function raised(leaders: readonly Weighted[], one: Weighted, max: number): readonly Weighted[] {
  const last = leaders[max - 1];
  if (last !== undefined && (last[1] > one[1] || byRank(last, one) < 0)) return leaders;
  const next: Weighted[] = [];
  let isPlaced = false;
  for (const other of leaders) {
    if (other[0] === one[0]) continue;
    if (!isPlaced && other[1] <= one[1] && byRank(other, one) >= 0) {
      next.push(one);
      isPlaced = true;
    }
    next.push(other);
  }
  if (!isPlaced) next.push(one);
  return next.length > max ? next.slice(0, max) : next;
}

/** By index, because a pattern would iterate. */
function byRank(one: Weighted, other: Weighted): number {
  return other[1] - one[1] || Number(one[0] > other[0]) - Number(one[0] < other[0]);
}

function totalOf(sets: readonly SetId[], piece: string, pieces: Pieces): Weighted {
  return [JSON.parse(piece), sumOf(sets.map((set) => pieces.get(set, piece)))];
}

function sumOf(shares: readonly unknown[]): number {
  return shares.reduce<number>((sum, share) => sum + Number(share ?? 0), 0);
}

function isIn(sets: readonly SetId[], piece: string, pieces: Pieces): boolean {
  return sets.some((set) => pieces.get(set, piece) !== undefined);
}

/** Each once. */
function* piecesIn(sets: readonly SetId[], pieces: Pieces): Iterable<string> {
  for (const [at, set] of sets.entries()) {
    const earlier = sets.slice(0, at);
    for (const piece of pieces.namesIn(set)) if (!isIn(earlier, piece, pieces)) yield piece;
  }
}
