/**
 * Which replica serves which partition, when replicas come and go: by the ring with bounded loads, or by modulo.
 *
 * With the ring, partitions whose owner lives stay where they are; those of an owner that is gone go to the next member of
 * the ring that is not full; and a replica that comes back only gets the partitions that the ring assigns to it. With modulo,
 * all partitions are assigned again among the live replicas, which moves most of them. A pure function.
 */

import { assignBounded, loadLimit } from './bounded-load.ts';
import { HashRing } from './hash-ring.ts';
import { placeByModulo } from './modulo.ts';

export interface OwnersQuestion {
  readonly placement: 'ring' | 'modulo';
  /** Keeps the partitions of different topics apart: the ring's keys are `<topic>/<partition>`. */
  readonly topic: string;
  /** The current owner of each partition, or null if it has none yet. */
  readonly owners: readonly (string | null)[];
  /** Replicas that can own partitions. */
  readonly live: readonly string[];
  /** The live replicas that have just joined or rejoined. */
  readonly returning: ReadonlySet<string>;
}

/**
 * Assigns partitions to live replicas.
 * @returns an owner for each partition, or the previous owners if no replica is live
 */
export function planOwners(question: OwnersQuestion): readonly (string | null)[] {
  const { placement, owners, live } = question;
  if (live.length === 0) return owners;
  if (placement === 'ring') return planByRing(question);
  const places = [...live].sort();
  return owners.map((_, partition) => places[placeByModulo({ x: partition, p: places.length }) - 1] ?? null);
}

/**
 * Caches the last ring, because a thousand topics share the same replicas, and building a ring costs more than placing
 * a topic.
 */
let lastRing = new HashRing([]);

function ringOf(members: readonly string[]): HashRing {
  const isSame = members.length === lastRing.members.length && members.every((one, at) => one === lastRing.members[at]);
  if (!isSame) lastRing = new HashRing(members);
  return lastRing;
}

function planByRing({ topic, owners, live, returning }: OwnersQuestion): readonly (string | null)[] {
  const ring = ringOf(live);
  const keys = owners.map((_, partition) => `${topic}/${partition}`);
  const ideal = assignBounded(ring, keys);
  const limit = loadLimit({ keys: keys.length, members: live.length });
  const alive = new Set(live);
  const loads = new Map<string, number>();
  const planned = owners.map((owner, partition) => {
    const wanted = ideal.get(keys[partition] ?? '') ?? null;
    const keeps = owner !== null && alive.has(owner) && !(wanted !== null && returning.has(wanted));
    const next = keeps ? owner : wanted !== null && returning.has(wanted) ? wanted : null;
    if (next !== null) loads.set(next, (loads.get(next) ?? 0) + 1);
    return next;
  });
  return planned.map((owner, partition) => {
    if (owner !== null) return owner;
    for (const member of ring.walkFrom(keys[partition] ?? '')) {
      const load = loads.get(member) ?? 0;
      if (load >= limit) continue;
      loads.set(member, load + 1);
      return member;
    }
    return ring.ownerOf(keys[partition] ?? '');
  });
}
