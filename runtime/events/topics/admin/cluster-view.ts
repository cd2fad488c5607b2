/**
 * The cluster as Kafka's clients see it: the brokers with the addresses that a client can reach, and the topics of the event log.
 */

import type { TopicSettings } from '../../../../core/events/topics/topic-settings.ts';
import type { RequestContext } from '../../shared/api-handlers.ts';

export interface Broker {
  readonly id: number;
  readonly host: string;
  readonly port: number;
}

export interface Cluster {
  /** 22 characters; never changes. */
  readonly id: string;
  /** The listening brokers, sorted by id, with addresses that this client can use. */
  brokers(client: Pick<RequestContext, 'brokerHost'>): readonly Broker[];
  /** The same with those that are restarting. librdkafka never repeats a request that waits for a broker that has vanished. */
  announcedBrokers(client: Pick<RequestContext, 'brokerHost'>): readonly Broker[];
}

export interface PartitionView {
  readonly index: number;
  /** The replica that owns it; null: none at the moment. */
  readonly leader: number | null;
  /** Grows with each new leader. */
  readonly epoch: number;
}

export interface TopicView {
  readonly name: string;
  /** 22 characters of base64url; another topic of this name has another one. */
  readonly id: string;
  readonly settings: TopicSettings;
  /** By index. */
  readonly partitions: readonly PartitionView[];
}

/** The event log, as far as the controller needs it. */
export interface Topics {
  /** Another number whenever a topic was made or deleted, or has grown. */
  readonly revision: number;
  /** The default settings of topics that clients create. */
  readonly defaults: TopicSettings;
  /** Creates a topic because a client has named it. @throws KafkaError if the name is not free for that */
  createOnUse(name: string): Promise<void>;
  topicViews(): Promise<readonly TopicView[]>;
  /** null: there is no such topic. */
  topicView(name: string): Promise<TopicView | null>;
  createTopic(name: string, settings: TopicSettings): Promise<void>;
  deleteTopic(name: string): Promise<void>;
  growTopic(name: string, partitions: number): Promise<void>;
  changeSettings(name: string, settings: TopicSettings): Promise<void>;
}
