/**
 * Writes events to a topic, idempotently: batches are numbered, so a batch can be sent again after a lost answer without being stored
 * twice.
 *
 * One call of `write` at a time; it ends when all of its events are on every replica in sync. Keys choose partitions as in Kafka's
 * Java client, so events of other programs with the same key are in the same partition.
 */

import {
  type CompressionAlgorithmValue,
  compressionsAlgorithms,
  type initProducerIdV5,
  type MessageRecord,
  NumericMap,
  type produceV11,
} from '@platformatic/kafka';
import { type CloudEvent, Partitioner, recordToWrite } from 'threadkeeper/plugin';
import { type KafkaCluster, KafkaRefusal, kafkaCode, leadersOf } from './cluster.ts';

const ALL_REPLICAS = -1;
const WRITE_TIMEOUT_MS = 30_000;
const NO_PRODUCER = -1n;
/** Beside keys and values: lengths and numbers of a record. */
const RECORD_OVERHEAD = 100;

/** Between the first record of a batch and any other. The client package writes distances of 2^31 ms and more wrongly. */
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

export interface ProducerIdentity {
  readonly producerId: bigint;
  readonly producerEpoch: number;
  /** Of a transactional producer. */
  readonly transactionalId?: string;
}

export interface Placed {
  readonly partition: number;
  readonly offset: number;
  readonly count: number;
}

interface ProducerOptions {
  readonly compression: CompressionAlgorithmValue;
  /** Bytes of a batch. */
  readonly eventBytesMax: number;
}

/** A record with its partition. */
export type PlacedRecord = MessageRecord & { readonly partition: number; readonly event?: CloudEvent };

export class KafkaWriter {
  readonly #cluster: KafkaCluster;
  readonly #options: ProducerOptions;
  /** Why the brokers have refused these events. */
  readonly #faults = new WeakMap<CloudEvent, string>();
  #partitioner = new Partitioner(1);

  constructor(cluster: KafkaCluster, options: ProducerOptions) {
    this.#cluster = cluster;
    this.#options = options;
  }

  /** Why the event can never be written; null: it can. */
  faultOf(event: CloudEvent): string | null {
    const { eventBytesMax } = this.#options;
    const bytes = bytesOf(this.#recordOf(event, 0, 0n));
    return bytes <= eventBytesMax
      ? (this.#faults.get(event) ?? null)
      : `it has ${bytes} bytes, and the option eventBytesMax allows ${eventBytesMax}`;
  }

  /** @throws KafkaRefusal for an event that can never be written */
  async place(events: readonly CloudEvent[]): Promise<readonly PlacedRecord[]> {
    for (const event of events) {
      const fault = this.faultOf(event);
      if (fault !== null) throw this.#cluster.refusal(`event ${event.id}: ${fault}`);
    }
    const { partitions } = await this.#cluster.layout();
    if (partitions.length !== this.#partitioner.partitions) this.#partitioner = new Partitioner(partitions.length);
    const now = BigInt(this.#cluster.context.clock.now());
    return events.map((event) => {
      const fault = this.#partitioner.faultOf(event);
      if (fault !== null) throw this.#cluster.refusal(`event ${event.id}: ${fault}`);
      return this.#recordOf(event, this.#partitioner.partitionOfEvent(event), now);
    });
  }

  /**
   * Sends records that a broker takes as one batch each; again until all are answered.
   * @param sequences  the next number of each partition; moved on
   * @throws LostCountError when sequence numbers have to start again; RefusedRecordsError, once all other records are written
   */
  async write(
    records: readonly PlacedRecord[],
    identity: ProducerIdentity,
    sequences: NumericMap,
    signal: AbortSignal,
  ): Promise<readonly Placed[]> {
    const placed: Placed[] = [];
    const refused: PlacedRecord[] = [];
    const rounds = [...roundsOf(records, this.#options.eventBytesMax)];
    let fault = '';
    for (let round = rounds.shift(); round !== undefined; round = rounds.shift()) {
      const send = () => this.#send(round, identity, sequences).catch(badBatchFault);
      const answers = await this.#cluster.withRetries('an event', send, { signal });
      if (typeof answers === 'string') {
        const [record] = round;
        if (record === undefined || round.length > 1) rounds.unshift(...split(round));
        else {
          fault = answers;
          refused.push(record);
          if (record.event !== undefined) this.#faults.set(record.event, fault);
        }
        continue;
      }
      for (const { partition, offset } of answers) {
        const count = round.filter((record) => record.partition === partition).length;
        sequences.postIncrement(`${this.#cluster.topic}:${partition}`, count, 0);
        placed.push({ partition, offset, count });
      }
    }
    if (refused.length > 0) throw new RefusedRecordsError(`topic ${this.#cluster.topic}: ${fault}`, refused);
    return placed;
  }

  async #send(
    records: readonly PlacedRecord[],
    identity: ProducerIdentity,
    sequences: NumericMap,
  ): Promise<readonly { readonly partition: number; readonly offset: number }[]> {
    const layout = await this.#cluster.layout();
    // Node.js writes zstd from 22.15 on. Each batch names its own codec.
    const compression = compressionsAlgorithms[this.#options.compression].available
      ? this.#options.compression
      : 'gzip';
    const used = new Set(records.map(({ partition }) => partition));
    const answers = Array.from(leadersOf(layout, used), async ([leader, partitions]) => {
      // The client writes into the records that it sends.
      const theirs = records.filter(({ partition }) => partitions.includes(partition)).map((record) => ({ ...record }));
      const request: Produce = [ALL_REPLICAS, WRITE_TIMEOUT_MS, theirs, { compression, sequences, ...identity }];
      const response = await this.#cluster.call<Produce, produceV11.ProduceResponse>('Produce', leader, request);
      return response.responses.flatMap(({ partitionResponses }) =>
        partitionResponses.map(({ index, baseOffset }) => ({ partition: index, offset: Number(baseOffset) })),
      );
    });
    return (await Promise.all(answers).catch(rethrow)).flat();
  }

  #recordOf(event: CloudEvent, partition: number, now: bigint): PlacedRecord {
    const { key, value, headers, timeMs } = recordToWrite(event);
    // The names are objects, so the map keeps repeated ones.
    const named = new Map(headers.map(([name, text]) => [Buffer.from(name), text]));
    // The client takes null for no value, although its types do not say so.
    const content = { key, value, headers: named } as unknown as Pick<MessageRecord, 'key' | 'value' | 'headers'>;
    return {
      topic: this.#cluster.topic,
      partition,
      timestamp: timeMs === null ? now : BigInt(timeMs),
      event,
      ...content,
    };
  }
}

type Produce = produceV11.ProduceRequest;

/** The broker has forgotten this producer, or fenced it: only a new identity helps. */
export class LostCountError extends KafkaRefusal {}

class RefusedRecordsError extends KafkaRefusal {
  readonly events: readonly CloudEvent[];

  constructor(message: string, records: readonly PlacedRecord[]) {
    super(message);
    this.events = records.flatMap(({ event }) => event ?? []);
  }
}

/** Why a batch is refused for good. @throws any other error */
function badBatchFault(error: unknown): string {
  const code = kafkaCode(error);
  if (code === null || !BAD_BATCH.has(code)) throw error;
  return `Kafka refuses the record (${code}): check its size, key and time against the topic's settings`;
}

/** By partition first, so that a batch that was stored is sent again unchanged and recognized. Then in halves. */
function split(round: readonly PlacedRecord[]): readonly (readonly PlacedRecord[])[] {
  const partitions = [...new Set(round.map(({ partition }) => partition))];
  if (partitions.length > 1) return partitions.map((one) => round.filter(({ partition }) => partition === one));
  return [round.slice(0, round.length >> 1), round.slice(round.length >> 1)];
}

/** @throws LostCountError in place of errors that mean it */
export function rethrow(error: unknown): never {
  const code = kafkaCode(error);
  if (code !== null && LOST_COUNT.has(code)) throw new LostCountError(code, { cause: error });
  throw error;
}

/** Publishes without transactions. */
export class IdempotentProducer {
  readonly #cluster: KafkaCluster;
  readonly #writer: KafkaWriter;
  readonly #sequences = new NumericMap();
  #identity: ProducerIdentity | null = null;

  constructor(cluster: KafkaCluster, writer: KafkaWriter) {
    this.#cluster = cluster;
    this.#writer = writer;
  }

  async publish(events: readonly CloudEvent[], signal: AbortSignal): Promise<void> {
    const records = await this.#cluster.withRetries('an event', () => this.#writer.place(events), { signal });
    for (;;) {
      this.#identity ??= await this.#cluster.withRetries('an event', () => this.#open(), { signal });
      try {
        await this.#writer.write(records, this.#identity, this.#sequences, signal);
        return;
      } catch (error) {
        if (error instanceof RefusedRecordsError) {
          // The caller must not publish the others again. When it retries these, `faultOf` knows them.
          throw Object.assign(new Error(error.message), { retryable: true, refused: error.events });
        }
        // It is unknown which batches were stored, so a new producer begins.
        this.#identity = null;
        this.#sequences.clear();
        if (!(error instanceof LostCountError)) throw error;
      }
    }
  }

  async #open(): Promise<ProducerIdentity> {
    const layout = await this.#cluster.layout();
    const request: initProducerIdV5.InitProducerIdRequest = [null, 0, NO_PRODUCER, -1];
    const leader = layout.partitions.find((partition) => partition.leader >= 0)?.leader ?? -1;
    return await this.#cluster.call<typeof request, ProducerIdentity>('InitProducerId', leader, request);
  }
}

/** Rounds in which no partition gets more bytes, or times that are further apart, than one batch may have. */
function roundsOf(records: readonly PlacedRecord[], bytesMax: number): readonly (readonly PlacedRecord[])[] {
  const rounds: PlacedRecord[][] = [];
  const places = new Map<number, { round: number; bytes: number; timeMs: number }>();
  for (const record of records) {
    const bytes = bytesOf(record);
    const timeMs = Number(record.timestamp);
    const place = places.get(record.partition) ?? { round: 0, bytes: 0, timeMs };
    if (place.bytes > 0 && (place.bytes + bytes > bytesMax || Math.abs(timeMs - place.timeMs) > BATCH_SPAN_MS)) {
      place.round += 1;
      place.bytes = 0;
      place.timeMs = timeMs;
    }
    place.bytes += bytes;
    places.set(record.partition, place);
    const round = rounds[place.round];
    if (round === undefined) rounds[place.round] = [record];
    else round.push(record);
  }
  return rounds;
}

function bytesOf({ key, value, headers }: MessageRecord): number {
  let bytes = RECORD_OVERHEAD + (key?.length ?? 0) + (value?.length ?? 0);
  for (const [name, text] of headers ?? []) bytes += name.length + (text?.length ?? 0) + 4;
  return bytes;
}
