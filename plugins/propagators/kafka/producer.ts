/**
 * Writes events to a topic, idempotently: batches are numbered, so a batch can be sent again after a lost answer without being stored
 * twice.
 *
 * Each partition has its own line of batches, so one without a leader holds up no other. A batch is written once it is on every replica
 * in sync. Keys choose partitions as in Kafka's Java client, so events of other programs with the same key are in the same partition.
 */

import {
  type CompressionAlgorithmValue,
  type initProducerIdV5,
  type MessageRecord,
  NumericMap,
} from '@platformatic/kafka';
import { type CloudEvent, Partitioner, recordToWrite, SerialQueues } from 'threadkeeper/plugin';
import { EventTooLargeError } from '../../../core/events/envelope/event-size.ts';
import { type KafkaCluster, KafkaRefusal, kafkaCode, RECENT, type TopicLayout } from './cluster.ts';
import type { PartitionedRecord } from './partitioned-record.ts';
import { ProduceRequests, type ProducerIdentity, type Sender } from './produce-requests.ts';

const NO_PRODUCER = -1n;
/** Encoding more events at once would block the thread. */
const TURN_EVENTS = 1000;
/** The size of a record's lengths and numbers, in addition to its key and value. */
const RECORD_OVERHEAD = 100;

/**
 * The maximum time between the first record of a batch and any other. The client package encodes deltas of 2^31 ms or
 * more incorrectly.
 */
const BATCH_SPAN_MS = 2 ** 31 - 1;

/** The broker no longer knows the batch before this one: sequence numbers start again. */
const LOST_COUNT = new Set([
  'OUT_OF_ORDER_SEQUENCE_NUMBER',
  'UNKNOWN_PRODUCER_ID',
  'INVALID_PRODUCER_EPOCH',
  'INVALID_PRODUCER_ID_MAPPING',
  'PRODUCER_FENCED',
  'INVALID_TXN_STATE',
  'TRANSACTION_ABORTABLE',
]);

/** The broker will never take the batch, because of a record in it or because of its size. */
const BAD_BATCH = new Set(['MESSAGE_TOO_LARGE', 'RECORD_LIST_TOO_LARGE', 'INVALID_RECORD', 'INVALID_TIMESTAMP']);

export type PartitionOf = (event: CloudEvent) => number;

export interface WrittenRange {
  readonly partition: number;
  readonly offset: number;
  readonly count: number;
}

interface ProducerOptions {
  readonly compression: CompressionAlgorithmValue;
  /** Bytes of a batch. */
  readonly eventBytesMax: number;
  /** For our own topics, whose writers can do without a large record: after one is too large, `faultOf` refuses all of that size. */
  readonly learnsLimit?: boolean;
}

/** The records of one partition, and how far they are written. */
interface PartitionWrite {
  readonly partition: number;
  /** Still to write. */
  readonly batches: PartitionedRecord[][];
  /** The size of all its records. */
  bytes: number;
  readonly placed: WrittenRange[];
  readonly refused: PartitionedRecord[];
  /** Why the last of them was refused. */
  fault: string;
}

export class KafkaWriter {
  readonly #cluster: KafkaCluster;
  readonly #options: ProducerOptions;
  readonly #requests: ProduceRequests;
  /** Why the brokers have refused these events. */
  readonly #faults = new WeakMap<CloudEvent, string>();
  #partitioner = new Partitioner(1);
  #refusedBytes = Infinity;

  constructor(cluster: KafkaCluster, options: ProducerOptions) {
    this.#cluster = cluster;
    this.#options = options;
    this.#requests = new ProduceRequests(cluster.call, options.compression);
  }

  /** Why the event can never be written; null: it can. */
  faultOf(event: CloudEvent): string | null {
    return this.#sizeErrorOf(event, this.#recordOf(event))?.message ?? this.#faults.get(event) ?? null;
  }

  #sizeErrorOf(event: CloudEvent, record: PartitionedRecord): EventTooLargeError | null {
    const { eventBytesMax } = this.#options;
    const { topic } = this.#cluster;
    const bytes = bytesOf(record);
    if (bytes < this.#refusedBytes && bytes <= eventBytesMax) return null;
    const limit =
      bytes >= this.#refusedBytes
        ? `which is above the max.message.bytes of topic ${topic}`
        : `and the option eventBytesMax of topic ${topic} allows ${eventBytesMax}`;
    return Object.assign(new EventTooLargeError(event, `it has ${bytes} bytes, ${limit}`), { retryable: false });
  }

  /** @param partitionOf  null: by its key @throws EventTooLargeError or KafkaRefusal for an event that can never be written */
  async place(
    events: readonly CloudEvent[],
    partitionOf: PartitionOf | null = null,
  ): Promise<readonly PartitionedRecord[]> {
    const encoded = [];
    for (const event of events) {
      if (encoded.length > 0 && encoded.length % TURN_EVENTS === 0) await new Promise((done) => setImmediate(done));
      const record = this.#recordOf(event);
      const sizeError = this.#sizeErrorOf(event, record);
      if (sizeError !== null) throw sizeError;
      const fault = this.#faults.get(event);
      if (fault !== undefined) throw this.#cluster.refusal(`event ${event.id}: ${fault}`);
      encoded.push({ event, record });
    }
    const { partitions } = await this.#cluster.layout(RECENT);
    if (partitions.length !== this.#partitioner.partitions) this.#partitioner = new Partitioner(partitions.length);
    const now = BigInt(this.#cluster.context.clock.now());
    return encoded.map(({ event, record }) => {
      const partition = partitionOf?.(event) ?? this.#partitionByKey(event, partitions);
      return Object.assign(record, record.hasWriteTime ? { partition, timestamp: now } : { partition });
    });
  }

  #partitionByKey(event: CloudEvent, partitions: TopicLayout['partitions']): number {
    const fault = this.#partitioner.faultOf(event);
    if (fault !== null) throw this.#cluster.refusal(`event ${event.id}: ${fault}`);
    let partition = this.#partitioner.partitionOfEvent(event);
    // Events without a key take the partitions in turn, and can skip those without a leader.
    for (let tried = 1; tried < partitions.length && partitions[partition]?.leader === -1; tried += 1) {
      partition = this.#partitioner.partitionOfEvent(event);
    }
    return partition;
  }

  /** Cuts records into batches that a broker takes. */
  plan(records: readonly PartitionedRecord[]): readonly PartitionWrite[] {
    return Array.from(batchesOf(records, this.#options.eventBytesMax), ([partition, batches]) => {
      const bytes = batches.flat().reduce((sum, record) => sum + bytesOf(record), 0);
      return { partition, batches, bytes, placed: [], refused: [], fault: '' };
    });
  }

  /** Adds the records of a later write to the last batch of one that has not begun. @returns false if they do not fit */
  merge(work: PartitionWrite, later: PartitionWrite): boolean {
    const [batch = [], records] = [work.batches.at(-1), later.batches.flat()];
    const firstMs = Number(batch[0]?.timestamp);
    if (work.bytes + later.bytes > this.#options.eventBytesMax) return false;
    if (records.some(({ timestamp }) => Math.abs(Number(timestamp) - firstMs) > BATCH_SPAN_MS)) return false;
    batch.push(...records);
    work.bytes += later.bytes;
    return true;
  }

  /**
   * Sends the batches one after another, each until it is stored or refused for good.
   * @throws LostCountError when sequence numbers have to start again; PartitionGoneError
   */
  async write(work: PartitionWrite, sender: Sender, signal: AbortSignal): Promise<void> {
    const { partition, batches } = work;
    for (let records = batches[0]; records !== undefined; records = batches[0]) {
      const send = async (): Promise<number | string> => {
        const leader = await this.leaderOf(partition);
        return await this.#requests.send(sender, leader, { partition, records }).catch(rethrow).catch(badBatchFault);
      };
      const outcome = await this.#cluster.withRetries('an event', send, { signal });
      const [first] = records;
      const count = records.length;
      batches.shift();
      if (typeof outcome === 'number') {
        sender.sequences.postIncrement(`${this.#cluster.topic}:${partition}`, count, 0);
        work.placed.push({ partition, offset: outcome, count });
      } else if (first === undefined || count > 1) {
        batches.unshift(records.slice(0, count >> 1), records.slice(count >> 1));
      } else {
        work.fault = `topic ${this.#cluster.topic}: ${outcome}`;
        work.refused.push(first);
        if (first.event !== undefined) this.#faults.set(first.event, outcome);
        if (this.#options.learnsLimit && outcome === faultOfCode('MESSAGE_TOO_LARGE'))
          this.#refusedBytes = Math.min(this.#refusedBytes, bytesOf(first));
      }
    }
  }

  /** For a transaction. @throws as `write`; KafkaRefusal if a record is refused */
  async writeAll(
    records: readonly PartitionedRecord[],
    sender: Sender,
    signal: AbortSignal,
  ): Promise<readonly WrittenRange[]> {
    const works = this.plan(records);
    await allEnded(works.map((work) => this.write(work, sender, signal)));
    return rangesOf(works);
  }

  /** @throws Error while it has none; PartitionGoneError */
  async leaderOf(partition: number): Promise<number> {
    const leader = (await this.#cluster.layout()).partitions[partition]?.leader;
    if (leader === -1) throw new Error(`partition ${partition} has no leader`);
    if (leader !== undefined) return leader;
    this.#cluster.forgetLeaders();
    throw new PartitionGoneError(`topic ${this.#cluster.topic} has no partition ${partition} any more`);
  }

  /** `place` sets its partition, and the time of writing. */
  #recordOf(event: CloudEvent): PartitionedRecord {
    const { key, value, headers, timeMs } = recordToWrite(event);
    // The names are objects, so the map keeps repeated ones.
    const named = new Map(headers.map(([name, text]) => [Buffer.from(name), text]));
    // The client takes null for no value, although its types do not say so.
    const content = { key, value, headers: named } as unknown as Pick<MessageRecord, 'key' | 'value' | 'headers'>;
    return {
      topic: this.#cluster.topic,
      partition: 0,
      timestamp: BigInt(timeMs ?? 0),
      hasWriteTime: timeMs === null,
      event,
      ...content,
    };
  }
}

/** The broker has forgotten this producer, or fenced it: only a new identity helps. */
export class LostCountError extends KafkaRefusal {}

/** The topic was created again with fewer partitions, so its events need new ones. */
export class PartitionGoneError extends KafkaRefusal {
  override readonly retryable = true;
}

/** Why a batch is rejected permanently. @throws any other error */
function badBatchFault(error: unknown): string {
  const code = kafkaCode(error);
  if (code === null || !BAD_BATCH.has(code)) throw error;
  return faultOfCode(code);
}

function faultOfCode(code: string): string {
  return `Kafka refuses the record (${code}): check its size, key and time against the topic's settings`;
}

/** @throws KafkaRefusal if a record was refused */
function rangesOf(works: readonly PartitionWrite[]): readonly WrittenRange[] {
  const refusing = works.find(({ refused }) => refused.length > 0);
  if (refusing !== undefined) throw new KafkaRefusal(refusing.fault);
  return works.flatMap(({ placed }) => placed);
}

/** Like `Promise.all`, but nothing is under way any more when it rejects. */
export async function allEnded<const Writes extends readonly unknown[]>(writes: Writes) {
  await Promise.allSettled(writes);
  return await Promise.all(writes);
}

/** @throws LostCountError instead of the errors that imply it */
export function rethrow(error: unknown): never {
  const code = kafkaCode(error);
  if (code !== null && LOST_COUNT.has(code)) throw new LostCountError(code, { cause: error });
  throw error;
}

interface QueuedWrite {
  readonly work: PartitionWrite;
  readonly signal: AbortSignal;
  readonly ended: Promise<void>;
}

/** Publishes without transactions. Publishes that wait for a partition share a batch. */
export class IdempotentProducer {
  readonly #cluster: KafkaCluster;
  readonly #writer: KafkaWriter;
  /** By partition. */
  readonly #writes = new SerialQueues<number>();
  /** The last write of each partition, until it begins. A batch that was sent must not change. */
  readonly #waiting = new Map<number, QueuedWrite>();
  #sender: Sender | null = null;
  #opening: Promise<Sender> | null = null;

  constructor(cluster: KafkaCluster, writer: KafkaWriter) {
    this.#cluster = cluster;
    this.#writer = writer;
  }

  /** Resolves once the events are queued for their partitions. One call at a time keeps their order. */
  async enqueue(events: readonly CloudEvent[], signal: AbortSignal): Promise<{ readonly written: Promise<void> }> {
    const records = await this.#cluster.withRetries('an event', () => this.#writer.place(events), { signal });
    const writes = this.#writer.plan(records).map((work) => this.#queue(work, signal));
    return { written: this.#conclude(records, writes, signal) };
  }

  /** Writes records in batches of their own. @throws KafkaRefusal if one is refused */
  async writeAll(records: readonly PartitionedRecord[], signal: AbortSignal): Promise<readonly WrittenRange[]> {
    const works = this.#writer.plan(records);
    await allEnded(works.map((work) => this.#writes.run(work.partition, () => this.#write(work, signal))));
    return rangesOf(works);
  }

  /** Joins the partition's last write if that has not begun. They must share their signal, so that an abort ends no other publish. */
  #queue(work: PartitionWrite, signal: AbortSignal): QueuedWrite {
    const { partition } = work;
    const last = this.#waiting.get(partition);
    if (last?.signal === signal && this.#writer.merge(last.work, work)) return last;
    const ended = this.#writes.run(partition, () => {
      if (this.#waiting.get(partition)?.work === work) this.#waiting.delete(partition);
      return this.#write(work, signal);
    });
    const write = { work, signal, ended };
    this.#waiting.set(partition, write);
    return write;
  }

  /** A write may have records of other publishes too. Only its own records decide how a publish ends. */
  async #conclude(
    records: readonly PartitionedRecord[],
    writes: readonly QueuedWrite[],
    signal: AbortSignal,
  ): Promise<void> {
    await Promise.allSettled(writes.map(({ ended }) => ended));
    const own = new Set(records);
    const ownEvents = (all: readonly PartitionedRecord[]) => eventsOf(all.filter((record) => own.has(record)));
    const left: CloudEvent[] = [];
    for (const { work, ended } of writes) {
      const unwritten = work.batches.flatMap(ownEvents);
      if (unwritten.length > 0) await ended;
      left.push(...unwritten);
    }
    if (left.length > 0) await (await this.enqueue(left, signal)).written;
    const refused = writes.flatMap(({ work }) => ownEvents(work.refused));
    if (refused[0] === undefined) return;
    const message = `topic ${this.#cluster.topic}: ${this.#writer.faultOf(refused[0])}`;
    // The caller must not publish the others again. When it retries these, `faultOf` knows them.
    throw Object.assign(new Error(message), { retryable: true, refused });
  }

  /** Leaves batches over if their partition is gone. */
  async #write(work: PartitionWrite, signal: AbortSignal): Promise<void> {
    for (;;) {
      const sender = this.#sender ?? (await this.#cluster.withRetries('an event', () => this.#open(), { signal }));
      try {
        return await this.#writer.write(work, sender, signal);
      } catch (error) {
        // The next sequence number is unknown, so a new producer begins. Other partitions finish their writes with the old one.
        if (this.#sender === sender) this.#sender = null;
        if (error instanceof PartitionGoneError) return;
        if (!(error instanceof LostCountError)) throw error;
      }
    }
  }

  /** One attempt for all partitions that wait for it. */
  async #open(): Promise<Sender> {
    if (this.#sender !== null) return this.#sender;
    this.#opening ??= this.#askForIdentity().finally(() => (this.#opening = null));
    return await this.#opening;
  }

  async #askForIdentity(): Promise<Sender> {
    const layout = await this.#cluster.layout();
    const request: initProducerIdV5.InitProducerIdRequest = [null, 0, NO_PRODUCER, -1];
    const leader = layout.partitions.find((partition) => partition.leader >= 0)?.leader ?? -1;
    const identity = await this.#cluster.call<typeof request, ProducerIdentity>('InitProducerId', leader, request);
    this.#sender = {
      producerId: identity.producerId,
      producerEpoch: identity.producerEpoch,
      sequences: new NumericMap(),
    };
    return this.#sender;
  }
}

function eventsOf(records: readonly PartitionedRecord[]): readonly CloudEvent[] {
  return records.flatMap(({ event }) => event ?? []);
}

/** By partition. No batch has more bytes, or times that are further apart, than a batch may have. */
function batchesOf(
  records: readonly PartitionedRecord[],
  bytesMax: number,
): ReadonlyMap<number, PartitionedRecord[][]> {
  const partitions = new Map<number, PartitionedRecord[][]>();
  const open = new Map<number, { readonly batch: PartitionedRecord[]; readonly timeMs: number; bytes: number }>();
  for (const record of records) {
    const { partition } = record;
    const [bytes, timeMs] = [bytesOf(record), Number(record.timestamp)];
    let last = open.get(partition);
    if (last === undefined || last.bytes + bytes > bytesMax || Math.abs(timeMs - last.timeMs) > BATCH_SPAN_MS) {
      last = { batch: [], timeMs, bytes: 0 };
      open.set(partition, last);
      partitions.getOrInsert(partition, []).push(last.batch);
    }
    last.batch.push(record);
    last.bytes += bytes;
  }
  return partitions;
}

function bytesOf({ key, value, headers }: MessageRecord): number {
  let bytes = RECORD_OVERHEAD + (key?.length ?? 0) + (value?.length ?? 0);
  for (const [name, text] of headers ?? []) bytes += name.length + (text?.length ?? 0) + 4;
  return bytes;
}
