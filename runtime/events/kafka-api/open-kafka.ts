/** Opens the ports for Kafka clients of an ensemble in this process, over its event log. */

import { randomBytes } from 'node:crypto';
import { CLUSTER_ID_PATH } from '../../../core/events/topics/names.ts';
import type { TopicSettings } from '../../../core/events/topics/topic-settings.ts';
import type { KafkaEndpoint } from '../../ensemble/security/kafka-port.ts';
import type { KafkaConfig } from '../../ensemble/security/kafka-settings.ts';
import type { Topics, TopicView } from '../topics/admin/cluster-view.ts';
import type { EventLog } from '../topics/event-log.ts';
import type { TopicLog } from '../topics/topic-log.ts';
import { configHandlers } from './controller/configs.ts';
import { KafkaController } from './controller/kafka-controller.ts';
import { metadataHandlers } from './controller/metadata.ts';
import { topicHandlers } from './controller/topics.ts';
import { KafkaGroups } from './groups/kafka-groups.ts';
import { transactionApis } from './transactions/transaction-apis.ts';

interface OpenKafkaOptions {
  readonly eventLog: EventLog;
  /** By replica. */
  readonly endpoints: readonly KafkaEndpoint[];
  readonly config: Pick<KafkaConfig, 'kafkaAdvertised' | 'kafkaAutoCreate'>;
  /** What becomes of the members that groups had in the last run. Default: `keep`. */
  readonly members?: 'keep' | 'forget';
}

/** Resolves once every live replica listens, or has logged why it cannot. */
export async function openKafka(options: OpenKafkaOptions): Promise<KafkaController> {
  const { eventLog, endpoints, config, members = 'keep' } = options;
  const made = Buffer.from(randomBytes(16).toString('base64url'));
  const { data: clusterId } = await eventLog.znodes.ensure(CLUSTER_ID_PATH, made);
  const topics = topicsOf(eventLog);
  const createsTopics = config.kafkaAutoCreate;
  const { clientTransactions: coordinator, groupServices: services } = eventLog;
  const groups: KafkaGroups = new KafkaGroups({
    services,
    topics,
    cluster: { brokers: (client) => controller.brokers(client) },
    pendingOffsets: (group) => coordinator.pendingOffsets(group),
  });
  await groups.restore(members);
  const controller: KafkaController = new KafkaController({
    clusterId: Buffer.from(clusterId).toString(),
    endpoints,
    advertised: config.kafkaAdvertised,
    hosts: eventLog.hosts,
    handlers: (cluster) => {
      return {
        ...metadataHandlers({ cluster, topics, createsTopics }),
        ...topicHandlers(topics),
        ...configHandlers({ topics, createsTopics }),
        ...groups.apis,
        ...transactionApis({
          coordinator,
          groups,
          newProducerId: () => eventLog.newProducerId(),
          partitionCount: async (topic) => (await topics.topicView(topic))?.partitions.length ?? 0,
          clock: services.seams.clock,
        }),
      };
    },
  });
  await controller.settled();
  return controller;
}

/** The topics of the event log, for Kafka's clients. A view opens the topic: clients that ask for its leaders will use it. */
function topicsOf(log: EventLog): Topics {
  const topicView = async (name: string): Promise<TopicView | null> => {
    try {
      return viewOf(await log.openTopic(name));
    } catch (error) {
      // There is none, or it is being deleted.
      if (error instanceof RangeError) return null;
      throw error;
    }
  };
  const saveSettings = async (name: string, settings: TopicSettings): Promise<void> => {
    await log.openTopic(name, settings);
  };
  return {
    get revision() {
      return log.topicsRevision;
    },
    topicView,
    async topicViews() {
      const views = await Promise.all((await log.topics()).map(({ topic }) => topicView(topic)));
      return views.filter((view) => view !== null);
    },
    createTopic: saveSettings,
    changeSettings: saveSettings,
    deleteTopic: (name) => log.deleteTopic(name),
    growTopic: (name, partitions) => log.growTopic(name, partitions),
  };
}

function viewOf({ name, id, settings, partitions }: TopicLog): TopicView {
  return {
    name,
    id,
    settings,
    partitions: partitions.map(({ index, owned, servedBy }) => ({ index, leader: servedBy, epoch: owned.epoch })),
  };
}
