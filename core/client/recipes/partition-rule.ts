/**
 * Which member of a group works on which keys of a set: the rule behind SetPartitioner. In: the keys, the members, and the
 * keys that one member has claimed so far. Out: the keys that this member must release, and those that it must claim.
 *
 * P1: members that see the same group agree on the owner of each key: every key has exactly one.
 * P2: when a member comes or goes, few keys change hands: a ring with bounded loads (core/kit/placement) assigns them.
 * P3: no member owns more than its share of the keys, `loadLimit` of core/kit/placement.
 *
 * Members may see different groups for a while, so two may claim one key. The key's lock makes sure that it has one holder
 * at a time.
 */

import { assignBounded } from '../../kit/placement/bounded-load.ts';
import { HashRing } from '../../kit/placement/hash-ring.ts';

interface PartitionInput {
  readonly keys: readonly string[];
  /** All members, in any order. */
  readonly members: readonly string[];
  readonly self: string;
  /** Keys that this member holds, or has asked for. */
  readonly asked: Iterable<string>;
}

interface PartitionVerdict {
  /** To release: they belong to another member. */
  readonly release: readonly string[];
  /** To claim: they belong to this member. */
  readonly claim: readonly string[];
}

/** A member that is not in the group releases all keys. */
export function partitionVerdict({ keys, members, self, asked }: PartitionInput): PartitionVerdict {
  const mine = new Set(keysOf(self, keys, members));
  const present = new Set(asked);
  return {
    release: [...present].filter((key) => !mine.has(key)),
    claim: [...mine].filter((key) => !present.has(key)),
  };
}

/** The keys that the ring assigns to a member. */
export function keysOf(self: string, keys: readonly string[], members: readonly string[]): readonly string[] {
  // Sorted, so that the order in the server's answer does not matter.
  const owners = assignBounded(new HashRing(members.toSorted()), [...new Set(keys)]);
  return [...owners].flatMap(([key, owner]) => (owner === self ? [key] : []));
}
