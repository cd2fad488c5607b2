/** JSON that refuses what it would silently drop or change. plain-data.ts has the rule. */

import { tooDeepError } from './deep-data.ts';
import { JSON_LEVELS_MAX } from './json-text.ts';
import { type Change, describeChange, findChange, GAP, isPlainData, TOO_DEEP } from './plain-data.ts';

/** A Date comes back as a string, and an instance as a plain object. That is wrong in a state, which the same code reads again. */
export type Takes = 'plain data' | 'JSON forms';

/** A gap in a list becomes null, as in the result of a `Promise.all` whose calls return nothing. */
const REFUSED: Readonly<Record<Takes, (change: Change) => boolean>> = {
  'plain data': (change) => change !== GAP,
  'JSON forms': (change) => change !== GAP && change.isLoss,
};

/** It leaves room for the records around a user's value. */
const DEPTH_MAX = 1.5 * JSON_LEVELS_MAX;

/** @throws TypeError with the value's path; RangeError if it is too deep. @param what  for the message, in the plural */
export function losslessJson(whole: unknown, what: string, takes: Takes = 'JSON forms'): string {
  const fault = isPlainData(whole) ? null : faultInJson(whole, takes);
  if (fault !== null) throw new TypeError(`${what} hold JSON, and ${fault}`);
  return JSON.stringify(whole);
}

/** Such as `cart.0.tags is a Set`. Null if the value can be stored. @throws RangeError if it is too deep */
export function faultInJson(whole: unknown, takes: Takes = 'JSON forms'): string | null {
  const found = isPlainData(whole) ? null : findChange(whole, REFUSED[takes], DEPTH_MAX);
  if (found?.change === TOO_DEEP) throw tooDeepError();
  return found && `${found.path.join('.') || 'a value'} is ${describeChange(found.change)}`;
}
