/** Finds the values that do not survive JSON, which is how durable topics store `data`: a Map, for instance, becomes `{}`. */

import { RECORD } from './carried-record.ts';
import { EventFormatError } from './envelope.ts';
import { dataTextOf } from './text-data.ts';

export interface JsonChange {
  /** Names the location and the value. */
  readonly text: string;
  /** False: the value has its own JSON form, as a Date has. */
  readonly isLoss: boolean;
  /** For a loss: what JSON cannot hold. */
  readonly kind?: string;
}

const DEPTH_MAX = 200;
const CYCLE = 'a cycle';
const TOO_DEEP = { text: `: it is nested too deeply, with more than ${DEPTH_MAX} levels`, isLoss: true, kind: 'depth' };

/**
 * Returns the first loss, or else the first change, or null if readers get an equal value.
 * @param root  the value's name in the message
 */
export function jsonChangeIn(value: unknown, root: string): JsonChange | null {
  const change = value === undefined || isSimple(value, 0) ? null : firstChangeIn(value);
  return change === null ? null : { ...change, text: root + change.text };
}

/** Names the first value that JSON would lose, or returns null. JSON keeps deep data: a topic that does not take it refuses the event. */
export function jsonLossIn(value: unknown, root: string): string | null {
  const change = jsonChangeIn(value, root);
  return change?.isLoss === true && change.kind !== TOO_DEEP.kind ? change.text : null;
}

/** Like `jsonLossIn`, for an event's data. It takes an invalid event too. */
export function lossInEvent(event: { readonly data?: unknown } | null | undefined): string | null {
  // Data becomes text only if it loses nothing.
  if (event == null || dataTextOf(event) !== undefined || isSimple(event.data, 0)) return null;
  const loss = jsonLossIn(event.data, 'data');
  // Another program's record may have a number such as 1e999. It is passed on with its own bytes.
  return loss?.endsWith('Infinity') && RECORD in event ? null : loss;
}

/** @throws EventFormatError that names the first value which JSON would lose */
export function refuseLosses(events: readonly { readonly data?: unknown }[]): void {
  for (const event of events) {
    const loss = lossInEvent(event);
    if (loss !== null) throw new EventFormatError([loss]);
  }
}

/** Most data is plain objects of strings and numbers. This check of them allocates nothing, and runs for every publish. */
function isSimple(value: unknown, depth: number): boolean {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null || Number.isFinite(value)) return true;
  if (typeof value !== 'object' || depth === DEPTH_MAX) return false;
  if (Array.isArray(value)) return areSimple(value, depth + 1);
  if (Object.getPrototypeOf(value) !== Object.prototype) return false;
  for (const name in value) if (!isSimple(value[name as keyof object], depth + 1)) return false;
  return true;
}

function areSimple(list: readonly unknown[], depth: number): boolean {
  for (let at = 0; at < list.length; at += 1) if (!isSimple(list[at], depth)) return false;
  return true;
}

function changeIn(value: unknown, depth: number): JsonChange | null {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return null;
  if (typeof value === 'number') return Number.isFinite(value) ? null : loss(String(value));
  if (typeof value !== 'object') return loss(value === undefined ? 'undefined' : `a ${typeof value}`);
  if (depth === DEPTH_MAX) return TOO_DEEP;
  const isList = Array.isArray(value);
  const own = isList ? null : changeOfObject(value);
  if (own !== null) return own;
  let first: JsonChange | null = null;
  for (const key of isList ? value.keys() : Object.keys(value)) {
    const inner: unknown = Reflect.get(value, key);
    const change = inner === undefined && !isList ? null : changeIn(inner, depth + 1);
    if (change === null) continue;
    const placed = depth > 8 ? change : { ...change, text: `.${key}${change.text}` };
    if (change.isLoss) return placed;
    first ??= placed;
  }
  return first;
}

/** A cycle has no end, so it reaches the limit too. Only then do we ask which of the two it is. */
function firstChangeIn(whole: unknown): JsonChange | null {
  const change = changeIn(whole, 0);
  if (change?.kind !== TOO_DEEP.kind || !hasCycle(whole)) return change;
  const cycle = loss(CYCLE);
  return { ...cycle, text: change.text.replace(TOO_DEEP.text, cycle.text) };
}

function hasCycle(value: unknown): boolean {
  try {
    JSON.stringify(value);
    return false;
  } catch (error) {
    return /circular|cyclic/.test(String(error));
  }
}

function changeOfObject(value: object): JsonChange | null {
  const hasJson = 'toJSON' in value && typeof value.toJSON === 'function';
  if (!hasJson && Object.getPrototypeOf(value) === Object.prototype) return null;
  // The tag also recognizes objects from another realm, such as a test runner's.
  const kind = Object.prototype.toString.call(value).slice('[object '.length, -1);
  if (kind === 'Date' && Number.isNaN(Number(value))) return loss('an invalid Date');
  if (hasJson && !ArrayBuffer.isView(value))
    return { text: `: this ${kind} is stored in its JSON form, and the schema gets that`, isLoss: false };
  if (kind !== 'Object') return loss(`this ${kind}`);
  // A database's query often is a promise only by its `then`.
  return 'then' in value && typeof value.then === 'function' ? loss('a promise') : null;
}

function loss(what: string): JsonChange {
  return { text: `: JSON cannot hold ${what}`, isLoss: true, kind: what };
}
