/** Decides whether a tombstone may pass its topic's schema: it has to delete a row, and no function may get a null that its type rules out. */

import type { Call } from './builder.ts';

type Linked = Call & { readonly consumers: readonly { readonly at: number; readonly side: number }[] };

export function takesTombstones(steps: readonly Linked[], source: number): boolean {
  const reached = new Set([source]);
  let deletesRow = false;
  for (const position of reached) {
    for (const { at, side } of steps[position]?.consumers ?? []) {
      const { kind, plan } = steps[at] as Linked;
      if (kind === 'groupBy' || (kind === 'lookup' && side === 1)) deletesRow = true;
      else if (kind === 'merge' || kind === 'keep' || plan.comparesIds || plan.idSuffix != null) reached.add(at);
      else return false;
    }
  }
  return deletesRow;
}
