/** Decides whether a tombstone may pass its topic's schema: it has to delete a row, and no function may get a null that its type rules out. */

import type { Call } from './builder.ts';
import type { Edge } from './deletions.ts';
import type { Routes } from './routes.ts';

type Linked = Call & { readonly consumers: readonly Edge[]; readonly routes: readonly Routes[] };

export function takesTombstones(steps: readonly Linked[], source: number): boolean {
  const reached = new Set([source]);
  let deletesRow = false;
  for (const position of reached) {
    for (const { at, side } of steps[position]?.consumers ?? []) {
      const { kind, plan, routes } = steps[at] as Linked;
      const skipsFunctions = routes[side]?.ofNull === 'deletion' && !routes[side].deleted.takesValue;
      if (kind === 'groupBy' || (kind === 'lookup' && side === 1) || skipsFunctions) deletesRow = true;
      else if (['merge', 'keep', 'expiry'].includes(kind) || plan.comparesIds || plan.idSuffix != null) reached.add(at);
      else return false;
    }
  }
  return deletesRow;
}
