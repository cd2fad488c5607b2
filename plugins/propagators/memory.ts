/**
 * The `memory` propagator: a bounded queue for each consumer group, in this process.
 *
 *     { "use": "memory", "options": { "capacity": 10000 } }
 *
 * Delivery is at most once: queued events are lost when the process exits, and nothing is delivered twice. A topic without a consumer group
 * keeps nothing. Publishing waits until every group has room for the whole batch, and publishers are served in order of arrival.
 */

import { randomUUID } from 'node:crypto';
import {
  type CloudEvent,
  type Delivery,
  definePropagator,
  fields,
  keyOf,
  largeBytesOf,
  number,
  Partitioner,
  type PartitionOffsets,
  type Propagator,
  type ScannedEvents,
  SerialQueue,
  type StepContext,
  type Subscription,
} from 'threadkeeper/plugin';

const PARTITIONS_MAX = 65_536;
/** Other users of the memory do not say when they make room. */
const RECHECK_MS = 250;

const options = fields({
  /** Maximum number of events per consumer group that are published but not yet handled. */
  capacity: number({ min: 1, max: 1_000_000, whole: true, otherwise: 1024 }),
  /** Approximate limit on the size of those events, in bytes. Events below 4 KiB count only against `capacity`. */
  capacityBytes: number({ min: 1, whole: true, otherwise: 64 << 20 }),
  /** Number of partitions. Events with the same key go to the same partition. */
  partitions: number({ min: 1, max: PARTITIONS_MAX, whole: true, otherwise: 1 }),
});

export default definePropagator({
  name: 'memory',
  options,
  inMemory: true,
  create: (settings, context) => new MemoryTopic(settings, context),
});

type MemoryOptions = NonNullable<(typeof options)['~standard']['types']>['output'];

class MemoryTopic implements Propagator {
  readonly guarantee = 'at-most-once';
  readonly batchMax: number;
  readonly unsettledMax: number;
  readonly #topic: string;
  readonly #topicId = `memory-${randomUUID()}`;
  readonly #capacity: number;
  readonly #capacityBytes: number;
  readonly #partitioner: Partitioner;
  readonly #nextOffsets: number[];
  readonly #groups = new Map<string, MemorySubscription>();
  readonly #publishes = new SerialQueue();
  readonly #clock: StepContext['clock'];
  readonly #memory: { bytes: number; readonly isCrowded: boolean };
  #isCrowded = false;
  #roomMade: (() => void) | null = null;

  constructor({ capacity, capacityBytes, partitions }: MemoryOptions, { topic, clock, workAccount }: StepContext) {
    this.#clock = clock;
    this.#memory = workAccount?.() ?? { bytes: 0, isCrowded: false };
    this.#capacityBytes = capacityBytes;
    this.#topic = topic;
    this.#capacity = capacity;
    this.batchMax = Math.max(1, capacity >>> 1);
    this.unsettledMax = capacity;
    this.#partitioner = new Partitioner(partitions);
    this.#nextOffsets = new Array<number>(partitions).fill(0);
  }

  publish(events: readonly CloudEvent[], signal: AbortSignal): Promise<void> {
    return this.#publishes.run(() => this.#take(events, signal));
  }

  problem(): string | null {
    if (this.#roomMade === null || !this.#isCrowded) return null;
    return 'memory is nearly full, so it takes more events only as its handlers finish some';
  }

  partitionCount(): number {
    return this.#nextOffsets.length;
  }

  /** It has only the events that a group has not pulled. */
  async *scanPartition(partition: number, from: number): AsyncGenerator<ScannedEvents> {
    const end = this.#nextOffsets[partition] ?? 0;
    const queues = Array.from(this.#groups.values(), (group) => group.queuedIn(partition));
    const longest = queues.reduce((one, other) => (other.length > one.length ? other : one), []);
    if (from < end) yield { events: longest.filter(({ offset }) => offset >= from), next: end, end };
  }

  subscribe(group: string): Subscription {
    if (this.#groups.has(group))
      throw new Error(`topic ${this.#topic}: group ${group} already has a member, and can have only one`);
    const subscription = new MemorySubscription({
      nextOffsets: this.#nextOffsets,
      onRoom: () => {
        if (this.#memory.bytes > 0) this.#count();
        this.#roomMade?.();
      },
      onClose: () => this.#groups.delete(group),
    });
    this.#groups.set(group, subscription);
    return subscription;
  }

  async close(): Promise<void> {
    for (const subscription of [...this.#groups.values()]) await subscription.close();
  }

  async #take(events: readonly CloudEvent[], signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    while (!this.#hasRoom(events.length)) await this.#room(signal);
    const deliveries = events.map((event) => this.#deliver(event));
    for (const subscription of this.#groups.values()) subscription.offer(deliveries);
  }

  #deliver(event: CloudEvent): Delivery {
    const key = keyOf(event);
    const partition = this.#partitioner.partitionOf(key);
    const offset = this.#nextOffsets[partition] ?? 0;
    this.#nextOffsets[partition] = offset + 1;
    return { topic: this.#topic, partition, offset, key, event, topicId: this.#topicId };
  }

  /** Groups share the events, so the slowest one decides. */
  #count(): void {
    let bytes = 0;
    for (const { heldBytes } of this.#groups.values()) bytes = Math.max(bytes, heldBytes);
    this.#memory.bytes = bytes;
  }

  #hasRoom(count: number): boolean {
    this.#count();
    this.#isCrowded = this.#memory.isCrowded;
    for (const { held, heldBytes } of this.#groups.values()) {
      if (held + count > this.#capacity || heldBytes >= this.#capacityBytes) return false;
    }
    return !this.#isCrowded;
  }

  /** Resolves when a group has settled events or has left; rejects when the publisher gives up. */
  #room(signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const recheck = this.#isCrowded ? new AbortController() : null;
      if (recheck !== null)
        this.#clock.wait(RECHECK_MS, recheck.signal).then(
          () => this.#roomMade?.(),
          () => {},
        );
      const leave = (): void => {
        recheck?.abort();
        this.#roomMade = null;
        signal.removeEventListener('abort', onAbort);
      };
      const onAbort = (): void => {
        leave();
        reject(signal.reason);
      };
      signal.addEventListener('abort', onAbort, { once: true });
      this.#roomMade = () => {
        leave();
        resolve();
      };
    });
  }
}

interface SubscriptionOptions {
  /** The topic's own array, by partition. */
  readonly nextOffsets: readonly number[];
  readonly onRoom: () => void;
  readonly onClose: () => void;
}

class MemorySubscription implements Subscription {
  readonly #options: SubscriptionOptions;
  #queue: Delivery[] = [];
  #unsettled = 0;
  readonly #backlog = new Backlog();
  #pending: { readonly max: number; readonly resolve: (deliveries: readonly Delivery[] | null) => void } | null = null;
  #closed = false;

  constructor(options: SubscriptionOptions) {
    this.#options = options;
  }

  /** Events that are published but not settled. */
  get held(): number {
    return this.#queue.length + this.#unsettled;
  }

  get heldBytes(): number {
    return this.#backlog.bytes;
  }

  queuedIn(partition: number): readonly Delivery[] {
    return this.#queue.filter((delivery) => delivery.partition === partition);
  }

  offer(deliveries: readonly Delivery[]): void {
    if (this.#queue.length === 0) this.#queue = deliveries.slice();
    else for (const delivery of deliveries) this.#queue.push(delivery);
    this.#backlog.add(deliveries);
    const pending = this.#pending;
    if (pending === null) return;
    this.#pending = null;
    pending.resolve(this.#takeUpTo(pending.max));
  }

  pull(max: number): Promise<readonly Delivery[] | null> {
    if (this.#closed) return Promise.resolve(null);
    if (this.#queue.length > 0) return Promise.resolve(this.#takeUpTo(max));
    return new Promise((resolve) => {
      this.#pending = { max, resolve };
    });
  }

  settle(deliveries: readonly Delivery[]): Promise<void> {
    this.#unsettled -= deliveries.length;
    if (this.held === 0) this.#backlog.clear();
    else this.#backlog.remove(deliveries);
    this.#options.onRoom();
    return Promise.resolve();
  }

  lag(): number {
    return this.held;
  }

  lags(): readonly { readonly partition: number; readonly lag: number }[] {
    const { nextOffsets } = this.#options;
    return nextOffsets.flatMap((next, partition) =>
      next === 0 ? [] : { partition, lag: this.#backlog.lagOf(partition) },
    );
  }

  /** Nothing here outlives the process, so the first unsettled offset does not matter. */
  offsetsOf(partition: number): PartitionOffsets {
    const end = this.#options.nextOffsets[partition] ?? 0;
    const next = this.#queue.find((delivery) => delivery.partition === partition)?.offset ?? end;
    return { unsettled: next, next, end };
  }

  close(): Promise<void> {
    if (!this.#closed) {
      this.#closed = true;
      this.#queue = [];
      this.#unsettled = 0;
      this.#backlog.clear();
      this.#pending?.resolve(null);
      this.#pending = null;
      this.#options.onClose();
      this.#options.onRoom();
    }
    return Promise.resolve();
  }

  #takeUpTo(max: number): readonly Delivery[] {
    let taken = this.#queue;
    if (taken.length <= max) this.#queue = [];
    else taken = taken.splice(0, max);
    this.#unsettled += taken.length;
    return taken;
  }
}

/**
 * Counts a group's unsettled events by partition, and the bytes of the large ones. Measuring an event costs as much as
 * delivering it, so the newest batch is counted only when the result is needed. A group that keeps up never needs it.
 */
class Backlog {
  #uncounted: readonly Delivery[] | null = null;
  #lags: number[] = [];
  /** By `placeOf`. */
  readonly #sizes = new Map<number, number>();
  #bytes = 0;

  get bytes(): number {
    this.#count();
    return this.#bytes;
  }

  lagOf(partition: number): number {
    this.#count();
    return this.#lags[partition] ?? 0;
  }

  add(deliveries: readonly Delivery[]): void {
    this.#count();
    this.#uncounted = deliveries;
  }

  remove(deliveries: readonly Delivery[]): void {
    this.#count();
    for (const { partition } of deliveries) this.#lags[partition] = (this.#lags[partition] ?? 0) - 1;
    if (this.#sizes.size === 0) return;
    for (const place of deliveries.map(placeOf)) {
      this.#bytes -= this.#sizes.get(place) ?? 0;
      this.#sizes.delete(place);
    }
  }

  clear(): void {
    this.#uncounted = null;
    this.#lags = [];
    if (this.#sizes.size > 0) this.#sizes.clear();
    this.#bytes = 0;
  }

  #count(): void {
    const deliveries = this.#uncounted;
    if (deliveries === null) return;
    this.#uncounted = null;
    for (const delivery of deliveries) {
      const { partition, event } = delivery;
      this.#lags[partition] = (this.#lags[partition] ?? 0) + 1;
      const bytes = largeBytesOf(event.data_base64 ?? event.data);
      if (bytes > 0) this.#sizes.set(placeOf(delivery), bytes);
      this.#bytes += bytes;
    }
  }
}

function placeOf({ partition, offset }: Delivery): number {
  return offset * PARTITIONS_MAX + partition;
}
