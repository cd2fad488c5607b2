/**
 * A model of a durable propagator. Its events are in memory and outlive it (`ModelDisk`); high watermarks and offsets are in znodes. It
 * takes part in transactions like the real one: prepared events are on the disk but invisible until a commit moves the high watermark.
 *
 * It checks how it is used: ending a part of a transaction twice is an error.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Delivery } from '../../core/events/contracts.ts';
import { type CloudEvent, keyOf } from '../../core/events/envelope/envelope.ts';
import { Partitioner, partitionOfKey, partitionWantedBy } from '../../core/events/envelope/partitioner.ts';
import { combinePlaces, type GroupPosition, type OffsetRange } from '../../core/events/groups/offset-tracker.ts';
import { type RemovedRange, SkippedRanges } from '../../core/events/progress/removed-offsets.ts';
import { FencedError } from '../../core/events/results/failure.ts';
import type { ZnodeOp } from '../../core/events/results/znode-op.ts';
import { type DedupeWindow, identityOf, isNewlyEmitted } from '../../core/events/topics/dedupe-window.ts';
import type {
  Clock,
  PartitionOffsets,
  Propagator,
  ScannedEvents,
  Subscription,
  TransactionPart,
} from '../../core/hooks/steps.ts';
import type { TopicPlace } from '../../core/hooks/topic-access.ts';
import { SerialQueue } from '../../core/kit/serial-queue.ts';
import type { Repeat } from '../client/requests/exactly-once.ts';
import type { SegmentSettings } from '../events/files.ts';
import { commitOnce, parentsOf } from '../events/shared/znodes.ts';
import { fullWindowError } from '../events/topics.ts';
import { type RetryTime, retry } from '../kit/retry.ts';
import type { MapZnodes } from './map-znodes.ts';
import type { PartitionCleanup } from './model-cleanup.ts';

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

/** The events of each partition, committed ones first, with holes where some were removed. They outlive the model. */
export type ModelDisk = CloudEvent[][];

interface ModelTopicOptions {
  readonly topic: string;
  readonly znodes: MapZnodes;
  readonly disk?: ModelDisk;
  readonly partitions?: number;
  readonly batchMax?: number;
  /** The maximum number of stored events. More are rejected. Default 1,000,000. */
  readonly eventsMax?: number;
  /** The clock for pauses before a lost `publish` is repeated. Default: each pause is a turn of the event loop. */
  readonly time?: RetryTime;
  /** Where a new group begins. Default `start`. */
  readonly from?: 'start' | 'end';
  /** The recent ids of each partition. Default: duplicates are kept. */
  readonly dedupe?:
    | { readonly windowMs: number; readonly windows: readonly DedupeWindow<true>[]; readonly clock: Pick<Clock, 'now'> }
    | undefined;
  /** Retention and compaction. Default: all events stay. */
  readonly cleanup?: {
    readonly partitions: readonly PartitionCleanup[];
    readonly keptFrom?: (partition: number) => number;
    readonly settings: SegmentSettings;
    readonly clock: Pick<Clock, 'now'>;
    readonly warn: (text: string) => void;
  };
  /** Why an event can never be stored; null: it can. Default: all can. */
  readonly faultOf?: (event: CloudEvent) => string | null;
  /** What readers get for the events that a partition gains from `offset` on. Default: the same objects. */
  readonly stored?: (events: readonly CloudEvent[], partition: number, offset: number) => Iterable<CloudEvent>;
}

/** What one part has added to the disk and to the windows, and what it has left out. */
interface Appended {
  readonly partitions: Set<number>;
  readonly ids: (readonly [window: DedupeWindow<true>, identity: string])[];
  readonly duplicates: CloudEvent[];
}

/**
 * The settled offsets of a partition: all below `offset`, and those in `beyond`, where a range represents each run of
 * several.
 */
interface Offsets {
  readonly offset: number;
  readonly beyond: readonly (number | OffsetRange)[];
}

/** Where a new group begins. A list has an offset for each partition. */
type Beginning = 'start' | 'end' | readonly number[];

const NO_OFFSETS: Offsets = { offset: 0, beyond: [] };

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
  readonly bounds: Propagator['bounds'] = {
    extent: async () => ({ topicId: this.topic, ends: [...(await this.writtenEnds()).values()] }),
    startOf: async (partition) => this.clean(partition),
    // No other program can write to it.
    watch: () => {},
  };
  readonly rewind: Propagator['rewind'] = {
    offsetsOf: async (group) => {
      const stored = this.disk.map((_, at) => this.znodes.json(offsetPathOf(group, this.topic, at)) as Offsets | null);
      return stored.every((one) => one == null) ? [] : stored.map((one) => one?.offset ?? 0);
    },
    storedMsOf: ({ partition, offset }, isForeign) =>
      isForeign ? null : (this.#options.cleanup?.partitions[partition]?.timeMsAt(offset) ?? null),
    stampsRecords: async () => false,
    cleanup: async () => {
      const { cleanup: policy = 'delete', retentionMs = null, retentionBytes } = this.#options.cleanup?.settings ?? {};
      return { policy, retentionMs, hasSizeLimit: retentionBytes != null };
    },
    offsetsAt: async (place) => this.disk.map((_, partition) => this.offsetAt(partition, place)),
    moveGroup: async ({ group, offsets }) => {
      for (const [partition, offset] of offsets.entries())
        putJson(this.znodes, offsetPathOf(group, this.topic, partition), { ...NO_OFFSETS, offset });
      return 'committed';
    },
    groups: async () => [...this.groups.keys()],
  };
  readonly #options: ModelTopicOptions;
  readonly #partitioner: Partitioner;
  readonly #eventsMax: number;
  readonly #time: RetryTime;
  readonly groups = new Map<string, ModelSubscription>();
  /** One part at a time: the next one waits until it has ended. */
  readonly #writes = new SerialQueue();

  constructor(options: ModelTopicOptions) {
    const {
      topic,
      znodes,
      disk = [],
      partitions = 1,
      batchMax = 1000,
      eventsMax = EVENTS_MAX,
      time = BY_TURNS,
    } = options;
    this.#options = options;
    this.#eventsMax = eventsMax;
    this.#time = time;
    this.topic = topic;
    this.znodes = znodes;
    this.batchMax = batchMax;
    this.#partitioner = new Partitioner(partitions);
    this.disk = disk;
    for (let partition = 0; partition < partitions; partition += 1) {
      this.disk[partition] ??= [];
      if (znodes.text(this.#path(partition)) === null) putJson(znodes, this.#path(partition), 0);
      // Like recovery, removes an uncommitted tail.
      this.disk[partition]?.splice(this.highWater(partition));
    }
  }

  get partitions(): number {
    return this.#partitioner.partitions;
  }

  dedupeMs(): number {
    return this.#options.dedupe?.windowMs ?? 0;
  }

  partitionCount(): number {
    return this.partitions;
  }

  async writtenEnds(): Promise<ReadonlyMap<number, number>> {
    return new Map(this.disk.map((_, partition) => [partition, this.highWater(partition)]));
  }

  partitionOf(key: string): number {
    return this.#partitioner.partitionOf(key);
  }

  highWater(partition: number): number {
    return Number(this.znodes.json(this.#path(partition)));
  }

  /** A record has the time of its event here. */
  offsetAt(partition: number, place: TopicPlace): number {
    const events = this.disk[partition];
    if (events === undefined) throw new RangeError(`topic ${this.topic} has no partition ${partition}`);
    const ends = { start: this.clean(partition), end: this.highWater(partition) };
    if (typeof place === 'string') return ends[place];
    if ('offset' in place) return Math.min(place.offset, ends.end);
    const first = events.findIndex(
      (event) => event !== undefined && (Date.parse(event.time ?? '') || 0) >= place.timeMs,
    );
    return first < 0 ? ends.end : Math.min(first, ends.end);
  }

  /** Removes what retention and compaction no longer keep. @returns the partition's first offset */
  clean(partition: number): number {
    const { cleanup } = this.#options;
    const keptFrom = () => cleanup?.keptFrom?.(partition) ?? Infinity;
    cleanup?.partitions[partition]?.clean(
      () => this.highWater(partition),
      cleanup.settings,
      cleanup.clock.now(),
      keptFrom,
    );
    return cleanup?.partitions[partition]?.start ?? 0;
  }

  warn(text: string): void {
    this.#options.cleanup?.warn(text);
  }

  faultOf(event: CloudEvent): string | null {
    return this.#options.faultOf?.(event) ?? this.#partitioner.faultOf(event);
  }

  async publish(
    events: readonly CloudEvent[],
    signal: AbortSignal,
    onDuplicates?: (events: readonly CloudEvent[]) => void,
  ): Promise<void> {
    const patiently: Repeat = (call) => retry(call, { time: this.#time, signal });
    for (;;) {
      const part = await this.prepare(events, signal);
      // Without operations, all of them are duplicates.
      const committing =
        part.ops.length === 0 ? Promise.resolve('committed') : commitOnce(this.znodes, part.ops, patiently);
      // A lost request never arrives later, so nothing was applied.
      const outcome = await committing.catch((error: unknown) => {
        part.aborted();
        throw error;
      });
      if (outcome === 'committed') {
        if (part.duplicates?.length) onDuplicates?.(part.duplicates);
        return part.committed();
      }
      part.aborted();
      await nextTurn();
      signal.throwIfAborted();
    }
  }

  async prepare(events: readonly CloudEvent[], signal: AbortSignal): Promise<TransactionPart> {
    if (events.length > this.batchMax)
      throw new Error(`expected at most ${this.batchMax} events, found ${events.length}`);
    for (const partition of this.disk.keys()) this.clean(partition);
    const removed = (partition: number): number => this.#options.cleanup?.partitions[partition]?.removed ?? 0;
    const kept = this.disk.reduce((sum, entries, partition) => sum + entries.length - removed(partition), 0);
    if (kept + events.length > this.#eventsMax) {
      throw new RangeError(`topic ${this.topic} is full: it keeps ${this.#eventsMax} events in memory`);
    }
    const fault = events.map((event) => this.faultOf(event)).find((one) => one !== null);
    if (fault !== undefined) throw new RangeError(fault);
    const release = await this.#writes.acquire();
    const appended: Appended = { partitions: new Set(), ids: [], duplicates: [] };
    const aborted = (): void => {
      this.#undo(appended);
      release();
    };
    try {
      signal.throwIfAborted();
      this.#append(events, appended);
    } catch (error) {
      aborted();
      throw error;
    }
    const ops = await Promise.all([...appended.partitions].map((partition) => this.#moveHighWater(partition)));
    const committed = (): void => {
      for (const group of this.groups.values()) group.wake();
      release();
    };
    return { ...this.track({ ops, committed, aborted }), duplicates: appended.duplicates };
  }

  /** Yields one partition after the other, two events at a time. */
  async *scan(signal: AbortSignal): AsyncGenerator<readonly CloudEvent[]> {
    this.scans += 1;
    for (const [partition, entries] of this.disk.entries()) {
      const visible = entries.slice(this.clean(partition), this.highWater(partition)).flat();
      for (let at = 0; at < visible.length; at += 2) {
        signal.throwIfAborted();
        yield visible.slice(at, at + 2);
      }
    }
  }

  async *scanPartition(partition: number, from: number): AsyncGenerator<ScannedEvents> {
    const [start, end] = [Math.max(from, this.clean(partition)), this.highWater(partition)];
    // `flatMap` skips holes.
    const events = this.disk[partition]?.slice(start, end).flatMap((event, at) => ({ offset: start + at, event }));
    const hasGaps = (events?.length ?? 0) < end - start;
    if (from < end) yield { events: events ?? [], next: end, end, ...(hasGaps && { hasGaps }) };
  }

  /** @throws Error for a second member of a group */
  subscribe(group: string, from: Beginning = this.#options.from ?? 'start'): ModelSubscription {
    if (this.groups.get(group)?.isClosed === false) throw new Error(`group ${group} already reads topic ${this.topic}`);
    const subscription = new ModelSubscription(this, group, from);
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

  /** Appends the events that are not duplicates, and notes in `appended` what an abort has to undo. */
  #append(events: readonly CloudEvent[], appended: Appended): void {
    const { dedupe, stored } = this.#options;
    const fresh = new Map<number, CloudEvent[]>();
    for (const event of events) {
      const partition = this.#partitionOfEvent(event);
      const window = dedupe?.windows[partition];
      if (dedupe !== undefined && window?.hasRoomFor([event], dedupe.clock.now()) === false)
        throw fullWindowError(this.topic, partition, events);
      if (dedupe !== undefined && window !== undefined && !isNewlyEmitted(event, this.topic)) {
        const [identity, nowMs] = [identityOf(event), dedupe.clock.now()];
        if (window.find(identity, nowMs) !== null) {
          appended.duplicates.push(event);
          continue;
        }
        window.add(identity, nowMs, true);
        appended.ids.push([window, identity]);
      }
      fresh.getOrInsertComputed(partition, () => []).push(event);
    }
    for (const [partition, given] of fresh) {
      const entries = this.disk[partition] ?? [];
      appended.partitions.add(partition);
      for (const event of stored?.(given, partition, entries.length) ?? given) entries.push(event);
    }
  }

  #undo({ partitions, ids }: Appended): void {
    for (const partition of partitions) this.disk[partition]?.splice(this.highWater(partition));
    for (const [window, identity] of ids) window.remove(identity, true);
  }

  /** With deduplication, an event without a key goes by its id, so that a duplicate meets the first one. */
  #partitionOfEvent(event: CloudEvent): number {
    const goesById = this.#options.dedupe !== undefined && keyOf(event) === null && partitionWantedBy(event) === null;
    return goesById ? partitionOfKey(identityOf(event), this.partitions) : this.#partitioner.partitionOfEvent(event);
  }
}

export class ModelSubscription implements Subscription {
  readonly #topic: ModelTopic;
  readonly #group: string;
  /** The next offset to deliver, by partition. */
  readonly #next: number[];
  /** By partition, the holes that it has passed. They are committed with the next settled event. */
  readonly #passed = new Map<number, GroupPosition>();
  #waiting: (() => void) | null = null;
  #closed = false;
  /** Whether another consumer has taken over the group. */
  fenced = false;
  readonly #assignments = new Map<number, number>();
  #assigned = 0;
  readonly #removed = new SkippedRanges();
  readonly #listeners = new Set<() => void>();

  constructor(topic: ModelTopic, group: string, from: Beginning) {
    this.#topic = topic;
    this.#group = group;
    this.#next = Array.from({ length: topic.partitions }, (_, partition) => {
      const path = this.#path(partition);
      const ends = { start: topic.clean(partition), end: topic.highWater(partition) };
      const offset = typeof from === 'string' ? ends[from] : (from[partition] ?? ends.start);
      if ((from === 'end' || offset > 0) && topic.znodes.text(path) === null)
        putJson(topic.znodes, path, { ...NO_OFFSETS, offset });
      return this.#place(partition).offset;
    });
    this.#assignAll();
  }

  get isClosed(): boolean {
    return this.#closed;
  }

  onAssigned(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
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
    for (;;) {
      const part = this.progress(deliveries);
      if ((await this.#topic.znodes.commit(part.ops)) === 'committed') return part.committed();
      // Another commit has moved the same offsets meanwhile.
      part.aborted();
      await nextTurn();
      if (this.isClosed) return;
    }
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
      const { offset, ahead } = combinePlaces(this.#reached(partition), {
        offset: this.#topic.clean(partition),
        ahead: [],
      });
      const settled = ahead.reduce((sum, [first, next]) => sum + next - first, offset);
      return { partition, lag: this.#topic.highWater(partition) - settled };
    });
  }

  offsetsOf(partition: number): PartitionOffsets {
    const unsettled = this.#reached(partition).offset;
    return { unsettled, next: this.#next[partition] ?? 0, end: this.#topic.highWater(partition) };
  }

  readTo(partition: number): number {
    return this.#next[partition] ?? 0;
  }

  latestRemoved(): readonly RemovedRange[] {
    return this.#removed.latest;
  }

  takeRemoved(): readonly RemovedRange[] {
    return this.#removed.take();
  }

  async positionOf(partition: number): Promise<GroupPosition> {
    return this.#reached(partition);
  }

  /** Delivers all unsettled events again, as after a rebalance. */
  redeliver(): void {
    for (let partition = 0; partition < this.#topic.partitions; partition += 1) {
      this.#next[partition] = this.#place(partition).offset;
    }
    this.#assignAll();
    for (const listener of this.#listeners) listener();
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
      const place = this.#place(partition);
      const end = this.#topic.highWater(partition);
      const holes = this.#skipRemoved(partition);
      while (taken.length < max && (this.#next[partition] ?? 0) < end) {
        const offset = this.#next[partition] ?? 0;
        this.#next[partition] = offset + 1;
        const event = entries[offset];
        if (event === undefined) {
          holes.push([offset, offset + 1]);
          this.#removed.add({ topic: this.#topic.topic, partition, from: offset, end: offset + 1, isThinned: true });
        }
        if (event === undefined || isAhead(place, offset)) continue;
        const assignment = this.#assignments.get(partition);
        taken.push({ topic: this.#topic.topic, partition, offset, key: keyOf(event), event, assignment });
      }
      if (holes.length > 0)
        this.#passed.set(partition, combinePlaces(this.#reached(partition), { offset: 0, ahead: holes }));
    }
    return taken;
  }

  /** @returns the offsets that retention has removed before they were delivered */
  #skipRemoved(partition: number): OffsetRange[] {
    const [from, start] = [this.#next[partition] ?? 0, this.#topic.clean(partition)];
    if (start <= from) return [];
    this.#next[partition] = start;
    this.#removed.add({ topic: this.#topic.topic, partition, from, end: start });
    const text = `${this.#topic.topic}/${partition}: offsets ${from} to ${start - 1} were removed before they were read`;
    this.#topic.warn(`group ${this.#group}: ${text}`);
    return [[from, start]];
  }

  #reached(partition: number): GroupPosition {
    const passed = this.#passed.get(partition);
    return passed === undefined ? this.#place(partition) : combinePlaces(this.#place(partition), passed);
  }

  #place(partition: number): GroupPosition {
    const { offset, beyond } = (this.#topic.znodes.json(this.#path(partition)) as Offsets | null) ?? NO_OFFSETS;
    return { offset, ahead: beyond.map((one) => (typeof one === 'number' ? [one, one + 1] : one)) };
  }

  #move(partition: number, settled: readonly number[]): readonly ZnodeOp[] {
    const place = this.#place(partition);
    for (const one of settled) {
      if (one < place.offset || isAhead(place, one))
        throw new FencedError(`offset ${one} of partition ${partition} is already settled`);
    }
    const { offset, ahead } = combinePlaces(this.#reached(partition), {
      offset: 0,
      ahead: settled.map((one) => [one, one + 1]),
    });
    const beyond = ahead.map((range) => (range[1] === range[0] + 1 ? range[0] : range));
    const data = Buffer.from(JSON.stringify({ offset, beyond } satisfies Offsets));
    return this.#topic.znodes.setOrCreate(this.#path(partition), data);
  }

  #path(partition: number): string {
    return offsetPathOf(this.#group, this.#topic.topic, partition);
  }
}

function offsetPathOf(group: string, topic: string, partition: number): string {
  return `/model/groups/${group}/${topic}/${partition}`;
}

function isAhead({ ahead }: GroupPosition, offset: number): boolean {
  return ahead.some(([first, next]) => offset >= first && offset < next);
}

/** Creates missing parents too. */
function putJson(znodes: MapZnodes, path: string, value: unknown): void {
  for (const parent of parentsOf(path)) if (znodes.text(parent) === null) znodes.put(parent, '');
  znodes.put(path, JSON.stringify(value));
}
