/** Assigns partitions within a group. The client's own assigner ignores which topic a member reads, and one group may read several. */

import type { GroupPartitionsAssigner } from '@platformatic/kafka';

/** The partitions of each topic go in turn to the members that read it. */
export const assignBySubscription: GroupPartitionsAssigner = (_own, members, _topics, metadata) => {
  const all = [...members];
  return all.map(([memberId, { topics = [] }]) => {
    const assignments = topics.map((topic) => {
      const readers = all.flatMap(([id, member]) => (member.topics?.includes(topic) ? [id] : []));
      const indexes = Array.from({ length: metadata.topics.get(topic)?.partitionsCount ?? 0 }, (_, index) => index);
      const partitions = indexes.filter((index) => readers[index % readers.length] === memberId);
      return [topic, { topic, partitions }] as const;
    });
    return { memberId, assignments: new Map(assignments) };
  });
};
