/**
 * Assigns partitions to the members of a consumer group: evenly, and with as few moves as possible.
 *
 * A member keeps its partitions as far as its share allows. Only partitions without a living member, and those above a
 * member's share, move. Shares differ by one at most; members that had more keep the larger shares. Depends on its inputs
 * only.
 * Source: the goals of Kafka's cooperative sticky assignor (KIP-429), for one topic.
 */

/** Members by partition. Unassigned partitions have no entry. */
export type Assignment = ReadonlyMap<number, string>;

interface AssignmentInput {
  readonly partitions: number;
  /** Without duplicates. */
  readonly members: readonly string[];
  /** The previous assignment; it may name members that are gone. */
  readonly previous: Assignment;
  /** How many other partitions each member has. Members with fewer get more. Default: none. */
  readonly loads?: ReadonlyMap<string, number>;
}

/** Assigns every partition, unless there are no members. */
export function assignPartitions(question: AssignmentInput): Assignment {
  const { partitions, previous } = question;
  const shares = sharesOf(question);
  const assigned = new Map<number, string>();
  const free: number[] = [];
  for (let partition = 0; partition < partitions; partition += 1) {
    const member = previous.get(partition);
    const share = member === undefined ? 0 : (shares.get(member) ?? 0);
    if (member === undefined || share === 0) {
      free.push(partition);
      continue;
    }
    assigned.set(partition, member);
    shares.set(member, share - 1);
  }
  for (const [member, share] of shares) {
    for (const partition of free.splice(0, share)) assigned.set(partition, member);
  }
  return assigned;
}

/** The partitions whose member has changed, ascending. */
export function movedPartitions(before: Assignment, after: Assignment): readonly number[] {
  const all = new Set([...before.keys(), ...after.keys()]);
  return [...all].filter((partition) => before.get(partition) !== after.get(partition)).sort((a, b) => a - b);
}

/** The number of partitions for each member. If they cannot be equal, members that had more get the larger shares. */
function sharesOf({ partitions, members, previous, loads = new Map() }: AssignmentInput): Map<string, number> {
  const had = new Map(members.map((member) => [member, 0]));
  for (const [partition, member] of previous) {
    const count = had.get(member);
    if (count !== undefined && partition < partitions) had.set(member, count + 1);
  }
  const byHad = [...had].sort(([a, countA], [b, countB]) => countB - countA || (a < b ? -1 : 1));
  const loadOf = (member: string): number => loads.get(member) ?? 0;
  const level = levelOf(partitions, members.map(loadOf));
  const shares = new Map(byHad.map(([member]) => [member, Math.max(0, level - loadOf(member))]));
  let left = partitions - [...shares.values()].reduce((sum, share) => sum + share, 0);
  for (const [member, share] of shares) {
    if (left === 0 || loadOf(member) > level) continue;
    shares.set(member, share + 1);
    left -= 1;
  }
  return shares;
}

/** Up to where `count` more fill the loads, the lowest first. */
function levelOf(count: number, loads: readonly number[]): number {
  let sum = count;
  let level = Infinity;
  for (const [index, load] of loads.toSorted((a, b) => a - b).entries()) {
    if (load >= level) break;
    sum += load;
    level = Math.floor(sum / (index + 1));
  }
  return level;
}
