/** The topics of the event log, for Kafka's clients. A view opens the topic: clients that ask for its leaders will use it. */

import { KafkaError, KafkaErrorCode } from '../../../core/events/kafka/error-code.ts';
import { TOPIC_DEFAULTS, type TopicSettings } from '../../../core/events/topics/topic-settings.ts';
import type { Topics, TopicView } from '../topics/admin/cluster-view.ts';
import type { EventLog } from '../topics/event-log.ts';
import type { TopicLog } from '../topics/topic-log.ts';

interface ClientTopicsOptions {
  /** The partition count of a new topic, unless the client specifies one. */
  readonly partitions: number;
  readonly isInMemory: (topic: string) => boolean;
}

export function clientTopics(log: EventLog, { partitions, isInMemory }: ClientTopicsOptions): Topics {
  const defaults = { ...TOPIC_DEFAULTS, partitions };
  const { seams } = log.groupServices;
  const warned = new Set<string>();
  const warnOfMemory = (name: string): void => {
    if (warned.has(name)) return;
    warned.add(name);
    const problem = `a Kafka client uses topic ${name}, which a pipeline keeps in memory: they share no events`;
    seams.log.warn(`${problem}. Give the pipeline the propagator "log"`);
  };
  const viewNamed = async (name: string): Promise<TopicView | null> => {
    const topic = await log.findTopic(name);
    return topic === null ? null : viewOf(topic);
  };
  const saveSettings = async (name: string, settings: TopicSettings): Promise<void> => {
    await log.openTopic(name, settings);
    const copies = Number(settings.kafkaConfigs?.['min.insync.replicas'] ?? 1);
    if (copies > 1)
      seams.log.warn(`topic ${name} has min.insync.replicas=${copies}, but each partition has one copy here`);
  };
  return {
    get revision() {
      return log.topicsRevision;
    },
    defaults,
    topicView(name) {
      if (isInMemory(name)) warnOfMemory(name);
      return viewNamed(name);
    },
    async topicViews() {
      const views = await Promise.all((await log.topics()).map(({ topic }) => viewNamed(topic)));
      return views.filter((view) => view !== null);
    },
    async createOnUse(name) {
      if (isInMemory(name))
        throw new KafkaError(KafkaErrorCode.invalidTopic, `a pipeline keeps topic ${name} in memory`);
      // Nothing else is named, so that a topic that another client has just created keeps its configs.
      await log.openTopic(name, { partitions });
    },
    createTopic: saveSettings,
    changeSettings: saveSettings,
    deleteTopic: (name) => log.deleteTopic(name),
    growTopic: (name, count) => log.growForClient(name, count),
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
