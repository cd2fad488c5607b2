/**
 * One partition as the event log sees it: the events to write, its present owner, and everything that waits for either.
 *
 * In: events of producers, and from the owner its answers and how far readers may see. Out: batches to the owner, answers to
 * producers, and news to subscriptions. Subscriptions that have read everything get new batches directly (`follow`), without asking the
 * owner for what was written from here.
 */

import { isDeepStrictEqual } from 'node:util';
import { closeBatch, type OpenBatch } from '../../../core/events/batch-bytes/batch-buffer.ts';
import { stampAppendTime, stampPlace } from '../../../core/events/batch-bytes/batch-header.ts';
import { NO_SPACE_RULES, type SpaceRules } from '../../../core/events/disk/disk-level.ts';
import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import { KafkaErrorCode } from '../../../core/events/kafka/error-code.ts';
import { fetchRecords, listOffsets } from '../../../core/events/kafka/messages/partitions.ts';
import { copyEvents } from '../../../core/events/records/event-copy.ts';
import { type Loss, Losses } from '../../../core/events/records/loss.ts';
import { OffsetJumps } from '../../../core/events/records/offset-jumps.ts';
import { OffsetRanges } from '../../../core/events/records/offset-ranges.ts';
import type { OwnRecords } from '../../../core/events/records/own-records.ts';
import type { PartitionOwner } from '../../../core/events/topics/partition-owner.ts';
import type { TopicSettings } from '../../../core/events/topics/topic-settings.ts';
import { type QueueItem, type WriteBatch, WriteQueue } from '../../../core/events/topics/write-queue.ts';
import { asError } from '../../../core/kit/errors.ts';
import { isRetryable } from '../../kit/retry.ts';
import type { EraseRequest } from '../broker/broker.ts';
import type { ExtentReport, VisibleExtent } from '../broker/extent-news.ts';
import type { OpenTransaction } from '../broker/link-frames.ts';
import { ignoreGone, OwnerError, OwnerGoneError, ownerError } from '../shared/owner-errors.ts';
import type { ErasedRecords } from '../storage/partition/erase-pass.ts';
import { encodeEvents, encodeOwnRecords, endOfBatches, type ReadBatches } from './batches.ts';
import type { Marker, OwnerLink } from './owners/owner-link.ts';
import type { ProduceAnswer } from './owners/produce-frames.ts';

/** Offsets from `first` (inclusive) to `next` (exclusive). */
export interface LogRange {
  readonly first: number;
  readonly next: number;
}

/** Events of a producer for this partition. Exactly one of `resolve` and `reject` is called, once. */
export interface ProduceItem extends QueueItem {
  /** Empty if they are `encoded`. */
  readonly events: readonly CloudEvent[];
  /** The original append time of each copied event. Only for an item with a stamp. Default: now. */
  readonly timesMs?: readonly number[] | undefined;
  /** Called once the events are durable. */
  readonly resolve: (place: LogRange) => void;
  readonly reject: (error: Error) => void;
}

export interface PartitionOptions {
  readonly topic: string;
  readonly topicId: string;
  readonly partition: number;
  readonly path: string;
  readonly settings: () => TopicSettings;
  /** See `OpenRequest`. */
  readonly refusal: () => string | null;
  readonly spaceRules: () => SpaceRules;
  /** See `EventLogOptions`. */
  readonly isOnlyWriter?: boolean | undefined;
  readonly firstOffset?: number | undefined;
  readonly owned: PartitionOwner;
  /** The version of its znode. */
  readonly version: number;
  readonly nowMs: () => number;
  readonly newProducerId: () => number;
  /** Resolves when markers have waited long enough for a batch. Null: markers never wait. */
  readonly markerPause: (() => Promise<void>) | null;
  /** The opened log has no markers of these transactions. Resolves once those of decided ones are written. */
  readonly onOpened: (partition: Partition, open: readonly OpenTransaction[]) => Promise<void>;
  /** The owner can no longer be trusted with this partition, although its link is up. */
  readonly onBroken: (partition: Partition, error: Error) => void;
}

/** A batch that has become visible, as the log keeps it. */
export interface CommittedBatch extends LogRange {
  readonly bytes: Buffer;
  /**
   * Returns copies of its events that the caller can keep, or null if they must be decoded. Call it before the listener
   * returns.
   */
  copyEvents(): readonly CloudEvent[] | null;
}

export interface ReadReply extends ReadBatches {
  /** Where to continue. */
  readonly next: number;
  /** Describes the part of the range that is no longer readable, or null if all of it is. */
  readonly problem: string | null;
  /** Whether an operator has accepted that loss. */
  readonly isAccepted?: boolean;
}

interface OwnerHandle {
  readonly link: OwnerLink;
  readonly handle: number;
  /** Rejects requests that wait for an answer. If the partition moves to another owner, they ask that one: this one may never answer. */
  readonly asking: Set<(error: Error) => void>;
  /** Resolves once the answer to the last batch was handled. */
  answered: Promise<void>;
  spaceRules?: SpaceRules;
  /** Where the events end that were in the log when it was first asked, or written from here. */
  writtenEnd: number;
  wasAskedForEnd?: boolean;
}

/** For a larger batch, a fetch adds little to the cost of its events. */
const LATEST_BYTES_MAX = 16 << 10;
const READ_UNCOMMITTED = 0;
const READ_COMMITTED = 1;
/** Special ListOffsets timestamps. */
const LATEST = -1;
const EARLIEST = -2;

export class Partition {
  readonly topic: string;
  readonly topicId: string;
  readonly index: number;
  readonly path: string;
  /** Why the last scan has failed at a loss; null once one gets through, or the loss is accepted. */
  scanProblem: string | null = null;
  /** Use it to count offsets: a restore skips a great many. */
  jumps = new OffsetJumps();
  readonly #options: PartitionOptions;
  readonly #queue: WriteQueue<ProduceItem>;
  #owned: PartitionOwner;
  #version: number;
  #opening: OwnerHandle | null = null;
  /** The owner may still have it open, but gets no more requests. */
  #leaving: OwnerHandle | null = null;
  #wasAsked = false;
  #extent: VisibleExtent = { start: 0, stable: 0 };
  /** Whether every decided transaction has its marker. */
  #isComplete = false;
  #closedFor: Error | null = null;
  #stoppedFor: string | null = null;
  readonly #losses = new Losses();
  /** Markers on their way to the owner. */
  readonly #markers = new Set<Promise<unknown>>();
  /** Each sends one of those markers, which waits to share the sync of the next batch. */
  readonly #heldMarkers: (() => void)[] = [];
  #markerPause: Promise<void> | null = null;
  #committedEnd = 0;
  /** The latest offsets that were all written from here, and have no event with a `priority`. */
  #plain: LogRange = { first: 0, next: 0 };
  /** Whether readers may see more than the owner has reported: markers were sent since, or its reports are spaced out. */
  #mayShowMore = false;
  /** See `watchToRead`. */
  #latest: CommittedBatch | null = null;
  /** Called after each change: listeners wait for an owner, or for events. */
  readonly #watchers = new Set<() => void>();
  readonly #followers = new Map<(batch: CommittedBatch) => void, (count: number) => boolean>();

  constructor(options: PartitionOptions) {
    this.#options = options;
    this.topic = options.topic;
    this.topicId = options.topicId;
    this.index = options.partition;
    this.path = options.path;
    this.#owned = options.owned;
    this.#version = options.version;
    this.#queue = new WriteQueue(options.newProducerId);
  }

  /** Readers see the events below this offset. They are durable, and their transactions are decided. */
  get highWater(): number {
    return this.#extent.stable;
  }

  /** Committed events end here. Readers see those of a transaction a moment after it is decided. */
  get committedEnd(): number {
    return Math.max(this.#extent.stable, this.#committedEnd);
  }

  /** Records that a transaction ending at this offset was committed, while its marker is still in flight. */
  committedTo(end: number): void {
    this.#committedEnd = Math.max(this.#committedEnd, end);
  }

  /** The first offset that the log has. */
  get start(): number {
    return this.#extent.start;
  }

  get isCompacted(): boolean {
    return this.#options.settings().cleanup !== 'delete';
  }

  /** The content of its znode, as last known. */
  get owned(): PartitionOwner {
    return this.#owned;
  }

  /** Version of the znode. */
  get version(): number {
    return this.#version;
  }

  /** The replica that currently serves it, or null. */
  get servedBy(): number | null {
    return this.#opening?.link.replica ?? null;
  }

  /** Whether an owner of this process has been asked to open it, and may have files of its epoch open. */
  get wasAsked(): boolean {
    return this.#wasAsked;
  }

  /** Whether it no longer reads and writes. */
  get isClosed(): boolean {
    return this.#closedFor !== null;
  }

  /** Why its log cannot be opened. Null if the last attempt succeeded, or the first is still running. */
  get stoppedFor(): string | null {
    return this.#stoppedFor;
  }

  /** The damage that was found since the start of the process, and is neither accepted nor removed by retention. */
  get losses(): readonly Loss[] {
    return this.#losses.all.filter(({ next }) => next > this.start);
  }

  /** Makes the next reads go to the files. Waits for an owner. */
  async uncache(): Promise<void> {
    this.#latest = null;
    await this.#atOwner(({ link, handle }) => link.uncache(handle));
  }

  /** Gives up on lost offsets, durably. Waits for an owner. @throws OwnerError */
  async acceptLosses(ranges: readonly LogRange[]): Promise<void> {
    const isDone = await this.#atOwner(({ link, handle }) => link.acceptLosses(handle, ranges).then(() => true));
    if (isDone === null) throw this.#closedFor;
    const accepted = new OffsetRanges(ranges);
    this.#losses.forget((loss) => accepted.covers(loss));
    this.scanProblem = null;
  }

  /** Removes records from its files. If the partition moves meanwhile, the next owner starts over. @throws OwnerError */
  async erase(request: EraseRequest): Promise<ErasedRecords> {
    const erased = await this.#atOwner(async ({ link, handle }) => {
      const answer = await link.erase(handle, request).finally(() => (this.#latest = null));
      if (answer === null) throw new OwnerGoneError(link.replica);
      return answer;
    });
    if (erased === null) throw this.#closedFor;
    return erased;
  }

  /** Deletes the events below an offset. Waits for an owner. @throws OwnerError */
  async removeBefore(offset: number): Promise<void> {
    await this.#atOwner(({ link, handle }) => link.removeBefore(handle, offset));
  }

  /** See `Cleaner.overdueTo`. It does not wait for an owner: without one, it is 0. */
  async overdueTo(): Promise<number> {
    const opening = this.#opening;
    return opening === null ? 0 : await answerOf(opening, opening.link.overdueTo(opening.handle)).catch(() => 0);
  }

  /** Tells the owner if they have changed. */
  sendSpaceRules(): void {
    const [opening, rules] = [this.#opening, this.#options.spaceRules()];
    if (opening === null || isDeepStrictEqual(rules, opening.spaceRules ?? NO_SPACE_RULES)) return;
    opening.spaceRules = rules;
    opening.link.setSpaceRules(opening.handle, rules).catch(() => {}); // the next owner gets them too
  }

  /** False only if no visible event from this offset on has a `priority`. Earlier processes and Kafka clients may have written any. */
  mayHavePriority(from: number): boolean {
    const { first, next } = this.#plain;
    // While a batch is in flight, the owner's news of it may come before its answer.
    return from < this.highWater && (from < first || (this.highWater > next && this.#queue.isAtRest));
  }

  /** For an item of `enqueue`. Null if they cannot be one batch. */
  encode(lists: readonly OwnRecords[]): OpenBatch | null {
    return encodeOwnRecords(lists, this.#options.nowMs());
  }

  enqueue(item: ProduceItem): void {
    if (this.#closedFor !== null) return item.reject(this.#closedFor);
    this.#sendHeldMarkers();
    this.#queue.add(item);
    this.#pumpSoon();
  }

  /** Updates it with the znode's current content. */
  ownedBy(owned: PartitionOwner, version: number): void {
    this.#owned = owned;
    this.#version = version;
  }

  /** The log has to be opened again. The next `release` closes it at its owner, which serves Kafka clients until then. */
  suspend(): void {
    const leaving = this.#opening ?? this.#leaving;
    this.lose();
    this.#leaving = leaving;
  }

  /** The owner is gone, or must not be asked any more. */
  lose(): void {
    const opening = this.#opening;
    this.#leaving = null;
    this.#opening = null;
    this.#latest = null;
    this.#queue.lost();
    if (opening !== null) for (const giveUp of [...opening.asking]) giveUp(new OwnerGoneError(opening.link.replica));
    this.#changed();
  }

  /** Lets the current owner finish its pending batches and close its files. */
  async release(): Promise<void> {
    this.#sendHeldMarkers();
    const opening = this.#opening ?? this.#leaving;
    this.#leaving = opening;
    this.#queue.paused();
    if (opening?.link.isUp === true) await opening.link.closePartition(opening.handle).catch(ignoreGone);
    if (this.#leaving === opening) this.lose();
  }

  /** Opens the log at a new owner, which the znode names. @throws OwnerError, OwnerGoneError */
  async openAt(link: OwnerLink): Promise<void> {
    const { topic, topicId, partition, settings, onOpened } = this.#options;
    // `close` relies on it: after it, no owner is asked to open the log.
    if (this.#closedFor !== null) throw new OwnerGoneError(link.replica);
    const { epoch, highWater } = this.#owned;
    this.#wasAsked = true;
    const request = {
      topic,
      topicId,
      partition,
      epoch,
      highWater,
      firstOffset: this.#options.firstOffset,
      settings: settings(),
      refusal: this.#options.refusal(),
    };
    // The owner may report a change together with the answer.
    let news: ExtentReport | null = null;
    let isOurs = false;
    const onMoved = (moved: ExtentReport): void => {
      news = moved;
      // It was sent after the answers to all markers.
      this.#mayShowMore = moved.isSpaced || this.#markers.size > 0;
      if (isOurs && this.#opening === opening) this.#moveTo(moved);
    };
    const { handle, open, jumps, ...extent } = await link.open(request, {
      onMoved,
      onLost: (loss) => this.#losses.add(loss),
    });
    if (this.#closedFor !== null || this.#owned.epoch !== epoch || !link.isUp) {
      if (link.isUp) await link.closePartition(handle).catch(ignoreGone);
      throw new OwnerGoneError(link.replica);
    }
    // It has the current format from now on.
    this.#owned = { ...this.#owned, highWater: null };
    const opening: OwnerHandle = { link, handle, asking: new Set(), answered: Promise.resolve(), writtenEnd: 0 };
    this.#opening = opening;
    this.sendSpaceRules();
    this.#stoppedFor = null;
    this.jumps = new OffsetJumps(jumps);
    isOurs = true;
    this.#queue.opened();
    this.#moveTo(news ?? extent);
    this.#pump();
    // Events that were committed before become visible, also those of a process that crashed before it wrote the markers.
    this.#isComplete = false;
    this.#committedEnd = 0;
    onOpened(this, open).then(
      () => {
        this.#isComplete = true;
        this.#changed();
      },
      () => undefined, // the event log closes
    );
  }

  /** No owner can open it right now. The events are not at fault, so producers can retry. */
  stop(failure: Error): void {
    this.#stoppedFor = failure.message;
    const message = `${this.topic}/${this.index} is stopped: ${failure.message}`;
    this.#refuseWaiting(isRetryable(failure) ? failure : new OwnerError('PARTITION_STOPPED', message));
    this.#changed();
  }

  /** Rejects events that were never sent to an owner. */
  #refuseWaiting(error: Error): void {
    for (const item of this.#queue.drainWaiting()) item.reject(error);
  }

  /** Committed events from an offset on. Waits for an owner; null once the partition is closed. */
  async read(from: number, bytesMax: number): Promise<ReadReply | null> {
    const latest = this.#latest;
    if (latest?.first === from && from >= this.start)
      return { bytes: latest.bytes, aborted: [], next: latest.next, problem: null };
    return await this.#atOwner(async ({ link, handle }) => {
      // A reader whose next events were removed by retention continues where the log begins.
      const start = Math.max(from, this.start);
      const answer = await this.#fetch(link, start, bytesMax);
      const { errorCode, records, abortedTransactions } = answer;
      if (errorCode === KafkaErrorCode.corruptMessage) {
        const damage = await link.explain(handle, start);
        // The first batch is readable by now: compaction has removed the damage, or a system error has passed.
        if (damage.problem === null) return await this.read(start, 1);
        return { bytes: Buffer.alloc(0), aborted: [], ...damage };
      }
      // Events that were removed meanwhile are an error here; the next attempt knows the new start.
      this.#checkLeads(link, errorCode);
      const bytes = records ?? Buffer.alloc(0);
      return { bytes, aborted: abortedTransactions ?? [], next: endOfBatches(bytes) ?? start, problem: null };
    });
  }

  /** Where visible events end, including all that were committed before the call. Waits for the first owner. Null once closed. */
  async visibleEnd(): Promise<number | null> {
    const { highWater } = this;
    if (this.#isComplete && !this.#mayShowMore) return highWater;
    await this.until(() => this.#isComplete);
    await this.#markersWritten();
    if (this.#mayShowMore) await this.#askEnd();
    return this.#closedFor === null ? this.highWater : null;
  }

  /** Like `visibleEnd`, but always asks the owner. Null once closed. */
  async latestEnd(): Promise<number | null> {
    if (this.#heldMarkers.length > 0) await this.#markersWritten();
    await this.#askEnd();
    return this.#closedFor === null ? this.highWater : null;
  }

  /** Whether it has events that wait for the end of a transaction. */
  async hasUndecided(): Promise<boolean> {
    const written = await this.writtenEnd();
    return written !== null && ((await this.latestEnd()) ?? written) < written;
  }

  /** Where the written events end, including those that readers cannot see yet. Null once closed. */
  async writtenEnd(): Promise<number | null> {
    const { knownEnd } = this;
    if (knownEnd !== null) return knownEnd;
    return await this.#atOwner(async (opening) => {
      const end = await this.#listOffset(opening.link, LATEST, READ_UNCOMMITTED);
      [opening.writtenEnd, opening.wasAskedForEnd] = [Math.max(opening.writtenEnd, end), true];
      return end;
    });
  }

  /** `writtenEnd` without a wait: the high-water mark, if the owner can have nothing beyond it (E677). Otherwise null. */
  get knownEnd(): number | null {
    const opening = this.#opening;
    if (this.#options.isOnlyWriter !== true || opening?.wasAskedForEnd !== true || this.#leaving !== null) return null;
    const { stable } = this.#extent;
    const isAtRest = this.#isComplete && this.#queue.isAtRest && this.#markers.size === 0 && !this.#mayShowMore;
    return isAtRest && opening.writtenEnd <= stable && this.#closedFor === null ? stable : null;
  }

  /** Asks the owner, because `start` follows a removal only with its next report. */
  async latestStart(): Promise<number> {
    if (this.highWater === 0) return this.start;
    return Math.max((await this.#atOwner(({ link }) => this.#listOffset(link, EARLIEST))) ?? 0, this.start);
  }

  /** The first offset at or after this time, or else the high-water mark. Null once closed. */
  async offsetAt(timeMs: number): Promise<number | null> {
    return await this.#atOwner(async ({ link }) => {
      const offset = await this.#listOffset(link, Math.max(0, timeMs));
      return offset < 0 ? this.highWater : Math.min(offset, this.highWater);
    });
  }

  /** Ends a producer's transaction here. Resolves once the marker is durable, even if the owner changes, or the partition is closed. */
  async writeMarker(marker: Marker): Promise<void> {
    const { markerPause } = this.#options;
    const writing =
      markerPause !== null && this.#isComplete ? this.#holdMarker(marker, markerPause) : this.#sendMarker(marker);
    this.#markers.add(writing);
    this.#mayShowMore = true;
    try {
      await writing;
    } finally {
      this.#markers.delete(writing);
    }
  }

  #holdMarker(marker: Marker, pause: () => Promise<void>): Promise<void> {
    this.#markerPause ??= pause().then(() => {
      this.#markerPause = null;
      this.#sendHeldMarkers();
    });
    this.#opening?.link.withNextMarker.add(this.#sendHeldMarkers);
    return new Promise((resolve) => this.#heldMarkers.push(() => resolve(this.#sendMarker(marker))));
  }

  readonly #sendHeldMarkers = (): void => {
    if (this.#heldMarkers.length === 0) return;
    this.#opening?.link.withNextMarker.delete(this.#sendHeldMarkers);
    for (const send of this.#heldMarkers.splice(0)) send();
  };

  #markersWritten(): Promise<unknown> {
    this.#sendHeldMarkers();
    return Promise.allSettled(this.#markers);
  }

  async #sendMarker(marker: Marker): Promise<void> {
    await this.#atOwner(async ({ link }) => {
      const errorCode = await link.writeMarker(this.topic, this.index, marker);
      if (errorCode === KafkaErrorCode.notEnoughReplicas) throw ownerError(errorCode, null);
      this.#checkLeads(link, errorCode);
      return null;
    });
  }

  /** Calls the listener when the owner or the high-water mark changes. @returns a function that removes the listener */
  watch(listener: () => void): () => void {
    this.#watchers.add(listener);
    return () => this.#watchers.delete(listener);
  }

  /**
   * Calls the listener, before those of `watch`, with each batch that is written here and immediately visible. Some
   * batches may be skipped.
   * @returns a function that removes the listener
   * @param wantsCopies  called with the number of events when a batch is sent. Its events are copied only if a follower returns true.
   */
  follow(listener: (batch: CommittedBatch) => void, wantsCopies: (count: number) => boolean): () => void {
    this.#followers.set(listener, wantsCopies);
    return () => this.#followers.delete(listener);
  }

  /** Like `watch`, for a listener that reads at once. It gets the latest batch that was written here without asking the owner. */
  watchToRead(listener: () => void): () => void {
    const keep = (batch: CommittedBatch): void => {
      this.#latest = batch.bytes.length <= LATEST_BYTES_MAX ? batch : null;
    };
    const stops = [this.watch(listener), this.follow(keep, () => false)];
    return () => {
      for (const stop of stops) stop();
      this.#latest = null;
    };
  }

  /** Resolves once the condition holds, or the partition is closed. */
  until(condition: () => boolean): Promise<void> {
    return new Promise((resolve) => {
      const look = (): boolean => {
        const isTrue = this.#closedFor !== null || condition();
        if (isTrue) resolve();
        return isTrue;
      };
      if (look()) return;
      const stop = this.watch(() => {
        if (look()) stop();
      });
    });
  }

  /** Producers that wait are rejected; reads resolve with null. The owner closes its files. Idempotent. */
  async close(reason: Error): Promise<void> {
    if (this.#closedFor !== null) return;
    this.#sendHeldMarkers();
    this.#closedFor = reason;
    const items = this.#queue.drain();
    await this.release();
    for (const item of items) item.reject(reason);
    this.#changed();
  }

  /** A small batch waits for the end of the turn: other publishes may join it, and each batch costs a write and a sync. */
  #pumpSoon(): void {
    if (this.#queue.isWorthSending) this.#pump();
    else this.#opening?.link.atTurnEnd(this.#pump);
  }

  readonly #pump = (): void => {
    const opening = this.#opening;
    if (opening === null) return;
    for (let batch = this.#queue.take(); batch !== null; batch = this.#queue.take()) {
      opening.answered = this.#write(opening, batch, opening.answered);
    }
  };

  /** Never rejects. */
  async #write(opening: OwnerHandle, batch: WriteBatch<ProduceItem>, before: Promise<void>): Promise<void> {
    try {
      const { encoded, timesMs } = batch.items[0] ?? {};
      const { stamp } = batch;
      const events = eventsOf(batch);
      const count = encoded?.recordCount ?? events.length;
      const bytes = encoded
        ? closeBatch(encoded, stamp)
        : encodeEvents(events, { stamp, nowMs: this.#options.nowMs(), timesMs });
      // Now, because producers may change their objects before the answer comes.
      const copies = !encoded && !stamp.isTransactional && this.#areCopiesWanted(count) ? copyEvents(events) : null;
      const answer = await opening.link.append(this.topic, this.index, bytes);
      // An answer for few partitions can overtake one for many. But what readers see grows batch by batch.
      await before;
      // Followers read these bytes instead of the owner's.
      if (answer.logAppendTimeMs >= 0) stampAppendTime(bytes, 0, answer.logAppendTimeMs);
      if (answer.errorCode !== KafkaErrorCode.none) this.#onRefused(opening, batch, answer);
      else this.#onWritten(opening, batch, new WrittenBatch(bytes, answer.baseOffset, count, copies));
    } catch (error) {
      // Without an owner it waits for the next one.
      if (!(error instanceof OwnerGoneError)) this.#tellRefused(batch, error);
    }
    if (!this.#queue.isEmpty) this.#pumpSoon();
  }

  #areCopiesWanted(count: number): boolean {
    for (const wantsCopies of this.#followers.values()) if (wantsCopies(count)) return true;
    return false;
  }

  #onWritten(opening: OwnerHandle, batch: WriteBatch<ProduceItem>, written: CommittedBatch): void {
    opening.writtenEnd = Math.max(opening.writtenEnd, written.next);
    if (!this.#queue.answered(batch)) return;
    const { bytes, first, next } = written;
    const hasPriority = batch.items.some(({ events }) => events.some(({ priority }) => priority !== undefined));
    this.#plain = { first: hasPriority ? next : first === this.#plain.next ? this.#plain.first : first, next };
    // Directly after the visible events, and outside of transactions: readers see it at once.
    const isNext = this.highWater <= first && this.jumps.count(this.highWater, first) === 0;
    const isSeen = !batch.stamp.isTransactional && isNext;
    if (isSeen && this.#followers.size > 0) {
      stampPlace(bytes, 0, { baseOffset: first, leaderEpoch: this.#owned.epoch });
      for (const listener of [...this.#followers.keys()]) listener(written);
    }
    if (isSeen) this.#moveTo({ start: this.#extent.start, stable: next });
    const place = { first, next };
    for (const item of batch.items) item.resolve(place);
  }

  #onRefused(opening: OwnerHandle, batch: WriteBatch<ProduceItem>, { errorCode, errorMessage }: ProduceAnswer): void {
    switch (errorCode) {
      case KafkaErrorCode.outOfOrderSequenceNumber:
        if (batch.items[0]?.stamp === null) return this.#queue.outOfOrder(batch);
        return this.#tellRefused(batch, ownerError(errorCode, errorMessage));
      case KafkaErrorCode.notLeaderOrFollower:
      // It may be on the disk. It is sent again to the next owner, which recognises it if it is.
      case KafkaErrorCode.kafkaStorageError:
        if (opening === this.#opening) this.#break(ownerError(errorCode, errorMessage));
        return;
      default:
        this.#tellRefused(batch, ownerError(errorCode, errorMessage));
    }
  }

  /** Nothing of the batch is in the log. */
  #tellRefused(batch: WriteBatch<ProduceItem>, error: unknown): void {
    const failure = asError(error);
    if (this.#queue.refused(batch)) for (const item of batch.items) item.reject(failure);
  }

  /** The next owner checks what this one may have written. Events that were never sent are rejected. */
  #break(failure: Error): void {
    this.#options.onBroken(this, failure);
    this.#refuseWaiting(failure);
  }

  async #fetch(link: OwnerLink, fetchOffset: number, bytesMax: number) {
    const partitions = [{ partition: this.index, fetchOffset, partitionMaxBytes: bytesMax }];
    const topics = [{ topic: this.topic, partitions }];
    const request = { maxWaitMs: 0, minBytes: 0, maxBytes: bytesMax, isolationLevel: READ_COMMITTED, topics };
    const response = await link.request(fetchRecords, request);
    const answer = response.responses[0]?.partitions[0];
    if (answer === undefined) throw new OwnerGoneError(link.replica);
    return answer;
  }

  async #askEnd(): Promise<void> {
    await this.#atOwner(async ({ link }) => {
      const end = await this.#listOffset(link, LATEST);
      if (this.#markers.size === 0) this.#mayShowMore = false;
      if (end > this.highWater) this.#moveTo({ ...this.#extent, stable: end });
      return null;
    });
  }

  /** Looks up an offset among committed events. @returns -1 if no event matches */
  async #listOffset(link: OwnerLink, timestamp: number, isolationLevel = READ_COMMITTED): Promise<number> {
    const topics = [{ name: this.topic, partitions: [{ partitionIndex: this.index, timestamp }] }];
    const answer = await link.request(listOffsets, { replicaId: -1, isolationLevel, topics });
    const { errorCode = 0, offset = -1 } = answer.topics[0]?.partitions[0] ?? {};
    this.#checkLeads(link, errorCode);
    return offset;
  }

  /**
   * Asks the current owner, and the next one if that one is lost meanwhile. Null once closed.
   * @throws any other error of `ask`
   */
  async #atOwner<Result>(ask: (opening: OwnerHandle) => Promise<Result>): Promise<Result | null> {
    const hasOwner = (): boolean => this.#opening !== null && this.#leaving === null;
    for (let isFirst = true; ; isFirst = false) {
      // Without a pause, a held marker leaves in the same message as the batch that has released it.
      if (!isFirst || !hasOwner()) await this.until(hasOwner);
      const opening = this.#opening;
      if (this.#closedFor !== null) return null;
      if (opening === null) continue;
      try {
        return await answerOf(opening, ask(opening));
      } catch (error) {
        const isLost = error instanceof OwnerGoneError || opening !== this.#opening;
        if (!isLost) throw error;
        // Its end brings the next owner.
        if (opening === this.#opening && !opening.link.isUp) this.lose();
      }
    }
  }

  /** @throws OwnerGoneError: ask again */
  #checkLeads({ replica }: OwnerLink, errorCode: number): void {
    if (errorCode === KafkaErrorCode.none) return;
    const isOurs = this.servedBy === replica && this.#leaving === null && errorCode !== KafkaErrorCode.offsetOutOfRange;
    if (isOurs) this.#break(ownerError(errorCode, null));
    throw new OwnerGoneError(replica);
  }

  #moveTo(extent: VisibleExtent): void {
    this.#extent = extent;
    this.#changed();
  }

  #changed(): void {
    for (const watcher of [...this.#watchers]) watcher();
  }
}

class WrittenBatch implements CommittedBatch {
  readonly bytes: Buffer;
  readonly first: number;
  readonly next: number;
  readonly #copies: readonly CloudEvent[] | null;
  #isTaken = false;

  constructor(bytes: Buffer, first: number, count: number, copies: readonly CloudEvent[] | null) {
    this.bytes = bytes;
    this.first = first;
    this.next = first + count;
    this.#copies = copies;
  }

  copyEvents(): readonly CloudEvent[] | null {
    if (this.#isTaken && this.#copies !== null) return copyEvents(this.#copies);
    this.#isTaken = true;
    return this.#copies;
  }
}

function eventsOf({ items }: WriteBatch<ProduceItem>): readonly CloudEvent[] {
  const [first] = items;
  if (first !== undefined && items.length === 1) return first.events;
  const all: CloudEvent[] = [];
  for (const { events } of items) for (const event of events) all.push(event);
  return all;
}

function answerOf<Result>({ asking }: OwnerHandle, answer: Promise<Result>): Promise<Result> {
  return new Promise((resolve, reject) => {
    asking.add(reject);
    answer.then(resolve, reject).finally(() => asking.delete(reject));
  });
}
