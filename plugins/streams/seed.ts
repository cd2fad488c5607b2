/**
 * The seed of `scan` and `reduce`. A function may change its total in place, so each total begins with a deep copy.
 *
 * An object that is frozen throughout stays shared. No copy would have an object's private members, so a seed with those is refused.
 */

import { copyOf } from '../../core/events/operators/state-values.ts';
import { checkStorable } from './stored.ts';

/** Only its source shows that a class has private members: as they are written, in a `WeakMap`, or through a compiler's helper. */
const PRIVATE_USES = [/\.\s*#[\p{L}$_]/u, /\.(?:get|set|has)\(this[,)]/, /(?<![.\w$])[\w$]+\(this,\s*[\w$]+[,)]/];

export class Seed {
  readonly #value: unknown;
  /** The usual seed is plain, and takes the quicker way. */
  readonly #copyOfSeed: (seed: unknown) => unknown;
  /** `copyOf` shares instances, so a total that begins as one needs the slower way too. */
  readonly #copyOfTotal: (total: unknown) => unknown;

  /** @throws TypeError if a step could not store or copy it */
  constructor(given: unknown) {
    checkStorable(given, 'the seed');
    const objects = [...objectsIn(given)];
    const hasInstances = objects.some((one) => !isPlain(one) && !isShared(one));
    const hidden = objects.find((one) => hasPrivateMembers(one));
    if (hidden !== undefined)
      throw new TypeError(
        `the seed cannot be copied for each key, because class ${hidden.constructor.name} has private members. Use plain fields, or keep that object outside the seed`,
      );
    this.#copyOfSeed = hasInstances || objects.some(Object.isFrozen) ? deepCopyOf : copyOf;
    this.#copyOfTotal = hasInstances ? deepCopyOf : copyOf;
    this.#value = this.#copyOfSeed(given);
  }

  /** The total to begin a draft with. Don't change it. @param stored  undefined before the first value */
  orStored(stored: unknown): unknown {
    return stored === undefined ? this.#value : stored;
  }

  /** A total that a function may change. @param stored  undefined before the first value */
  totalAfter(stored: unknown): unknown {
    return stored === undefined ? this.#copyOfSeed(this.#value) : this.#copyOfTotal(stored);
  }

  /** A copy for the state. @throws TypeError if the step would get another total after a restart */
  storable(total: unknown): unknown {
    checkStorable(total, 'the total');
    return this.#copyOfTotal(total);
  }
}

/** The copy is not frozen, because later totals would then share its parts. */
function deepCopyOf(value: unknown, copies = new Map<object, object>()): unknown {
  if (!isData(value)) return copyOf(value);
  const known = copies.get(value) ?? (isShared(value) ? value : undefined);
  if (known !== undefined) return known;
  if (!isPlain(value) || (Object.isFrozen(value) && !Array.isArray(value))) return exactCopyOf(value, copies);
  const copy = (Array.isArray(value) ? value.slice() : { ...value }) as Record<string | number, unknown>;
  copies.set(value, copy);
  for (const name of Array.isArray(value) ? value.keys() : Object.keys(value))
    if (typeof copy[name] === 'object') copy[name] = deepCopyOf(copy[name], copies);
  return copy;
}

/** With getters and hidden members. It is many times slower than a spread, so the plain objects inside don't take it. */
function exactCopyOf(value: object, copies: Map<object, object>): object {
  const prototype = Object.getPrototypeOf(value);
  const copy: object = Array.isArray(value) ? Object.setPrototypeOf([], prototype) : Object.create(prototype);
  copies.set(value, copy);
  for (const [name, member] of membersOf(value)) {
    if ('value' in member) Object.assign(member, { value: deepCopyOf(member.value, copies), writable: true });
    member.configurable = true;
    Object.defineProperty(copy, name, member);
  }
  return copy;
}

function objectsIn(value: unknown, found = new Set<object>()): ReadonlySet<object> {
  if (!isData(value) || found.has(value)) return found;
  found.add(value);
  for (const [, member] of membersOf(value)) objectsIn(member.value, found);
  return found;
}

/** Without the length of an array. */
function membersOf(object: object): readonly (readonly [string | symbol, PropertyDescriptor])[] {
  const names = Reflect.ownKeys(object).filter((name) => name !== 'length' || !Array.isArray(object));
  return names.map((name) => [name, Object.getOwnPropertyDescriptor(object, name) ?? {}]);
}

/** A member that JSON ignores may also hold a `Map`, a `Date` and the like. */
function isData(value: unknown): value is object {
  if (typeof value !== 'object' || value === null) return false;
  return isPlain(value) || Array.isArray(value) || Object.prototype.toString.call(value) === '[object Object]';
}

function isPlain(object: object): boolean {
  const prototype = Object.getPrototypeOf(object);
  return prototype === Object.prototype || prototype === Array.prototype;
}

function isShared(object: object): boolean {
  return (!isPlain(object) && hasPrivateMembers(object)) || isFrozenThroughout(object);
}

/** A large constant would otherwise be searched for each copy. */
const constants = new WeakSet<object>();

function isFrozenThroughout(object: object): boolean {
  if (!Object.isFrozen(object)) return false;
  if (!constants.has(object) && [...objectsIn(object)].every(Object.isFrozen)) constants.add(object);
  return constants.has(object);
}

/** By prototype. */
const verdicts = new WeakMap<object, boolean>();

function hasPrivateMembers(object: object): boolean {
  const prototype: object | null = Object.getPrototypeOf(object);
  if (prototype === null) return false;
  const isUsed = (use: RegExp): boolean => use.test(String(prototype.constructor));
  const verdict = verdicts.get(prototype) ?? (PRIVATE_USES.some(isUsed) || hasPrivateMembers(prototype));
  verdicts.set(prototype, verdict);
  return verdict;
}
