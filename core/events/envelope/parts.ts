/** Reads parts of an event by their paths: as they are, as keys, or as numbers. An absent part is never a value. */

import type { CloudEvent, EventInit } from './envelope.ts';

/**
 * A part of an event by its dotted path, for instance `data.place`; undefined if it is missing. Names may contain dots:
 * `data.log.level` finds `{ log: { level } }` and, if that is absent, `{ "log.level" }`.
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

/** A part as a key; null if it is absent, null or empty. An object becomes JSON, the same for any order of its fields. */
export function keyAt(event: CloudEvent | EventInit, path: string): string | null {
  const value = partOf(event, path);
  if (value === undefined || value === null) return null;
  const isFlat = Array.isArray(value) ? !value.some(isObject) : !isObject(value);
  return (isFlat ? String(value) : JSON.stringify(value, sortedFields)) || null;
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null;
}

function sortedFields(_name: string, value: unknown): unknown {
  if (!isObject(value) || Array.isArray(value)) return value;
  return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));
}

/** What spreadsheets, R and databases write into a column of numbers where they have none. */
const MISSING = /^(?:n\/?a|nan|null|none|\\n|[-?]|#(?:n\/a|div\/0!|value!|ref!|name\?|num!|null!))?$/i;

/** Whether a value stands for a missing number: absent, null, an empty cell, `NA` and the like. */
export function isMissing(value: unknown): boolean {
  if (typeof value === 'string') return MISSING.test(value.trim());
  return value === undefined || value === null || Number.isNaN(value);
}

/** A part as a number; null if it is missing. @throws TypeError for any other value */
export function numberAt(event: CloudEvent, path: string): number | null {
  const value = partOf(event, path);
  if (typeof value === 'number' && Number.isFinite(value)) return value;
  if (isMissing(value)) return null;
  const found = typeof value === 'number' ? value : JSON.stringify(value);
  throw new TypeError(`event ${event.id}: ${path} is ${found}, not a number`);
}
