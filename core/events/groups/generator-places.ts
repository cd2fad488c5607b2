/**
 * Which process runs which generator, where several processes share a configuration. In: the processes, each with the generators
 * that it can run. Out: one process for each generator.
 *
 * Processes that see the same list agree. They may see different ones for a while, so two may want one generator: its election
 * makes sure that only one runs it. No process gets more than its even share, unless the others cannot run what is left. A process
 * that comes or goes moves few generators: a ring assigns them.
 */

import { HashRing } from '../../kit/placement/hash-ring.ts';

export interface GeneratorHost {
  /** Unique. */
  readonly name: string;
  /** The generators that it can run. */
  readonly generators: readonly string[];
}

/** Processes by generator. Depends on its input only, not on its order. */
export function placeGenerators(hosts: readonly GeneratorHost[]): ReadonlyMap<string, string> {
  const able = new Map<string, Set<string>>();
  for (const { name, generators } of hosts) {
    for (const generator of generators) able.set(generator, (able.get(generator) ?? new Set()).add(name));
  }
  const ring = new HashRing(hosts.map(({ name }) => name).toSorted());
  const share = Math.ceil(able.size / Math.max(1, hosts.length));
  const loads = new Map<string, number>();
  const places = new Map<string, string>();
  // Place the most constrained generators first, so that they find room.
  const ordered = [...able].sort(([a, { size: sizeA }], [b, { size: sizeB }]) => sizeA - sizeB || (a < b ? -1 : 1));
  for (const [generator, names] of ordered) {
    const candidates = [...ring.walkFrom(generator)].filter((name) => names.has(name));
    const place = candidates.find((name) => (loads.get(name) ?? 0) < share) ?? candidates[0];
    if (place === undefined) continue;
    loads.set(place, (loads.get(place) ?? 0) + 1);
    places.set(generator, place);
  }
  return places;
}
