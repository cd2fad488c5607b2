/** Tells apart what a generator's `generate` can return. */

import type { Subscribable } from 'rxjs';

/** What can also be iterated is iterated, because it can then wait. */
export function isObservable(generator: unknown): generator is Subscribable<unknown> {
  if (typeof generator !== 'object' || generator === null) return false;
  if (Symbol.asyncIterator in generator || Symbol.iterator in generator) return false;
  return 'subscribe' in generator && typeof generator.subscribe === 'function';
}

export function readsAhead(generator: object): boolean {
  return 'readAhead' in generator && generator.readAhead === true;
}
