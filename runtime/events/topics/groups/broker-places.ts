/** Reads how far the groups of an external topic have come, without joining them. */

import { parseOffset } from '../../../../core/events/groups/group-state.ts';
import type { GroupPosition } from '../../../../core/events/groups/offset-tracker.ts';
import type { ZnodeAccess } from '../../../../core/hooks/steps.ts';
import { brokerGroupsPath } from './broker-member.ts';

/**
 * The offsets of our own groups in an external topic, by group and partition. They are stored in znodes
 * (`BrokerGroups`); the broker's copy may be slightly older.
 * @param broker  as the propagator names the topic's data
 */
export async function placesInZnodes(
  znodes: Pick<ZnodeAccess, 'children' | 'read'>,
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
