/**
 * The brokers, and the leader of each partition: what a client asks first, and again after each error that a new leader may have caused.
 */

import type { RequestOf, ResponseOf } from '../../../../core/events/kafka/api.ts';
import type { apis } from '../../../../core/events/kafka/apis.ts';
import { KafkaError, KafkaErrorCode } from '../../../../core/events/kafka/error-code.ts';
import { NO_ID } from '../../../../core/events/kafka/field.ts';
import type { ApiHandlers, RequestContext } from '../../shared/api-handlers.ts';
import type { Broker, Cluster, PartitionView, Topics, TopicView } from '../../topics/admin/cluster-view.ts';
import { checkTopicName, refusalOf, withinTime } from './refusals.ts';

interface MetadataOptions {
  readonly cluster: Cluster;
  readonly topics: Topics;
  /** Kafka's `auto.create.topics.enable`. */
  readonly createsTopics: boolean;
}

type TopicMetadata = NonNullable<ResponseOf<typeof apis.metadata>['topics']>[number];
type DescribedTopic = ResponseOf<typeof apis.describeTopicPartitions>['topics'][number];

/** Sets of operations as bit masks: everything, as without ACLs (AclEntry). */
const CLUSTER_OPERATIONS = 8096;
const TOPIC_OPERATIONS = 3576;
const NOT_ASKED = -2147483648;
/** How long a client waits for a topic that its question creates. After that it asks again. */
const CREATION_MS_MAX = 5000;
/** Topics that one question may create. The client asks again for the others. */
const CREATIONS_MAX = 100;
const PARTITIONS_MAX = 2000;
const BROKERS = 1;
/** Kafka's internal topics. An ordinary one of such a name would stay empty, and monitors would see no groups and no error. */
const INTERNAL_TOPICS: ReadonlySet<string> = new Set([
  '__consumer_offsets',
  '__transaction_state',
  '__share_group_state',
]);

export function metadataHandlers(options: MetadataOptions): ApiHandlers {
  const { cluster, topics } = options;
  return {
    async metadata(request, { version, context }) {
      const brokers = cluster.brokers(context);
      const wanted = request.topics === null || (version === 0 && request.topics.length === 0) ? null : request.topics;
      const found = await findTopics(options, wanted, request.allowAutoTopicCreation);
      const operations = request.includeTopicAuthorizedOperations ? TOPIC_OPERATIONS : NOT_ASKED;
      return {
        brokers: cluster.announcedBrokers(context).map(({ id, ...address }) => ({ nodeId: id, ...address })),
        clusterId: cluster.id,
        controllerId: controllerOf(brokers, context),
        topics: found.map((topic): TopicMetadata => {
          if ('errorCode' in topic) return { ...topic, partitions: [] };
          const partitions = topic.partitions.map((partition) => describePartition(partition, brokers));
          return { name: topic.name, topicId: topic.id, partitions, topicAuthorizedOperations: operations };
        }),
        clusterAuthorizedOperations: request.includeClusterAuthorizedOperations ? CLUSTER_OPERATIONS : NOT_ASKED,
      };
    },

    describeCluster({ endpointType, includeClusterAuthorizedOperations }, { context }) {
      const brokers = cluster.brokers(context);
      const isRefused = endpointType !== BROKERS;
      return {
        errorCode: isRefused ? KafkaErrorCode.unsupportedEndpointType : KafkaErrorCode.none,
        errorMessage: isRefused ? 'this is the endpoint of a broker' : null,
        clusterId: cluster.id,
        controllerId: controllerOf(brokers, context),
        brokers: isRefused ? [] : brokers.map(({ id, ...address }) => ({ brokerId: id, ...address })),
        clusterAuthorizedOperations: includeClusterAuthorizedOperations ? CLUSTER_OPERATIONS : NOT_ASKED,
      };
    },

    async describeTopicPartitions(request, { context }) {
      const brokers = cluster.brokers(context);
      return describePage(await topics.topicViews(), request, brokers);
    },
  };
}

type WantedTopic = NonNullable<RequestOf<typeof apis.metadata>['topics']>[number];
type FoundTopic = TopicView | { readonly errorCode: number; readonly name: string | null; readonly topicId: string };

/** Finds the topics that a client names, and creates missing ones if it may. @param wanted  null: all */
async function findTopics(
  { topics, createsTopics }: MetadataOptions,
  wanted: readonly WantedTopic[] | null,
  mayCreate: boolean,
): Promise<readonly FoundTopic[]> {
  if (wanted === null) return await topics.topicViews();
  let created = 0;
  const create = async (name: string): Promise<TopicView> => {
    if (!mayCreate || !createsTopics || INTERNAL_TOPICS.has(name))
      throw new KafkaError(KafkaErrorCode.unknownTopicOrPartition);
    created += 1;
    if (created > CREATIONS_MAX) throw new KafkaError(KafkaErrorCode.leaderNotAvailable);
    const creation = topics.createOnUse(name).then(() => topics.topicView(name));
    const view = await withinTime(CREATION_MS_MAX, creation).catch((error: unknown) => {
      if (error instanceof KafkaError && error.errorCode === KafkaErrorCode.invalidTopic) throw error;
      return null;
    });
    if (view === null) throw new KafkaError(KafkaErrorCode.leaderNotAvailable);
    return view;
  };
  const findNamed = async (name: string): Promise<FoundTopic> => {
    try {
      checkTopicName(name);
      return (await topics.topicView(name)) ?? (await create(name));
    } catch (error) {
      return { errorCode: refusalOf(error).errorCode, name, topicId: NO_ID };
    }
  };
  const hasIds = wanted.some(({ topicId }) => topicId !== NO_ID);
  const byId = new Map(hasIds ? (await topics.topicViews()).map((view) => [view.id, view]) : []);
  return await Promise.all(
    wanted.map(({ topicId, name }) => {
      if (topicId === NO_ID) return findNamed(name ?? '');
      return byId.get(topicId) ?? { errorCode: KafkaErrorCode.unknownTopicId, name: null, topicId };
    }),
  );
}

/** As many partitions as the client has room for, from its cursor on, in the order of the topics' names. */
function describePage(
  found: readonly TopicView[],
  { topics: asked, cursor, responsePartitionLimit }: RequestOf<typeof apis.describeTopicPartitions>,
  brokers: readonly Broker[],
): ResponseOf<typeof apis.describeTopicPartitions> {
  const views = new Map(found.map((view) => [view.name, view]));
  const names = asked.length === 0 ? [...views.keys()] : [...new Set(asked.map(({ name }) => name))];
  const start = cursor?.topicName ?? '';
  let left = Math.min(Math.max(responsePartitionLimit, 1), PARTITIONS_MAX);
  const described: DescribedTopic[] = [];
  for (const name of names.filter((one) => one >= start).sort()) {
    const from = name === start ? (cursor?.partitionIndex ?? 0) : 0;
    if (left === 0) return { topics: described, nextCursor: { topicName: name, partitionIndex: from } };
    const view = views.get(name);
    if (view === undefined) {
      const { unknownTopicOrPartition: errorCode } = KafkaErrorCode;
      described.push({ errorCode, name, topicId: NO_ID, partitions: [] });
      continue;
    }
    const partitions = view.partitions.slice(from, from + left);
    left -= partitions.length;
    described.push({
      name,
      topicId: view.id,
      partitions: partitions.map((partition) => ({
        ...describePartition(partition, brokers),
        // Java clients cannot read null here, which is the default.
        eligibleLeaderReplicas: [],
        lastKnownElr: [],
      })),
      topicAuthorizedOperations: TOPIC_OPERATIONS,
    });
    const next = from + partitions.length;
    if (next < view.partitions.length) {
      return { topics: described, nextCursor: { topicName: name, partitionIndex: next } };
    }
  }
  return { topics: described, nextCursor: null };
}

/** A leader that the client cannot reach counts as missing. */
function describePartition({ index, leader, epoch }: PartitionView, brokers: readonly Broker[]) {
  const reached = brokers.find(({ id }) => id === leader)?.id;
  const nodes = leader === null ? [] : [leader];
  return {
    errorCode: reached === undefined ? KafkaErrorCode.leaderNotAvailable : KafkaErrorCode.none,
    partitionIndex: index,
    leaderId: reached ?? -1,
    // Sent without a leader too: clients ignore metadata with a lower epoch.
    leaderEpoch: epoch,
    replicaNodes: nodes,
    isrNodes: nodes,
    offlineReplicas: [],
  };
}

/** Every broker passes on what only the controller can do. */
function controllerOf(brokers: readonly Broker[], { broker }: RequestContext): number {
  return brokers[0]?.id ?? broker;
}
