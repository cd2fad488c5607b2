/** How the site `pools` divides the app. Each pool has parents whose children run in the other one. */

import type { Mix } from '../contracts.ts';

/** The names of the two computers, in the order of their services. */
export const POOLS = ['light', 'heavy'] as const;
const HEAVY = ['shipping', 'label', 'plan', 'mirror', 'report', 'tick'];

/** The index of the only service that runs a pipeline. Null if all of them do. */
export function serviceOf({ site }: Mix, pipeline: string | null): number | null {
  return site === 'pools' && pipeline !== null ? Number(HEAVY.includes(pipeline)) : null;
}

export function runsOn(computer: { readonly name: string }, mix: Mix, pipeline: string): boolean {
  const service = serviceOf(mix, pipeline);
  return service === null || POOLS[service] === computer.name;
}
