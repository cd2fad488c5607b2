/**
 * Assigns partitions within a group: evenly, and with as few moves as possible. The client's own assigner is not sticky, and ignores which
 * topic a member reads, although one group may read several.
 *
 * If the partitions don't divide evenly, some members get one more. With one partition, that member gets all the work.
 */

import type { GroupPartitionsAssigner } from '@platformatic/kafka';
import { ringHash } from 'threadkeeper/plugin';

/** What a member says when it joins. */
interface Claim {
  /** Its last assignment. */
  readonly partitions: readonly number[];
  /** How many partitions it knows of. The leader's metadata may be older. */
  readonly count: number;
  /** Its process is shutting down, so it gets partitions only if no member stays. */
  readonly givesWay?: boolean;
}

const COUNT_MAX = 65_536;

export function protocolOf(claim: () => Claim) {
  return {
    name: 'roundrobin',
    version: 1,
    get metadata(): string {
      return JSON.stringify(claim());
    },
  };
}

/** The members with the highest ranks get the larger shares. */
type Rank = (topic: string, memberId: string, claim: Claim) => number;

/** For consumers: members that had more get the larger shares, so a spare member takes nothing away. */
export const assignBySubscription: GroupPartitionsAssigner = (...group) =>
  assign((_topic, _id, { partitions }) => partitions.length, group);

/**
 * For pipelines, where the first process would otherwise keep every job type that has one partition. By a hash, each topic
 * prefers other processes. A member keeps its rank while others come and go.
 */
export const assignSpread: GroupPartitionsAssigner = (...group) =>
  assign((topic, id) => ringHash(`${topic} ${id}`), group);

function assign(rank: Rank, [, members, , metadata]: Parameters<GroupPartitionsAssigner>) {
  const all = [...members].sort(([a], [b]) => (a < b ? -1 : 1));
  const assigned = all.map(([memberId]) => ({ memberId, assignments: new Map() }));
  for (const topic of new Set(all.flatMap(([, { topics = [] }]) => topics))) {
    const readers = all.filter(([, { topics }]) => topics?.includes(topic));
    const claims = readers.map(([id, member]) => [id, claimIn(member.metadata)] as const);
    const count = Math.max(metadata.topics.get(topic)?.partitionsCount ?? 0, ...claims.map(([, one]) => one.count));
    const staying = claims.filter(([, { givesWay }]) => !givesWay);
    const ranked = (staying.length > 0 ? staying : claims).sort((a, b) => rank(topic, ...b) - rank(topic, ...a));
    const shares = share(new Map(ranked), count);
    for (const { memberId, assignments } of assigned)
      if (readers.some(([id]) => id === memberId))
        assignments.set(topic, { topic, partitions: shares.get(memberId) ?? [] });
  }
  return assigned;
}

/** The first members get the larger shares. */
function share(claims: ReadonlyMap<string, Claim>, count: number): ReadonlyMap<string, readonly number[]> {
  const free = new Set(Array.from({ length: count }, (_, partition) => partition));
  const shares = [...claims].map(([id, { partitions }], at) => ({
    id,
    had: partitions,
    size: Math.ceil((count - at) / claims.size),
    has: new Set<number>(),
  }));
  const fill = ({ size, has }: (typeof shares)[number], from: Iterable<number>): void => {
    for (const partition of from) if (has.size < size && free.delete(partition)) has.add(partition);
  };
  for (const one of shares) fill(one, one.had);
  for (const one of shares) fill(one, free);
  return new Map(shares.map(({ id, has }) => [id, [...has]]));
}

/** Other programs claim nothing. */
function claimIn(metadata: Buffer | string | undefined): Claim {
  try {
    const { partitions, count, givesWay } = JSON.parse(String(metadata));
    if (Array.isArray(partitions) && Number.isInteger(count) && count <= COUNT_MAX)
      return { partitions, count, givesWay: givesWay === true };
  } catch {
    // not JSON
  }
  return { partitions: [], count: 0 };
}
