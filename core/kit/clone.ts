/** `structuredClone`, several times as fast for small trees of plain objects and lists. Unlike it, this keeps symbol keys. */

import { explainOverflow } from './deep-data.ts';

const OBJECTS_MAX = 4096;
const DEPTH_MAX = 32;
/** For longer lists, `structuredClone` is faster than the check for extra properties. */
const LIST_MAX = 64;
/** Up to so many objects, a search is faster than a Set, which has to give each object a hash. */
const SEARCHED_MAX = 32;
const NOT_PLAIN = Symbol('not plain');

/** @throws DOMException for what cannot be cloned, such as a function */
export function clone<Value>(value: Value): Value {
  const copy = copyOf(value, new SeenObjects(), 0);
  if (copy !== NOT_PLAIN) return copy as Value;
  try {
    return structuredClone(value);
  } catch (error) {
    throw explainOverflow(error);
  }
}

/** An object that appears twice has to stay one, and may be part of a cycle. */
class SeenObjects {
  readonly #first: object[] = [];
  #others: Set<object> | null = null;

  /** @returns false if it was seen before, or if there are too many */
  add(value: object): boolean {
    if (this.#first.includes(value)) return false;
    if (this.#first.length < SEARCHED_MAX) return this.#first.push(value) > 0;
    this.#others ??= new Set();
    const { size } = this.#others;
    return size < OBJECTS_MAX && this.#others.add(value).size > size;
  }
}

function copyOf(value: unknown, seen: SeenObjects, depth: number): unknown {
  if (typeof value === 'function' || typeof value === 'symbol') return NOT_PLAIN;
  if (typeof value !== 'object' || value === null) return value;
  if (depth === DEPTH_MAX || !seen.add(value)) return NOT_PLAIN;
  if (Array.isArray(value)) return copyOfList(value, seen, depth);
  if (Object.getPrototypeOf(value) !== Object.prototype) return NOT_PLAIN;
  const copy: Record<string, unknown> = { ...value };
  for (const name in copy) {
    const inner = copy[name];
    const innerCopy = copyOf(inner, seen, depth + 1);
    if (innerCopy === NOT_PLAIN) return NOT_PLAIN;
    if (typeof inner === 'object') copy[name] = innerCopy;
  }
  return copy;
}

function copyOfList(list: readonly unknown[], seen: SeenObjects, depth: number): unknown {
  if (Object.getPrototypeOf(list) !== Array.prototype || list.length > LIST_MAX) return NOT_PLAIN;
  const copy: unknown[] = [];
  for (let at = 0; at < list.length; at += 1) {
    const item = at in list ? copyOf(list[at], seen, depth + 1) : NOT_PLAIN;
    if (item === NOT_PLAIN) return NOT_PLAIN;
    copy.push(item);
  }
  // It has no holes, so any further value is a property.
  return Object.values(list).length === list.length ? copy : NOT_PLAIN;
}
