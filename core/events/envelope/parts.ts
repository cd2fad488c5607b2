/**
 * Reads parts of an event by path: as raw values, keys or numbers. An absent part never counts as a value.
 */

import { canonicalJson } from '../../kit/json-text.ts';
import { TextCache } from '../../kit/text-cache.ts';
import type { CloudEvent, EventInit } from './envelope.ts';

/**
 * Returns the part of an event at a dotted path such as `data.place`, or undefined. Names can contain dots:
 * `data.log.level` matches `{ log: { level } }` first, then `{ "log.level" }`.
 */
export function partOf(event: CloudEvent | EventInit, path: string): unknown {
  return partBelow(event, PATHS.of(path));
}

/** One way to begin a path: a name, and what follows it. */
interface Branch {
  readonly name: string;
  readonly rest: string | null;
  /** Those of `rest`, once they are needed. */
  next: readonly Branch[] | null;
}

/** Cutting a path for each event would cost more than following it. */
const PATHS = new TextCache(branchesOf);

/** The shortest name first. */
function branchesOf(path: string): readonly Branch[] {
  const branches: Branch[] = [];
  for (let dot = path.indexOf('.'); dot >= 0; dot = path.indexOf('.', dot + 1))
    branches.push({ name: path.slice(0, dot), rest: path.slice(dot + 1), next: null });
  return [...branches, { name: path, rest: null, next: null }];
}

function partBelow(value: unknown, branches: readonly Branch[]): unknown {
  if (typeof value !== 'object' || value === null) return undefined;
  for (const branch of branches) {
    if (!Object.hasOwn(value, branch.name)) continue;
    const field = (value as Readonly<Record<string, unknown>>)[branch.name];
    if (branch.rest === null) return field;
    branch.next ??= branchesOf(branch.rest);
    const found = partBelow(field, branch.next);
    if (found !== undefined) return found;
  }
  return undefined;
}

/** Returns a part as a key, or null if it is absent, null or empty. An object becomes JSON with its fields sorted. */
export function keyAt(event: CloudEvent | EventInit, path: string): string | null {
  return asKey(partOf(event, path));
}

/** The rule of `keyAt`, for any value. */
export function asKey(value: unknown): string | null {
  if (value === undefined || value === null) return null;
  const isFlat = Array.isArray(value) ? !value.some(isObject) : !isObject(value);
  return (isFlat ? String(value) : canonicalJson(value)) || null;
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null;
}

/** What spreadsheets, R and databases write into a column of numbers where they have none. */
const MISSING = /^(?:n\/?a|nan|null|none|\\n|[-?]|#(?:n\/a|div\/0!|value!|ref!|name\?|num!|null!))?$/i;

/** Whether a value represents a missing number: undefined, null, an empty cell, `NA` and the like. */
export function isMissing(value: unknown): boolean {
  if (typeof value === 'string') return MISSING.test(value.trim());
  return value === undefined || value === null || Number.isNaN(value);
}

/** Returns a part as a number, or null if it is missing. @throws TypeError for any other value */
export function numberAt(event: CloudEvent, path: string): number | null {
  return asNumber(partOf(event, path), event, path);
}

/** The rule of `numberAt`, for a part that is already read. */
export function asNumber(value: unknown, event: Pick<CloudEvent, 'id'>, path: string): number | null {
  if (typeof value === 'number' && Number.isFinite(value)) return value;
  if (isMissing(value)) return null;
  const found = typeof value === 'number' ? value : JSON.stringify(value);
  throw new TypeError(`event ${event.id}: ${path} is ${found}, not a number`);
}
