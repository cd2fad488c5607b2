/**
 * Finds the events that are stored for a key and not handled yet, together with the key's committed records (E400). It writes nothing,
 * and waits neither for other keys nor for running work.
 *
 *     the key's queue ─▶ its gap in the store ─▶ unread in the topic
 *
 * In a partition of this process, the scheduler says which events are still unread. In any other, the group's offsets do. They are read
 * before and after the store, and the read is repeated if one of the key's events was settled in between.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Delivery } from '../../../../core/events/contracts.ts';
import { keyOf } from '../../../../core/events/envelope/envelope.ts';
import { isExpired, timesOf } from '../../../../core/events/envelope/event-times.ts';
import { partitionOfKey } from '../../../../core/events/envelope/partitioner.ts';
import { type GroupPosition, isSettled } from '../../../../core/events/groups/offset-tracker.ts';
import { deliveryFor } from '../../../../core/events/results/redrive.ts';
import { takeRequest } from '../../../../core/events/results/reply.ts';
import { withGap } from '../../../../core/events/scheduling/fair/gap.ts';
import { kindOfStored, WORK_KINDS } from '../../../../core/events/scheduling/work-kinds.ts';
import type { KeyStore } from '../../../../core/events/state/key-store.ts';
import { deliveryIn } from '../../../../core/events/state/record-format.ts';
import { DEFAULT_PRIORITY, priorityIn } from '../../../../core/events/tenants/lane.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import type { Intake } from '../../event-path/intake/intake.ts';
import { LookAhead, type ScannedEvent } from './look-ahead.ts';

/** A read sees at most this many of a key's events in each place: the queue, the store and the topic. */
const EVENTS_MAX = 10_000;
/** With more events than this in the way, a key's next event may wait for long. */
const BEHIND_FROM = 1000;
const NOTHING_SETTLED: GroupPosition = { offset: 0, ahead: [] };

interface UnhandledEventsOptions {
  readonly intake: Intake;
  readonly seams: Seams;
  /** Aborted when the sink closes. */
  readonly signal: AbortSignal;
  /** Gets the events that a scan finds in a partition of this process, if they pass the test. */
  readonly scanned: {
    matches(event: ScannedEvent['event']): boolean;
    add(delivery: Delivery): void;
  };
}

/** A partition, until it comes to this process or leaves it. */
interface Partition {
  readonly number: number;
  readonly isOwn: boolean;
  readonly isCurrent: () => boolean;
  readonly lookAhead: LookAhead;
  /** By priority: the last event that a scan has found. */
  readonly lastOffsets: Map<number, number>;
  /** For an own partition: what was settled when it was first needed. Beyond what the scheduler has, that does not change. */
  position: GroupPosition | null;
}

export interface ScannedPartition extends Pick<Partition, 'lastOffsets'> {
  /** The events before this offset are scanned or read. */
  readonly end: number;
}

/** The events of a key that were unread at one time. */
export interface UnreadEvents {
  readonly key: string;
  readonly partition: Partition;
  readonly deliveries: readonly Delivery[];
}

export class UnhandledEvents {
  readonly #options: UnhandledEventsOptions;
  readonly #partitions = new Map<number, Partition>();

  constructor(options: UnhandledEventsOptions) {
    this.#options = options;
  }

  /**
   * The usual case: the pipeline has read the key's partition to its end. It then reads within this call, so it sees no event that is
   * published afterwards. Only the topic's confirmation is awaited.
   * @returns null if the key needs `findUnread` and `read`
   */
  async readNow<Result>(
    key: string,
    use: (unread: UnreadEvents, records: KeyStore, events: readonly Delivery[]) => Result,
  ): Promise<{ readonly result: Result } | null> {
    const { scheduler, store } = this.#options.intake;
    const partition = this.#partition(this.partitionOf(key));
    const next = this.#likelyEndOf(partition);
    // The store may have the result of such an event already: see `read`.
    const isCommitting = scheduler.unfinished.queuedOf(key, 1)[0]?.status === 'committing';
    if (next === null || isCommitting) return null;
    const unread = { key, partition, deliveries: [] };
    const read = store.mirror.attempt(() => {
      const events = this.#willBeHandled(this.queuedOf(key));
      return { result: store.mirror.read((records) => use(unread, records, events)) };
    });
    return read !== undefined && (await this.#endsAt(partition, next)) ? read : null;
  }

  /**
   * Like `readNow`, for a key that nothing but one event has touched. That event may be in its commit: as long as the key has no record,
   * the store cannot reflect it yet.
   * @returns null if the key has more, if this process cannot know that, or if `use` returns undefined
   */
  readUntouched<Result>(key: string, use: (only: Delivery) => Result | undefined): Promise<Result | null> | null {
    const { mirror } = this.#options.intake.store;
    const partition = this.#partition(this.partitionOf(key));
    const next = this.#likelyEndOf(partition);
    if (next === null) return null;
    const result = mirror.attempt(() => {
      if (mirror.read((records) => records.key(key)) !== null) return undefined;
      const [only, second] = this.#willBeHandled(this.queuedOf(key));
      return only !== undefined && second === undefined ? use(only) : undefined;
    });
    return result === undefined ? null : this.#endsAt(partition, next).then((isAllRead) => (isAllRead ? result : null));
  }

  /** How far the pipeline has read a partition. Null if it is known to have more, or if asking for its end would cost a request. */
  #likelyEndOf({ number, isOwn, position, lookAhead }: Partition): number | null {
    const { subscription, scheduler, topic } = this.#options.intake;
    if (!isOwn || !subscription.hasOffsets || topic.propagator.external !== undefined) return null;
    const next = Math.max(scheduler.timers.nextOf(number), position?.offset ?? 0);
    lookAhead.passTo(next);
    return lookAhead.size > 0 ? null : next;
  }

  async #endsAt({ number }: Partition, offset: number): Promise<boolean> {
    try {
      return (await this.#options.intake.subscription.offsetsOf(number)).end <= offset;
    } catch {
      // The partition has just been assigned again.
      return false;
    }
  }

  /** Scans for the key's events that were stored before the call. */
  async findUnread(key: string): Promise<UnreadEvents> {
    const { intake } = this.#options;
    const { subscription, store, topic } = intake;
    // Also while the broker is away: a member that has not joined knows no offsets, and would find nothing unread.
    await raceAbort(subscription.joined(), this.#options.signal);
    // Beside other processes, a partition can take long to arrive. Until then its offsets tell what is handled.
    if (!store.isShared) await intake.loaded();
    else await intake.untilGrown();
    const partition = this.#partition(this.partitionOf(key));
    const next = this.#likelyEndOf(partition);
    const isAllRead = next !== null && (await this.#endsAt(partition, next));
    if (isAllRead || !(await this.#passSettled(partition))) return { key, partition, deliveries: [] };
    const found = await partition.lookAhead.eventsOf(key, EVENTS_MAX);
    const deliveries = found.flatMap((one) => this.#deliveryOf(partition, one) ?? []);
    return { key, partition, deliveries: deliveries.length === 0 ? deliveries : await topic.read(deliveries) };
  }

  /**
   * Calls `use` with the committed records, and with the key's events that they don't reflect yet, oldest first.
   * @returns null if the key's partition has moved, so that `findUnread` has to scan again
   */
  async read<Result>(
    unread: UnreadEvents,
    use: (records: KeyStore, events: readonly Delivery[]) => Result,
  ): Promise<{ readonly result: Result } | null> {
    if (!unread.partition.isOwn) return await this.#readOther(unread, use);
    const { mirror } = this.#options.intake.store;
    // A commit changes the store a few promises before its events leave the scheduler.
    await nextTurn();
    return await mirror.whenReady(() => {
      if (!unread.partition.isCurrent()) return null;
      const events = [...this.queuedOf(unread.key), ...unread.deliveries.filter((one) => this.isUnread(one))];
      return { result: mirror.read((records) => use(records, this.#willBeHandled(events))) };
    });
  }

  async #readOther<Result>(
    { key, partition, deliveries }: UnreadEvents,
    use: (records: KeyStore, events: readonly Delivery[]) => Result,
  ): Promise<{ readonly result: Result } | null> {
    const { store, subscription } = this.#options.intake;
    const unsettledOf = async (some: readonly Delivery[]): Promise<readonly Delivery[]> => {
      const position = some.length === 0 ? null : await subscription.positionOf(partition.number);
      return some.filter(({ offset }) => !isSettled(position ?? NOTHING_SETTLED, offset));
    };
    for (let before = await unsettledOf(deliveries); partition.isCurrent();) {
      const result = await store.query(() =>
        store.mirror.read((records) => use(records, this.#willBeHandled([...this.#storedOf(records, key), ...before]))),
      );
      const after = await unsettledOf(before);
      if (after.length === before.length) return { result };
      before = after;
    }
    return null;
  }

  /** The key's events that this process has read and not finished. Call it inside a step of the store. */
  queuedOf(key: string): readonly Delivery[] {
    const { scheduler, feed } = this.#options.intake;
    const deliveries: Delivery[] = [];
    for (const event of withGap(scheduler.unfinished.queuedOf(key, EVENTS_MAX), feed.queuedOf(key, EVENTS_MAX))) {
      const { delivery } = event;
      event.shrink();
      const isEvent = event.kind.isPublished || event.kind === WORK_KINDS.command;
      if (isEvent && !event.isCancelled) deliveries.push(delivery);
    }
    return deliveries;
  }

  /** For a scanned event of an own partition. */
  isUnread({ partition, offset }: Pick<Delivery, 'partition' | 'offset'>): boolean {
    return offset >= this.#options.intake.scheduler.timers.nextOf(partition);
  }

  /** Whether many events may be ahead of these. */
  isBehind({ partition }: UnreadEvents): boolean {
    const { scheduler, feed } = this.#options.intake;
    return partition.lookAhead.size + scheduler.ready + feed.backlog.size > BEHIND_FROM;
  }

  partitionOf(key: string): number {
    return partitionOfKey(key, Math.max(1, this.#options.intake.topic.propagator.partitionCount() ?? 1));
  }

  /** Resolves once `scanned` has seen all that was stored in a partition of this process before the call. */
  async scan(number: number): Promise<void> {
    const partition = this.#partition(number);
    if (partition.isOwn && (await this.#passSettled(partition))) await partition.lookAhead.catchUp();
  }

  /**
   * Scans a partition of this process.
   * @returns a test, which is false only for a key of this partition whose events from before the call are all read
   */
  async scanKeys(number: number): Promise<(key: string) => boolean> {
    const partition = this.#partition(number);
    const { lookAhead } = partition;
    if (!partition.isOwn || !(await this.#passSettled(partition))) return () => true;
    await lookAhead.catchUp();
    lookAhead.passTo(this.#options.intake.scheduler.timers.nextOf(number));
    return (key) => !partition.isCurrent() || this.partitionOf(key) !== number || lookAhead.mayHave(key);
  }

  /** The keys that may have unhandled events, in any partition. It scans anew for each call, and stops at `limit` keys. */
  async keys(prefix: string, limit: number): Promise<readonly string[]> {
    const { intake, signal } = this.#options;
    const { scheduler, store, topic } = intake;
    // First, so that an event which moves from the topic to the store meanwhile is found twice, and not missed.
    const positions = topic.propagator.canScanPartition ? await this.#positions() : [];
    const keys = new Set<string>();
    const add = (key: string | null): void => {
      if (key !== null && keys.size < limit && key.startsWith(prefix)) keys.add(key);
    };
    for (const { delivery } of scheduler.unfinished.all()) add(delivery.key);
    const stored = (records: KeyStore) => records.waitingKeys('ranked', prefix, () => true, limit);
    for (const key of await store.query(() => store.mirror.read(stored))) add(key);
    for (const [number, position] of positions.entries()) {
      for await (const { events } of topic.propagator.scanPartition(number, position.offset, signal)) {
        for (const { offset, event } of events) if (!isSettled(position, offset)) add(keyOf(event));
        if (keys.size >= limit) return [...keys];
        await nextTurn();
      }
    }
    return [...keys];
  }

  async #positions(): Promise<readonly GroupPosition[]> {
    const { subscription, topic } = this.#options.intake;
    await raceAbort(subscription.joined(), this.#options.signal);
    const positionOf = async (_: unknown, number: number) => (await subscription.positionOf(number)) ?? NOTHING_SETTLED;
    return await Promise.all(Array.from({ length: topic.propagator.partitionCount() ?? 1 }, positionOf));
  }

  /** What is known now of each partition of this process. */
  scanned(): ReadonlyMap<number, ScannedPartition> {
    const { partitions, scheduler } = this.#options.intake;
    const scannedOf = (number: number): ScannedPartition => {
      const { lookAhead, lastOffsets } = this.#partition(number);
      return { end: Math.max(lookAhead.scannedTo, scheduler.timers.nextOf(number)), lastOffsets: new Map(lastOffsets) };
    };
    return new Map(partitions.map((number) => [number, scannedOf(number)]));
  }

  /** False only if no unread event is more urgent than the default. */
  get mayHaveUrgent(): boolean {
    return this.#options.intake.subscription.mayHavePriority(this.#plainUpTo);
  }

  /** Scans have found no such event among the unread ones before this offset. */
  readonly #plainUpTo = (number: number): number => {
    const known = this.#partitions.get(number);
    if (!known?.isOwn || !known.isCurrent()) return 0;
    for (const [priority, offset] of known.lastOffsets)
      if (priority < DEFAULT_PRIORITY && this.isUnread({ partition: number, offset })) return 0;
    return known.lookAhead.scannedTo;
  };

  /** Frees the memory for events that the pipeline has read. */
  forgetRead(): void {
    const { timers } = this.#options.intake.scheduler;
    for (const { number, isOwn, lookAhead } of this.#partitions.values())
      if (isOwn && lookAhead.size > 0) lookAhead.passTo(timers.nextOf(number));
  }

  #partition(number: number): Partition {
    const known = this.#partitions.get(number);
    if (known?.isCurrent()) return known;
    const { intake, signal, scanned } = this.#options;
    const isOwn = (): boolean => intake.partitionOf(number) === number;
    const stillOwns = intake.stillOwns([number]);
    const lookAhead = new LookAhead({
      scan: (from) => intake.topic.propagator.scanPartition(number, from, signal),
      onEvent: (one) => {
        // The intake may skip a redrive, which then never counts as read.
        if (one.event.redrivefor === undefined && !isSettled(partition.position ?? NOTHING_SETTLED, one.offset))
          partition.lastOffsets.set(priorityIn(one.event.priority) ?? DEFAULT_PRIORITY, one.offset);
        const delivery = partition.isOwn && scanned.matches(one.event) ? this.#deliveryOf(partition, one) : null;
        if (delivery !== null && this.#willBeHandled([delivery]).length > 0) scanned.add(delivery);
      },
    });
    const isCurrent = (): boolean => stillOwns() && isOwn() === partition.isOwn;
    const partition: Partition = {
      number,
      isOwn: isOwn(),
      isCurrent,
      lookAhead,
      lastOffsets: new Map(),
      position: null,
    };
    this.#partitions.set(number, partition);
    return partition;
  }

  /** Tells the look-ahead where to begin. @returns false if the topic cannot be scanned, or its group has no offsets yet */
  async #passSettled(partition: Partition): Promise<boolean> {
    const { subscription, scheduler, topic } = this.#options.intake;
    if (!topic.propagator.canScanPartition) return false;
    const position = partition.position ?? (await subscription.positionOf(partition.number));
    if (position === null) return false;
    if (partition.isOwn) partition.position = position;
    partition.lookAhead.passTo(Math.max(position.offset, scheduler.timers.nextOf(partition.number)));
    return true;
  }

  /** As the intake would deliver it; null if it would not. */
  #deliveryOf({ number, position }: Partition, { offset, event }: ScannedEvent): Delivery | null {
    const { topic, pipeline, settings } = this.#options.intake;
    if (position !== null && isSettled(position, offset)) return null;
    const delivery = { topic: topic.name, partition: number, offset, key: keyOf(event), event };
    return deliveryFor(pipeline, takeRequest(delivery, settings.replyTopic));
  }

  /** The events that wait in the store for another process. */
  #storedOf({ backlog }: KeyStore, key: string): Delivery[] {
    const places = backlog.homesOf(key).flatMap((home) => [...backlog.placesOf(key, home)]);
    const ranked = places.slice(0, EVENTS_MAX).flatMap((place) => backlog.entry(place) ?? []);
    const stored = [...this.#options.intake.store.waitingOf(key), ...ranked.map(({ text }) => deliveryIn(text))];
    return stored.filter((one) => kindOfStored(one).isPublished);
  }

  /** Without the events that are erased, cancelled, expired or not due. */
  #willBeHandled(events: readonly Delivery[]): readonly Delivery[] {
    const { intake, seams } = this.#options;
    return events.filter((one) => {
      const [times, nowMs] = [timesOf(one.event), seams.clock.now()];
      const isDue = (times.notBeforeMs ?? 0) <= nowMs && !isExpired(times, nowMs);
      return isDue && !intake.gate.covers(one) && !intake.scheduler.marks.cover(one);
    });
  }
}
