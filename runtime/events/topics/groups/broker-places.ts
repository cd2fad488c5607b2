/** Reads how far the groups of an external topic have come, without joining them. */

import { parseOffset } from '../../../../core/events/groups/group-state.ts';
import type { GroupPosition } from '../../../../core/events/groups/offset-tracker.ts';
import type { FollowPosition } from '../../../../core/hooks/followed-topic.ts';
import type { ZnodeAccess } from '../../../../core/hooks/steps.ts';
import { BROKERS_PATH, brokerGroupsPath } from './broker-member.ts';

type ZnodeReads = Pick<ZnodeAccess, 'children' | 'read'>;

/**
 * The offsets of our own groups in an external topic, by group and partition. They are stored in znodes
 * (`BrokerGroups`); the broker's copy may be slightly older.
 * @param broker  as the propagator names the topic's data
 */
export async function placesInZnodes(
  znodes: ZnodeReads,
  { broker, topic }: { readonly broker: string; readonly topic: string },
): Promise<ReadonlyMap<string, ReadonlyMap<number, GroupPosition>>> {
  const groups = await znodes.children(brokerGroupsPath(broker));
  const places = await Promise.all(
    groups.map(async (group) => {
      const path = `${brokerGroupsPath(broker)}/${group}/${topic}`;
      const partitions = await znodes.children(path);
      const found = await Promise.all(partitions.map((partition) => znodes.read(`${path}/${partition}`)));
      const offsets = found.flatMap((znode, index) =>
        znode === null ? [] : [[Number(partitions[index]), parseOffset(path, znode.data)] as const],
      );
      return [group, new Map(offsets)] as const;
    }),
  );
  return new Map(places);
}

/** A guess: a group that has read all events may not have passed the aborted ones and the markers after them. */
export async function laggingGroups(znodes: ZnodeReads, topic: string, end: FollowPosition): Promise<string[]> {
  const lagging: string[] = [];
  for (const cluster of await znodes.children(BROKERS_PATH))
    for (const [group, places] of await placesInZnodes(znodes, { broker: `${cluster}/${end.topicId}`, topic }))
      if ([...places].some(([partition, { offset }]) => offset + 1 < (end.offsets[partition] ?? 0)))
        lagging.push(group);
  return lagging;
}

/** The sums over one group's partitions. Null if it has no offsets in this topic. */
export async function sumsOfGroup(
  znodes: ZnodeReads,
  { group, topic }: { readonly group: string; readonly topic: string },
  end: FollowPosition,
): Promise<{ readonly offset: number; readonly lag: number } | null> {
  for (const cluster of await znodes.children(BROKERS_PATH)) {
    const places = (await placesInZnodes(znodes, { broker: `${cluster}/${end.topicId}`, topic })).get(group);
    if (!places?.size) continue;
    const offset = [...places.values()].reduce((sum, place) => sum + place.offset, 0);
    return { offset, lag: Math.max(0, end.offsets.reduce((sum, one) => sum + one, 0) - offset) };
  }
  return null;
}
