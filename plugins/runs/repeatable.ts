/**
 * The caller's side of a call that you can repeat (E338). A handle gives each start and each event its key and its id before it sends
 * them. So an error can say how to repeat the call, and the key then recognizes the repeat.
 */

import { randomBytes } from 'node:crypto';
import { propertiesOf } from './errors.ts';
import { digestOf } from './ids.ts';

/** Errors with these names refuse a call before anything is stored. */
const REFUSALS: readonly unknown[] = ['TypeError', 'RangeError', 'EventDataError', 'EventFormatError'];

let idPrefix: string | undefined;
let idCount = 0;
let lastKeyTime = 0;
let unusedDigits = '';

/** An id is short, because each job's record has one. */
export function newId(): string {
  idPrefix ??= randomBytes(8).toString('hex');
  idCount += 1;
  return `${idPrefix}-${idCount.toString(36)}`;
}

/** The key of a start that names none. It has no slash, because the part before a slash would count as a tenant. */
export function keyFor(id: string | undefined): string {
  if (id !== undefined) return digestOf(id);
  lastKeyTime = Math.max(lastKeyTime + 1, 1000 * Date.now());
  return `${lastKeyTime.toString(36).padStart(11, '0')}-${randomDigits()}`;
}

/** Adds a call's key and id to its error, unless we know that nothing was stored. */
export function withKeyAndId(error: unknown, call: { readonly key: string; readonly id: string }): unknown {
  if (typeof error !== 'object' || error === null || isRefusal(error)) return error;
  // Calls that travel together fail with one error, and each needs its own.
  const isTaken = 'id' in error || !Object.isExtensible(error);
  return Object.assign(isTaken ? copyOfError(error) : error, call);
}

/** A stop or a broker's timeout does not say what it has stored. So every other error counts as an unknown outcome. */
function isRefusal(error: object): boolean {
  const { applied, name, code } = propertiesOf(error);
  if (applied !== undefined) return applied === 'no';
  return REFUSALS.includes(name) || code === 'TOO_MANY_PUBLISHES';
}

function copyOfError(error: object): Error {
  const copy = Object.assign(new Error(), error);
  // `assign` skips these: they are not enumerable, or are getters that work only on the original.
  for (const name of ['name', 'message', 'stack', 'code', 'cause']) {
    const value = Reflect.get(error, name);
    if (value !== undefined) Object.defineProperty(copy, name, { value, writable: true, configurable: true });
  }
  return Object.setPrototypeOf(copy, Object.getPrototypeOf(error));
}

/** Twelve hex digits. They are drawn in bulk, because each call for random bytes is slow. */
function randomDigits(): string {
  if (unusedDigits === '') unusedDigits = randomBytes(6 * 128).toString('hex');
  const digits = unusedDigits.slice(0, 12);
  unusedDigits = unusedDigits.slice(12);
  return digits;
}
