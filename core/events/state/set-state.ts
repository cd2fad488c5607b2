/**
 * `setState` as an event in its key's queue. It enters through the pipeline's index of waiting events, like a redrive, so it has no
 * offset and no producer can forge it.
 */

import { losslessJson } from '../../kit/lossless-json.ts';
import type { Delivery } from '../contracts.ts';
import { type EventInit, isRecord } from '../envelope/envelope.ts';
import { KEY_RECORD_MAX, type KeyChange } from './key-record.ts';
import { checkKeyLength } from './state-pages.ts';

export const SET_EVENT = 'threadkeeper.set';

/** The options of `setState`. */
export interface SetStateOptions {
  /** The change applies only if the key's state equals this value. Null means that the key has no state. */
  readonly ifState?: unknown;
}

/** The event's data. */
export interface StateChange extends KeyChange, SetStateOptions {}

/** @throws TypeError or RangeError for an invalid key or change */
export function stateChangeOf(key: string, change: KeyChange, { ifState }: SetStateOptions): StateChange {
  if (typeof key !== 'string' || key === '') throw new TypeError('setState needs a key: a string that is not empty');
  const { state, timers, ...others } = isRecord(change) ? change : { state: undefined, timers: undefined };
  if (Object.keys(others).length > 0 || (state === undefined && timers === undefined))
    throw new TypeError(
      'setState takes { state }, { timers } or both, and nothing else. To delete a state, pass { state: null }',
    );
  const onlyDeletes = [state, ...Object.values(timers ?? {})].every((value) => value === null || value === undefined);
  if (!onlyDeletes) checkKeyLength(key);
  const text = losslessJson({ state, timers, ifState }, 'state and timers', (name) => {
    throw new TypeError(`state and timers hold JSON, and ${name} is a function`);
  });
  if (text.length > 2 * KEY_RECORD_MAX + 100)
    throw new RangeError(`the state and timers of one key may take ${KEY_RECORD_MAX} characters`);
  return JSON.parse(text);
}

export function setEventOf(key: string, data: StateChange): EventInit {
  return { type: SET_EVENT, partitionkey: key, data };
}

/** False for a published event of this type, also after a redrive. */
export function isSet({ offset, event }: Delivery): boolean {
  return offset < 0 && event.type === SET_EVENT && event.redriveof === undefined;
}

/** Compares JSON values. The order of properties does not count. */
export function isSameJson(a: unknown, b: unknown): boolean {
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return a === b;
  const entries = Object.entries(a);
  if (Array.isArray(a) !== Array.isArray(b) || entries.length !== Object.keys(b).length) return false;
  return entries.every(([name, value]) => Object.hasOwn(b, name) && isSameJson(value, Reflect.get(b, name)));
}
