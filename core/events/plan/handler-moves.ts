/**
 * After operators, a handler with `order: 'key'` is a pipeline of its own. So a change that adds or removes the operators moves the
 * handler to another pipeline, and its state, timers and runs don't follow.
 */

import type { CatalogChange, CatalogEntry, Leftovers, Place, WantedPipeline } from './catalog.ts';
import { handlerPipelineOf } from './config-shape.ts';
import { listOf, type Mismatch } from './mismatches.ts';

export interface HandlerMove {
  /** The pipeline that you have configured. */
  readonly wanted: WantedPipeline;
  /** Where the handler has run so far. */
  readonly from: CatalogEntry;
  readonly place: Place;
}

export function handlerMovesIn(changes: readonly CatalogChange[]): readonly HandlerMove[] {
  const byStoredName = new Map(changes.map((change) => [change.after.storedName, change]));
  return changes.flatMap(({ before, after, wanted }) => {
    const part = byStoredName.get(handlerPipelineOf(after.storedName));
    if (wanted === null || wanted.isDefined === true || part === undefined) return [];
    const [wasSplit, isSplit] = [part.before?.place != null, part.wanted !== null];
    const from = wasSplit ? part.before : before;
    return wasSplit === isSplit || from?.place == null ? [] : { wanted, from, place: from.place };
  });
}

/** @param left  what `from` has stored. Null if that cannot be read */
export function strandedState({ wanted, from }: HandlerMove, left: Leftovers | null): readonly Mismatch[] {
  const list = left && listOf({ keys: left.keys - (left.operatorKeys ?? 0), timers: left.timers });
  if (!list) return [];
  return [
    {
      code: 'left-behind',
      pipeline: wanted.name,
      key: `${wanted.key}.operators`,
      problem: `the handler of pipeline ${wanted.name} would lose its ${list} in ${from.name}, because operators and "order": "key" give a handler a pipeline of its own`,
      fix: 'Change it back, and add or change operators in another pipeline that writes to its topic. To begin without that state, deploy once with "strict": false',
    },
  ];
}
