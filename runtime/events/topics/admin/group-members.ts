/** The members of a consumer group, as Kafka's DescribeGroups has them: Kafka clients, and members in this process. */

import { CONSUMER_PROTOCOL, readAssignment } from '../../../../core/events/kafka/groups/consumer-protocol.ts';
import type { GroupCoordinator } from '../groups/group-coordinator.ts';

export interface GroupMembers {
  /** Kafka's name for it, such as Stable, PreparingRebalance or Empty. */
  readonly state: string;
  readonly members: readonly {
    readonly id: string;
    readonly clientId: string;
    readonly host: string;
    /** Such as `orders/3`. */
    readonly partitions: readonly string[];
  }[];
}

export function membersOfGroup(coordinator: GroupCoordinator, group: string): GroupMembers {
  const description = coordinator.members(group)?.describe();
  if (description === undefined) return { state: 'Empty', members: [] };
  const { groupState: state = 'Unknown', protocolType, members = [] } = description;
  return {
    state,
    members: members.map(({ memberId, clientId, clientHost, memberAssignment }) => ({
      id: memberId,
      clientId,
      host: clientHost,
      // Other protocols, such as that of Kafka Connect, assign something else.
      partitions: protocolType === CONSUMER_PROTOCOL ? [...readAssignment(memberAssignment)] : [],
    })),
  };
}
