/** Summaries of topics and groups, for programs, tools and the status. */

import { GROUPS_PATH, groupOfZnode } from '../../../../core/events/topics/names.ts';
import type { TopicSettings } from '../../../../core/events/topics/topic-settings.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';
import type { ConsumerGroup, Rebalance } from '../groups/consumer-group.ts';
import type { TopicLog } from '../topic-log.ts';

export interface PartitionSummary {
  readonly partition: number;
  /** The replica whose thread serves it; null: none. */
  readonly owner: number | null;
  readonly epoch: number;
  /** The first offset that is kept. */
  readonly start: number;
  readonly highWater: number;
}

export interface TopicSummary {
  readonly topic: string;
  readonly settings: TopicSettings;
  readonly partitions: readonly PartitionSummary[];
}

export interface GroupSummary {
  readonly group: string;
  readonly topic: string;
  readonly generation: number;
  /** Members in this process. */
  readonly members: number;
  readonly partitions: readonly { readonly partition: number; readonly offset: number; readonly lag: number }[];
  readonly lag: number;
  readonly lastRebalance: Rebalance | null;
}

export function summaryOfTopic({ name, settings, partitions }: TopicLog): TopicSummary {
  return {
    topic: name,
    settings,
    partitions: partitions.map(({ index, owned, start, highWater, servedBy }) => {
      return { partition: index, owner: servedBy, epoch: owned.epoch, start, highWater };
    }),
  };
}

async function summaryOfGroup(group: ConsumerGroup, topic: string): Promise<GroupSummary> {
  const partitions = await group.exactLags();
  return {
    group: group.name,
    topic,
    generation: group.generation,
    members: group.memberCount,
    partitions,
    lag: partitions.reduce((sum, { lag }) => sum + lag, 0),
    lastRebalance: group.lastRebalance,
  };
}

/**
 * The groups that have offsets in these topics, by topic and name. Each group is asked once, however many topics there are.
 * @param open  opens a topic, and finds its groups
 */
export async function summariesOfGroups(
  topics: readonly Pick<TopicSummary, 'topic'>[],
  znodes: EventZnodes,
  open: (topic: string) => Promise<(group: string) => ConsumerGroup>,
): Promise<readonly GroupSummary[]> {
  const names = [...(await znodes.children(GROUPS_PATH))].sort();
  const read = await Promise.all(names.map((name) => znodes.children(`${GROUPS_PATH}/${name}`)));
  const readers = new Map(topics.map(({ topic }) => [topic, [] as string[]]));
  for (const [index, name] of names.entries())
    for (const topic of read[index] ?? []) readers.get(topic)?.push(groupOfZnode(name));
  const summaries = await Promise.all(
    [...readers].map(async ([topic, groups]) => {
      if (groups.length === 0) return [];
      const groupOf = await open(topic);
      return await Promise.all(groups.map((group) => summaryOfGroup(groupOf(group), topic)));
    }),
  );
  return summaries.flat();
}
