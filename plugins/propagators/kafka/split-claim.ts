/**
 * Gives a state topic the partitions of a split one, and marks it (split-mark.ts).
 *
 * A change log takes its extra partitions only while they are empty. It does not matter
 * who added them. Once they contain hashed keys, the topic stays as it is.
 */

import type { ZnodeAccess } from 'threadkeeper/plugin';
import { type KafkaCluster, RECENT, type TopicLayout, znodesOf } from './cluster.ts';
import { scanFrom } from './cursor.ts';
import type { KafkaOptions } from './options.ts';
import type { IdempotentProducer, KafkaWriter } from './producer.ts';
import { fetchPartition, offsetsAt } from './reading.ts';
import { isSplitMark, MARK_PARTITION, splitMark } from './split-mark.ts';

const MARK_BYTES = 1024;

interface SplitClaimOptions {
  readonly cluster: KafkaCluster;
  readonly writer: KafkaWriter;
  readonly producer: IdempotentProducer;
  readonly znodes: ZnodeAccess;
}

export class SplitClaim {
  readonly #options: SplitClaimOptions;

  constructor(options: SplitClaimOptions) {
    this.#options = options;
  }

  /** How many partitions a topic gets that does not exist yet. Call it just before you create it. */
  async partitionsOfNew(options: KafkaOptions): Promise<number> {
    const { cluster } = this.#options;
    const { split, log } = cluster.context;
    if (split?.isChangeLog !== true) return 1;
    const partitions = (await split.inputPartitions()) + 1;
    const refusal = await cluster.whyNotCreated(cluster.topic, { ...options, partitions });
    if (refusal === null) return partitions;
    log.info(
      `topic ${cluster.topic} gets one partition, so each process reads all of it. To split it later, run "threadkeeper events move ${cluster.context.topic} --split"`,
    );
    return 1;
  }

  /** Marks a topic with several partitions if it may. @returns whether it is marked */
  async take(): Promise<boolean> {
    const { cluster, writer, producer, znodes } = this.#options;
    const { split, clock } = cluster.context;
    const layout = await cluster.withRetries('the topic', () => cluster.layout());
    if (layout.partitions.length === 1) return false;
    // The look at the ends comes first, because another process may be marking it.
    const isUnused = await hasUnusedPartitions(cluster);
    const isMarked = !isUnused && (await hasSplitMark(cluster));
    if (!isUnused || split === undefined) return isMarked;
    // A reload may have added the operators. Their first commit has then created the znode.
    const isChangeLog = split.isChangeLog || (await znodes.read(splitPath(layout))) !== null;
    if (!isChangeLog) return false;
    const place = () => writer.place([splitMark(clock.now())], () => MARK_PARTITION);
    await producer.writeAll(await cluster.withRetries('an event', place), cluster.signal);
    return true;
  }

  /** @returns why the topic still has fewer partitions; null if it has enough */
  async grow(partitions: number, mayGrow: boolean): Promise<string | null> {
    const { cluster } = this.#options;
    const hasEnough = async (): Promise<boolean> => {
      const layout = await cluster.withRetries('the topic', () => cluster.layout({ forceUpdate: true }));
      return layout.partitions.length >= partitions;
    };
    if (await hasEnough()) return null;
    if (!mayGrow) return 'the option create is false';
    const refusal = await cluster.withRetries('the topic', () => cluster.whyNotGrown(partitions));
    if (refusal === null) await this.layoutWith(partitions);
    return refusal;
  }

  /** The brokers learn of new partitions one after another. */
  layoutWith(partitions: number): Promise<TopicLayout> {
    const { cluster } = this.#options;
    return cluster.withRetries('the topic', async () => {
      const layout = await cluster.layout(RECENT);
      if (layout.partitions.length < partitions) throw new Error(`the brokers don't list ${partitions} partitions yet`);
      return layout;
    });
  }
}

export function splitPath(layout: TopicLayout): string {
  return `${znodesOf(layout)}/split`;
}

export async function hasSplitMark(cluster: KafkaCluster): Promise<boolean> {
  if ((await cluster.withRetries('the topic', () => cluster.layout())).partitions.length === 1) return false;
  const partition = MARK_PARTITION;
  const fetch = (from: number, maxWaitMs: number) =>
    fetchPartition(cluster, { partition, from, maxWaitMs, bytesMax: MARK_BYTES });
  for await (const { events } of scanFrom(cluster, { partition, offset: 0, fetch, signal: cluster.signal }))
    if (events.length > 0) return isSplitMark(events[0]?.event.partitionkey);
  return false;
}

/** Whether only partition 0 has ever had a record. */
export function hasUnusedPartitions(cluster: KafkaCluster): Promise<boolean> {
  return cluster.withRetries('the topic', async () => {
    const others = [...(await cluster.layout()).partitions.keys()].slice(1);
    return [...(await offsetsAt(cluster, others, 'written end')).values()].every((end) => end === 0);
  });
}
