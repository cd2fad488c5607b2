/** What `filter` and `keep` know of the step that has made their values. */

import type { Item } from '../item.ts';
import { spanOfId } from '../windows/results.ts';
import { objectIn } from './rules.ts';

/** The nearest step before it that is no `map`, `filter` or `tap`. */
export interface Origin {
  readonly kind: string;
  readonly args: readonly unknown[];
}

/** A window's result removes only the earlier results of the same window. Those have its rank, except while a session grows. */
export function lowestRankAfter(origin: Origin | undefined): (item: Item) => number {
  if (origin?.kind !== 'window') return () => -Infinity;
  if (!('session' in objectIn(origin.args[0], 'the kind'))) return ({ rankMs }) => rankMs;
  return ({ id, rankMs }) => spanOfId(id)?.startMs ?? rankMs;
}
