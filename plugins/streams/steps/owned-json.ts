/**
 * Checks a draft after each `add`, and copies only what is new in it. An object that `add` has put there may also be in a constant, in
 * the value, or in another key's total, and the next `add` must not change those.
 */

import { charsMaxOf } from '../../../core/events/state/kept-values.ts';

/** The longest JSON of a character. */
const ESCAPED_CHARS = 6;
/** A cycle ends here. */
const DEPTH_MAX = 100;

type Members = Record<string, unknown>;

export class OwnedJson {
  /** At least the length of the last value's JSON. */
  charsMax = 0;
  readonly #owned = new WeakSet<object>();
  /** Two references to one new object stay that. */
  readonly #copies = new Map<object, object>();

  /** @returns the same content in objects that nobody else has. Undefined unless it is JSON in plain objects that are not frozen */
  take(value: unknown): unknown {
    this.charsMax = 0;
    const taken = this.#take(value, 0);
    if (this.#copies.size > 0) this.#copies.clear();
    return taken;
  }

  #take(value: unknown, depth: number): unknown {
    if (typeof value === 'string') {
      this.charsMax += 3 + ESCAPED_CHARS * value.length;
      return value;
    }
    if (typeof value !== 'object' || value === null) {
      this.charsMax += 1 + charsMaxOf(value);
      return value === null || typeof value === 'boolean' || Number.isFinite(value) ? value : undefined;
    }
    const own = this.#owned.has(value) ? value : this.#copyOf(value);
    if (own === undefined || depth === DEPTH_MAX) return undefined;
    this.charsMax += 3;
    return Array.isArray(own) ? this.#takeItems(own, depth + 1) : this.#takeMembers(own as Members, depth + 1);
  }

  #takeItems(list: unknown[], depth: number): unknown {
    for (let at = this.#skipNumbers(list); at < list.length; at += 1) {
      const item = list[at];
      const taken = this.#take(item, depth);
      if (taken === undefined || (taken !== item && !Reflect.set(list, at, taken))) return undefined;
    }
    return list;
  }

  /** A long list usually has only numbers. This loop is many times faster for those. @returns the index of the first other item */
  #skipNumbers(list: readonly unknown[]): number {
    let chars = 0;
    let at = 0;
    for (; at < list.length; at += 1) {
      const item = list[at];
      if (typeof item !== 'number') break;
      // The first case is the usual one in a long list, and needs no call.
      if (item >>> 0 === item && item < 10) chars += 2;
      else if (item > -Infinity && item < Infinity) chars += 1 + charsMaxOf(item);
      else break;
    }
    this.charsMax += chars;
    return at;
  }

  #takeMembers(object: Members, depth: number): unknown {
    for (const name in object) {
      const member = object[name];
      // JSON leaves it out.
      if (member === undefined) continue;
      this.charsMax += 3 + ESCAPED_CHARS * name.length;
      const taken = this.#take(member, depth);
      if (taken === undefined || (taken !== member && !Reflect.set(object, name, taken))) return undefined;
    }
    return object;
  }

  #copyOf(value: object): object | undefined {
    const known = this.#copies.get(value);
    if (known !== undefined) return known;
    const copy = Object.isFrozen(value) ? undefined : shallowCopyOf(value);
    if (copy === undefined) return undefined;
    this.#copies.set(value, copy);
    this.#owned.add(copy);
    return copy;
  }
}

function shallowCopyOf(value: object): object | undefined {
  switch (Object.getPrototypeOf(value)) {
    case Object.prototype:
      return { ...value };
    case Array.prototype:
      return (value as unknown[]).slice();
    case null:
      return Object.assign(Object.create(null), value);
    default:
      return undefined;
  }
}

/** Whether it has so many members and items, at any depth. It looks at no more than those. */
export function hasMembers(value: object, count: number): boolean {
  return missingAfter(value, count) <= 0;
}

function missingAfter(value: unknown, count: number): number {
  if (typeof value !== 'object' || value === null) return count;
  if (Array.isArray(value) && value.length >= count) return 0;
  let missing = count;
  if (Array.isArray(value))
    for (let at = 0; at < value.length && missing > 0; at += 1) missing = missingAfter(value[at], missing - 1);
  else
    for (const name in value) {
      missing = missingAfter((value as Members)[name], missing - 1);
      if (missing <= 0) break;
    }
  return missing;
}
