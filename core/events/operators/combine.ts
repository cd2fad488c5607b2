/**
 * Combines fields into a JSON object: the arithmetic of running aggregates.
 *
 * Sum, min and max are associative and commutative, so deltas computed on any thread, in any grouping, give the same object.
 * `mergeFields` joins two deltas before they are written; `applyFields` applies a delta to what a znode holds. Refuses values
 * that are not numbers where numbers are needed.
 */

import type { Combination, CombineFields } from '../contracts.ts';

export type JsonObject = Readonly<Record<string, unknown>>;

/** The znode's content cannot be combined with the delta. */
export class CombineError extends Error {
  constructor(message: string) {
    super(message);
    this.name = 'CombineError';
  }
}

/** One delta with the effect of `earlier` followed by `later`. */
export function mergeFields(earlier: CombineFields, later: CombineFields): CombineFields {
  const merged: Record<string, Combination> = { ...earlier };
  for (const [name, next] of Object.entries(later)) {
    const before = merged[name];
    merged[name] = before === undefined ? next : mergeOne(name, before, next);
  }
  return merged;
}

/** Applies the delta. Fields that it does not name stay as they are. */
export function applyFields(current: JsonObject, delta: CombineFields): JsonObject {
  const next: Record<string, unknown> = { ...current };
  for (const [name, combination] of Object.entries(delta)) {
    switch (combination.by) {
      case 'sum':
      case 'min':
      case 'max': {
        const { by, value } = combination;
        const nothing = by === 'sum' ? 0 : value;
        next[name] = fold(by, numberIn(name, next[name] === undefined ? nothing : next[name]), value);
        break;
      }
      case 'last':
        next[name] = combination.value;
        break;
      case 'ratio':
        // Reserves its position among the fields. Its value depends on the others, so it is computed last.
        next[name] ??= null;
        break;
    }
  }
  for (const [name, combination] of Object.entries(delta)) {
    if (combination.by === 'ratio') next[name] = ratioOf(next, combination.of, combination.decimals);
  }
  return next;
}

/** @throws CombineError unless the text is a JSON object; an empty text counts as an empty object */
export function parseObject(text: string): JsonObject {
  if (text === '') return {};
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    throw new CombineError('the znode does not hold JSON');
  }
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    throw new CombineError('the znode does not hold a JSON object');
  }
  return value as JsonObject;
}

function mergeOne(name: string, before: Combination, next: Combination): Combination {
  if (before.by !== next.by) throw new CombineError(`field ${name} is combined by ${before.by} and by ${next.by}`);
  if (next.by === 'sum' || next.by === 'min' || next.by === 'max') {
    return {
      by: next.by,
      value: fold(next.by, numberIn(name, 'value' in before ? before.value : undefined), next.value),
    };
  }
  return next;
}

function fold(by: 'sum' | 'min' | 'max', a: number, b: number): number {
  if (by === 'min') return Math.min(a, b);
  if (by === 'max') return Math.max(a, b);
  const sum = a + b;
  // So that a znode shows 0.3 for 0.1 + 0.2. Integers are counts and stay exact.
  return Number.isInteger(sum) ? sum : Number(sum.toPrecision(12));
}

function ratioOf(fields: JsonObject, [over, under]: readonly [string, string], decimals: number): number | null {
  const [whole = under, less] = Object.hasOwn(fields, under) ? [under] : under.split(' - ');
  const divisor = numberIn(whole, fields[whole]) - (less === undefined ? 0 : numberIn(less, fields[less] ?? 0));
  return divisor === 0 ? null : Number((numberIn(over, fields[over]) / divisor).toFixed(decimals));
}

function numberIn(name: string, value: unknown): number {
  if (typeof value === 'number' && Number.isFinite(value)) return value;
  throw new CombineError(`field ${name} holds ${JSON.stringify(value) ?? 'nothing'}, not a number`);
}
