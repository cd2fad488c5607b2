/**
 * The aggregates that can take a value back, for sliding windows and `groupBy`.
 *
 * Each has a small state in its group's entry. What grows with the group is in its bag: an entry for each different value, named so that
 * the result comes first. So a change writes at most three entries of a bag, and a result reads only what it shows.
 * `change` needs no options. A value is taken back as it was added, whatever a deploy has done to its rule.
 */

import { type StateStore, timeKey } from 'threadkeeper/plugin';
import type { AggregateRule, Extreme } from '../windows/aggregates.ts';
import { type ExactSum, nearestTo, plus, summable } from './exact-sum.ts';
import { NUMBER_LENGTH, nameable, numberOfText, textOfNumber } from './ordered-text.ts';
import { placesOf, type Weighted } from './top.ts';

/** The entries of one aggregate of one group. */
export interface Bag extends Pick<StateStore, 'get' | 'put' | 'delete' | 'range'> {
  /** Counts a piece. @returns by how much the number of different pieces has changed. While an erase runs, a piece may be missing */
  count(piece: string, sign: Sign): number;
}

/** 1 adds a value, and -1 takes it back. */
export type Sign = 1 | -1;

/** A state is null before the first value. */
export interface Reversible {
  /** Another aggregate with the same `change`. Stored shares name that one, so whatever knows it can take the value back. */
  readonly storedAs?: 'min';
  /** Its result needs only its state, and is a number or null. */
  readonly isNumeric?: true;
  /**
   * What to store of that which a window would aggregate. It is never null.
   * @param number  rises with each value that the step gets
   * @throws for a value that does not fit
   */
  partOf(value: unknown, name: string, timed: { readonly timeMs: number }, number: number): unknown;
  change(state: unknown, part: unknown, sign: Sign, bag: Bag): unknown;
  result(state: unknown, bag: Bag, rule: AggregateRule): unknown;
}

/** How many numbers, and their sum. */
type Tally = readonly [count: number, sum: ExactSum];

const NO_NUMBERS: Tally = [0, []];
const TIME_LENGTH = timeKey(0).length;
/** It sorts after the text of every number. */
const PAST_NUMBERS = 'g';
/** The entries of `top`: each value's tally, and its place in the order of the totals. */
const [TALLY, PLACE] = ['t', 'p'];

const COUNT: Reversible = {
  isNumeric: true,
  partOf: () => 1,
  change: (state, _, sign) => Number(state) + sign,
  result: (state) => state ?? 0,
};

const DISTINCT: Reversible = {
  isNumeric: true,
  partOf: (piece) => piece,
  change: (state, piece, sign, bag) => Number(state) + bag.count(piece as string, sign),
  result: (state) => state ?? 0,
};

const TOP: Reversible = {
  partOf: (weighted) => weighted,
  change(_, part, sign, bag) {
    const [text, weight] = part as Weighted;
    const placeOf = ([, sum]: Tally): string => PLACE + textOfNumber(-nearestTo(sum)) + text;
    const before = bag.get(TALLY + text) as Tally | undefined;
    const after = tallied(before ?? NO_NUMBERS, weight, sign);
    if (before !== undefined) bag.delete(placeOf(before));
    if (after[0] > 0) {
      bag.put(TALLY + text, after);
      bag.put(placeOf(after), 0);
    } else bag.delete(TALLY + text);
    return null;
  },
  result(_, bag, { max }) {
    const names = bag.range(PLACE, PLACE + PAST_NUMBERS, max ?? undefined).map(([name]) => name.slice(PLACE.length));
    return placesOf(names.map((name) => [name.slice(NUMBER_LENGTH), 0 - numberOfText(name)]));
  },
};

export const REVERSIBLE = {
  count: COUNT,
  sum: summing(([, sum]) => nearestTo(sum)),
  mean: summing(([count, sum]) => (count === 0 ? null : nearestTo(sum) / count)),
  min: extreme(1),
  max: extreme(-1),
  first: byTime(1),
  last: byTime(-1),
  distinct: DISTINCT,
  top: TOP,
} satisfies Record<string, Reversible>;

function summing(result: (tally: Tally) => unknown): Reversible {
  return {
    isNumeric: true,
    partOf: (number, name) => summable(number as number, `${name}.of`),
    change: (state, number, sign) => tallied((state ?? NO_NUMBERS) as Tally, number as number, sign),
    result: (state) => result((state ?? NO_NUMBERS) as Tally),
  };
}

function tallied([count, sum]: Tally, number: number, sign: Sign): Tally {
  return [count + sign, plus(sum, sign * number)];
}

/** With `take`, the time and the taken part follow the number. So they break a tie as they do in a window. */
function extreme(direction: Sign): Reversible {
  return {
    partOf(value, name) {
      if (typeof value === 'number') return textOfNumber(direction * value);
      const [number, timeMs, taken] = value as Extreme;
      return textOfNumber(direction * number) + timeKey(timeMs) + nameable(JSON.stringify(taken), `${name}.take`);
    },
    change: changeOrdered,
    result(_, bag, { take }) {
      const first = firstIn(bag);
      if (first === undefined) return null;
      // Adding 0 turns -0 into 0.
      if (take === null) return direction * numberOfText(first) + 0;
      // It has no taken part if it is from before the rule had `take`.
      return JSON.parse(first.slice(NUMBER_LENGTH + TIME_LENGTH) || 'null');
    },
  };
}

/** `first` and `last`. Among equal times, the order of arrival decides, as in a window. */
function byTime(direction: Sign): Reversible {
  return {
    storedAs: 'min',
    partOf: (value, name, { timeMs }, number) =>
      textOfNumber(direction * timeMs) +
      textOfNumber(direction * number) +
      nameable(JSON.stringify(value), `${name}.of`),
    change: changeOrdered,
    result: (_, bag) => JSON.parse(firstIn(bag)?.slice(2 * NUMBER_LENGTH) ?? 'null'),
  };
}

function changeOrdered(_: unknown, piece: unknown, sign: Sign, bag: Bag): null {
  bag.count(piece as string, sign);
  return null;
}

function firstIn(bag: Bag): string | undefined {
  return bag.range('', PAST_NUMBERS, 1)[0]?.[0];
}
