/**
 * Consistent hashing with bounded loads: a key goes to its owner on the ring or, if that member is full, to the next
 * one.
 *
 * No member gets more than `ceil(slack × keys / members)` keys, however unlucky the hashes. The result depends on the
 * set of keys and of members alone, never on the order in which they are listed.
 * Source: Mirrokni, Thorup, Zadimoghaddam, "Consistent Hashing with Bounded Loads" (2016).
 */

import { type HashRing, ringHash } from './hash-ring.ts';

/**
 * A member can hold this multiple of the mean load. Values closer to 1 balance better but move more keys when members
 * change.
 */
export const LOAD_SLACK = 1.25;

/** The maximum number of keys per member. */
export function loadLimit({ keys, members, slack = LOAD_SLACK }: LoadQuestion): number {
  if (slack < 1) throw new RangeError(`slack ${slack} is below 1: the keys would not fit`);
  return members === 0 ? 0 : Math.ceil((slack * keys) / members);
}

/** The argument of `loadLimit`. */
export interface LoadQuestion {
  readonly keys: number;
  readonly members: number;
  readonly slack?: number;
}

/**
 * Assigns each key to a member.
 * @param keys   must be unique
 * @param slack  1 or more, default `LOAD_SLACK`
 * @returns the owner of each key, or an empty map if the ring is empty
 */
export function assignBounded(
  ring: HashRing,
  keys: readonly string[],
  slack: number = LOAD_SLACK,
): ReadonlyMap<string, string> {
  const limit = loadLimit({ keys: keys.length, members: ring.members.length, slack });
  const loads = new Map<string, number>();
  const owners = new Map<string, string>();
  const inRingOrder = keys
    .map((key) => ({ key, hash: ringHash(key) }))
    .sort((a, b) => a.hash - b.hash || (a.key < b.key ? -1 : 1));
  for (const { key } of inRingOrder) {
    for (const member of ring.walkFrom(key)) {
      const load = loads.get(member) ?? 0;
      if (load >= limit) continue;
      loads.set(member, load + 1);
      owners.set(key, member);
      break;
    }
  }
  return owners;
}
