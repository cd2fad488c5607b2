/** Summaries of topics and groups, for programs, tools and the status. */

import { GROUPS_PATH, groupOfZnode } from '../../../../core/events/topics/names.ts';
import type { TopicSettings } from '../../../../core/events/topics/topic-settings.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';
import type { ConsumerGroup, Rebalance } from '../groups/consumer-group.ts';
import type { GroupCoordinator } from '../groups/group-coordinator.ts';
import type { TopicLog } from '../topic-log.ts';

export interface PartitionSummary {
  readonly partition: number;
  /** The replica that serves it, or null. */
  readonly owner: number | null;
  readonly epoch: number;
  /** The oldest retained offset. */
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
  /** Members in this process, and Kafka clients. */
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

export async function summaryOfGroup(group: ConsumerGroup, clients: number): Promise<GroupSummary> {
  const partitions = await group.exactLags();
  return {
    group: group.name,
    topic: group.topic,
    generation: group.generation,
    members: group.memberCount + clients,
    partitions,
    lag: partitions.reduce((sum, { lag }) => sum + lag, 0),
    lastRebalance: group.lastRebalance,
  };
}

/** By topic, the groups that have offsets or Kafka clients there, by name. Each group is asked once, however many topics there are. */
export async function groupsByTopic(
  topics: readonly string[],
  { znodes, coordinator }: { readonly znodes: EventZnodes; readonly coordinator: GroupCoordinator },
): Promise<ReadonlyMap<string, readonly string[]>> {
  const names = await znodes.children(GROUPS_PATH);
  const read = await Promise.all(names.map((name) => znodes.children(`${GROUPS_PATH}/${name}`)));
  const readers = new Map(topics.map((topic) => [topic, new Set<string>()]));
  for (const [index, name] of names.entries())
    for (const topic of read[index] ?? []) readers.get(topic)?.add(groupOfZnode(name));
  for (const [name, group] of coordinator.groups)
    for (const topic of group.clientsByTopic().keys()) readers.get(topic)?.add(name);
  return new Map(Array.from(readers, ([topic, groups]) => [topic, [...groups].sort()]));
}
