/**
 * The aggregates of a window. Their state is JSON, and two states can be merged.
 *
 * `{ "by": "count" }` counts events. `sum`, `min`, `max`, `mean`, `first` and `last` need a part (`{ "by": "sum", "of": "data.amount" }`);
 * `first` and `last` go by event time. `collect` lists the values as they arrive, or the first `max`. An event without the part
 * only counts for `count`. As in SQL, aggregates of numbers leave out missing values (null, an empty cell, `NA`). Any other value that is not a
 * number fails the event. A `count` with a part leaves out only null and `false`. `distinct` and `percentile` also store pieces beside the window.
 */

import { checked, number, object, oneOf, optional, text, type ValuesOf } from 'threadkeeper/plugin';
import { asNumber } from '../../../core/events/envelope/parts.ts';
import { LISTS_BYTES_MAX } from '../../../core/events/state/kept-values.ts';
import { DISTINCT, distinctPiece } from './distinct.ts';
import { percentile } from './percentile.ts';
import type { AggregatePieces } from './pieces.ts';
import type { Aggregate, Spilled } from './spilling.ts';
import type { TimedValue } from './windows.ts';

/** Stored layouts have this `max` in each rule that does not use it. Another would count as a change of the window. */
const UNUSED_MAX = 100;

const shape = {
  by: oneOf(['count', 'sum', 'min', 'max', 'mean', 'first', 'last', 'collect', 'distinct', 'percentile']),
  of: optional(text()),
  take: optional(text()),
  max: optional(number({ min: 1, max: 10_000, whole: true })),
  p: optional(number({ min: 0, max: 100 })),
};

const ruleField = checked(object(shape), ({ by, of, take, p }) => {
  if (p === null && by === 'percentile') return '"p", the percentile from 0 to 100';
  if (p !== null && by !== 'percentile') return `no "p" for ${by}: only percentile has it`;
  if (take !== null && by !== 'min' && by !== 'max') return `no "take" for ${by}: only min and max have it`;
  return by === 'count' || of !== null ? null : `"of", the part of the event for ${by}`;
});

export const aggregateField: typeof ruleField = {
  ...ruleField,
  read(value, path, issues) {
    const rule = ruleField.read(value, path, issues);
    return rule === undefined || rule.by === 'collect' ? rule : { ...rule, max: rule.max ?? UNUSED_MAX };
  },
};
export type { Aggregate };

/** Under this key, a rule brings its own aggregate, as `reduce` of a stream does. A symbol is neither stored nor compared. */
export const OWN_AGGREGATE = Symbol('own aggregate');
/** Under this key, a step's rule has the position of its part in `TimedValue.parts`, or -1. */
export const PART_AT = Symbol('position of the part');
export type AggregateRule = ValuesOf<typeof shape> & {
  readonly [OWN_AGGREGATE]?: Aggregate;
  readonly [PART_AT]?: number;
};
export type AggregateRules = Readonly<Record<string, AggregateRule>>;

/** The state of one window, by the name of the aggregate; null for one without values. */
export type Accumulator = Readonly<Record<string, unknown>>;

type Timed = readonly [timeMs: number, value: unknown];

const same = (state: unknown): unknown => state;

function folding(fold: (a: number, b: number) => number): Aggregate {
  const merge = (a: unknown, b: unknown): unknown => (a === null ? b : b === null ? a : fold(a as number, b as number));
  return { add: merge, merge, result: same };
}

/** Keeps one of two values, by their times. */
function choosing(prefers: (candidate: number, current: number) => boolean): Aggregate {
  const merge = (current: unknown, candidate: unknown): unknown => {
    if (current === null || candidate === null) return current ?? candidate;
    return prefers((candidate as Timed)[0], (current as Timed)[0]) ? candidate : current;
  };
  return {
    add: (before, value, { timeMs }) =>
      before === null || prefers(timeMs, (before as Timed)[0]) ? ([timeMs, value] satisfies Timed) : before,
    merge,
    result: (state) => (state === null ? null : (state as Timed)[1]),
  };
}

/** The state of `min` or `max` with `take`. */
export type Extreme = readonly [value: number, timeMs: number, taken: unknown];

/** Among equal values, the time decides, and then the taken part. So the result does not depend on the order of arrival. */
function taking(isBetter: (candidate: number, current: number) => boolean): Aggregate {
  const beats = ([value, timeMs, taken]: Extreme, [currentValue, currentMs, currentTaken]: Extreme): boolean => {
    if (value !== currentValue) return isBetter(value, currentValue);
    return timeMs === currentMs ? JSON.stringify(taken) < JSON.stringify(currentTaken) : timeMs < currentMs;
  };
  const merge = (current: unknown, candidate: unknown): unknown => {
    if (current === null || candidate === null) return current ?? candidate;
    return beats(candidate as Extreme, current as Extreme) ? candidate : current;
  };
  return { add: merge, merge, result: (state) => (state === null ? null : (state as Extreme)[2]) };
}

const TAKE_MIN = taking((candidate, current) => candidate < current);
const TAKE_MAX = taking((candidate, current) => candidate > current);

const AGGREGATES: Readonly<
  Record<Exclude<AggregateRule['by'], 'count' | 'collect' | 'mean' | 'percentile'>, Aggregate>
> = {
  sum: folding((a, b) => a + b),
  min: folding(Math.min),
  max: folding(Math.max),
  first: choosing((candidate, current) => candidate < current),
  last: choosing((candidate, current) => candidate >= current),
  distinct: DISTINCT,
};

const COUNT: Aggregate = {
  ...folding((a, b) => a + b),
  add: (before) => ((before as number | null) ?? 0) + 1,
  result: (state) => state ?? 0,
};

/** State: sum and count. */
const MEAN: Aggregate = {
  add(before, value) {
    const mean = before as readonly [number, number] | null;
    return mean === null ? [value, 1] : [mean[0] + (value as number), mean[1] + 1];
  },
  merge(a, b) {
    if (a === null || b === null) return a ?? b;
    const [[sumA, countA], [sumB, countB]] = [a as readonly [number, number], b as readonly [number, number]];
    return [sumA + sumB, countA + countB];
  },
  result: (state) =>
    state === null ? null : (state as readonly [number, number])[0] / (state as readonly [number, number])[1],
};

/** Measuring a whole list for each new value would cost far more than copying it. */
const LIST_BYTES = new WeakMap<readonly unknown[], number>();

function listBytesOf(list: readonly unknown[]): number {
  return LIST_BYTES.get(list) ?? Buffer.byteLength(JSON.stringify(list)) - 1;
}

/** @param max  null for all values */
function collecting(max: number | null, bytesMax: number): Aggregate {
  const merge = (a: unknown, b: unknown): unknown => {
    const [left, given] = [(a ?? []) as readonly unknown[], (b ?? []) as readonly unknown[]];
    if (max !== null && left.length >= max) return left;
    const right = max === null || left.length + given.length <= max ? given : given.slice(0, max - left.length);
    const all = left.concat(right);
    if (bytesMax === Infinity) return all;
    const bytes = listBytesOf(left) + listBytesOf(right);
    if (bytes > bytesMax)
      throw new RangeError(
        `the ${all.length} values of collect do not fit the state, which takes ${bytesMax} bytes of them for a window. ${max === null ? 'Set' : 'Lower'} max to list only the first ones, or use shorter windows`,
      );
    LIST_BYTES.set(all, bytes);
    return all;
  };
  return { add: (before, value) => merge(before, [value]), merge, result: (state) => state ?? [] };
}

/** For a window whose results reach a table. Its lists share the limit equally, also those with a `max`, so that each result fits. */
export function withKeptLists(rules: AggregateRules): AggregateRules {
  const lists = Object.entries(rules).filter(([, { by }]) => by === 'collect');
  const bytesMax = Math.floor(LISTS_BYTES_MAX / lists.length);
  const bounded = lists.map(([name, rule]) => [name, { ...rule, [OWN_AGGREGATE]: collecting(rule.max, bytesMax) }]);
  return { ...rules, ...Object.fromEntries(bounded) };
}

function aggregateOf({ by, max, p, take, [OWN_AGGREGATE]: own }: AggregateRule): Aggregate {
  if (own !== undefined) return own;
  if (take !== null) return by === 'min' ? TAKE_MIN : TAKE_MAX;
  switch (by) {
    case 'count':
      return COUNT;
    case 'mean':
      return MEAN;
    case 'collect':
      return collecting(max, max === null ? LISTS_BYTES_MAX : Infinity);
    case 'percentile':
      return percentile(p ?? 0);
    default:
      return AGGREGATES[by];
  }
}

export interface NamedRule {
  readonly name: string;
  readonly rule: AggregateRule;
  readonly aggregate: Aggregate;
  /** Whether its state may need `stateFor`. */
  readonly isExtreme: boolean;
  /** See `PART_AT`. */
  readonly partAt: number;
  readonly convert: Convert | null;
}

/** Each value goes through this list, so make it once. */
export function listOf(rules: AggregateRules): readonly NamedRule[] {
  return Object.entries(rules).map(([name, rule]) => {
    const [isExtreme, partAt] = [rule.by === 'min' || rule.by === 'max', rule[PART_AT] ?? -1];
    return { name, rule, aggregate: aggregateOf(rule), isExtreme, partAt, convert: converterOf(rule) };
  });
}

const NEED_NUMBERS = new Set<AggregateRule['by']>(['sum', 'min', 'max', 'mean', 'percentile']);

/** Only a stream has `top`. */
const WITH_PIECES = new Set(['distinct', 'percentile', 'top']);

/** Whether no object of an event's data gets into the state. */
export function keepsOnlyNumbers(rules: AggregateRules): boolean {
  return Object.values(rules).every(
    ({ by, take, [OWN_AGGREGATE]: own }) =>
      own === undefined && take === null && (by === 'count' || NEED_NUMBERS.has(by)),
  );
}

export function hasPieces(rules: AggregateRules): boolean {
  return Object.values(rules).some(({ by }) => WITH_PIECES.has(by));
}

/** Whether the state lists values that no result shows. They may be personal data. */
export function hasMembers(rules: AggregateRules): boolean {
  return Object.values(rules).some(({ by }) => by === 'distinct' || String(by) === 'top');
}

/** Whether a result needs more than the accumulator. That of `top` does only after a change of its `max`. */
export function readsPieces(rules: AggregateRules): boolean {
  return Object.values(rules).some(({ by }) => by === 'percentile');
}

/** @param before  null for a new window @param after  gets the state of each rule */
export function accumulate(
  rules: readonly NamedRule[],
  before: Accumulator | null,
  timed: TimedValue,
  pieces: AggregatePieces,
  after: Record<string, unknown> = {},
): Accumulator {
  for (let at = 0; at < rules.length; at += 1) {
    const { name, rule, aggregate, isExtreme, partAt, convert } = rules[at] as NamedRule;
    const state = isExtreme ? stateFor(rule, before?.[name]) : (before?.[name] ?? null);
    // Only a count has no part.
    if (rule.of === null) {
      after[name] = ((state as number | null) ?? 0) + 1;
      continue;
    }
    const part = partAt >= 0 ? timed.parts?.[partAt] : timed.part(rule.of);
    const value = convert === null ? part : convert(part, timed);
    if (value === undefined) after[name] = state;
    else if (aggregate.addToSet !== undefined && (state as Partial<Spilled> | null)?.sets?.length === 1)
      after[name] = aggregate.addToSet(state as never, value as never, pieces);
    else after[name] = aggregate.add(state, value, timed, pieces);
  }
  return after;
}

/** A deploy may add or remove `take` while a window is open. The extreme value stays, and a part that was not kept is null. */
function stateFor({ by, take }: AggregateRule, stored: unknown = null): unknown {
  if (take !== null) return typeof stored === 'number' ? ([stored, 0, null] satisfies Extreme) : stored;
  return (by === 'min' || by === 'max') && Array.isArray(stored) ? stored[0] : stored;
}

/** Makes of a part what an aggregate adds. Undefined: it leaves this event out. */
export type Convert = (part: unknown, timed: TimedValue) => unknown;

/** Null if the aggregate adds the part as it is. */
export function converterOf({ by, of, take }: AggregateRule): Convert | null {
  if (of === null) return null;
  if (take !== null)
    return (part, timed) => {
      const number = asNumber(part, timed, of);
      return number === null ? undefined : ([number, timed.timeMs, timed.part(take) ?? null] satisfies Extreme);
    };
  if (by === 'distinct') return distinctPiece;
  if (NEED_NUMBERS.has(by)) return (part, timed) => asNumber(part, timed, of) ?? undefined;
  return by === 'count' ? (part) => (part === false || part === null ? undefined : part) : null;
}

export function mergeAccumulators(
  rules: readonly NamedRule[],
  a: Accumulator,
  b: Accumulator,
  pieces: AggregatePieces,
): Accumulator {
  const merged: Record<string, unknown> = {};
  for (const { name, rule, aggregate } of rules) {
    merged[name] = aggregate.merge(stateFor(rule, ownState(a, name)), stateFor(rule, ownState(b, name)), pieces);
  }
  return merged;
}

/** An aggregate may have a name such as `constructor`. */
function ownState(sum: Accumulator, name: string): unknown {
  return Object.hasOwn(sum, name) ? sum[name] : null;
}

export function resultsOf(
  rules: readonly NamedRule[],
  state: Accumulator,
  pieces: AggregatePieces,
): Readonly<Record<string, unknown>> {
  const results: Record<string, unknown> = {};
  for (const { name, rule, aggregate, isExtreme } of rules)
    results[name] = aggregate.result(isExtreme ? stateFor(rule, state[name]) : (state[name] ?? null), pieces);
  return results;
}
