/**
 * Finds where two configuration values differ, as dotted keys. The order of keys in objects does not matter; that of lists
 * does.
 *
 * An undefined key counts as absent, as it would in JSON. Values that JSON cannot express (functions, class instances) are
 * equal only if identical. The result has no values, because they may be secrets.
 * Bounds: below `DEPTH_MAX` levels, which also ends cycles, and after `COMPARISONS_MAX` comparisons, only identical values
 * are equal.
 */

const DEPTH_MAX = 64;
const COMPARISONS_MAX = 200_000;

export function isSame(a: unknown, b: unknown): boolean {
  return differences(a, b).length === 0;
}

/** @param key  prefix of the result's keys @returns keys in alphabetical order; empty if nothing differs */
export function differences(a: unknown, b: unknown, key = ''): readonly string[] {
  return compare(a, b, { key, depth: 0, budget: { left: COMPARISONS_MAX } });
}

interface DiffContext {
  readonly key: string;
  readonly depth: number;
  readonly budget: { left: number };
}

function compare(a: unknown, b: unknown, { key, depth, budget }: DiffContext): readonly string[] {
  if (Object.is(a, b)) return [];
  budget.left -= 1;
  if (depth >= DEPTH_MAX || budget.left < 0) return [key];
  if (Array.isArray(a) && Array.isArray(b)) {
    return range(Math.max(a.length, b.length)).flatMap((index) =>
      compare(a[index], b[index], { key: `${key}[${index}]`, depth: depth + 1, budget }),
    );
  }
  if (!isPlain(a) || !isPlain(b)) return [key];
  const names = [...new Set([...Object.keys(a), ...Object.keys(b)])].sort();
  return names.flatMap((name) =>
    compare(own(a, name), own(b, name), { key: key === '' ? name : `${key}.${name}`, depth: depth + 1, budget }),
  );
}

/** Whether the value is an object as object literals and JSON create them, also in another realm, such as Jest's sandbox. */
export function isPlain(value: unknown): value is Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

function own(value: Readonly<Record<string, unknown>>, name: string): unknown {
  return Object.hasOwn(value, name) ? value[name] : undefined;
}

function range(count: number): readonly number[] {
  return Array.from({ length: count }, (_, index) => index);
}
