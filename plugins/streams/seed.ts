/**
 * The seed of `scan` and `reduce`. A function may change its total in place, so each total begins with a deep copy.
 *
 * Two kinds of objects stay shared: one that is frozen throughout, because nothing can change it, and one with private members, which no
 * copy would have.
 */

import type { PluginLog } from 'threadkeeper/plugin';
import { copyOf } from '../../core/events/operators/state-values.ts';
import { checkStorable } from './stored.ts';

/** Only its source shows that a class has private members: as they are written, in a `WeakMap`, or through a compiler's helper. */
const PRIVATE_USES = [/\.\s*#[\p{L}$_]/u, /\.(?:get|set|has)\(this[,)]/, /(?<![.\w$])[\w$]+\(this,\s*[\w$]+[,)]/];

export class Seed {
  readonly #value: unknown;
  readonly #privateClasses: readonly string[];
  /** The usual seed is plain, and takes the quicker way. */
  readonly #copyOfSeed: (seed: unknown) => unknown;
  /** `copyOf` shares instances, so a total that begins as one needs the slower way too. */
  readonly #copyOfTotal: (total: unknown) => unknown;

  /** @throws TypeError if a step could not store it */
  constructor(given: unknown) {
    checkStorable(given, 'the seed');
    const objects = [...objectsIn(given)];
    const hasInstances = objects.some((one) => !isPlain(one) && !isShared(one));
    this.#privateClasses = [...new Set(objects.filter(hasPrivateMembers).map((one) => one.constructor.name))];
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

  warnIfShared(log: PluginLog): void {
    for (const name of this.#privateClasses)
      log.warn(
        `its seed cannot be copied: class ${name} has private members, so all keys share that object. If you change it in place, use plain fields instead`,
      );
  }
}

/** The copy is not frozen, because later totals would then share its parts. */
function deepCopyOf(value: unknown, copies = new Map<object, object>()): unknown {
  if (!isData(value)) return copyOf(value);
  const known = copies.get(value) ?? (isShared(value) ? value : undefined);
  if (known !== undefined) return known;
  const copy: object = Object.setPrototypeOf(Array.isArray(value) ? [] : {}, Object.getPrototypeOf(value));
  copies.set(value, copy);
  if (Array.isArray(value) && isPlain(value))
    for (const item of value) (copy as unknown[]).push(deepCopyOf(item, copies));
  else
    for (const [name, member] of membersOf(value)) {
      const content = 'value' in member && { value: deepCopyOf(member.value, copies), writable: true };
      Object.defineProperty(copy, name, { ...member, ...content, configurable: true });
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
  if (typeof value !== 'object') return false;
  return Array.isArray(value) || Object.prototype.toString.call(value) === '[object Object]';
}

function isPlain(object: object): boolean {
  return [Object.prototype, Array.prototype].includes(Object.getPrototypeOf(object));
}

function isShared(object: object): boolean {
  return hasPrivateMembers(object) || (Object.isFrozen(object) && [...objectsIn(object)].every(Object.isFrozen));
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
