/** Topics made, deleted and given more partitions by Kafka's admin clients. One topic that fails leaves the others. */

import type { RequestOf, ResponseOf } from '../../../../core/events/kafka/api.ts';
import type { apis } from '../../../../core/events/kafka/apis.ts';
import { changeTopicConfigs, topicConfigs } from '../../../../core/events/kafka/connection/configs.ts';
import { KafkaError, KafkaErrorCode } from '../../../../core/events/kafka/error-code.ts';
import { NO_ID } from '../../../../core/events/kafka/field.ts';
import { TOPIC_PARTITIONS_MAX, type TopicSettings } from '../../../../core/events/topics/topic-settings.ts';
import type { ApiHandlers } from '../../shared/api-handlers.ts';
import type { Topics, TopicView } from '../../topics/admin/cluster-view.ts';
import { checkedConfig } from './configs.ts';
import { checkTopicName, GRANTED, outcomeOf, refusalOf, withinTime } from './refusals.ts';

type NewTopic = RequestOf<typeof apis.createTopics>['topics'][number];
type CreatedTopic = ResponseOf<typeof apis.createTopics>['topics'][number];

/** Stands for the default of the server. */
const UNSAID = -1;

export function topicHandlers(topics: Topics): ApiHandlers {
  return {
    async createTopics({ topics: wanted, timeoutMs, validateOnly }) {
      const create = async (topic: NewTopic): Promise<CreatedTopic> => {
        const { name } = topic;
        try {
          refuseRepeated(name, wanted);
          const settings = settingsOf(topic, topics.defaults);
          if ((await topics.topicView(name)) !== null) {
            throw new KafkaError(KafkaErrorCode.topicAlreadyExists, `Topic '${name}' already exists.`);
          }
          if (validateOnly) return describeCreated({ name, id: NO_ID, settings });
          const creation = topics.createTopic(name, settings).then(() => topics.topicView(name));
          return describeCreated((await withinTime(timeoutMs, creation)) ?? { name, id: NO_ID, settings });
        } catch (error) {
          return { name, ...refusalOf(error) };
        }
      };
      return { topics: await Promise.all(wanted.map(create)) };
    },

    async deleteTopics({ topics: wanted, topicNames, timeoutMs }) {
      const named = topicNames.map((name) => ({ name, topicId: NO_ID }));
      const remove = async ({ name, topicId }: { readonly name: string | null; readonly topicId: string }) => {
        const view = name === null ? await topicById(topics, topicId) : await topics.topicView(name);
        const outcome = await outcomeOf(async () => {
          const unknown = name === null ? KafkaErrorCode.unknownTopicId : KafkaErrorCode.unknownTopicOrPartition;
          if (view === null) throw new KafkaError(unknown, 'This server does not host this topic.');
          await withinTime(timeoutMs, topics.deleteTopic(view.name));
        });
        return { name: name ?? view?.name ?? null, topicId: view?.id ?? topicId, ...outcome };
      };
      return { responses: await Promise.all([...wanted, ...named].map(remove)) };
    },

    async createPartitions({ topics: wanted, timeoutMs, validateOnly }) {
      const grow = async ({ name, count }: (typeof wanted)[number]) => {
        const outcome = await outcomeOf(async () => {
          refuseRepeated(name, wanted);
          const view = await topics.topicView(name);
          if (view === null) throw new KafkaError(KafkaErrorCode.unknownTopicOrPartition);
          const current = view.partitions.length;
          if (count <= current || count > TOPIC_PARTITIONS_MAX) {
            const text = `The topic ${name} currently has ${current} partition(s); ${count} is not a number of ${current + 1} to ${TOPIC_PARTITIONS_MAX}.`;
            throw new KafkaError(KafkaErrorCode.invalidPartitions, text);
          }
          if (!validateOnly) await withinTime(timeoutMs, topics.growTopic(name, count));
        });
        return { name, ...outcome };
      };
      return { results: await Promise.all(wanted.map(grow)) };
    },
  };
}

function refuseRepeated(name: string, wanted: readonly { readonly name: string }[]): void {
  if (wanted.filter((other) => other.name === name).length === 1) return;
  throw new KafkaError(KafkaErrorCode.invalidRequest, `the request names ${name} more than once`);
}

/** @throws KafkaError for what a topic cannot be */
function settingsOf(
  { name, numPartitions, replicationFactor, assignments, configs }: NewTopic,
  defaults: TopicSettings,
): TopicSettings {
  checkTopicName(name);
  // The client's choice of leaders is ignored: we place partitions ourselves.
  if (assignments.length > 0) {
    const places = assignments.map(({ partitionIndex }) => partitionIndex).sort((a, b) => a - b);
    if (places.some((place, index) => place !== index) || numPartitions !== UNSAID || replicationFactor !== UNSAID) {
      const text = 'the assignment must list partitions 0, 1, …; leave their number and the replication factor at -1';
      throw new KafkaError(KafkaErrorCode.invalidReplicaAssignment, text);
    }
  }
  const asked = assignments.length > 0 ? assignments.length : numPartitions;
  const partitions = asked === UNSAID ? defaults.partitions : asked;
  if (partitions < 1 || partitions > TOPIC_PARTITIONS_MAX) {
    const text = `Number of partitions must be 1 to ${TOPIC_PARTITIONS_MAX}, or -1 for the default.`;
    throw new KafkaError(KafkaErrorCode.invalidPartitions, text);
  }
  if (replicationFactor < 1 && replicationFactor !== UNSAID) {
    throw new KafkaError(KafkaErrorCode.invalidReplicationFactor, 'Replication factor must be larger than 0, or -1.');
  }
  const changes = configs.map(({ name: config, value }) => checkedConfig(config, value));
  return changeTopicConfigs({ ...defaults, partitions }, changes);
}

function describeCreated({ name, id, settings }: Pick<TopicView, 'name' | 'id' | 'settings'>): CreatedTopic {
  return {
    name,
    topicId: id,
    ...GRANTED,
    numPartitions: settings.partitions,
    replicationFactor: 1,
    configs: topicConfigs(settings).map(({ name: config, value, source: configSource }) => ({
      name: config,
      value,
      readOnly: false,
      configSource,
      isSensitive: false,
    })),
  };
}

async function topicById(topics: Topics, id: string): Promise<TopicView | null> {
  return (await topics.topicViews()).find((view) => view.id === id) ?? null;
}
