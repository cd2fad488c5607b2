/**
 * The event log's end of the link to one owner: a client of Kafka's protocol that also opens and closes partitions.
 *
 * When the link goes down, every open request is rejected with `OwnerGoneError`. It may have been carried out; epochs and the sequence
 * numbers of producers make that harmless.
 * Bound: the callers limit what they have in flight (write queues, prefetch).
 */

import { setImmediate } from 'node:timers';
import type { SpaceRules } from '../../../../core/events/disk/disk-level.ts';
import type { Api } from '../../../../core/events/kafka/api.ts';
import type { Fields, ReadOf, WrittenOf } from '../../../../core/events/kafka/field.ts';
import { decodeResponse, encodeRequestParts } from '../../../../core/events/kafka/frames.ts';
import { fetchRecords, listOffsets, produce } from '../../../../core/events/kafka/messages/partitions.ts';
import { writeTxnMarkers } from '../../../../core/events/kafka/messages/transactions.ts';
import type { Loss } from '../../../../core/events/records/loss.ts';
import type { OffsetRange } from '../../../../core/events/records/offset-ranges.ts';
import { JuteReader } from '../../../../core/kit/jute-reader.ts';
import type { JuteWriter } from '../../../../core/kit/jute-writer.ts';
import { TransientMap } from '../../../../core/kit/transient-map.ts';
import type { Link } from '../../../kit/bus/message-bus.ts';
import type { EraseRequest, OpenRequest } from '../../broker/broker.ts';
import type { ExtentReport } from '../../broker/extent-news.ts';
import {
  LinkFrame,
  type OpenedPartition,
  type OpenTransaction,
  readOpened,
  writeOpenRequest,
} from '../../broker/link-frames.ts';
import { OwnerError, OwnerGoneError } from '../../shared/owner-errors.ts';
import type { ErasedRecords } from '../../storage/partition/erase-pass.ts';
import { JoinedRequests } from './joined-requests.ts';
import {
  type PartitionBatch,
  PRODUCE_VERSION,
  type ProduceAnswer,
  readProduced,
  writeProduce,
} from './produce-frames.ts';

/** The versions of requests to the owner: the last ones with names of topics in place of ids. */
const VERSIONS = new Map([
  [produce.key, PRODUCE_VERSION],
  [fetchRecords.key, 12],
  [listOffsets.key, 7],
]);
/** It is not in the table, because a start would then load the messages of transactions. */
const MARKERS_VERSION = 1;

/** Ends a producer's transaction in a partition. */
export interface Marker extends OpenTransaction {
  readonly isCommit: boolean;
}

export interface PartitionListener {
  /** Readers may see more, or events were removed at the front. */
  readonly onMoved: (report: ExtentReport) => void;
  readonly onLost: (loss: Loss) => void;
}

interface PartitionMarker {
  readonly index: number;
  readonly marker: Marker;
}

/** About its size in a request. */
const MARKER_BYTES = 64;

interface PendingResponse {
  /** @param at  where the answer's content begins */
  readonly resolve: (bytes: Buffer, at: number, end: number) => void;
  readonly reject: (error: Error) => void;
}

export class OwnerLink {
  readonly replica: number;
  /** They send markers that can wait, and are called once another marker needs a sync anyway. */
  readonly withNextMarker = new Set<() => void>();
  readonly #link: Link;
  readonly #pending = new TransientMap<number, PendingResponse>();
  readonly #listeners = new Map<number, PartitionListener>();
  readonly #reader = new JuteReader();
  readonly #batches = new JoinedRequests(this.#produce.bind(this));
  readonly #markers = new JoinedRequests(this.#writeMarkers.bind(this));
  #atTurnEnd = new Set<() => void>();
  #ids = 0;
  #handles = 0;
  #onGone: (() => void) | null = null;

  constructor(replica: number, link: Link) {
    this.replica = replica;
    this.#link = link;
    this.#link.onFrames((bytes, start, end) => this.#onFrame(bytes, start, end));
    this.#link.onDown(() => this.#onDown());
  }

  get isUp(): boolean {
    return this.#link.isUp;
  }

  /** Called once, after all pending requests have been rejected. */
  onGone(listener: () => void): void {
    this.#onGone = listener;
  }

  /** @returns the handle of this opening, and the extent of the log */
  async open(
    request: OpenRequest,
    listener: PartitionListener,
  ): Promise<OpenedPartition & { readonly handle: number }> {
    this.#handles += 1;
    const handle = this.#handles;
    this.#listeners.set(handle, listener);
    const write = (writer: JuteWriter): void => {
      writer.writeInt(handle);
      writeOpenRequest(writer, request);
    };
    try {
      return { handle, ...(await this.#tell(LinkFrame.open, write, readOpened)) };
    } catch (error) {
      this.#listeners.delete(handle);
      throw error;
    }
  }

  /** Resolves once everything that was appended before is durable and acknowledged. */
  async closePartition(handle: number): Promise<void> {
    await this.#tell(LinkFrame.close, (writer) => writer.writeInt(handle), nothing);
    this.#listeners.delete(handle);
  }

  /** For a fetch that failed with CORRUPT_MESSAGE. @returns the damage, or null if it is gone, and where to continue */
  explain(
    handle: number,
    from: number,
  ): Promise<{ readonly next: number; readonly problem: string | null; readonly isAccepted: boolean }> {
    const write = (writer: JuteWriter): void => {
      writer.writeInt(handle);
      writer.writeLong(from);
    };
    const read = (reader: JuteReader) => ({
      next: reader.readLong(),
      problem: reader.readString(),
      isAccepted: reader.readBoolean(),
    });
    return this.#tell(LinkFrame.explain, write, read);
  }

  /** See `Broker.uncache`. */
  uncache(handle: number): Promise<void> {
    return this.#tell(LinkFrame.uncache, (writer) => writer.writeInt(handle), nothing);
  }

  /** See `PartitionLog.acceptLosses`. */
  acceptLosses(handle: number, ranges: readonly OffsetRange[]): Promise<void> {
    const write = (writer: JuteWriter): void => {
      writer.writeInt(handle);
      writer.writeInt(ranges.length);
      for (const { first, next } of ranges) {
        writer.writeLong(first);
        writer.writeLong(next);
      }
    };
    return this.#tell(LinkFrame.accept, write, nothing);
  }

  /** See `PartitionLog.removeBefore`. */
  removeBefore(handle: number, offset: number): Promise<void> {
    const write = (writer: JuteWriter): void => {
      writer.writeInt(handle);
      writer.writeLong(offset);
    };
    return this.#tell(LinkFrame.trim, write, nothing);
  }

  setSpaceRules(handle: number, rules: SpaceRules): Promise<void> {
    const write = (writer: JuteWriter): void => {
      writer.writeInt(handle);
      writer.writeString(JSON.stringify(rules));
    };
    return this.#tell(LinkFrame.space, write, nothing);
  }

  /** See `Cleaner.overdueTo`. */
  overdueTo(handle: number): Promise<number> {
    const write = (writer: JuteWriter): void => writer.writeInt(handle);
    return this.#tell(LinkFrame.overdue, write, (reader) => reader.readLong());
  }

  /** See `Broker.erase`. */
  erase(handle: number, request: EraseRequest): Promise<ErasedRecords | null> {
    const write = (writer: JuteWriter): void => {
      writer.writeInt(handle);
      writer.writeString(JSON.stringify(request));
    };
    return this.#tell(LinkFrame.erase, write, (reader) => JSON.parse(reader.readString() ?? ''));
  }

  /** Closes all files of a topic, also those of earlier openings. */
  forget(topic: string): Promise<void> {
    return this.#tell(LinkFrame.forget, (writer) => writer.writeString(topic), nothing);
  }

  /** Removes the files of a topic, also those of earlier owners. They must not be open. */
  remove(topic: string): Promise<void> {
    return this.#tell(LinkFrame.remove, (writer) => writer.writeString(topic), nothing);
  }

  /**
   * Replays the journals of a replica's former owners.
   * @param replica  null replays all replicas, before any partition is opened
   */
  replayJournals(replica: number | null): Promise<void> {
    const prefix = replica === null ? '' : `${replica}.`;
    return this.#tell(LinkFrame.replay, (writer) => writer.writeString(prefix), nothing);
  }

  /** Appends a batch, after those of earlier calls. Resolves once it is durable, or refused. @throws OwnerGoneError */
  append(topic: string, partition: number, records: Buffer): Promise<ProduceAnswer> {
    return this.#batches.add(topic, { index: partition, records }, records.length);
  }

  /** Resolves with the error code once the marker is durable, or refused. @throws OwnerGoneError */
  writeMarker(topic: string, partition: number, marker: Marker): Promise<number> {
    return this.#markers.add(topic, { index: partition, marker }, MARKER_BYTES);
  }

  /** Calls `write` once, after this turn of the event loop. The batches from all such calls share one request. */
  atTurnEnd(write: () => void): void {
    const writes = this.#atTurnEnd;
    if (writes.size === 0) {
      setImmediate(() => {
        this.#atTurnEnd = new Set();
        for (const each of writes) each();
      });
    }
    writes.add(write);
  }

  /** A request of Kafka's protocol. @throws OwnerGoneError */
  request<Request extends Fields, Response extends Fields>(
    api: Api<Request, Response>,
    body: WrittenOf<Request>,
  ): Promise<ReadOf<Response>> {
    const version = VERSIONS.get(api.key) ?? (api.key === writeTxnMarkers.key ? MARKERS_VERSION : api.highest);
    return this.#ask(
      (id) => {
        const parts = encodeRequestParts(api, { version, correlationId: id, clientId: '' }, body);
        const writer = this.#link.beginFrame();
        writer.writeByte(LinkFrame.kafka);
        writer.writeParts(parts);
        this.#link.endFrame();
      },
      (bytes, at, end) => decodeResponse(api, version, bytes, at, end).body,
    );
  }

  /** Idempotent. */
  close(): void {
    this.#link.close();
  }

  #produce(topic: string, batches: readonly PartitionBatch[]): Promise<readonly ProduceAnswer[]> {
    return this.#ask((id) => {
      const writer = this.#link.beginFrame();
      writer.writeByte(LinkFrame.kafka);
      writeProduce(writer, id, topic, batches);
      this.#link.endFrame();
    }, readProduced);
  }

  async #writeMarkers(name: string, items: readonly PartitionMarker[]): Promise<readonly number[]> {
    for (const send of this.withNextMarker) send();
    this.withNextMarker.clear();
    const markers = items.map(({ index, marker: { producerId, producerEpoch, isCommit } }) => {
      const topics = [{ name, partitionIndexes: [index] }];
      return { producerId, producerEpoch, transactionResult: isCommit, topics, coordinatorEpoch: 0 };
    });
    const answer = await this.request(writeTxnMarkers, { markers });
    return answer.markers.map(({ topics }) => topics[0]?.partitions[0]?.errorCode ?? 0);
  }

  #tell<Result>(
    kind: number,
    write: (writer: JuteWriter) => void,
    read: (reader: JuteReader) => Result,
  ): Promise<Result> {
    this.#batches.flush();
    this.#markers.flush();
    return this.#ask(
      (id) => {
        const writer = this.#link.beginFrame();
        writer.writeByte(kind);
        writer.writeInt(id);
        write(writer);
        this.#link.endFrame();
      },
      (bytes, at, end) => read(this.#reader.reset(bytes, at, end)),
    );
  }

  #ask<Result>(send: (id: number) => void, read: (bytes: Buffer, at: number, end: number) => Result): Promise<Result> {
    if (!this.#link.isUp) return Promise.reject(new OwnerGoneError(this.replica));
    this.#ids = (this.#ids + 1) & 0x7fffffff;
    const id = this.#ids;
    return new Promise((resolve, reject) => {
      this.#pending.set(id, { resolve: (bytes, at, end) => resolve(read(bytes, at, end)), reject });
      send(id);
    });
  }

  #onFrame(bytes: Buffer, start: number, end: number): void {
    const kind = bytes[start];
    const at = start + 1;
    // The first four bytes are the id of an answer, or a handle.
    const number = bytes.readInt32BE(at);
    if (kind === LinkFrame.moved) {
      const reader = this.#reader.reset(bytes, at + 4, end);
      const report = { start: reader.readLong(), stable: reader.readLong(), isSpaced: reader.readBoolean() };
      return this.#listeners.get(number)?.onMoved(report);
    }
    if (kind === LinkFrame.lost) {
      const reader = this.#reader.reset(bytes, at + 4, end);
      const loss = { first: reader.readLong(), next: reader.readLong(), message: reader.readString() ?? '' };
      return this.#listeners.get(number)?.onLost(loss);
    }
    const pending = this.#pending.get(number);
    if (pending === undefined) return;
    this.#pending.delete(number);
    // A response of Kafka is decoded from its header on, which is that id.
    if (kind === LinkFrame.kafka) return pending.resolve(bytes, at, end);
    if (kind === LinkFrame.done) return pending.resolve(bytes, at + 4, end);
    const reader = this.#reader.reset(bytes, at + 4, end);
    pending.reject(new OwnerError(reader.readString() ?? '', reader.readString() ?? ''));
  }

  #onDown(): void {
    const pending = [...this.#pending.values()];
    this.#pending.clear();
    for (const { reject } of pending) reject(new OwnerGoneError(this.replica));
    this.#onGone?.();
  }
}

function nothing(): void {
  // The answer has no content.
}
