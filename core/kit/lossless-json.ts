/** JSON that refuses what it would silently turn into `{}` or null. */

import { stringifyData } from './deep-data.ts';

/** Called for a property that JSON does not keep: it leaves out a function, and turns bytes into a plain object. */
export type OnDropped = (name: string, kind: 'function' | 'bytes') => void;

/** Ends the walk through a circular value. */
const PLAIN_DEPTH_MAX = 32;

/** @throws TypeError that names the value. @param what  for the message, in the plural */
export function losslessJson(whole: unknown, what: string, onDropped?: OnDropped): string {
  // A replacer makes `stringify` several times slower.
  if (isPlain(whole, PLAIN_DEPTH_MAX)) return JSON.stringify(whole);
  return stringifyData(whole, function (this: Readonly<Record<string, unknown>>, name: string, value: unknown) {
    if (typeof value === 'function') onDropped?.(name, 'function');
    else if (typeof value === 'object' && isBytes(this[name])) onDropped?.(name, 'bytes');
    // `toJSON` has run by now, and has turned an invalid Date into null.
    const lost = lostIn(value ?? this[name]);
    if (lost === null) return value;
    throw new TypeError(`${what} hold JSON, and ${/^\d*$/.test(name) ? 'a value' : name} is ${lost}`);
  });
}

/** True only for values in which the replacer would find nothing. */
function isPlain(value: unknown, depth: number): boolean {
  if (typeof value === 'number') return Number.isFinite(value);
  if (typeof value !== 'object') return typeof value !== 'function';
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

function isBytes(value: unknown): boolean {
  return ArrayBuffer.isView(value) || value instanceof ArrayBuffer;
}

function lostIn(value: unknown): string | null {
  if (typeof value === 'number') return Number.isFinite(value) ? null : String(value);
  if (typeof value !== 'object' || value === null) return null;
  if (value instanceof Map || value instanceof Set) return `a ${value.constructor.name}`;
  if ('getTime' in value && typeof value.getTime === 'function' && Number.isNaN(value.getTime()))
    return 'an invalid Date';
  return 'then' in value && typeof value.then === 'function' ? 'a promise: await it' : null;
}
