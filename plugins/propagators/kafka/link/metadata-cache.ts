/**
 * What an app knows of a cluster's brokers and topics. One request renews all its topics, and each gets its own outcome. The client's
 * cache would fail them all for one that is missing or forbidden, and can only forget them all.
 */

import { type Broker, type metadataV12, ResponseError } from '@platformatic/kafka';
import type { Clock } from 'threadkeeper/plugin';

const METADATA_API = { key: 3, version: 12 };
const UNKNOWN_TOPIC = 3;

type Metadata = metadataV12.MetadataResponse;

export interface TopicLayout {
  /** Kafka's id of the cluster. */
  readonly cluster: string;
  /** Changes when a topic is deleted and recreated. */
  readonly topicId: string;
  readonly partitions: readonly { readonly leader: number }[];
}

interface Entry {
  known: { readonly layout: TopicLayout; readonly atMs: number } | null;
  asking: Promise<TopicLayout> | null;
}

export class UnknownTopicError extends Error {}

export class MetadataCache {
  /** By node id, as of the last response. */
  brokers: ReadonlyMap<number, Broker> = new Map();
  readonly #clock: Clock;
  readonly #send: (topics: string[]) => Promise<Metadata>;
  readonly #entries = new Map<string, Entry>();
  /** The request that leaves at the end of this turn. */
  #next: { readonly topics: Set<string>; readonly response: Promise<Metadata> } | null = null;

  constructor(clock: Clock, send: (topics: string[]) => Promise<Metadata>) {
    this.#clock = clock;
    this.#send = send;
  }

  /** @throws UnknownTopicError; the client's error */
  async layout(topic: string, ageMsMax: number): Promise<TopicLayout> {
    const entry = this.#entries.getOrInsertComputed(topic, () => ({ known: null, asking: null }));
    if (entry.known !== null && this.#clock.elapsedMs() - entry.known.atMs <= ageMsMax) return entry.known.layout;
    if (entry.known !== null && entry.asking === null) this.#renewAll();
    return await this.#renew(topic, entry);
  }

  /** Like `layout`, without the cache. */
  async lookUp(topic: string): Promise<TopicLayout> {
    const { topics, response } = this.#nextRequest();
    topics.add(topic);
    return layoutIn(await response, topic);
  }

  /** The next `layout` gets the response to a request that is sent after this call. */
  forget(topic: string): void {
    this.#entries.delete(topic);
  }

  renewBrokers(): Promise<Pick<Metadata, 'brokers' | 'controllerId'>> {
    return this.#nextRequest().response;
  }

  /** The topics then age together, and need no requests of their own. */
  #renewAll(): void {
    for (const [topic, entry] of this.#entries) {
      if (entry.known !== null) this.#renew(topic, entry).catch(() => {}); // its next user asks again
    }
  }

  #renew(topic: string, entry: Entry): Promise<TopicLayout> {
    entry.asking ??= this.#ask(topic, entry).finally(() => (entry.asking = null));
    return entry.asking;
  }

  async #ask(topic: string, entry: Entry): Promise<TopicLayout> {
    const layout = await this.lookUp(topic);
    entry.known = { layout, atMs: this.#clock.elapsedMs() };
    return layout;
  }

  #nextRequest() {
    if (this.#next === null) {
      const topics = new Set<string>();
      this.#next = { topics, response: this.#sendSoon(topics) };
    }
    return this.#next;
  }

  async #sendSoon(topics: ReadonlySet<string>): Promise<Metadata> {
    await new Promise((resolve) => setImmediate(resolve));
    this.#next = null;
    const metadata = await this.#send([...topics]);
    this.brokers = new Map(metadata.brokers.map(({ nodeId, host, port }) => [nodeId, { host, port }]));
    return metadata;
  }
}

function layoutIn(metadata: Metadata, topic: string): TopicLayout {
  const found = metadata.topics.find(({ name }) => name === topic);
  if (found === undefined) throw new Error(`Kafka returned nothing about topic ${topic}`);
  if (found.errorCode === UNKNOWN_TOPIC) throw new UnknownTopicError(`Unknown topic ${topic}.`);
  const { key, version } = METADATA_API;
  if (found.errorCode !== 0) throw new ResponseError(key, version, { [topic]: [found.errorCode, null] }, metadata);
  const partitions = [...found.partitions]
    .sort((one, other) => one.partitionIndex - other.partitionIndex)
    .map(({ leaderId }) => ({ leader: leaderId }));
  return { cluster: metadata.clusterId ?? 'null', topicId: found.topicId, partitions };
}
