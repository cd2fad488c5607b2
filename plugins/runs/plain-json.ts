/** Measures and copies plain data without encoding it. The runtime encodes a step's result anyway, to store it. */

import { noteCopy } from './large-copies.ts';

/** Ends the walk through a circular value. */
const DEPTH_MAX = 32;
/** What JSON escapes: all but these characters. Lone surrogates are among them. */
const ESCAPED = /[^ !#-[\]-\ud7ff\ue000-\u{10ffff}]/gu;
/** A character that is escaped, or takes several bytes. */
const NOT_SIMPLE = /[^ !#-[\]-~]/;
const SHORT_ESCAPES = '"\\\b\f\n\r\t';
/** `noteCopy` counts characters of JSON. A number, or a field's name, takes about this many. */
const CHARS_PER_VALUE = 8;

/** The bytes of the value's JSON. NaN unless the value is plain data, which JSON keeps as it is. */
export function plainSizeOf(value: unknown, depth = 0): number {
  if (typeof value === 'string') return sizeOfString(value);
  if (value === null || typeof value === 'boolean' || Number.isFinite(value)) return String(value).length;
  if (typeof value !== 'object' || 'toJSON' in value || depth === DEPTH_MAX) return Number.NaN;
  const prototype = Object.getPrototypeOf(value);
  if (Array.isArray(value)) return prototype === Array.prototype ? sizeOfList(value, depth + 1) : Number.NaN;
  const isPlain = prototype === Object.prototype && !(Symbol.toStringTag in value);
  return isPlain ? sizeOfFields(value, depth + 1) : Number.NaN;
}

function sizeOfString(text: string): number {
  if (!NOT_SIMPLE.test(text)) return text.length + '""'.length;
  let bytes = Buffer.byteLength(text) + '""'.length;
  const escaped = text.match(ESCAPED);
  if (escaped === null) return bytes;
  for (const char of escaped) bytes += SHORT_ESCAPES.includes(char) ? 1 : '\\u0000'.length - Buffer.byteLength(char);
  return bytes;
}

function sizeOfList(list: readonly unknown[], depth: number): number {
  let bytes = '['.length;
  for (const item of list) {
    bytes += plainSizeOf(item, depth) + ','.length;
    if (Number.isNaN(bytes)) break;
  }
  return Math.max(bytes, '[]'.length);
}

function sizeOfFields(fields: object, depth: number): number {
  let bytes = '{'.length;
  for (const name in fields) {
    const value: unknown = Reflect.get(fields, name);
    if (value === undefined) continue;
    bytes += sizeOfString(name) + plainSizeOf(value, depth) + ':,'.length;
    if (Number.isNaN(bytes)) break;
  }
  return Math.max(bytes, '{}'.length);
}

/** Copies what `JSON.parse` has returned. The copy shares its strings, because nobody can change them. */
export function copyOfParsed(whole: unknown): unknown {
  let values = 0;
  function copy(value: unknown): unknown {
    values += 1;
    if (typeof value !== 'object' || value === null) return value;
    if (Array.isArray(value)) return value.map(copy);
    // The spread comes first, so that a field named `__proto__` stays a field.
    const fields: Record<string, unknown> = { ...value };
    for (const name of Object.keys(fields)) fields[name] = copy(fields[name]);
    return fields;
  }
  const result = copy(whole);
  noteCopy(values * CHARS_PER_VALUE);
  return result;
}

/** Copies a value that has a `plainSizeOf`, as JSON would: without undefined fields, and without the sign of a zero. */
export function copyOfPlain(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value === 0 ? 0 : value;
  if (Array.isArray(value)) return value.map(copyOfPlain);
  const fields: Record<string, unknown> = { ...value };
  for (const name in fields) {
    if (fields[name] === undefined) delete fields[name];
    else fields[name] = copyOfPlain(fields[name]);
  }
  return fields;
}

/** Finds a promise whose `await` is missing. A database's query often is one only by its `then`. @returns its path, or null */
export function promiseIn(value: unknown, path: string, seen = new Set<object>(), depth = 0): string | null {
  if (typeof value !== 'object' || value === null || seen.has(value) || depth === DEPTH_MAX) return null;
  // JSON does not look into an object that has its own form.
  if (typeof Reflect.get(value, 'toJSON') === 'function' || ArrayBuffer.isView(value)) return null;
  if (typeof Reflect.get(value, 'then') === 'function') return path;
  seen.add(value);
  for (const name of Object.keys(value)) {
    const inner: unknown = Reflect.get(value, name);
    if (typeof inner !== 'object') continue;
    const found = promiseIn(inner, `${path}.${name}`, seen, depth + 1);
    if (found !== null) return found;
  }
  return null;
}
