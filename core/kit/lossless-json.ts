/** JSON that refuses what it would silently drop, or turn into `{}` or null. */

import { stringifyData } from './deep-data.ts';

/** A Date comes back as a string. That is wrong in a state, which the same code reads again. */
export type Dates = 'as strings' | 'refused';

/** Ends the walk through a circular value. */
const PLAIN_DEPTH_MAX = 32;

/** @throws TypeError with the value's path. @param what  for the message, in the plural */
export function losslessJson(whole: unknown, what: string, dates: Dates = 'as strings'): string {
  // A replacer makes `stringify` several times slower.
  if (isPlain(whole, PLAIN_DEPTH_MAX)) return JSON.stringify(whole);
  const paths = new Map<unknown, string>();
  return stringifyData(whole, function (this: Readonly<Record<string, unknown>>, name: string, value: unknown) {
    const lost = lostIn(this[name], value, dates);
    if (lost === null && (typeof value !== 'object' || value === null)) return value;
    const above = paths.get(this);
    const path = above ? `${above}.${name}` : name;
    if (lost !== null) throw new TypeError(`${what} hold JSON, and ${path || 'a value'} is ${lost}`);
    paths.set(value, path);
    return value;
  });
}

/** True only for values in which the replacer would find nothing. */
function isPlain(value: unknown, depth: number): boolean {
  if (typeof value === 'number') return Number.isFinite(value);
  if (typeof value !== 'object') return typeof value === 'string' || typeof value === 'boolean' || value === undefined;
  if (value === null) return true;
  const prototype = Object.getPrototypeOf(value);
  if (depth === 0 || (prototype !== Object.prototype && prototype !== Array.prototype)) return false;
  if (Array.isArray(value)) return arePlain(value, depth - 1);
  for (const name in value) if (!isPlain(value[name as keyof object], depth - 1)) return false;
  return true;
}

/** A callback for `every` would make each call of `isPlain` allocate. */
function arePlain(values: readonly unknown[], depth: number): boolean {
  for (let at = 0; at < values.length; at += 1) if (!isPlain(values[at], depth)) return false;
  return true;
}

/** @param form  what the value's `toJSON` has returned, or else the value */
function lostIn(value: unknown, form: unknown, dates: Dates): string | null {
  if (ArrayBuffer.isView(value)) return "bytes: use toString('base64')";
  if (typeof value === 'object' && kindOf(value) === 'Date') {
    if (form === null) return 'an invalid Date';
    if (dates === 'refused') return 'a Date, which would come back as a string: store getTime() or toISOString()';
  }
  if (typeof form === 'number') return Number.isFinite(form) ? null : String(form);
  if (typeof form === 'function' || typeof form === 'symbol' || typeof form === 'bigint') return `a ${typeof form}`;
  if (typeof form !== 'object' || form === null || Array.isArray(form)) return null;
  if ('then' in form && typeof form.then === 'function') return 'a promise: await it';
  const kind = kindOf(form);
  return kind === 'Object' ? null : `${/^[AEIO]/.test(kind) ? 'an' : 'a'} ${kind}`;
}

/** The tag also recognizes objects from another realm, such as a test runner's. */
function kindOf(value: object | null): string {
  return Object.prototype.toString.call(value).slice('[object '.length, -1);
}
