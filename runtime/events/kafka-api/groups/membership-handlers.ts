/**
 * The APIs by which Kafka clients are members of a group: FindCoordinator, JoinGroup, SyncGroup, Heartbeat, LeaveGroup,
 * ConsumerGroupHeartbeat.
 */

import type { RequestOf } from '../../../../core/events/kafka/api.ts';
import type { apis } from '../../../../core/events/kafka/apis.ts';
import { errorCodeOf, KafkaError, KafkaErrorCode } from '../../../../core/events/kafka/error-code.ts';
import type { Caller, JoinRequest, SyncRequest } from '../../../../core/events/kafka/groups/group-members.ts';
import { excessOf, partsOfProtocols } from '../../../../core/events/kafka/groups/member-bytes.ts';
import { partitionsByTopic, topicPartition } from '../../../../core/events/kafka/groups/topic-partition.ts';
import type { PendingOffset } from '../../../../core/events/kafka/transactions/transactional-producer.ts';
import type { ApiCall, ApiHandlers, RequestContext } from '../../shared/api-handlers.ts';
import type { Seams } from '../../shared/seams.ts';
import type { Cluster } from '../../topics/admin/cluster-view.ts';
import type { GroupCoordinator } from '../../topics/groups/group-coordinator.ts';
import type { KnownTopics } from '../../topics/groups/known-topics.ts';
import type { ClientOffsets } from './client-offsets.ts';
import type { GroupBudget } from './group-budget.ts';
import type { MergeGroups } from './merge-groups.ts';
import type { SavedGroups } from './saved-groups.ts';

/** Apache Kafka's group.min.session.timeout.ms and group.max.session.timeout.ms. */
const SESSION_MS_MIN = 6000;
const SESSION_MS_MAX = 1_800_000;
const GROUP_NAME_MAX = 1000;
const HEARTBEAT_INTERVAL_MS = 5000;
/** FindCoordinatorRequest.CoordinatorType: of groups, and of transactions. */
const COORDINATOR_TYPES = [0, 1];
const NO_ONE = { nodeId: -1, host: '', port: -1 };

/** What the APIs of groups work with. */
export interface GroupParts {
  readonly coordinator: GroupCoordinator;
  readonly offsets: ClientOffsets;
  readonly saved: SavedGroups;
  readonly merges: () => Promise<MergeGroups>;
  readonly budget: GroupBudget;
  readonly topics: KnownTopics;
  readonly cluster: Pick<Cluster, 'brokers'>;
  readonly seams: Seams;
  /** Offsets of a group that an open transaction may still change. */
  readonly pendingOffsets: (group: string) => Promise<readonly Pick<PendingOffset, 'topic' | 'partition'>[]>;
}

export function membershipHandlers(parts: GroupParts): ApiHandlers {
  return {
    findCoordinator({ key, keyType, coordinatorKeys }, { version, context }) {
      const place = coordinatorFor(keyType, parts.cluster, context);
      const keys = version < 4 ? [key] : coordinatorKeys;
      return { ...place, coordinators: keys.map((one) => ({ key: one, ...place })) };
    },
    ...classicHandlers(parts),
    ...consumerHandlers(parts),
  };
}

/** The classic protocol: a member assigns the partitions. */
function classicHandlers({ coordinator, topics, saved, budget }: GroupParts): ApiHandlers {
  return {
    async joinGroup(request, call) {
      try {
        checkGroup(request.groupId);
        const { sessionTimeoutMs } = request;
        if (sessionTimeoutMs < SESSION_MS_MIN || sessionTimeoutMs > SESSION_MS_MAX)
          throw new KafkaError(KafkaErrorCode.invalidSessionTimeout);
        await topics.refresh();
        const response = await coordinator.join(
          admitJoin(request, call, budget),
          callerOf(call, coordinator),
          call.context.signal,
        );
        await saved.written(request.groupId);
        return response;
      } catch (error) {
        if (!(error instanceof KafkaError)) throw error;
        const { errorCode } = error;
        return { errorCode, memberId: request.memberId, protocolName: '', leader: '', members: [] };
      }
    },

    async syncGroup(request, { context }) {
      try {
        const response = await coordinator.sync(admitSync(request, budget), context.signal);
        await saved.written(request.groupId);
        return response;
      } catch (error) {
        if (!(error instanceof KafkaError)) throw error;
        return { errorCode: error.errorCode, assignment: Buffer.alloc(0) };
      }
    },

    heartbeat(request) {
      const beat = () => coordinator.act(request.groupId, ({ members }, nowMs) => members.heartbeat(request, nowMs));
      return { errorCode: errorCodeOf(beat) };
    },

    async leaveGroup({ groupId, memberId, members }, { version }) {
      const leaving = version < 3 ? [{ memberId, groupInstanceId: null }] : members;
      const codes = coordinator.act(groupId, (group, nowMs) => group.members.leave(leaving, nowMs));
      await saved.written(groupId);
      if (version < 3) return { errorCode: codes[0] ?? KafkaErrorCode.none };
      return {
        members: leaving.map(({ memberId: id, groupInstanceId }, index) => {
          return { memberId: id, groupInstanceId, errorCode: codes[index] ?? KafkaErrorCode.none };
        }),
      };
    },
  };
}

/** The consumer protocol of KIP-848: the coordinator assigns the partitions. */
function consumerHandlers(parts: GroupParts): ApiHandlers {
  const { saved, seams } = parts;
  return {
    async consumerGroupHeartbeat(request, call) {
      try {
        const response = await beatAsConsumer(request, call, parts);
        await saved.written(request.groupId);
        return response;
      } catch (error) {
        if (!(error instanceof KafkaError)) throw error;
        const { errorCode, message: errorMessage } = error;
        // Clients end with this error, and not all of them show its message.
        if (errorCode === KafkaErrorCode.invalidRequest) {
          const [client, group] = [call.context.clientId, request.groupId].map((text) => JSON.stringify(text));
          seams.log.warn(`a heartbeat of Kafka client ${client} in group ${group} is refused: ${errorMessage}`);
        }
        return { errorCode, errorMessage, memberEpoch: 0, heartbeatIntervalMs: 0 };
      }
    },
  };
}

/**
 * Every broker passes requests on to the one coordinator, and yet all must name the same broker. librdkafka asks several, and starts its join
 * again when the answer changes; the group then waits a whole session timeout for the first attempt.
 */
function coordinatorFor(keyType: number, cluster: GroupParts['cluster'], context: RequestContext) {
  if (!COORDINATOR_TYPES.includes(keyType)) return { errorCode: KafkaErrorCode.invalidRequest, ...NO_ONE };
  const [broker] = cluster.brokers(context);
  if (broker === undefined) return { errorCode: KafkaErrorCode.coordinatorNotAvailable, ...NO_ONE };
  return { errorCode: KafkaErrorCode.none, nodeId: broker.id, host: broker.host, port: broker.port };
}

/** @returns the request with copies of its bytes, which would keep the whole frame in memory @throws KafkaError */
function admitJoin(request: JoinRequest, { context }: ApiCall, budget: GroupBudget): JoinRequest {
  const { groupId, memberId, groupInstanceId, protocolType, protocols } = request;
  // It stays after the last member has left.
  if (protocolType.length > GROUP_NAME_MAX) throw new KafkaError(KafkaErrorCode.inconsistentGroupProtocol);
  if (memberId === '') budget.checkNewMember(groupId);
  budget.checkExcess(groupId, excessOf([memberId, groupInstanceId, context.clientId, ...partsOfProtocols(protocols)]));
  return { ...request, protocols: protocols.map(({ name, metadata }) => ({ name, metadata: Buffer.from(metadata) })) };
}

/** As `admitJoin`. */
function admitSync(request: SyncRequest, budget: GroupBudget): SyncRequest {
  const { groupId, assignments } = request;
  budget.checkExcess(
    groupId,
    assignments.reduce((sum, { assignment }) => sum + excessOf([assignment]), 0),
  );
  return { ...request, assignments: assignments.map((one) => ({ ...one, assignment: Buffer.from(one.assignment) })) };
}

function callerOf({ version, context: { clientId, clientHost } }: ApiCall, coordinator: GroupCoordinator): Caller {
  return { version, clientId, clientHost, unique: coordinator.unique() };
}

/** @throws KafkaError */
async function beatAsConsumer(
  request: RequestOf<typeof apis.consumerGroupHeartbeat>,
  call: ApiCall,
  { coordinator, topics, budget }: GroupParts,
) {
  checkHeartbeat(request, call.version);
  await topics.refresh(request.subscribedTopicNames ?? []);
  const owned = request.topicPartitions?.flatMap(({ topicId, partitions }) => {
    const name = topics.nameOf(topicId);
    return name === null ? [] : partitions.map((partition) => topicPartition(name, partition));
  });
  const { subscribedTopicRegex: pattern } = request;
  // RE2 takes a while to load, and few clients subscribe by a pattern.
  const matches = pattern ? { matches: (await import('./topic-pattern.ts')).topicPattern(pattern) } : {};
  const heartbeat = { ...request, ...matches, owned: owned === undefined ? null : new Set(owned) };
  const ids = [request.memberId, request.instanceId, call.context.clientId, request.rackId];
  if (request.memberEpoch === 0) budget.checkNewMember(request.groupId);
  budget.checkExcess(request.groupId, excessOf([...ids, pattern, ...(request.subscribedTopicNames ?? [])]));
  const { memberId, memberEpoch, assigned } = coordinator.actModern(request.groupId, (group, nowMs) =>
    group.consumerHeartbeat(heartbeat, callerOf(call, coordinator), nowMs),
  );
  const assignment = assigned === null ? null : { topicPartitions: withIds(topics, assigned) };
  return { memberId, memberEpoch, heartbeatIntervalMs: HEARTBEAT_INTERVAL_MS, assignment };
}

/** Partitions by topic id; those of topics that were just deleted are left out. */
export function withIds(topics: KnownTopics, names: Iterable<string>) {
  return Array.from(partitionsByTopic(names), ([topicName, partitions]) => {
    return { topicId: topics.idOf(topicName) ?? '', topicName, partitions };
  }).filter(({ topicId }) => topicId !== '');
}

/** @throws KafkaError */
function checkGroup(name: string): void {
  if (name === '' || name.length > GROUP_NAME_MAX) throw new KafkaError(KafkaErrorCode.invalidGroupId);
}

/** As GroupMetadataManager.throwIfConsumerGroupHeartbeatRequestIsInvalid of Apache Kafka does. */
function checkHeartbeat(request: RequestOf<typeof apis.consumerGroupHeartbeat>, version: number): void {
  const { groupId, memberId, memberEpoch, instanceId, rackId, topicPartitions } = request;
  const refuse = (text: string): never => {
    throw new KafkaError(KafkaErrorCode.invalidRequest, text);
  };
  checkGroup(groupId);
  if (memberId === '' && (version > 0 || memberEpoch !== 0)) refuse('the member needs an id');
  if (instanceId === '' || rackId === '') refuse('instance id and rack id must not be empty');
  if (memberEpoch < -2) refuse(`${memberEpoch} is not a valid member epoch`);
  if (memberEpoch === -2 && instanceId === null) refuse('only a static member can be back later');
  if (memberEpoch !== 0) return;
  // librdkafka sends such a heartbeat while it revokes its partitions after ILLEGAL_GENERATION. Kafka ends the client; this error
  // makes it join from the start.
  if (request.rebalanceTimeoutMs < 0 || topicPartitions === null || topicPartitions.length > 0)
    throw new KafkaError(
      KafkaErrorCode.unknownMemberId,
      'a member that joins has a rebalance timeout and no partitions',
    );
  if (request.subscribedTopicNames === null && request.subscribedTopicRegex === null)
    refuse('a member that joins names its topics');
}
