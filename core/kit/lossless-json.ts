/** JSON that refuses what it would silently drop or change. plain-data.ts has the rule. */

import { tooDeepError } from './deep-data.ts';
import { JSON_LEVELS_MAX } from './json-text.ts';
import { type Change, describeChange, findChange, GAP, TOO_DEEP } from './plain-data.ts';

/** A Date comes back as a string, and an instance as a plain object. That is wrong in a state, which the same code reads again. */
export type Takes = 'plain data' | 'JSON forms';

/** A gap in a list becomes null, as in the result of a `Promise.all` whose calls return nothing. */
const REFUSED: Readonly<Record<Takes, (change: Change) => boolean>> = {
  'plain data': (change) => change !== GAP,
  'JSON forms': (change) => change !== GAP && change.isLoss,
};

/** Ends the walk through a circular value. */
const PLAIN_DEPTH_MAX = 32;
/** It leaves room for the records around a user's value. */
const DEPTH_MAX = 1.5 * JSON_LEVELS_MAX;

/** @throws TypeError with the value's path; RangeError if it is too deep. @param what  for the message, in the plural */
export function losslessJson(whole: unknown, what: string, takes: Takes = 'JSON forms'): string {
  const fault = faultInJson(whole, takes);
  if (fault !== null) throw new TypeError(`${what} hold JSON, and ${fault}`);
  return JSON.stringify(whole);
}

/** Such as `cart.0.tags is a Set`. Null if the value can be stored. @throws RangeError if it is too deep */
export function faultInJson(whole: unknown, takes: Takes = 'JSON forms'): string | null {
  const found = isPlain(whole, PLAIN_DEPTH_MAX) ? null : findChange(whole, REFUSED[takes], DEPTH_MAX);
  if (found?.change === TOO_DEEP) throw tooDeepError();
  return found && `${found.path.join('.') || 'a value'} is ${describeChange(found.change)}`;
}

/** True only for values in which `findChange` would find nothing. It allocates nothing. */
function isPlain(value: unknown, depth: number): boolean {
  if (typeof value === 'number') return Number.isFinite(value);
  if (typeof value !== 'object') return typeof value === 'string' || typeof value === 'boolean' || value === undefined;
  if (value === null) return true;
  const prototype = Object.getPrototypeOf(value);
  if (depth === 0 || (prototype !== Object.prototype && prototype !== Array.prototype)) return false;
  if (Array.isArray(value)) return arePlain(value, depth - 1);
  for (const name in value) {
    const member: unknown = value[name as keyof object];
    // Most members are strings and numbers.
    if (typeof member !== 'string' && !Number.isFinite(member) && !isPlain(member, depth - 1)) return false;
  }
  return true;
}

/** A callback for `every` would make each call of `isPlain` allocate. */
function arePlain(values: readonly unknown[], depth: number): boolean {
  for (let at = 0; at < values.length; at += 1) if (!isPlain(values[at], depth)) return false;
  return true;
}
