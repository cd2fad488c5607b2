/**
 * Assigns the partitions of several topics to members, for groups with server-side assignment (KIP-848).
 *
 *     uniform  evenly over all topics, with as few moves as possible: `assignPartitions`, for each set of topics with the same readers
 *     range    each topic in ranges, so that partitions of equal number meet, as joins need it
 */

import { assignPartitions } from '../../groups/assignment.ts';
import { type TopicPartition, topicPartition } from './topic-partition.ts';

interface AssignorInput {
  /** Number of partitions by topic. */
  readonly topics: ReadonlyMap<string, number>;
  /** Members by topic, without duplicates. */
  readonly readers: ReadonlyMap<string, readonly string[]>;
  readonly previous: ReadonlyMap<TopicPartition, string>;
}

/** Members by partition. */
export type GroupAssignment = ReadonlyMap<TopicPartition, string>;

export const ASSIGNORS = { uniform: assignUniformly, range: assignRanges } as const;
export type AssignorName = keyof typeof ASSIGNORS;

function assignUniformly({ topics, readers, previous }: AssignorInput): GroupAssignment {
  const crowds = new Map<string, { readonly members: readonly string[]; readonly topics: string[] }>();
  for (const [topic, members] of readers) {
    const key = members.toSorted().join('\n');
    const crowd = crowds.get(key);
    if (crowd === undefined) crowds.set(key, { members, topics: [topic] });
    else crowd.topics.push(topic);
  }
  const assigned = new Map<TopicPartition, string>();
  const loads = new Map<string, number>();
  // Assign the topics with the fewest subscribers first.
  for (const { members, topics: theirs } of [...crowds.values()].sort((a, b) => a.members.length - b.members.length)) {
    const partitions = interleaved(theirs, topics);
    const before = partitions.flatMap((partition, index) => {
      const member = previous.get(partition);
      return member === undefined ? [] : [[index, member] as const];
    });
    const shares = assignPartitions({ partitions: partitions.length, members, previous: new Map(before), loads });
    for (const [index, member] of shares) {
      assigned.set(partitions[index] ?? '', member);
      loads.set(member, (loads.get(member) ?? 0) + 1);
    }
  }
  return assigned;
}

/** The first partition of each topic, then the second: a member's share is of all topics, not all of some. */
function interleaved(names: readonly string[], topics: ReadonlyMap<string, number>): readonly TopicPartition[] {
  const sorted = names.toSorted();
  const partitions: TopicPartition[] = [];
  const highest = Math.max(...sorted.map((name) => topics.get(name) ?? 0));
  for (let partition = 0; partition < highest; partition += 1)
    for (const name of sorted)
      if (partition < (topics.get(name) ?? 0)) partitions.push(topicPartition(name, partition));
  return partitions;
}

function assignRanges({ topics, readers }: AssignorInput): GroupAssignment {
  const assigned = new Map<TopicPartition, string>();
  for (const [topic, members] of readers) {
    const partitions = topics.get(topic) ?? 0;
    const sorted = members.toSorted();
    const least = Math.floor(partitions / sorted.length);
    const larger = partitions % sorted.length;
    let next = 0;
    for (const [index, member] of sorted.entries()) {
      const end = next + least + (index < larger ? 1 : 0);
      for (; next < end; next += 1) assigned.set(topicPartition(topic, next), member);
    }
  }
  return assigned;
}
