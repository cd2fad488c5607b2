/** The APIs by which tools look at groups and delete them: ListGroups, DescribeGroups, ConsumerGroupDescribe, DeleteGroups. */

import { KafkaErrorCode } from '../../../../core/events/kafka/error-code.ts';
import { CONSUMER_PROTOCOL } from '../../../../core/events/kafka/groups/consumer-protocol.ts';
import type { MemberGroup } from '../../../../core/events/kafka/groups/group-members.ts';
import type { ModernGroup } from '../../../../core/events/kafka/groups/modern-group.ts';
import type { ApiHandlers } from '../../shared/api-handlers.ts';
import type { KnownTopics } from '../../topics/groups/known-topics.ts';
import { type GroupParts, withIds } from './membership-handlers.ts';

/** Everything that can be done to a group: read, delete, describe, and their configs (AclEntry of Apache Kafka). */
const ALL_OPERATIONS = 3400;
const NOT_ASKED = -2147483648;
/** ConsumerGroupDescribeResponse: MemberType. */
const MemberType = { classic: 0, consumer: 1, process: 1 } as const;

export function groupAdminHandlers({ coordinator, offsets, topics }: GroupParts): ApiHandlers {
  return {
    async listGroups({ statesFilter, typesFilter }) {
      const live = coordinator.groups;
      const names = new Set([...live.keys(), ...(await offsets.groups())]);
      const groups = [...names].map((groupId) => ({ groupId, ...summaryOf(live.get(groupId) ?? null) }));
      const isWanted = (filter: readonly string[], value: string): boolean =>
        filter.length === 0 || filter.some((one) => one.toLowerCase() === value.toLowerCase());
      return {
        groups: groups.filter(
          ({ groupState, groupType }) => isWanted(statesFilter, groupState) && isWanted(typesFilter, groupType),
        ),
      };
    },

    async describeGroups({ groups, includeAuthorizedOperations }, { version }) {
      const authorizedOperations = includeAuthorizedOperations ? ALL_OPERATIONS : NOT_ASKED;
      const descriptions = groups.map(async (groupId) => {
        const members = coordinator.members(groupId);
        if (members !== null) return { ...members.describe(), groupId, authorizedOperations };
        const none = { groupId, protocolData: '', members: [] };
        if (await offsets.has(groupId))
          return { ...none, groupState: 'Empty', protocolType: CONSUMER_PROTOCOL, authorizedOperations };
        const dead = { ...none, groupState: 'Dead', protocolType: '' };
        if (version < 6) return dead;
        return { ...dead, errorCode: KafkaErrorCode.groupIdNotFound, errorMessage: notFound(groupId) };
      });
      return { groups: await Promise.all(descriptions) };
    },

    async consumerGroupDescribe({ groupIds, includeAuthorizedOperations }) {
      await topics.refresh();
      const authorizedOperations = includeAuthorizedOperations ? ALL_OPERATIONS : NOT_ASKED;
      return {
        groups: groupIds.map((groupId) => {
          const group = coordinator.modern(groupId);
          if (group !== null) return { groupId, ...descriptionOf(group, topics), authorizedOperations };
          // Clients then ask by DescribeGroups.
          const none = { groupState: '', groupEpoch: 0, assignmentEpoch: 0, assignorName: '', members: [] };
          const isClassic = coordinator.members(groupId) !== null;
          const errorMessage = isClassic ? `Group ${groupId} is not a consumer group.` : notFound(groupId);
          return { ...none, groupId, errorCode: KafkaErrorCode.groupIdNotFound, errorMessage };
        }),
      };
    },

    async deleteGroups({ groupsNames }) {
      const results = groupsNames.map(async (groupId) => {
        if (coordinator.members(groupId) !== null) return { groupId, errorCode: KafkaErrorCode.nonEmptyGroup };
        if (!(await offsets.has(groupId))) return { groupId, errorCode: KafkaErrorCode.groupIdNotFound };
        await offsets.removeGroup(groupId);
        coordinator.forget(groupId);
        return { groupId, errorCode: KafkaErrorCode.none };
      });
      return { throttleTimeMs: 0, results: await Promise.all(results) };
    },
  };
}

/** As Apache Kafka says it: tools pass it on to their users. */
function notFound(groupId: string): string {
  return `Group ${groupId} not found.`;
}

/** @param group  null: it has offsets, and no members */
function summaryOf(group: MemberGroup | null) {
  const {
    protocolType,
    state: groupState,
    type: groupType,
  } = group ?? { protocolType: CONSUMER_PROTOCOL, state: 'Empty', type: 'classic' };
  return { protocolType, groupState, groupType };
}

function descriptionOf(group: ModernGroup, topics: KnownTopics) {
  return {
    groupState: group.state,
    groupEpoch: group.generation,
    assignmentEpoch: group.generation,
    assignorName: group.assignor,
    members: Array.from(group.members, ({ id, kind, caller, epoch, ...member }) => ({
      memberId: id,
      instanceId: member.instanceId,
      rackId: member.rackId,
      memberEpoch: epoch,
      clientId: caller.clientId,
      clientHost: caller.clientHost,
      subscribedTopicNames: member.topics,
      subscribedTopicRegex: member.pattern,
      assignment: { topicPartitions: withIds(topics, group.assignedTo(id)) },
      targetAssignment: { topicPartitions: withIds(topics, group.targetOf(id)) },
      memberType: MemberType[kind],
    })),
  };
}
