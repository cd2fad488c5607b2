/**
 * Reads parts of an event by path: as raw values, keys or numbers. An absent part never counts as a value.
 */

import { canonicalJson } from '../../kit/json-text.ts';
import type { CloudEvent, EventInit } from './envelope.ts';

/**
 * Returns the part of an event at a dotted path such as `data.place`, or undefined. Names can contain dots:
 * `data.log.level` matches `{ log: { level } }` first, then `{ "log.level" }`.
 */
export function partOf(event: CloudEvent | EventInit, path: string): unknown {
  return partBelow(event, path, 0);
}

function partBelow(value: unknown, path: string, from: number): unknown {
  if (typeof value !== 'object' || value === null) return undefined;
  for (let dot = path.indexOf('.', from); ; dot = path.indexOf('.', dot + 1)) {
    const name = dot === -1 ? path.slice(from) : path.slice(from, dot);
    const field = Object.hasOwn(value, name) ? (value as Readonly<Record<string, unknown>>)[name] : undefined;
    if (dot === -1) return field;
    const found = partBelow(field, path, dot + 1);
    if (found !== undefined) return found;
  }
}

/** Returns a part as a key, or null if it is absent, null or empty. An object becomes JSON with its fields sorted. */
export function keyAt(event: CloudEvent | EventInit, path: string): string | null {
  const value = partOf(event, path);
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
  const value = partOf(event, path);
  if (typeof value === 'number' && Number.isFinite(value)) return value;
  if (isMissing(value)) return null;
  const found = typeof value === 'number' ? value : JSON.stringify(value);
  throw new TypeError(`event ${event.id}: ${path} is ${found}, not a number`);
}
