/** Finds a value that would reach a worker thread as something else, or not at all: structured clone keeps only built-in classes. */

import { isPlain } from '../../../../core/events/plan/differences.ts';

interface Unsendable {
  /** Such as `.database.token`. */
  readonly path: string;
  readonly found: string;
}

export function unsendableIn(value: unknown, seen = new Set<unknown>()): Unsendable | null {
  if (typeof value === 'function' || typeof value === 'symbol') return { path: '', found: `a ${typeof value}` };
  if (typeof value !== 'object' || value === null || seen.has(value)) return null;
  seen.add(value);
  for (const [name, inner] of partsOf(value)) {
    const found = unsendableIn(inner, seen);
    if (found !== null) return { ...found, path: `.${name}${found.path}` };
  }
  return keepsClass(value) ? null : { path: '', found: `an instance of ${value.constructor?.name}` };
}

function partsOf(value: object): readonly (readonly [string, unknown])[] {
  if (value instanceof Map || value instanceof Set) return Object.entries([...value]);
  return Array.isArray(value) || isPlain(value) ? Object.entries(value) : [];
}

/** By name, because a test runner's realm has its own classes. */
function keepsClass(value: object): boolean {
  try {
    const clone: object = structuredClone(value);
    return isPlain(value) || clone.constructor.name === value.constructor?.name;
  } catch {
    return false;
  }
}
