/**
 * A model of a durable propagator. Its events are in memory and outlive it (`ModelDisk`); high watermarks and offsets are in znodes. It
 * takes part in transactions like the real one: prepared events are on the disk but invisible until a commit moves the high watermark.
 *
 * It checks how it is used: ending a part of a transaction twice is an error.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Delivery } from '../../../core/events/contracts.ts';
import { type CloudEvent, keyOf } from '../../../core/events/envelope/envelope.ts';
import { Partitioner } from '../../../core/events/envelope/partitioner.ts';
import { FencedError } from '../../../core/events/results/failure.ts';
import type { ZnodeOp } from '../../../core/events/results/znode-op.ts';
import type { Propagator, Subscription, TransactionPart } from '../../../core/hooks/steps.ts';
import type { Repeat } from '../../client/requests/exactly-once.ts';
import { commitOnce } from '../../events/shared/znodes.ts';
import { type RetryTime, retry } from '../../kit/retry.ts';
import type { MapZnodes } from './map-znodes.ts';

const EVENTS_MAX = 1_000_000;

const BY_TURNS: RetryTime = {
  clock: {
    wait: async (_ms, signal) => {
      await nextTurn();
      signal.throwIfAborted();
    },
  },
  random: () => 0,
};

/** The events of each partition, committed ones first. They outlive the model. */
export type ModelDisk = CloudEvent[][];

interface ModelTopicOptions {
  readonly topic: string;
  readonly znodes: MapZnodes;
  readonly disk?: ModelDisk;
  readonly partitions?: number;
  readonly batchMax?: number;
  /** Most events that it keeps; more are refused. Default 1,000,000. */
  readonly eventsMax?: number;
  /** The clock for pauses before a lost `publish` is repeated. Default: each pause is a turn of the event loop. */
  readonly time?: RetryTime;
}

/** The settled offsets of a partition: all below `offset`, and those in `beyond`. */
interface Offsets {
  readonly offset: number;
  readonly beyond: readonly number[];
}

export class ModelTopic implements Propagator {
  readonly guarantee = 'at-least-once';
  readonly batchMax: number;
  readonly topic: string;
  readonly znodes: MapZnodes;
  readonly disk: ModelDisk;
  /** The number of parts by state. */
  readonly parts = { pending: 0, committed: 0, aborted: 0 };
  /** The number of calls of `scan`. */
  scans = 0;
  readonly #partitioner: Partitioner;
  readonly #eventsMax: number;
  readonly #time: RetryTime;
  readonly groups = new Map<string, ModelSubscription>();
  /** One part at a time: the next one waits until it has ended. */
  #turn: Promise<void> = Promise.resolve();

  constructor({
    topic,
    znodes,
    disk = [],
    partitions = 1,
    batchMax = 1000,
    eventsMax = EVENTS_MAX,
    time = BY_TURNS,
  }: ModelTopicOptions) {
    this.#eventsMax = eventsMax;
    this.#time = time;
    this.topic = topic;
    this.znodes = znodes;
    this.batchMax = batchMax;
    this.#partitioner = new Partitioner(partitions);
    this.disk = disk;
    for (let partition = 0; partition < partitions; partition += 1) {
      this.disk[partition] ??= [];
      if (znodes.text(this.#path(partition)) === null) this.#put(this.#path(partition), 0);
      // Like recovery, removes an uncommitted tail.
      this.disk[partition]?.splice(this.highWater(partition));
    }
  }

  get partitions(): number {
    return this.#partitioner.partitions;
  }

  partitionOf(key: string): number {
    return this.#partitioner.partitionOf(key);
  }

  highWater(partition: number): number {
    return Number(this.znodes.json(this.#path(partition)));
  }

  async publish(events: readonly CloudEvent[], signal: AbortSignal): Promise<void> {
    const patiently: Repeat = (call) => retry(call, { time: this.#time, signal });
    for (;;) {
      const part = await this.prepare(events, signal);
      const committing = commitOnce(this.znodes, part.ops, patiently);
      // A lost request never arrives later, so nothing was applied.
      const outcome = await committing.catch((error: unknown) => {
        part.aborted();
        throw error;
      });
      if (outcome === 'committed') return part.committed();
      part.aborted();
      await nextTurn();
      signal.throwIfAborted();
    }
  }

  async prepare(events: readonly CloudEvent[], signal: AbortSignal): Promise<TransactionPart> {
    if (events.length > this.batchMax)
      throw new Error(`expected at most ${this.batchMax} events, found ${events.length}`);
    const kept = this.disk.reduce((sum, entries) => sum + entries.length, 0);
    if (kept + events.length > this.#eventsMax) {
      throw new RangeError(`topic ${this.topic} is full: it keeps ${this.#eventsMax} events in memory`);
    }
    const before = this.#turn;
    let release = (): void => {};
    this.#turn = new Promise((resolve) => {
      release = resolve;
    });
    await before;
    if (signal.aborted) {
      release();
      throw signal.reason;
    }
    const touched = new Set<number>();
    for (const event of events) {
      const partition = this.#partitioner.partitionOf(keyOf(event));
      this.disk[partition]?.push(event);
      touched.add(partition);
    }
    const ops = await Promise.all([...touched].map((partition) => this.#moveHighWater(partition)));
    return this.track({
      ops,
      committed: () => {
        for (const group of this.groups.values()) group.wake();
        release();
      },
      aborted: () => {
        for (const partition of touched) this.disk[partition]?.splice(this.highWater(partition));
        release();
      },
    });
  }

  /** Yields one partition after the other, two events at a time. */
  async *scan(signal: AbortSignal): AsyncGenerator<readonly CloudEvent[]> {
    this.scans += 1;
    for (const [partition, entries] of this.disk.entries()) {
      const visible = entries.slice(0, this.highWater(partition));
      for (let at = 0; at < visible.length; at += 2) {
        signal.throwIfAborted();
        yield visible.slice(at, at + 2);
      }
    }
  }

  subscribe(group: string): ModelSubscription {
    const subscription = new ModelSubscription(this, group);
    this.groups.set(group, subscription);
    return subscription;
  }

  /** Writes the high watermark as another writer would, so that pending parts conflict. */
  disturb(partition = 0): void {
    this.znodes.put(this.#path(partition), String(this.highWater(partition)));
  }

  async close(): Promise<void> {
    for (const group of this.groups.values()) await group.close();
  }

  /** Counts the part, and throws if it ends twice. */
  track(part: TransactionPart): TransactionPart {
    this.parts.pending += 1;
    let open = true;
    const end = (how: 'committed' | 'aborted') => (): void => {
      if (!open) throw new Error(`a part of topic ${this.topic} is ${how} after it has ended`);
      open = false;
      this.parts.pending -= 1;
      this.parts[how] += 1;
      part[how]();
    };
    return { ops: part.ops, committed: end('committed'), aborted: end('aborted') };
  }

  async #moveHighWater(partition: number): Promise<ZnodeOp> {
    const path = this.#path(partition);
    const version = (await this.znodes.read(path))?.version ?? 0;
    return { type: 'set', path, data: Buffer.from(String(this.disk[partition]?.length)), version };
  }

  #path(partition: number): string {
    return `/model/topics/${this.topic}/${partition}`;
  }

  #put(path: string, value: unknown): void {
    for (let at = path.indexOf('/', 1); at !== -1; at = path.indexOf('/', at + 1)) {
      if (this.znodes.text(path.slice(0, at)) === null) this.znodes.put(path.slice(0, at), '');
    }
    this.znodes.put(path, JSON.stringify(value));
  }
}

export class ModelSubscription implements Subscription {
  readonly #topic: ModelTopic;
  readonly #group: string;
  /** The next offset to deliver, by partition. */
  readonly #next: number[];
  #waiting: (() => void) | null = null;
  #closed = false;
  /** Whether another consumer has taken over the group. */
  fenced = false;
  readonly #assignments = new Map<number, number>();
  #assigned = 0;

  constructor(topic: ModelTopic, group: string) {
    this.#topic = topic;
    this.#group = group;
    this.#next = Array.from({ length: topic.partitions }, (_, partition) => this.#offsets(partition).offset);
    this.#assignAll();
  }

  assignments(): ReadonlyMap<number, number> {
    return this.#assignments;
  }

  async pull(max: number): Promise<readonly Delivery[] | null> {
    for (;;) {
      if (this.#closed) return null;
      const deliveries = this.#take(max);
      if (deliveries.length > 0) return deliveries;
      await new Promise<void>((resolve) => {
        this.#waiting = resolve;
      });
    }
  }

  async settle(deliveries: readonly Delivery[]): Promise<void> {
    const part = this.progress(deliveries);
    if ((await this.#topic.znodes.commit(part.ops)) === 'committed') part.committed();
    else part.aborted();
  }

  progress(deliveries: readonly Delivery[], guarded: readonly number[] = []): TransactionPart {
    if (this.fenced) throw new FencedError(`group ${this.#group} lost topic ${this.#topic.topic}`);
    const partitions = [...new Set([...deliveries.map(({ partition }) => partition), ...guarded])];
    const ops = partitions.flatMap((partition) => {
      const settled = deliveries.flatMap((one) => (one.partition === partition ? [one.offset] : []));
      return this.#move(partition, settled);
    });
    // Several new offsets would each create their common parents.
    const created = new Set<string>();
    const once = ops.filter(({ type, path }) => type !== 'create' || (!created.has(path) && created.add(path)));
    return this.#topic.track({ ops: once, committed: () => {}, aborted: () => {} });
  }

  lag(): number {
    return this.lags().reduce((sum, { lag }) => sum + lag, 0);
  }

  lags(): readonly { readonly partition: number; readonly lag: number }[] {
    return this.#next.map((_, partition) => {
      const { offset, beyond } = this.#offsets(partition);
      return { partition, lag: this.#topic.highWater(partition) - offset - beyond.length };
    });
  }

  /** Delivers all unsettled events again, as after a rebalance. */
  redeliver(): void {
    for (let partition = 0; partition < this.#topic.partitions; partition += 1) {
      this.#next[partition] = this.#offsets(partition).offset;
    }
    this.#assignAll();
    this.wake();
  }

  wake(): void {
    this.#waiting?.();
    this.#waiting = null;
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.wake();
  }

  #assignAll(): void {
    for (let partition = 0; partition < this.#topic.partitions; partition += 1) {
      this.#assigned += 1;
      this.#assignments.set(partition, this.#assigned);
    }
  }

  #take(max: number): readonly Delivery[] {
    const taken: Delivery[] = [];
    for (const [partition, entries] of this.#topic.disk.entries()) {
      const { beyond } = this.#offsets(partition);
      const end = this.#topic.highWater(partition);
      while (taken.length < max && (this.#next[partition] ?? 0) < end) {
        const offset = this.#next[partition] ?? 0;
        this.#next[partition] = offset + 1;
        const event = entries[offset];
        if (event === undefined || beyond.includes(offset)) continue;
        const assignment = this.#assignments.get(partition);
        taken.push({ topic: this.#topic.topic, partition, offset, key: keyOf(event), event, assignment });
      }
    }
    return taken;
  }

  #offsets(partition: number): Offsets {
    const path = this.#path(partition);
    const known = this.#topic.znodes.json(path) as Offsets | null;
    return known ?? { offset: 0, beyond: [] };
  }

  #move(partition: number, settled: readonly number[]): readonly ZnodeOp[] {
    const { offset, beyond } = this.#offsets(partition);
    const all = new Set([...beyond, ...settled]);
    for (const one of settled) {
      if (one < offset || beyond.includes(one))
        throw new FencedError(`offset ${one} of partition ${partition} is already settled`);
    }
    let next = offset;
    while (all.delete(next)) next += 1;
    const data = Buffer.from(JSON.stringify({ offset: next, beyond: [...all].sort((a, b) => a - b) }));
    return this.#topic.znodes.setOrCreate(this.#path(partition), data);
  }

  #path(partition: number): string {
    return `/model/groups/${this.#group}/${this.#topic.topic}/${partition}`;
  }
}
