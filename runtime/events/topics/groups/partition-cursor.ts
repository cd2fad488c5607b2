/**
 * One partition while a member of a group has it: fetched events, unsettled deliveries, and the offset to commit.
 *
 * Fetches ahead of the pulls, a batch of bytes at a time, and unpacks and decodes when pulled. If it has fetched everything and has room, it gets new
 * batches directly: most readers never ask the owner. A reader that keeps up gets copies of the events themselves; one that lags, or
 * takes ranges, keeps their bytes, which need less memory. Once revoked it delivers nothing, and unsettled deliveries belong to the next
 * member.
 */

import { readBatchHeader } from '../../../../core/events/batch-bytes/batch-header.ts';
import { type CloudEvent, keyOf } from '../../../../core/events/envelope/envelope.ts';
import { type GroupPosition, OffsetTracker } from '../../../../core/events/groups/offset-tracker.ts';
import type { RemovedRange } from '../../../../core/events/progress/removed-offsets.ts';
import type { StoredRecords } from '../../../../core/events/records/stored-range.ts';
import { firstOffsetIn, hasAllOffsets, type ReadBatches, readBatches } from '../batches.ts';
import type { CommittedBatch, Partition } from '../partition.ts';
import { CopiedEvents, DecodedEvents, type EventSequence } from './event-sequence.ts';

/** Bytes of one fetch at most, unless a single batch is larger. With less than producers write meanwhile, a reader never catches up. */
export const FETCH_BYTES = 512 << 10;
/** A cursor with more than this lags. */
const COPIED_BYTES_MAX = 512 << 10;
/** From so many events on, a batch costs less as a range of bytes than as copies. */
const RANGE_EVENTS_MIN = 16;
const READ_AGAIN_MS = 1000;

export interface CursorEvents {
  /** Bytes that all cursors of the member together may fetch now. */
  readonly room: () => number;
  /** Bytes that one fetch may bring: the cursor's share of the whole room. */
  readonly share: () => number;
  /** See `FetchMemory`. */
  readonly reserve: (bytes: number) => ((fetchedBytes: number) => void) | null;
  /** Whether the memory budget has room for a batch that comes without a fetch. */
  readonly fits: (bytes: number) => boolean;
  /** There may be something to pull, or room for others. */
  readonly onChange: () => void;
  /** Reports the change in bytes that are requested, or fetched but not yet pulled. */
  readonly onBytes: (more: number) => void;
  /** Whether the member's decompressed batches leave room for another. */
  readonly mayUnpack: () => boolean;
  /** Reports the change in decompressed bytes. */
  readonly onUnpacked: (more: number) => void;
  /** A part of the log is unreadable, and is skipped. */
  readonly onProblem: (text: string) => void;
  /** Records were removed before they were fetched. */
  readonly onRemoved: (range: Omit<RemovedRange, 'topic' | 'partition'>) => void;
  /** Waits before a failed read is retried. */
  readonly pause: (ms: number) => Promise<void>;
}

export interface PulledEvent {
  readonly offset: number;
  readonly key: string | null;
  readonly event: CloudEvent;
  readonly timeMs: number | undefined;
  /** The approximate uncompressed size of its record. */
  readonly bytes: number;
}

interface Chunk {
  readonly bytes: number;
  readonly events: EventSequence;
  /** The offset after it. */
  readonly next: number;
}

export class PartitionCursor {
  readonly partition: Partition;
  readonly tracker: OffsetTracker;
  readonly #events: CursorEvents;
  readonly #chunks: Chunk[] = [];
  readonly #stop: readonly (() => void)[];
  #fetchAt: number;
  #isFetching = false;
  /** Batches that were committed since the open request was sent. They mostly follow its answer: without them, a busy partition would always be behind. */
  #news: CommittedBatch[] = [];
  #isRevoked = false;
  /** Whether its reader has asked for undecoded events. */
  #takesRecords = false;
  #bytes = 0;
  #unpackedBytes = 0;

  constructor(partition: Partition, place: GroupPosition, events: CursorEvents) {
    this.partition = partition;
    this.tracker = new OffsetTracker(place);
    this.#events = events;
    this.#fetchAt = place.offset;
    this.#stop = [
      partition.follow(
        (batch) => this.#onCommitted(batch),
        (count) => this.#wantsCopies(count) && this.#fetchAt >= this.partition.highWater,
      ),
      partition.watch(() => this.fetch()),
    ];
  }

  /** Bytes fetched but not pulled, plus those of the pending request. */
  get bytes(): number {
    return this.#bytes;
  }

  get readTo(): number {
    return this.#fetchAt;
  }

  /** Whether a fetch is in flight. */
  get isFetching(): boolean {
    return this.#isFetching;
  }

  /** Whether there is more to fetch. */
  get isBehind(): boolean {
    return !this.#isFetching && !this.#isRevoked && this.#fetchAt < this.partition.highWater;
  }

  get isRevoked(): boolean {
    return this.#isRevoked;
  }

  /** Asks the owner for more, if there is more, and room for it. One request at a time. */
  fetch(): void {
    if (!this.isBehind) return;
    const room = this.#events.room();
    const share = Math.min(FETCH_BYTES, this.#events.share());
    if (room <= 0 || (room < share && this.#chunks.length > 0)) return;
    const onFetched = this.#events.reserve(share);
    if (onFetched !== null) void this.#fetchOnce(share, onFetched);
  }

  /** Frees what is fetched and not pulled. It is fetched again. */
  drop(): void {
    if (this.#isFetching || this.#chunks.length === 0) return;
    this.#chunks.length = 0;
    this.#fetchAt = this.tracker.position;
    this.#count(-this.#bytes);
    this.#countUnpacked(0);
  }

  /** The next unsettled event, or null if none has been fetched. */
  next(): PulledEvent | null {
    for (let chunk = this.#chunks[0]; chunk !== undefined && !this.#isRevoked; chunk = this.#chunks[0]) {
      const { events } = chunk;
      if (events.mustUnpack && !this.#events.mayUnpack()) return null;
      events.open();
      const pulled = this.#deliver(events);
      events.advance();
      this.#countUnpacked(events.unpackedBytes);
      // Together with the chunk's last event, so that the next commit passes the markers of transactions too.
      if (events.isDone) this.#finish(chunk);
      if (pulled !== null) return pulled;
    }
    return null;
  }

  /** The next unsettled events, undecoded. Null if `next` has to take the first of them. */
  nextRecords(max: number): StoredRecords | null {
    const { tracker } = this;
    this.#takesRecords = true;
    const chunk = this.#chunks[0];
    if (chunk === undefined || tracker.hasSettledAhead) return null;
    const records = chunk.events.cut?.(tracker.position, max) ?? null;
    if (records === null) return null;
    tracker.deliverRange(records.offset, records.count);
    if (chunk.events.isDone) this.#finish(chunk);
    return records;
  }

  #countUnpacked(bytes: number): void {
    const more = bytes - this.#unpackedBytes;
    if (more === 0) return;
    this.#unpackedBytes = bytes;
    this.#events.onUnpacked(more);
  }

  #finish(chunk: Chunk): void {
    this.#chunks.shift();
    this.#count(-chunk.bytes);
    this.tracker.passTo(chunk.next);
    this.#events.onChange();
  }

  #deliver(events: EventSequence): PulledEvent | null {
    const { offset } = events;
    if (offset === null || offset < this.tracker.position || !this.tracker.deliver(offset)) return null;
    try {
      const event = events.event();
      return { offset, key: keyOf(event), event, timeMs: events.timeMs, bytes: events.bytes };
    } catch (error) {
      // Its checksum is right, so no later attempt will read it either.
      this.#events.onProblem(`${this.partition.topic}/${this.partition.index}: offset ${offset}: ${String(error)}`);
      this.tracker.settle([[offset, offset + 1]]);
      return null;
    }
  }

  /** Delivers nothing more. Idempotent. */
  revoke(): void {
    this.#isRevoked = true;
    for (const stop of this.#stop) stop();
    this.#chunks.length = 0;
    this.#news.length = 0;
    this.#events.onBytes(-this.#bytes);
    this.#bytes = 0;
    this.#countUnpacked(0);
  }

  #count(bytes: number): void {
    if (this.#isRevoked) return;
    this.#bytes += bytes;
    this.#events.onBytes(bytes);
  }

  /** @param count  the events of a batch */
  #wantsCopies(count: number): boolean {
    return this.#bytes < COPIED_BYTES_MAX && !(this.#takesRecords && count >= RANGE_EVENTS_MIN);
  }

  /** Takes only the very next batch. Others are fetched: transactions leave gaps, and batches without room were skipped. */
  #onCommitted(batch: CommittedBatch): void {
    const { first, next, bytes } = batch;
    if (this.#isRevoked || this.#events.room() < bytes.length || !this.#events.fits(bytes.length)) return;
    if (this.#isFetching) {
      this.#news.push(batch);
      this.#count(bytes.length);
      return;
    }
    if (first !== this.#fetchAt) return;
    this.#fetchAt = next;
    const copies = this.#wantsCopies(next - first) ? batch.copyEvents() : null;
    const logged =
      copies === null
        ? this.#decode({ bytes, aborted: [] }, first)
        : new CopiedEvents(copies, { first, timeMs: readBatchHeader(bytes, 0).maxTimeMs, batchBytes: bytes.length });
    this.#keep(logged, { bytes: bytes.length, next });
    this.#events.onChange();
  }

  #takeNews(): void {
    for (const { first, next, bytes } of this.#news.splice(0)) {
      this.#count(-bytes.length);
      if (this.#isRevoked || first !== this.#fetchAt) continue;
      this.#fetchAt = next;
      this.#keep(this.#decode({ bytes, aborted: [] }, first), { bytes: bytes.length, next });
    }
  }

  #decode(batches: ReadBatches, from: number): EventSequence {
    const { topic, index: partition } = this.partition;
    return new DecodedEvents(readBatches(batches, { topic, partition, from, onProblem: this.#events.onProblem }));
  }

  #keep(events: EventSequence, { bytes, next }: { readonly bytes: number; readonly next: number }): void {
    this.#count(bytes);
    this.#chunks.push({ bytes, events, next });
  }

  /** Reports events that retention removed before they were read. */
  #tellRemoved(from: number, begin: number): void {
    const { topic, index, start } = this.partition;
    const end = Math.min(begin, start);
    if (end <= from) return;
    this.#events.onRemoved({ from, end });
    this.#events.onProblem(`${topic}/${index}: offsets ${from} to ${end - 1} were removed before they were read`);
  }

  async #fetchOnce(bytesMax: number, onFetched: (bytes: number) => void): Promise<void> {
    let fetchedBytes = 0;
    this.#isFetching = true;
    this.#count(bytesMax);
    try {
      const from = this.#fetchAt;
      const reply = await this.partition.read(from, bytesMax);
      if (reply === null || this.#isRevoked) return;
      if (reply.problem !== null) this.#events.onProblem(reply.problem);
      this.#tellRemoved(from, firstOffsetIn(reply.bytes) ?? reply.next);
      this.#fetchAt = Math.max(from, reply.next);
      const { bytes } = reply;
      if (!hasAllOffsets(bytes, { from, next: reply.next }))
        this.#events.onRemoved({ from, end: reply.next, isThinned: true });
      fetchedBytes = bytes.length;
      if (this.#fetchAt > from) this.#keep(this.#decode(reply, from), { bytes: bytes.length, next: this.#fetchAt });
    } catch (error) {
      this.#events.onProblem(`${this.partition.topic}/${this.partition.index}: ${String(error)}`);
      await this.#events.pause(READ_AGAIN_MS).catch(() => this.revoke());
    } finally {
      this.#isFetching = false;
      this.#count(-bytesMax);
      this.#takeNews();
      onFetched(fetchedBytes);
    }
    // Also once it is revoked: another cursor may wait for the memory of this fetch.
    this.#events.onChange();
  }
}
