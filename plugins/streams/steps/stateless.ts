/** The steps without state, between `from` and `to`. */

import { copyOf } from '../../../core/events/operators/state-values.ts';
import { type Item, ItemContext, keepsRecord, withValue } from '../item.ts';
import { passDrop, type Step, type StepKind, type StepPlan, synchronous, userFunction } from '../step.ts';

/** It also ends an endless generator. */
const EXPANDED_MAX = 4000;

export function stateless(push: Step['push']): StepPlan {
  return { create: () => ({ push }) };
}

/** A step that only changes or looks at a value. Its function does not get a deletion. */
function passingDrops(push: Step['push']): StepPlan {
  return { create: () => ({ push, drop: passDrop }) };
}

export const map = {
  keepsType: true,
  plan(given: unknown) {
    const change = userFunction(given, 'its argument');
    return passingDrops((item, node) => {
      const value = change(item.value, item);
      node.next(keepsRecord(item, value) ? item : withValue(item, value));
    });
  },
} satisfies StepKind;

export const tap = {
  keepsType: true,
  plan(given: unknown) {
    const look = userFunction(given, 'its argument');
    return passingDrops((item, node) => {
      look(item.value, item);
      node.next(item);
    });
  },
} satisfies StepKind;

export const flatMap = {
  keepsType: true,
  plan(given: unknown) {
    const expand = userFunction(given, 'its argument');
    return stateless((item, node) => {
      const context = new ItemContext(item);
      for (const one of numbered(item, expand(item.value, context), 'what its function returns', context))
        node.next(one);
    });
  },
} satisfies StepKind;

/**
 * The items for several values from one item. Each is a copy, because the values may share objects.
 * @param context  of a function that may be a generator, and so still runs
 */
export function numbered(item: Item, values: unknown, what: string, context?: ItemContext): readonly Item[] {
  if (typeof values !== 'object' || values === null || !(Symbol.iterator in values))
    throw new TypeError(`expected a list as ${what}, found ${values === null ? null : typeof values}`);
  const items: Item[] = [];
  for (const value of values as Iterable<unknown>) {
    if (items.length >= EXPANDED_MAX) throw new RangeError(`more than ${EXPANDED_MAX} values from one`);
    context?.settle();
    const own = withValue(item, copyOf(synchronous(value)));
    own.ownId = `${item.id}#${items.length + 1}`;
    items.push(own);
  }
  return items;
}

export const keyBy = {
  rekeys: true,
  keepsType: true,
  plan(given: unknown) {
    const keyOf = userFunction(given, 'its argument');
    return stateless((item, node) => {
      const key = keyIn(keyOf(item.value, item), 'the key');
      if (node.isErased(key, item)) return;
      item.key = key;
      node.next(item);
    });
  },
} satisfies StepKind;

/** What a user's function has returned, as a key. @throws TypeError */
export function keyIn(given: unknown, what: string): string {
  if (typeof given === 'string' || Number.isFinite(given)) return String(given);
  const found = typeof given === 'object' && given !== null ? 'an object' : String(given);
  throw new TypeError(`expected a string or a number as ${what}, found ${found}`);
}
