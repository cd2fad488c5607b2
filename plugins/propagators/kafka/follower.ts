/**
 * Follows a Kafka topic from a place on, without a group. Each broker has one fetch under way, and a partition that fails is retried
 * by itself, so neither holds up the others.
 */

import { type Delivery, type FollowedPiece, type FollowPosition, keyOf } from 'threadkeeper/plugin';
import { type KafkaCluster, kafkaCode, leadersOf, type TopicLayout } from './cluster.ts';
import { eventsIn, fetchBatches, offsetsAt, type ReadBatches } from './reading.ts';

const WAIT_MS = 500;
const WHAT = 'a subscriber';

/** What a request has brought for one partition. */
interface Step {
  readonly topicId: string;
  readonly partition: number;
  readonly next: number;
  readonly deliveries: readonly Delivery[];
  readonly gaps: readonly string[];
}

/** Where the topic ends for readers of committed events. */
export async function endOf(cluster: KafkaCluster, signal: AbortSignal): Promise<FollowPosition> {
  const ask = async (): Promise<FollowPosition> => {
    const { topicId, partitions } = await cluster.layout();
    const ends = await offsetsAt(cluster, [...partitions.keys()], 'end');
    return { topicId, offsets: partitions.map((_, partition) => ends.get(partition) ?? 0) };
  };
  return await cluster.withRetries(WHAT, ask, { signal });
}

export class Follower {
  readonly #cluster: KafkaCluster;
  readonly #bytesMax: number;
  readonly #busyBrokers = new Set<number>();
  readonly #busyPartitions = new Set<number>();
  /** Their partitions stay busy until the reader takes them, which bounds what is read ahead. */
  readonly #steps: Step[] = [];
  #last: FollowPosition | null = null;
  #wake = (): void => {};

  /** @param cluster  ends the reading when it is closed */
  constructor(cluster: KafkaCluster, bytesMax: number) {
    this.#cluster = cluster;
    this.#bytesMax = bytesMax;
    cluster.signal.addEventListener('abort', () => this.#wake(), { once: true });
  }

  /** The reading ends once it has reached this place. */
  finishAt(place: FollowPosition): void {
    this.#last = place;
    this.#wake();
  }

  /** @throws the reason of the cluster's signal */
  async *read(from: FollowPosition | null): AsyncGenerator<FollowedPiece> {
    const cluster = this.#cluster;
    let place = from ?? (await endOf(cluster, cluster.signal));
    yield { deliveries: [], gaps: [], place };
    while (!this.#hasFinished(place)) {
      const layout = await cluster.withRetries(WHAT, () => cluster.layout());
      if (layout.topicId !== place.topicId) {
        place = { topicId: layout.topicId, offsets: [] };
        yield { deliveries: [], gaps: ['the topic was created again'], place };
      }
      this.#fetchAll(layout, place);
      if (this.#steps.length === 0 && !this.#hasFinished(place) && !cluster.signal.aborted)
        await new Promise<void>((resolve) => (this.#wake = resolve));
      const piece = this.#take(layout, place);
      const hasMoved = piece.place.offsets.some((offset, partition) => offset !== place.offsets[partition]);
      place = piece.place;
      if (hasMoved) yield piece;
    }
  }

  #hasFinished({ offsets }: FollowPosition): boolean {
    return this.#last?.offsets.every((end, partition) => (offsets[partition] ?? 0) >= end) === true;
  }

  #take({ partitions }: TopicLayout, place: FollowPosition): FollowedPiece {
    const taken = this.#steps.splice(0);
    for (const { partition } of taken) this.#busyPartitions.delete(partition);
    const steps = taken.filter(({ topicId }) => topicId === place.topicId);
    // A broker may not know of new partitions yet.
    const length = Math.max(partitions.length, place.offsets.length);
    const offsets = Array.from({ length }, (_, partition) => place.offsets[partition] ?? 0);
    for (const { partition, next } of steps) offsets[partition] = next;
    const deliveries = steps.flatMap((step) => step.deliveries);
    return { deliveries, gaps: steps.flatMap(({ gaps }) => gaps), place: { ...place, offsets } };
  }

  #fetchAll(layout: TopicLayout, { offsets }: FollowPosition): void {
    const idle = [...layout.partitions.keys()].filter((partition) => !this.#busyPartitions.has(partition));
    for (const [leader, partitions] of leadersOf(layout, idle)) {
      if (this.#busyBrokers.has(leader)) continue;
      this.#busyBrokers.add(leader);
      for (const partition of partitions) this.#busyPartitions.add(partition);
      void this.#fetch(layout, leader, new Map(partitions.map((partition) => [partition, offsets[partition] ?? 0])));
    }
  }

  async #fetch(layout: TopicLayout, leader: number, wanted: ReadonlyMap<number, number>): Promise<void> {
    const { unpacking } = this.#cluster;
    const limits = { maxWaitMs: WAIT_MS, bytesMax: this.#bytesMax, unpacking, errors: new Map() };
    // Each partition without a result is tried again by itself, and that reports the cause.
    const steps = await fetchBatches(this.#cluster, layout, wanted, limits)
      .then((reads) => reads.map((read) => this.#stepOf(layout, read)))
      .catch((): Step[] => []);
    this.#busyBrokers.delete(leader);
    this.#offer(steps);
    const read = new Set(steps.map(({ partition }) => partition));
    for (const [partition, from] of wanted) {
      if (read.has(partition)) continue;
      this.#cluster
        .withRetries(WHAT, () => this.#fetchAlone(layout.topicId, partition, from))
        .then(
          (step) => this.#offer([step]),
          () => {}, // closed
        );
    }
  }

  async #fetchAlone(topicId: string, partition: number, from: number): Promise<Step> {
    const cluster = this.#cluster;
    const layout = await cluster.layout();
    const nothing: Step = { topicId, partition, next: from, deliveries: [], gaps: [] };
    if (layout.topicId !== topicId) return nothing;
    try {
      const bytesMax = Math.ceil(this.#bytesMax / layout.partitions.length);
      const limits = { maxWaitMs: 0, bytesMax, unpacking: cluster.unpacking };
      const [read] = await fetchBatches(cluster, layout, new Map([[partition, from]]), limits);
      return read === undefined ? nothing : this.#stepOf(layout, read);
    } catch (error) {
      if (kafkaCode(error) !== 'OFFSET_OUT_OF_RANGE') throw error;
      const offsetAt = async (place: 'start' | 'written end') =>
        (await offsetsAt(cluster, [partition], place)).get(partition) ?? from;
      const [start, end] = await Promise.all([offsetAt('start'), offsetAt('written end')]);
      const moved = (next: number, gap: string): Step => ({ ...nothing, next, gaps: [gap] });
      if (start > from)
        return moved(start, `retention removed offsets ${from} to ${start - 1} of partition ${partition}`);
      if (end < from) return moved(end, `partition ${partition} now ends at offset ${end}, before offset ${from}`);
      throw error;
    }
  }

  #stepOf({ topicId }: TopicLayout, read: ReadBatches): Step {
    const { topic } = this.#cluster.context;
    const { partition, next, events } = eventsIn(topic, read);
    const deliveries = events.map(({ offset, event, timeMs }) => {
      return { topic, partition, offset, key: keyOf(event), event, timeMs, topicId };
    });
    return { topicId, partition, next, deliveries, gaps: [] };
  }

  #offer(steps: readonly Step[]): void {
    for (const step of steps) this.#steps.push(step);
    this.#wake();
  }
}
