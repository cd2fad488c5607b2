/**
 * The seed of `scan` and `reduce`. A function may change its total in place, so each total begins with a deep copy.
 *
 * An object that is frozen throughout stays shared.
 */

import { copyOf } from '../../core/events/operators/state-values.ts';
import { checkStorable } from './stored.ts';

export class Seed {
  /** The total to begin a draft with. Don't change it. */
  readonly value: unknown;

  /** @throws TypeError if a step could not store it */
  constructor(given: unknown) {
    checkStorable(given, 'the seed');
    this.value = thawed(given, new Map());
  }

  /** A total that a function may change. @param stored  undefined before the first value */
  totalAfter(stored: unknown): unknown {
    return copyOf(stored === undefined ? this.value : stored);
  }
}

/** A deep copy. `copyOf` shares a frozen object, so one with parts that can change must not stay frozen. */
function thawed(value: unknown, copies: Map<object, object>): unknown {
  if (typeof value !== 'object' || value === null || isFrozenThroughout(value)) return value;
  return copies.getOrInsertComputed(value, () => {
    if (Array.isArray(value)) return Array.from(value, (item) => thawed(item, copies));
    const copy = Object.fromEntries(Object.entries(value).map(([name, part]) => [name, thawed(part, copies)]));
    return Object.getPrototypeOf(value) === null ? Object.setPrototypeOf(copy, null) : copy;
  });
}

function isFrozenThroughout(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return true;
  return Object.isFrozen(value) && Object.values(value).every(isFrozenThroughout);
}
