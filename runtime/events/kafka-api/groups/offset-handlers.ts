/** The APIs for the offsets of groups: OffsetCommit, OffsetFetch, OffsetDelete. */

import type { CommittedOffset } from '../../../../core/events/groups/group-state.ts';
import type { RequestOf, ResponseOf } from '../../../../core/events/kafka/api.ts';
import type { apis } from '../../../../core/events/kafka/apis.ts';
import { errorCodeOf, KafkaError, KafkaErrorCode } from '../../../../core/events/kafka/error-code.ts';
import type { Committer } from '../../../../core/events/kafka/groups/group-members.ts';
import {
  partitionsByTopic,
  type TopicPartition,
  topicPartition,
} from '../../../../core/events/kafka/groups/topic-partition.ts';
import type { ApiHandlers } from '../../shared/api-handlers.ts';
import type { GroupCoordinator } from '../../topics/groups/group-coordinator.ts';
import type { ClientCommit } from './client-offsets.ts';
import type { GroupParts } from './membership-handlers.ts';

/** Apache Kafka's offset.metadata.max.bytes. */
const METADATA_LENGTH_MAX = 4096;
const NOTHING_COMMITTED = { committedOffset: -1, committedLeaderEpoch: -1, metadata: '' };

type CommitRequest = RequestOf<typeof apis.offsetCommit>;
type CommittedPartition = CommitRequest['topics'][number]['partitions'][number];
type FetchedGroup = RequestOf<typeof apis.offsetFetch>['groups'][number];
type FetchAnswer = ResponseOf<typeof apis.offsetFetch>;

export function offsetHandlers(parts: GroupParts): ApiHandlers {
  const { coordinator, offsets, topics, saved } = parts;
  return {
    offsetCommit: (request, { version }) => commitOffsets(parts, request, version),

    async offsetFetch({ groupId, topics: named, groups, requireStable }, { version }) {
      if (version >= 8) {
        const answers = groups.map((group) => fetchGroup(parts, group, { requireStable, hasIds: version >= 10 }));
        return { groups: await Promise.all(answers) };
      }
      const group = {
        groupId,
        memberId: null,
        memberEpoch: -1,
        topics: named?.map((one) => ({ ...one, topicId: '' })) ?? null,
      };
      const answer = await fetchGroup(parts, group, { requireStable, hasIds: false });
      return {
        errorCode: answer.errorCode,
        topics: (answer.topics ?? []).map((topic) => ({ ...topic, name: topic.name ?? '' })),
      };
    },

    async offsetDelete({ groupId, topics: named }) {
      const members = coordinator.members(groupId);
      const isOther = members !== null && members.state !== 'Empty' && members.protocolType !== 'consumer';
      if (isOther || (members === null && !saved.kinds.has(groupId) && !(await offsets.has(groupId)))) {
        const errorCode = isOther ? KafkaErrorCode.nonEmptyGroup : KafkaErrorCode.groupIdNotFound;
        return { errorCode, throttleTimeMs: 0, topics: [] };
      }
      await topics.refresh();
      const answers = named.map(async ({ name, partitions }) => {
        const isRead = members?.reads(name) === true;
        const results = partitions.map(async ({ partitionIndex }) => {
          const isKnown = partitionIndex >= 0 && partitionIndex < (topics.sizes.get(name) ?? 0);
          if (isRead) return { partitionIndex, errorCode: KafkaErrorCode.groupSubscribedToTopic };
          if (!isKnown) return { partitionIndex, errorCode: KafkaErrorCode.unknownTopicOrPartition };
          await offsets.remove(groupId, name, partitionIndex);
          parts.budget.holdOffset(groupId, { topic: name, partition: partitionIndex, metadata: '' });
          return { partitionIndex, errorCode: KafkaErrorCode.none };
        });
        return { name, partitions: await Promise.all(results) };
      });
      return { throttleTimeMs: 0, topics: await Promise.all(answers) };
    },
  };
}

async function commitOffsets(
  { coordinator, offsets, topics, budget, seams }: GroupParts,
  request: CommitRequest,
  version: number,
): Promise<ResponseOf<typeof apis.offsetCommit>> {
  const { groupId, memberId, generationIdOrMemberEpoch: generation } = request;
  const committer = { generation, memberId, instanceId: request.groupInstanceId, isTransactional: false };
  await topics.refresh(request.topics.map(({ name, topicId }) => (version < 10 ? name : topicId)));
  // From here to `commit` nothing is awaited, so the member cannot lose its partitions in between.
  const refused = errorCodeOf(() => checkCommit(coordinator, groupId, committer));
  const client = { timeMs: seams.clock.now() };
  const commits: ClientCommit[] = [];
  const answers = request.topics.map(({ name: given, topicId, partitions }) => {
    const name = version < 10 ? given : topics.nameOf(topicId);
    const results = partitions.map((partition) => {
      const { partitionIndex, committedOffset: offset, committedLeaderEpoch: leaderEpoch } = partition;
      const fault =
        name === null ? KafkaErrorCode.unknownTopicId : faultOfOffset(partition, topics.sizes.get(name) ?? 0);
      const note = { ...client, leaderEpoch, metadata: partition.committedMetadata ?? '' };
      const held = { topic: name ?? '', partition: partitionIndex, metadata: note.metadata };
      const errorCode = refused || fault || errorCodeOf(() => budget.holdOffset(groupId, held));
      const commit = { partition: partitionIndex, offset, member: memberId, generation, client: note };
      // The partition has moved to this process, whose offset is newer.
      const isLate = name !== null && coordinator.members(groupId)?.isReserved(name, partitionIndex) === true;
      if (errorCode === KafkaErrorCode.none && name !== null && !isLate) commits.push({ ...commit, topic: name });
      return { partitionIndex, errorCode };
    });
    return { name: given, topicId, partitions: results };
  });
  if (commits.length > 0) await offsets.commit(groupId, commits);
  return { topics: answers };
}

/** @throws KafkaError if it may not commit offsets for the group */
export function checkCommit(coordinator: GroupCoordinator, group: string, committer: Committer): void {
  const isEmpty = coordinator.members(group) === null;
  // Not ILLEGAL_GENERATION: with the new protocol, librdkafka then sends a heartbeat that has epoch 0 and none of the fields of a join.
  if (isEmpty && committer.generation >= 0) throw new KafkaError(KafkaErrorCode.unknownMemberId);
  if (!isEmpty) coordinator.act(group, ({ members }, nowMs) => members.checkCommit(committer, nowMs));
}

/** Why an offset is refused, as an error code. @param count  of the topic's partitions; 0: there is no such topic */
export function faultOfOffset(
  { partitionIndex, committedMetadata }: Pick<CommittedPartition, 'partitionIndex' | 'committedMetadata'>,
  count: number,
): number {
  if (partitionIndex < 0 || partitionIndex >= count) return KafkaErrorCode.unknownTopicOrPartition;
  const isLong = (committedMetadata ?? '').length > METADATA_LENGTH_MAX;
  return isLong ? KafkaErrorCode.offsetMetadataTooLarge : KafkaErrorCode.none;
}

/**
 * Tools ask for all offsets, and consumers name their partitions. So a consumer with the name of a stream never skips what that
 * has read.
 */
async function committedIn(
  { coordinator, offsets, merges }: GroupParts,
  groupId: string,
  places: readonly TopicPartition[] | undefined,
): Promise<ReadonlyMap<TopicPartition, Pick<CommittedOffset, 'offset' | 'client'>>> {
  const own = await offsets.read(groupId, places ?? null);
  if (places !== undefined || own.size > 0 || coordinator.members(groupId) !== null) return own;
  return (await merges()).get(groupId) ?? own;
}

async function fetchGroup(
  parts: GroupParts,
  { groupId, memberId, memberEpoch, topics: named }: FetchedGroup,
  { requireStable, hasIds }: { readonly requireStable: boolean; readonly hasIds: boolean },
): Promise<NonNullable<FetchAnswer['groups']>[number]> {
  const { coordinator, topics, pendingOffsets, seams } = parts;
  const refused = errorCodeOf(() => coordinator.modern(groupId)?.checkFetch(memberId, memberEpoch));
  if (refused !== KafkaErrorCode.none) return { groupId, errorCode: refused, topics: [] };
  if (hasIds) await topics.refresh(named?.map(({ topicId }) => topicId));
  const wanted =
    named?.map((topic) => ({ ...topic, name: hasIds ? topics.nameOf(topic.topicId) : topic.name })) ?? null;
  const places = wanted?.flatMap(({ name, partitionIndexes }) =>
    name === null ? [] : partitionIndexes.map((partition) => topicPartition(name, partition)),
  );
  try {
    const committed = await committedIn(parts, groupId, places);
    const pending = requireStable ? await pendingOffsets(groupId) : [];
    const unstable = new Set(pending.map(({ topic, partition }) => topicPartition(topic, partition)));
    const answerOf = (name: TopicPartition, partitionIndex: number) => {
      if (unstable.has(name))
        return { partitionIndex, ...NOTHING_COMMITTED, errorCode: KafkaErrorCode.unstableOffsetCommit };
      const { offset, client } = committed.get(name) ?? {};
      if (offset === undefined) return { partitionIndex, ...NOTHING_COMMITTED };
      const { leaderEpoch = -1, metadata = '', negativeOffset } = client ?? {};
      return { partitionIndex, committedOffset: negativeOffset ?? offset, committedLeaderEpoch: leaderEpoch, metadata };
    };
    const all = Array.from(partitionsByTopic([...committed.keys(), ...unstable]), ([name, partitions]) => {
      return { name, topicId: topics.idOf(name) ?? '', partitionIndexes: [...new Set(partitions)] };
    });
    const answers = (wanted ?? all.filter(({ topicId }) => !hasIds || topicId !== '')).map(
      ({ name, topicId, partitionIndexes }) => {
        const unknown = { ...NOTHING_COMMITTED, errorCode: KafkaErrorCode.unknownTopicId };
        const partitions = partitionIndexes.map((partitionIndex) =>
          name === null
            ? { partitionIndex, ...unknown }
            : answerOf(topicPartition(name, partitionIndex), partitionIndex),
        );
        return hasIds ? { topicId, partitions } : { name: name ?? '', partitions };
      },
    );
    return { groupId, topics: answers };
  } catch (error) {
    seams.log.warn(`the offsets of group ${groupId} cannot be read: ${String(error)}`);
    return { groupId, errorCode: KafkaErrorCode.unknownServerError, topics: [] };
  }
}
