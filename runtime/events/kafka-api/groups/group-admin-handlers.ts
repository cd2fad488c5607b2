/** The APIs by which tools look at groups and delete them: ListGroups, DescribeGroups, ConsumerGroupDescribe, DeleteGroups. */

import { KafkaErrorCode } from '../../../../core/events/kafka/error-code.ts';
import { CONSUMER_PROTOCOL } from '../../../../core/events/kafka/groups/consumer-protocol.ts';
import type { ModernGroup } from '../../../../core/events/kafka/groups/modern-group.ts';
import type { ApiHandlers } from '../../shared/api-handlers.ts';
import type { KnownTopics } from '../../topics/groups/known-topics.ts';
import { type GroupParts, withIds } from './membership-handlers.ts';
import type { GroupKind } from './saved-groups.ts';

/** Everything that can be done to a group: read, delete, describe, and their configs (AclEntry of Apache Kafka). */
const ALL_OPERATIONS = 3400;
const NOT_ASKED = -2147483648;
/** ConsumerGroupDescribeResponse: MemberType. */
const MemberType = { classic: 0, consumer: 1, process: 1 } as const;

/** The kind of a group that has offsets, but has never had a Kafka client as a member. */
const OFFSETS_ONLY: GroupKind = { type: 'classic', protocolType: CONSUMER_PROTOCOL, generation: 0 };

/** That of a stream that merges. Kafka's tools leave the offsets of a stable group alone. */
const MERGING = { ...OFFSETS_ONLY, state: 'Stable' };

export function groupAdminHandlers(parts: GroupParts): ApiHandlers {
  const { coordinator, offsets, topics, saved, merges, cluster } = parts;
  const emptyGroup = (groupId: string) => ({ ...(saved.kinds.get(groupId) ?? OFFSETS_ONLY), state: 'Empty' });
  return {
    async listGroups({ statesFilter, typesFilter }, { context }) {
      // Clients ask every broker for the groups that it coordinates, and the first one coordinates all.
      if (cluster.brokers(context)[0]?.id !== context.broker) return { groups: [] };
      const live = coordinator.groups;
      const names = new Set([...live.keys(), ...saved.kinds.keys(), ...(await offsets.groups())]);
      const groups = [...new Set([...names, ...(await merges()).keys()])].map((groupId) => {
        const group = names.has(groupId) ? (live.get(groupId) ?? emptyGroup(groupId)) : MERGING;
        const { protocolType, state: groupState, type: groupType } = group;
        return { groupId, protocolType, groupState, groupType };
      });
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
        const { protocolType } = emptyGroup(groupId);
        if (await exists(parts, groupId)) return { ...none, groupState: 'Empty', protocolType, authorizedOperations };
        if ((await merges()).has(groupId))
          return { ...none, groupState: MERGING.state, protocolType, authorizedOperations };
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
          const { type, generation } = coordinator.members(groupId) ?? emptyGroup(groupId);
          if (type === 'consumer') {
            const epochs = { groupEpoch: generation, assignmentEpoch: generation };
            return { ...none, ...epochs, groupId, groupState: 'Empty', assignorName: 'uniform', authorizedOperations };
          }
          const isClassic = coordinator.members(groupId) !== null || saved.kinds.has(groupId);
          const errorMessage = isClassic ? `Group ${groupId} is not a consumer group.` : notFound(groupId);
          return { ...none, groupId, errorCode: KafkaErrorCode.groupIdNotFound, errorMessage };
        }),
      };
    },

    async deleteGroups({ groupsNames }) {
      const results = groupsNames.map(async (groupId) => ({ groupId, errorCode: await deleteGroup(parts, groupId) }));
      return { throttleTimeMs: 0, results: await Promise.all(results) };
    },
  };
}

async function exists({ saved, offsets }: GroupParts, groupId: string): Promise<boolean> {
  return saved.kinds.has(groupId) || (await offsets.has(groupId));
}

/** @returns an error code */
async function deleteGroup(parts: GroupParts, groupId: string): Promise<number> {
  const { coordinator, offsets, saved, merges, budget } = parts;
  if (coordinator.members(groupId) !== null) return KafkaErrorCode.nonEmptyGroup;
  if (!(await exists(parts, groupId)))
    return (await merges()).has(groupId) ? KafkaErrorCode.nonEmptyGroup : KafkaErrorCode.groupIdNotFound;
  await offsets.removeGroup(groupId);
  budget.releaseOffsets(groupId);
  if (coordinator.members(groupId) === null) await saved.remove(groupId);
  coordinator.forget(groupId);
  return KafkaErrorCode.none;
}

function isWanted(filter: readonly string[], value: string): boolean {
  return filter.length === 0 || filter.some((one) => one.toLowerCase() === value.toLowerCase());
}

/** Apache Kafka's wording, which tools show to their users. */
function notFound(groupId: string): string {
  return `Group ${groupId} not found.`;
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
