/**
 * One topic of the event log, as a propagator.
 *
 *     publish  route ─▶ write queues ─▶ owners append and sync ─▶ answered
 *     prepare  route ─▶ write queues ─▶ owners append and sync ─▶ held until a ZooKeeper transaction decides ─▶ markers
 *
 * Guarantees. When `publish` resolves, the events are on the disk of this machine (unless `fsync` is off), in the order of the calls within
 * each partition. They are visible once every transaction before them is decided. A call that fails may have published some events: each
 * partition's share as a whole, up to `SHARE_BYTES`. To repeat it safely, use message ids (`dedupeMs`), or send only the events that a
 * `PublishRefusedError` names. A prepared part becomes visible as a whole together with the znodes of its transaction, or never.
 */

import type { OpenBatch } from '../../../core/events/batch-bytes/batch-buffer.ts';
import { type CloudEvent, keyOf } from '../../../core/events/envelope/envelope.ts';
import { Partitioner, partitionOfKey, partitionWantedBy } from '../../../core/events/envelope/partitioner.ts';
import { ForgottenIds } from '../../../core/events/notices/forgotten-ids.ts';
import type { OwnRecords } from '../../../core/events/records/own-records.ts';
import { identityOf } from '../../../core/events/topics/dedupe-window.ts';
import type { TopicSettings } from '../../../core/events/topics/topic-settings.ts';
import type { Clock, OnDuplicates, Propagator, Subscription, TransactionPart } from '../../../core/hooks/steps.ts';
import type { EventLogReport } from '../../ensemble/admin/metrics/runtime-report.ts';
import type { JoinedOutcomes } from '../shared/batch-commits.ts';
import type { NoticeBoard } from '../shared/notice-board.ts';
import { OwnerError } from '../shared/owner-errors.ts';
import { PublishRefusedError } from '../shared/publish-refused-error.ts';
import { eventBytes, eventFault } from './batches.ts';
import type { Partition, ProduceItem } from './partition.ts';
import type { ByteBudget } from './produce/byte-budget.ts';
import { type Admission, DuplicateFilter } from './produce/duplicate-filter.ts';
import { fullWindowError, fullWindowText } from './produce/window-bounds.ts';
import type { PreparedPart } from './transactions/prepared-part.ts';
import type { Transactions } from './transactions/transactions.ts';

/** The maximum number of events per call, so that no call waits long for another. */
export const PUBLISH_EVENTS_MAX = 4096;
/**
 * The maximum bytes of a call that one partition gets at once, unless a single event is larger. They must fit into one
 * batch.
 */
const SHARE_BYTES = 4 << 20;
/** Larger events gain little by sharing a publish, and each should wait only for its own room in the budget. */
const JOINED_BYTES = 512 << 10;
const NONE_REFUSED: ReadonlyMap<Share, Error> = new Map();

export interface TopicLogOptions {
  readonly name: string;
  /** Unlike the name, it is never used for another topic. */
  readonly id: string;
  readonly settings: TopicSettings;
  readonly partitions: readonly Partition[];
  readonly budget: ByteBudget;
  /** Why the disk has no room for the publishes that hold the budget; null if it has. */
  readonly diskRefusal: (events: readonly CloudEvent[]) => string | null;
  readonly transactions: Transactions;
  readonly clock: Clock;
  readonly notices: NoticeBoard;
  readonly subscribe: (group: string) => Subscription;
}

/** The events of one call that go to one partition. */
interface Share {
  readonly partition: Partition;
  readonly events: readonly CloudEvent[];
  readonly bytes: number;
  /** In place of the events. */
  readonly encoded?: OpenBatch;
  /** Absent without deduplication. */
  readonly admission?: Admission;
  readonly timesMs?: readonly number[];
}

/** Events from another log, with their target partition and their original append times. */
export interface CopiedEvents {
  readonly partition: number;
  /** At least one. */
  readonly events: readonly CloudEvent[];
  readonly timesMs: readonly number[];
}

export class TopicLog implements Propagator {
  readonly guarantee = 'at-least-once';
  readonly batchMax = PUBLISH_EVENTS_MAX;
  readonly name: string;
  readonly id: string;
  readonly partitions: readonly Partition[];
  /** The same array, which grows in place: groups keep it. */
  readonly #partitions: Partition[];
  /** They hear of the events that any publish drops. */
  readonly duplicateListeners = new Set<OnDuplicates>();
  readonly #options: TopicLogOptions;
  #settings: TopicSettings;
  /** As it was when the topic was opened: a window that begins later does not know earlier events. */
  readonly #looksForRepetitions: boolean;
  #partitioner: Partitioner;
  /** By partition, from its first use. */
  readonly #duplicates: DuplicateFilter[] = [];
  #forgotten: ForgottenIds | undefined;
  /** The last share for whose ids there was no room. */
  #refused: Share | null = null;
  /** Calls that wait for the end of a pause, in order; null: there is no pause. */
  #paused: (() => void)[] | null = null;
  #writes = 0;
  #published = 0;
  #repeated = 0;
  readonly #closing = new AbortController();

  constructor(options: TopicLogOptions) {
    const { name, id, partitions, settings } = options;
    this.#options = options;
    this.name = name;
    this.id = id;
    this.#partitions = [...partitions];
    this.partitions = this.#partitions;
    this.#settings = settings;
    this.#looksForRepetitions = settings.dedupeMs > 0;
    this.#partitioner = new Partitioner(partitions.length);
  }

  get settings(): TopicSettings {
    return this.#settings;
  }

  /** Sets new settings, which apply when each partition is next opened. */
  change(settings: TopicSettings): void {
    this.#settings = settings;
  }

  /** Calls of `publish` and `prepare` that have chosen their partitions, and whose outcome is open. */
  get writes(): number {
    return this.#writes;
  }

  /** Makes new calls of `publish` and `prepare` wait. @returns how to end the pause */
  pauseWrites(): () => void {
    const paused: (() => void)[] = [];
    this.#paused = paused;
    return () => {
      this.#paused = null;
      for (const call of paused) call();
    };
  }

  /** Later events are spread over these too. */
  addPartitions(added: readonly Partition[]): void {
    this.#partitions.push(...added);
    this.#settings = { ...this.#settings, partitions: this.#partitions.length };
    this.#partitioner = new Partitioner(this.#partitions.length);
  }

  /** The number of events published since the start, and of duplicates dropped. */
  get counts(): { readonly published: number; readonly repeated: number } {
    return { published: this.#published, repeated: this.#repeated };
  }

  /** For metrics. */
  report(): EventLogReport['topics'][number] {
    const served = this.partitions.filter(({ servedBy }) => servedBy !== null).length;
    return { name: this.name, partitions: this.partitions.length, served, ...this.counts };
  }

  /** @throws RangeError for a partition that the topic does not have */
  partition(index: number): Partition {
    const partition = this.partitions[index];
    if (partition !== undefined) return partition;
    throw new RangeError(`topic ${this.name} has the partitions 0 to ${this.partitions.length - 1}, not ${index}`);
  }

  /**
   * @throws the signal's reason, with nothing published
   * @throws OwnerError if a partition's owner rejects its share, for example because an event is too large
   * @throws PublishRefusedError if the rejection is temporary, for example because the disk is full
   */
  publish(events: readonly CloudEvent[], signal: AbortSignal, onDuplicates?: OnDuplicates): Promise<void> {
    if (this.#paused !== null) return this.#afterPause(() => this.publish(events, signal, onDuplicates));
    return this.#publish(events, signal, { onDuplicates });
  }

  /** @param known  has `routed` if the events have their partitions already */
  async #publish(
    events: readonly CloudEvent[],
    signal: AbortSignal,
    known: { readonly routed?: readonly Share[]; readonly onDuplicates?: OnDuplicates | undefined },
  ): Promise<void> {
    const { routed = this.#route(events), onDuplicates } = known;
    const bytes = totalBytes(routed);
    let taken = 0;
    this.#writes += 1;
    try {
      await this.#options.budget.take(bytes, signal);
      taken = bytes;
      const refusal = events.length === 0 ? null : this.#options.diskRefusal(events);
      if (refusal !== null) throw new PublishRefusedError(new OwnerError('DISK_FULL', refusal), events);
      if (this.#looksForRepetitions) await this.#windowsReady(routed);
      const { shares, pending } = this.#admit(routed, 'publish', events);
      // Most calls repeat nothing, and promises are much of what a single event costs.
      const originals = pending.length === 0 ? null : failuresOf(pending);
      const refused = await this.#publishShares(shares);
      const others = originals === null ? [] : await originals;
      if (refused.size > 0 || others.length > 0) {
        const missing = shares.filter((share) => refused.has(share));
        throw this.#failureOf([...missing.map((share) => refused.get(share)), ...others], missing, events);
      }
      if (onDuplicates === undefined || !this.#looksForRepetitions) return;
      const fresh = new Set(shares.flatMap((share) => share.events));
      const dropped = events.filter((event) => !fresh.has(event));
      for (const listener of [onDuplicates, ...this.duplicateListeners]) listener(dropped);
    } finally {
      this.#endWrite(taken);
    }
  }

  /** @internal See `AppendingPropagator`. A duplicate shares the outcome of its original, so a topic that looks for them joins nothing. */
  publishJoined(events: readonly CloudEvent[], signal: AbortSignal, outcomes: JoinedOutcomes): boolean {
    if (this.#paused !== null || this.#looksForRepetitions || !this.#fitTogether(events)) return false;
    for (const share of this.#route(events)) void this.#publishJoinedShare(share, signal, outcomes);
    return true;
  }

  #fitTogether(events: readonly CloudEvent[]): boolean {
    if (events.some((event) => this.#partitioner.faultOf(event) !== null)) return false;
    try {
      return events.reduce((sum, event) => sum + eventBytes(event), 0) <= JOINED_BYTES;
    } catch {
      // The event's own publish throws it again, to its caller alone.
      return false;
    }
  }

  /** A share is stored as a whole or not at all, and waits for no other partition. */
  async #publishJoinedShare(share: Share, signal: AbortSignal, outcomes: JoinedOutcomes): Promise<void> {
    try {
      await this.#publish(share.events, signal, { routed: [share] });
      outcomes.onStored(share.events);
    } catch (error) {
      const cause = error instanceof PublishRefusedError ? error.cause : undefined;
      for (const event of share.events)
        outcomes.onFailed(event, cause instanceof OwnerError ? new PublishRefusedError(cause, [event]) : error);
    }
  }

  /**
   * Resolves once the events are durable. They and all later events stay invisible until the part is committed or
   * aborted. If the signal aborts first, the part's operations can no longer be applied, unless they already were. Its
   * bytes count toward the producers' budget, but it does not wait for space, because the publishes that hold the space
   * may be waiting for its transaction.
   */
  async prepare(events: readonly CloudEvent[], signal: AbortSignal): Promise<TransactionPart> {
    signal.throwIfAborted();
    if (this.#paused !== null) return await this.#afterPause(() => this.prepare(events, signal));
    const routed = this.#route(events);
    const bytes = totalBytes(routed);
    this.#options.budget.claim(bytes);
    this.#writes += 1;
    const shares = await this.#admitDecided(routed, events).catch((error: unknown) => {
      this.#endWrite(bytes);
      throw error;
    });
    const part = await this.#hold(shares, bytes, signal);
    if (!this.#looksForRepetitions) return part;
    const fresh = new Set(shares.flatMap((share) => share.events));
    return Object.assign(part, { duplicates: events.filter((event) => !fresh.has(event)) });
  }

  /** @internal @internal See `AppendingPropagator`. Like `prepare`, it finishes work, so it waits for no space. */
  append(lists: readonly OwnRecords[]): Promise<void> | null {
    const share = this.#beginOwn(lists);
    if (share === null) return null;
    return this.#publishShares([share]).then((refused) => {
      this.#endWrite(share.bytes);
      for (const failure of refused.values()) throw failure;
    });
  }

  /** @internal See `AppendingPropagator`. */
  prepareOwn(lists: readonly OwnRecords[], signal: AbortSignal): Promise<TransactionPart> | null {
    const share = signal.aborted ? null : this.#beginOwn(lists);
    return share && this.#hold([share], share.bytes, signal);
  }

  /** Encodes the records, and counts their write. Null if they cannot be one batch now. */
  #beginOwn(lists: readonly OwnRecords[]): Share | null {
    if (this.partitions.length > 1 || this.#looksForRepetitions || this.#paused !== null) return null;
    const partition = this.partition(0);
    const encoded = partition.encode(lists);
    if (encoded === null || encoded.bytes.length > SHARE_BYTES) return null;
    this.#options.budget.claim(encoded.bytes.length);
    this.#writes += 1;
    return { partition, events: [], encoded, bytes: encoded.bytes.length };
  }

  /** Like `prepare`, but for a copy: the caller chooses the partitions, and there is no deduplication. */
  async prepareCopy(copied: readonly CopiedEvents[], signal: AbortSignal): Promise<PreparedPart> {
    const shares = copied.map(({ partition, events, timesMs }): Share => {
      const bytes = events.reduce((sum, event) => sum + eventBytes(event), 0);
      return { partition: this.partition(partition), events, bytes, timesMs };
    });
    const bytes = totalBytes(shares);
    this.#options.budget.claim(bytes);
    this.#writes += 1;
    return await this.#hold(shares, bytes, signal);
  }

  faultOf(event: CloudEvent): string | null {
    return eventFault(event) ?? this.#partitioner.faultOf(event);
  }

  problem(): string | null {
    if (this.#refused !== null && this.#hasRoomFor(this.#refused)) this.#refused = null;
    return this.#refused && fullWindowText(this.#refused.partition.index);
  }

  subscribe(group: string): Subscription {
    if (this.#closing.signal.aborted) throw new Error(`topic ${this.name} is closed`);
    return this.#options.subscribe(group);
  }

  /** The topic stays open for others in the process; the event log closes its files. Idempotent. */
  close(): Promise<void> {
    return Promise.resolve();
  }

  /** Rejects waiting calls, and lets the owners close their files. Idempotent. */
  async end(): Promise<void> {
    this.#closing.abort();
    const reason = new Error(`topic ${this.name} was closed`);
    await Promise.all(this.partitions.map((partition) => partition.close(reason)));
  }

  #afterPause<Result>(call: () => Promise<Result>): Promise<Result> {
    return new Promise((resolve) => this.#paused?.push(() => resolve(call())));
  }

  #endWrite(bytes: number): void {
    this.#writes -= 1;
    this.#options.budget.release(bytes);
  }

  async #hold(shares: readonly Share[], bytes: number, signal: AbortSignal): Promise<PreparedPart> {
    return await this.#options.transactions.prepare(shares, signal, (failure) => {
      this.#endWrite(bytes);
      for (const share of shares) this.#conclude(share, failure);
    });
  }

  /** One promise for all: with many partitions, a share has only an event or two. @returns those that were refused, once all are answered */
  #publishShares(shares: readonly Share[]): Promise<ReadonlyMap<Share, Error>> {
    return new Promise((done) => {
      let refused: Map<Share, Error> | undefined;
      let left = shares.length;
      if (left === 0) done(NONE_REFUSED);
      const end = (share: Share, failure: Error | null): void => {
        this.#conclude(share, failure);
        if (failure !== null) refused = (refused ?? new Map()).set(share, failure);
        left -= 1;
        if (left === 0) done(refused ?? NONE_REFUSED);
      };
      for (const share of shares) share.partition.enqueue(new ShareItem(share, end));
    });
  }

  /** A temporary failure names the events to send again; a permanent one of any share is thrown as it is. */
  #failureOf(failed: readonly unknown[], refused: readonly Share[], events: readonly CloudEvent[]): unknown {
    const lasting = failed.find((reason) => !(reason instanceof OwnerError && reason.retryable));
    const [first] = failed;
    if (lasting !== undefined || !(first instanceof OwnerError)) return lasting ?? first;
    // With deduplication, all of them can safely be sent again.
    if (this.#looksForRepetitions) return new PublishRefusedError(first, events);
    return new PublishRefusedError(
      first,
      refused.flatMap((share) => share.events),
    );
  }

  /** Passes the outcome of a share on to publishes that repeat its events. */
  #conclude({ partition, events, encoded, admission }: Share, failure: Error | null): void {
    if (failure === null) {
      this.#published += encoded?.recordCount ?? events.length;
      admission?.fate.settle();
    } else if (admission !== undefined) this.#duplicatesOf(partition).withdraw(admission, failure);
  }

  /**
   * Drops duplicates. It runs synchronously with the send, so one of two concurrent equal events always comes first.
   * @throws PublishRefusedError for all events of the call, if a partition has no room for their ids
   */
  #admit(
    routed: readonly Share[],
    by: 'publish' | 'transaction',
    all: readonly CloudEvent[],
  ): { readonly shares: readonly Share[]; readonly pending: readonly Promise<void>[] } {
    if (!this.#looksForRepetitions) return { shares: routed, pending: [] };
    const full = routed.find((share) => !this.#hasRoomFor(share));
    if (full !== undefined) {
      this.#refused = full;
      throw fullWindowError(this.name, full.partition.index, all);
    }
    const admitted = routed.map((share) => {
      const admission = this.#duplicatesOf(share.partition).admit(share.events, by);
      this.#repeated += share.events.length - admission.fresh.length;
      return { admission, ...share, events: admission.fresh };
    });
    return {
      shares: admitted.filter(({ events }) => events.length > 0),
      pending: admitted.flatMap(({ admission }) => admission.pending),
    };
  }

  #hasRoomFor({ partition, events }: Share): boolean {
    return this.#duplicatesOf(partition).hasRoomFor(events);
  }

  #windowsReady(shares: readonly Share[]): Promise<unknown> {
    return Promise.all(shares.map(({ partition }) => this.#duplicatesOf(partition).windowReady()));
  }

  /**
   * Like `#admit`, but first waits for undecided events that these duplicate: if the original were aborted, both would
   * be lost.
   */
  async #admitDecided(routed: readonly Share[], events: readonly CloudEvent[]): Promise<readonly Share[]> {
    if (!this.#looksForRepetitions) return routed;
    await this.#windowsReady(routed);
    for (;;) {
      const pending = routed.flatMap((share) => this.#duplicatesOf(share.partition).pendingOf(share.events));
      // Synchronous with the check, so that no other call can begin with the same event in between.
      if (pending.length === 0) return this.#admit(routed, 'transaction', events).shares;
      await Promise.allSettled(pending);
    }
  }

  #duplicatesOf(partition: Partition): DuplicateFilter {
    return this.#duplicates[partition.index] ?? this.#addFilter(partition);
  }

  #addFilter(partition: Partition): DuplicateFilter {
    const { settings, clock, notices } = this.#options;
    this.#forgotten ??= new ForgottenIds(this.name, () => clock.elapsedMs(), notices.until(this.#closing.signal));
    const filter = new DuplicateFilter(partition, settings, clock, this.#forgotten.onForgotten);
    this.#duplicates[partition.index] = filter;
    return filter;
  }

  #route(events: readonly CloudEvent[]): readonly Share[] {
    const first = events[0];
    // A lone start of a job is such a call, and grouping would cost more than the rest of it here.
    if (first !== undefined && events.length === 1)
      return [{ partition: this.partition(this.#partitionOf(first)), events: [first], bytes: eventBytes(first) }];
    const shares = new Map<number, { partition: Partition; events: CloudEvent[]; bytes: number }>();
    for (const event of events) {
      const index = this.#partitionOf(event);
      let share = shares.get(index);
      if (share === undefined) {
        share = { partition: this.partition(index), events: [], bytes: 0 };
        shares.set(index, share);
      }
      share.events.push(event);
      share.bytes += eventBytes(event);
    }
    const all = [...shares.values()];
    return all.some(({ bytes }) => bytes > SHARE_BYTES) ? all.flatMap(inBatches) : all;
  }

  /**
   * With deduplication, an event without a key is partitioned by its id, so that a duplicate lands with the original.
   */
  #partitionOf(event: CloudEvent): number {
    const goesById = this.#looksForRepetitions && keyOf(event) === null && partitionWantedBy(event) === null;
    if (goesById) return partitionOfKey(identityOf(event), this.partitions.length);
    return this.#partitioner.partitionOfEvent(event);
  }
}

class ShareItem implements ProduceItem {
  readonly stamp = null;
  readonly events: readonly CloudEvent[];
  readonly bytes: number;
  readonly count: number;
  readonly encoded: OpenBatch | undefined;
  readonly #share: Share;
  readonly #end: (share: Share, failure: Error | null) => void;

  constructor(share: Share, end: (share: Share, failure: Error | null) => void) {
    this.events = share.events;
    this.bytes = share.bytes;
    this.encoded = share.encoded;
    this.count = share.encoded?.recordCount ?? share.events.length;
    this.#share = share;
    this.#end = end;
  }

  resolve(): void {
    this.#end(this.#share, null);
  }

  reject(error: Error): void {
    this.#end(this.#share, error);
  }
}

/** Splits a share into pieces that fit into a batch each, in order. */
function inBatches(share: Share): readonly Share[] {
  const { partition, events, bytes } = share;
  if (bytes <= SHARE_BYTES || events.length === 1) return [share];
  const half = events.length >>> 1;
  return [events.slice(0, half), events.slice(half)].flatMap((part) => {
    return inBatches({ partition, events: part, bytes: part.reduce((sum, event) => sum + eventBytes(event), 0) });
  });
}

async function failuresOf(promises: readonly Promise<void>[]): Promise<unknown[]> {
  const outcomes = await Promise.allSettled(promises);
  return outcomes.flatMap((outcome) => (outcome.status === 'rejected' ? [outcome.reason] : []));
}

function totalBytes(shares: readonly Share[]): number {
  return shares.reduce((sum, { bytes }) => sum + bytes, 0);
}
