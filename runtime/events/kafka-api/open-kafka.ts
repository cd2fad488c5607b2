/** Opens the ports for Kafka clients of an ensemble in this process, over its event log. */

import { randomBytes } from 'node:crypto';
import { CLUSTER_ID_PATH } from '../../../core/events/topics/names.ts';
import type { KafkaEndpoint } from '../../ensemble/security/kafka-port.ts';
import type { KafkaConfig } from '../../ensemble/security/kafka-settings.ts';
import type { EventLog } from '../topics/event-log.ts';
import { clientTopics } from './client-topics.ts';
import { configHandlers } from './controller/configs.ts';
import { KafkaController } from './controller/kafka-controller.ts';
import { metadataHandlers } from './controller/metadata.ts';
import { topicHandlers } from './controller/topics.ts';
import { KafkaGroups } from './groups/kafka-groups.ts';
import { transactionApis } from './transactions/transaction-apis.ts';

/** How often the lag of the clients' groups is measured for the metrics. */
const MEASURE_EVERY_MS = 5000;

interface OpenKafkaOptions {
  readonly eventLog: EventLog;
  /** By replica. */
  readonly endpoints: readonly KafkaEndpoint[];
  readonly config: Pick<
    KafkaConfig,
    'kafkaAdvertised' | 'kafkaAutoCreate' | 'kafkaPartitions' | 'kafkaInitialRebalanceDelayMs'
  >;
  /** Whether a pipeline keeps this topic in memory, where Kafka clients cannot reach it. Default: none does. */
  readonly isInMemory?: (topic: string) => boolean;
  /** What becomes of the members that groups had in the last run. Default: `keep`. */
  readonly members?: 'keep' | 'forget';
}

/** Resolves once every live replica listens, or has logged why it cannot. */
export async function openKafka(options: OpenKafkaOptions): Promise<KafkaController> {
  const { eventLog, endpoints, config, members = 'keep', isInMemory = () => false } = options;
  const made = Buffer.from(randomBytes(16).toString('base64url'));
  const { data: clusterId } = await eventLog.znodes.ensure(CLUSTER_ID_PATH, made);
  const topics = clientTopics(eventLog, { partitions: config.kafkaPartitions, isInMemory });
  const createsTopics = config.kafkaAutoCreate;
  const { clientTransactions: coordinator, groupServices: services } = eventLog;
  services.coordinator.initialDelayMs = config.kafkaInitialRebalanceDelayMs;
  const groups: KafkaGroups = new KafkaGroups({
    services,
    topics,
    cluster: { brokers: (client) => controller.brokers(client) },
    pendingOffsets: (group) => coordinator.pendingOffsets(group),
    definitionsOf: (topic) => eventLog.upkeep.definitionsOf(topic),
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
  void measureGroups(eventLog);
  return controller;
}

/** Until the event log closes. Never rejects. */
async function measureGroups(eventLog: EventLog): Promise<void> {
  const { seams, signal } = eventLog.groupServices;
  let hasFailed = false;
  while (!signal.aborted) {
    try {
      await seams.clock.wait(MEASURE_EVERY_MS, signal);
      await eventLog.measureGroups();
      hasFailed = false;
    } catch (error) {
      if (!signal.aborted && !hasFailed)
        seams.log.warn(`the lag of Kafka clients cannot be measured: ${String(error)}`);
      hasFailed = true;
    }
  }
}
