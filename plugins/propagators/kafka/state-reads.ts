/**
 * Fetches each record of a state topic once. While a caller waits for a result, one fetch waits for the topic's next records, and a
 * scan then takes them to the store. That scan gets what the waiting fetch has brought, and readers at one offset share a request.
 */

import { type KafkaCluster, kafkaCode } from './cluster.ts';
import { hasNews, MORE_WAIT_MS } from './cursor.ts';
import { fetchPartition, offsetsAtPlace, type ReadBatches } from './reading.ts';

export class StateReads {
  readonly #cluster: KafkaCluster;
  readonly #bytesMax: number;
  /** By offset. */
  readonly #fetching = new Map<number, Promise<ReadBatches>>();
  /** The last response that a wait has got, until a scan has used it. */
  #ahead: { readonly topicId: string; readonly read: ReadBatches } | null = null;

  constructor(cluster: KafkaCluster, bytesMax: number) {
    this.#cluster = cluster;
    this.#bytesMax = bytesMax;
  }

  /** One attempt of a scan. */
  async take(from: number, maxWaitMs: number): Promise<ReadBatches> {
    const read = await this.#read(from, maxWaitMs);
    // A wait may already have brought the next records.
    if (this.#ahead?.read.from !== read.next) this.#ahead = null;
    return read;
  }

  /** See `Propagator.untilEventsFrom`. */
  async untilEventsFrom(offset: number, signal: AbortSignal): Promise<number> {
    const cluster = this.#cluster;
    let from = offset;
    for (let next = offset; ;) {
      const { topicId } = cluster;
      const read = await cluster.withRetries('reading', () => this.#wait(next), { signal });
      if (read.from !== next || topicId !== cluster.topicId) from = read.from;
      // The earlier responses had no events, so a scan can skip them.
      if (read.next > from) this.#ahead = { topicId, read: { ...read, from } };
      if (hasNews(cluster.topic, read)) return read.next;
      next = read.next;
    }
  }

  /** If the topic has lost that offset, it waits at the nearest one. */
  async #wait(offset: number): Promise<ReadBatches> {
    try {
      return await this.#read(offset, MORE_WAIT_MS);
    } catch (error) {
      if (kafkaCode(error) !== 'OFFSET_OUT_OF_RANGE') throw error;
      const nearest = await offsetsAtPlace(this.#cluster, [0], { offset });
      return await this.#read(nearest.get(0) ?? offset, MORE_WAIT_MS);
    }
  }

  async #read(from: number, maxWaitMs: number): Promise<ReadBatches> {
    const ahead = this.#ahead?.topicId === this.#cluster.topicId ? this.#ahead.read : null;
    if (ahead !== null && ahead.from <= from && from < ahead.next) return { ...ahead, from };
    const shared = this.#fetching.get(from);
    if (shared !== undefined) return await shared;
    const fetching = fetchPartition(this.#cluster, { partition: 0, from, maxWaitMs, bytesMax: this.#bytesMax });
    this.#fetching.set(from, fetching);
    return await fetching.finally(() => this.#fetching.delete(from));
  }
}
