/** One partition at its owner: its log, and the requests that wait for new events in it. */

import { KafkaErrorCode } from '../../../core/events/kafka/error-code.ts';
import type { PartitionLog } from '../storage/partition/partition-log.ts';
import { ExtentNews, type ExtentReport } from './extent-news.ts';
import type { SyncedPartition } from './sync-rounds.ts';

export interface HomeOptions {
  readonly topic: string;
  readonly topicId: string;
  readonly partition: number;
  /** This owner's epoch. */
  readonly epoch: number;
  readonly log: PartitionLog;
  /** Why Kafka clients may not write to it. Default: they may. */
  readonly refusal?: string | null;
  /** Whether a sync takes time. If not, answers need not wait for a round of syncs. */
  readonly waitsForDisk: boolean;
  /** Sends a report to the event log. */
  readonly onMoved: (report: ExtentReport) => void;
}

/** What readers may see. */
interface Extent {
  readonly start: number;
  readonly stable: number;
  readonly durable: number;
}

export class PartitionHome implements SyncedPartition {
  readonly topic: string;
  readonly topicId: string;
  readonly partition: number;
  readonly epoch: number;
  readonly log: PartitionLog;
  readonly refusal: string | null;
  readonly waitsForDisk: boolean;
  readonly news: ExtentNews;
  readonly #watchers = new Set<() => void>();
  #seen: Extent;
  #isClosed = false;

  constructor({ topic, topicId, partition, epoch, log, refusal = null, waitsForDisk, onMoved }: HomeOptions) {
    this.topic = topic;
    this.topicId = topicId;
    this.partition = partition;
    this.epoch = epoch;
    this.log = log;
    this.refusal = refusal;
    this.waitsForDisk = waitsForDisk;
    this.news = new ExtentNews(log, onMoved);
    this.#seen = this.#extent();
  }

  /** Whether this owner has released it. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** To be called after a sync, and after events were removed at the front. */
  onSynced(): void {
    const extent = this.#extent();
    const { start, stable, durable } = this.#seen;
    if (extent.start === start && extent.stable === stable && extent.durable === durable) return;
    this.#seen = extent;
    this.#tell();
    if (!this.#isClosed) this.news.onMoved();
  }

  /**
   * Calls the listener when readers can see more, or the partition closes.
   * @returns a function that removes the listener
   */
  watch(listener: () => void): () => void {
    this.#watchers.add(listener);
    return () => this.#watchers.delete(listener);
  }

  /** Releases it: requests that wait for events are answered, and clients look for the next owner. */
  close(): void {
    this.#isClosed = true;
    this.news.flush();
    this.#tell();
  }

  /** @returns the error code for a client that knows another epoch, or 0 */
  checkEpoch(believed: number): number {
    if (believed === -1 || believed === this.epoch) return KafkaErrorCode.none;
    return believed < this.epoch ? KafkaErrorCode.fencedLeaderEpoch : KafkaErrorCode.unknownLeaderEpoch;
  }

  #extent(): Extent {
    const { startOffset: start, stableOffset: stable, durableOffset: durable } = this.log;
    return { start, stable, durable };
  }

  #tell(): void {
    for (const watcher of [...this.#watchers]) watcher();
  }
}
