/**
 * Where the copies of one topic's commits go:
 *
 *     a state topic            into that topic, so state needs no other topic and no other ACL
 *     a split state topic      into `threadkeeper.commits` if it can, because every process reads partition 0
 *     a user's topic           into `threadkeeper.commits`, because other programs would take a copy for an event
 *     dead letters, replies    nowhere. The former keep their aborted batches forever, and nobody waits long for the latter
 */

import type { produceV9 } from '@platformatic/kafka';
import { isRefusal, type KafkaCluster, KafkaRefusal, kafkaCode } from './cluster.ts';
import { pieceRecords } from './copy-format.ts';
import type { KafkaOptions } from './options.ts';
import { COMMITS_TOPIC, createCommand, OWN_TOPICS, type OwnPurpose, TIMINGS } from './own-topics.ts';
import { ALL_REPLICAS, WRITE_TIMEOUT_MS } from './produce-requests.ts';
import { IdempotentProducer, KafkaWriter } from './producer.ts';
import { findOrCreate, newTopicOf } from './topic-checks.ts';

export interface CopyTopic {
  readonly cluster: KafkaCluster;
  readonly writer: KafkaWriter;
  readonly producer: IdempotentProducer;
}

export class CopyTopics {
  readonly #options: KafkaOptions;
  readonly #purpose: OwnPurpose | null;
  readonly #isSplit: () => boolean;
  readonly #own: CopyTopic;
  #shared: CopyTopic | null = null;
  /** Null until the first commit. */
  #canShare: boolean | null = null;

  constructor(cluster: KafkaCluster, options: KafkaOptions, purpose: OwnPurpose | null, isSplit: () => boolean) {
    this.#isSplit = isSplit;
    this.#options = options;
    this.#purpose = purpose;
    this.#own = this.#topicOn(cluster);
  }

  /** @returns null if commits get no copies */
  async forWriting(signal: AbortSignal): Promise<CopyTopic | null> {
    const own = this.#purpose === 'state' ? this.#own : null;
    if (this.#purpose !== null && !this.#isSplit()) return own;
    this.#canShare ??= await this.#own.cluster.withRetries('a transaction', () => this.#openShared(), { signal });
    return this.#canShare ? this.#sharedTopic() : own;
  }

  /** The topic of an earlier copy. @returns null if it has been deleted since */
  async find(topicId: string): Promise<CopyTopic | null> {
    return await this.#own.cluster.withRetries('a transaction', async () => {
      if ((await this.#own.cluster.layout()).topicId === topicId) return this.#own;
      const { cluster } = this.#sharedTopic();
      const isThere =
        (await cluster.hasTopic(cluster.topic)) && (await cluster.layout({ forceUpdate: true })).topicId === topicId;
      return isThere ? this.#shared : null;
    });
  }

  /** Without a copy, a crash could lose a commit's events, so they wait. Only a state topic can keep its own copies instead. */
  async #openShared(): Promise<boolean> {
    const shared = this.#sharedTopic();
    const { cluster } = shared;
    try {
      cluster.forgetLeaders();
      await findOrCreate(cluster, newTopicOf(this.#options, 'commits'), 'commits');
      await tryWriting(shared);
      return true;
    } catch (error) {
      if (!(error instanceof KafkaRefusal) && !isRefusal(kafkaCode(error))) throw error;
      const command = createCommand(cluster, { ...OWN_TOPICS.commits.settings, ...TIMINGS.commits });
      const cause = `its commits cannot be copied to topic ${cluster.topic} (${cluster.explain(error)}). If that is missing, run: ${command}`;
      if (!this.#isSplit()) throw new Error(cause);
      cluster.context.log.warn(
        `topic ${this.#own.cluster.topic}: ${cause}. Then restart. Until then, every process reads the copies of all its commits`,
      );
      return false;
    }
  }

  #sharedTopic(): CopyTopic {
    this.#shared ??= this.#topicOn(this.#own.cluster.beside(COMMITS_TOPIC));
    return this.#shared;
  }

  #topicOn(cluster: KafkaCluster): CopyTopic {
    const writer = new KafkaWriter(cluster, this.#options);
    return { cluster, writer, producer: new IdempotentProducer(cluster, writer) };
  }
}

/** A user may see a topic without the right to write to it, and a commit would then wait forever. */
async function tryWriting({ cluster, writer }: CopyTopic): Promise<void> {
  const tombstone = pieceRecords('probe', [null], { topic: cluster.topic, nowMs: cluster.context.clock.now() });
  const request: produceV9.ProduceRequest = [ALL_REPLICAS, WRITE_TIMEOUT_MS, [...tombstone], { producerId: -1n }];
  await cluster.call('Produce', await writer.leaderOf(0), request);
}
