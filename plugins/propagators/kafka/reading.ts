/**
 * Reads partitions of a topic: only what is committed, in the order of the offsets.
 *
 * A broker returns whole batches, those of aborted transactions too, with a list of these. `readCommitted` leaves them out: a
 * transaction's records are aborted from its first offset until the marker that ends it.
 * Source: Kafka `CompletedFetch`; KIP-98.
 */

import { type fetchV17, ProtocolError, type RecordsBatch } from '@platformatic/kafka';
import { type CloudEvent, eventOfRecord, type ReadEvents, type TopicPlace } from 'threadkeeper/plugin';
import { type KafkaCluster, kafkaCode, leadersOf, type TopicLayout } from './cluster.ts';
import { isCopy } from './copy-format.ts';
import {
  DECODED_BYTES_MAX,
  type FetchedPartition,
  recordBytes,
  type Unpacking,
  unpackBatches,
  wholeBatches,
} from './fetch-response.ts';
import { READ_COMMITTED } from './link/joined-fetch.ts';

/** The last header of what `events move` has copied. It belongs to the move, not to the record. */
const MOVED_FROM = 'threadkeeper-offset';
/** The events that had that header. */
export const MOVED_EVENTS = new WeakSet<CloudEvent>();
const LOG_APPEND_TIME = 1 << 3;
const TRANSACTIONAL = 1 << 4;
const CONTROL = 1 << 5;
const EARLIEST = -2n;
const LATEST = -1n;
/** A broker always returns the first batch, however large it is. */
const ONE_BATCH = { maxWaitMs: 100, bytesMax: 64 << 10, isWhole: true };

interface FetchLimits {
  /** How long the broker may wait for the first event. */
  readonly maxWaitMs: number;
  readonly bytesMax: number;
  readonly unpacking: Unpacking;
  /** Whether batches are read to their end. By default, the last one of a large response may end early. */
  readonly isWhole?: boolean;
  /** Receives the errors of single partitions. Without it, one of them fails the whole fetch. */
  readonly errors?: Map<number, unknown>;
}

export interface ReadBatches {
  readonly partition: number;
  readonly from: number;
  /** Committed and aborted ones, without control batches. */
  readonly batches: readonly { readonly batch: RecordsBatch; readonly isAborted: boolean }[];
  readonly next: number;
  /** Set if compaction has removed records from these offsets. */
  readonly hasGaps?: boolean;
}

/** Fetches the batches of partitions from an offset each, with concurrent requests to their brokers. */
export async function fetchBatches(
  cluster: KafkaCluster,
  layout: TopicLayout,
  wanted: ReadonlyMap<number, number>,
  limits: FetchLimits,
): Promise<readonly ReadBatches[]> {
  return (await fetchPacked(cluster, layout, wanted, limits))();
}

type PartitionFetch = Pick<ReadBatches, 'partition' | 'from'> & Pick<FetchLimits, 'maxWaitMs' | 'bytesMax'>;

export async function fetchPartition(cluster: KafkaCluster, fetch: PartitionFetch): Promise<ReadBatches> {
  const { partition, from, maxWaitMs, bytesMax } = fetch;
  const limits = { maxWaitMs, bytesMax, unpacking: cluster.unpacking };
  const [read] = await fetchBatches(cluster, await cluster.layout(), new Map([[partition, from]]), limits);
  return read ?? { partition, from, batches: [], next: from };
}

/** As `fetchBatches`. @returns a function that unpacks them */
export async function fetchPacked(
  cluster: KafkaCluster,
  layout: TopicLayout,
  wanted: ReadonlyMap<number, number>,
  limits: FetchLimits,
): Promise<() => readonly ReadBatches[]> {
  const responses = await fetchResponses(cluster, layout, wanted, limits);
  return () => responses.flatMap((response) => unpackResponse(response, wanted, limits));
}

/** As `fetchPartition`, but it unpacks nothing. */
export async function fetchStored(cluster: KafkaCluster, { partition, from, ...limits }: PartitionFetch) {
  const [answer] = (await fetchResponses(cluster, await cluster.layout(), new Map([[partition, from]]), limits)).flat();
  if (answer !== undefined && answer.errorCode !== 0) throw new ProtocolError(answer.errorCode);
  const aborted = (answer?.abortedTransactions ?? []).map(({ producerId, firstOffset }) => ({
    producerId: Number(producerId),
    firstOffset: Number(firstOffset),
  }));
  return { ...wholeBatches(answer?.packed ?? Buffer.alloc(0), from), aborted };
}

function fetchResponses(
  cluster: KafkaCluster,
  layout: TopicLayout,
  wanted: ReadonlyMap<number, number>,
  { maxWaitMs, bytesMax }: Pick<FetchLimits, 'maxWaitMs' | 'bytesMax'>,
): Promise<readonly (readonly FetchedPartition[])[]> {
  const partitionBytesMax = Math.max(64 << 10, Math.floor(bytesMax / Math.max(1, wanted.size)));
  const fetches = Array.from(leadersOf(layout, wanted.keys()), ([leader, partitions]) => {
    const offsets = new Map(partitions.map((partition) => [partition, wanted.get(partition) ?? 0]));
    return cluster.fetch(leader, { topicId: layout.topicId, offsets, maxWaitMs, bytesMax, partitionBytesMax });
  });
  return Promise.all(fetches);
}

function unpackResponse(
  answers: readonly FetchedPartition[],
  wanted: ReadonlyMap<number, number>,
  { unpacking, isWhole = false, errors }: FetchLimits,
): ReadBatches[] {
  const budget = { bytes: DECODED_BYTES_MAX };
  return answers.flatMap((answer) => {
    const from = wanted.get(answer.partitionIndex) ?? 0;
    try {
      if (answer.errorCode !== 0) throw new ProtocolError(answer.errorCode);
      return [
        readCommitted(
          { ...answer, records: unpackBatches(answer.packed, { ...unpacking, from, budget, isWhole }) },
          from,
        ),
      ];
    } catch (error) {
      if (errors === undefined) throw error;
      errors.set(answer.partitionIndex, error);
      return [];
    }
  });
}

/** Waits until the batch's transaction has ended. @returns the batch, or why it is gone: `deleted` means with its topic */
export async function batchAt(
  cluster: KafkaCluster,
  { topicId, partition, offset }: { readonly topicId: string; readonly partition: number; readonly offset: number },
): Promise<ReadBatches['batches'][number] | 'compacted' | 'expired' | 'deleted'> {
  const limits = { ...ONE_BATCH, unpacking: cluster.unpacking };
  const fetch = async () => {
    const layout = await cluster.layout();
    if (layout.topicId !== topicId) return 'deleted';
    try {
      return (await fetchBatches(cluster, layout, new Map([[partition, offset]]), limits))[0];
    } catch (error) {
      if (kafkaCode(error) === 'OFFSET_OUT_OF_RANGE') return 'expired';
      throw error;
    }
  };
  for (;;) {
    const read = await cluster.withRetries('a transaction', fetch);
    if (typeof read === 'string') return read;
    if (read === undefined || read.next <= offset) continue;
    const found = read.batches.find(({ batch }) => Number(batch.firstOffset) === offset);
    // Compaction keeps a producer's last batch, without its records.
    return found?.batch.records.length ? found : 'compacted';
  }
}

/** Separates committed batches from aborted ones. */
export function readCommitted(
  { partitionIndex: partition, records, abortedTransactions }: ReadablePartition,
  from: number,
): ReadBatches {
  const aborts = [...(abortedTransactions ?? [])].sort((a, b) => Number(a.firstOffset - b.firstOffset));
  const aborting = new Set<bigint>();
  const batches: { batch: RecordsBatch; isAborted: boolean }[] = [];
  let [next, hasGaps] = [from, false];
  for (const batch of records ?? []) {
    const last = batch.firstOffset + BigInt(batch.lastOffsetDelta);
    while (aborts[0] !== undefined && aborts[0].firstOffset <= last) {
      aborting.add(aborts[0].producerId);
      aborts.shift();
    }
    hasGaps ||= batch.records.length < Number(last) + 1 - next;
    next = Math.max(next, Number(last) + 1);
    if ((batch.attributes & CONTROL) !== 0) aborting.delete(batch.producerId);
    else batches.push({ batch, isAborted: (batch.attributes & TRANSACTIONAL) !== 0 && aborting.has(batch.producerId) });
  }
  return { partition, from, batches, next, ...(hasGaps && { hasGaps }) };
}

type ReadablePartition = Pick<fetchV17.FetchResponsePartition, 'partitionIndex' | 'records' | 'abortedTransactions'>;

/** The committed events of what was read. */
export function eventsIn(topic: string, { partition, from, batches, next, hasGaps }: ReadBatches): ReadEvents {
  const events = batches.flatMap(({ batch, isAborted }) => {
    if (isAborted) return [];
    return batch.records.flatMap((record) => {
      const { offsetDelta, timestampDelta, key, value, headers } = record;
      const offset = Number(batch.firstOffset) + offsetDelta;
      // A batch can begin before the requested offset.
      if (offset < from || isCopy(topic, key)) return [];
      const isAppendTime = (batch.attributes & LOG_APPEND_TIME) !== 0;
      const timeMs = Number(isAppendTime ? batch.maxTimestamp : batch.firstTimestamp + timestampDelta);
      const named = headers.map(([name, text]) => [String(name ?? ''), text] as const);
      const isMoved = named.at(-1)?.[0] === MOVED_FROM;
      if (isMoved) named.pop();
      const event = eventOfRecord({ key, value, headers: named }, { topic, partition, offset, timeMs });
      if (isMoved) MOVED_EVENTS.add(event);
      return [{ offset, event, timeMs, bytes: recordBytes(record) }];
    });
  });
  return { partition, from, events, next, ...(hasGaps && { hasGaps }) };
}

type OffsetPlace = 'start' | 'end' | 'written end' | { readonly timeMs: number };

/** Where partitions begin, where they end for readers of committed events, or their first offset from a time on (-1: none). */
export async function offsetsAt(
  cluster: KafkaCluster,
  partitions: readonly number[],
  place: OffsetPlace,
): Promise<ReadonlyMap<number, number>> {
  const found = await listOffsets(cluster, partitions, place);
  return new Map(found.map(({ partitionIndex, offset }) => [partitionIndex, Number(offset)]));
}

/** The earliest time among the first records of these partitions. Undefined if they have none. */
export async function oldestTimeOf(cluster: KafkaCluster, partitions: readonly number[]): Promise<number | undefined> {
  const found = await listOffsets(cluster, partitions, { timeMs: 0 });
  const times = found.map(({ timestamp }) => Number(timestamp)).filter((timeMs) => timeMs >= 0);
  return times.length === 0 ? undefined : Math.min(...times);
}

async function listOffsets(cluster: KafkaCluster, partitions: readonly number[], place: OffsetPlace) {
  const layout = await cluster.layout();
  const edge = place === 'start' ? EARLIEST : LATEST;
  const timestamp = typeof place === 'string' ? edge : BigInt(Math.max(0, Math.ceil(place.timeMs)));
  const isolation = place === 'written end' ? 0 : READ_COMMITTED;
  const answers = await Promise.all(
    Array.from(leadersOf(layout, partitions), ([leader, indexes]) =>
      cluster.offsets(leader, indexes, { timestamp, isolation }),
    ),
  );
  return answers.flat();
}

/** The offsets that a place means now, within what readers of committed events can see. */
export async function offsetsAtPlace(
  cluster: KafkaCluster,
  partitions: readonly number[],
  place: TopicPlace,
): Promise<ReadonlyMap<number, number>> {
  if (typeof place === 'string') return await offsetsAt(cluster, partitions, place);
  // The end first: an event that comes between the two requests is then not skipped.
  const ends = await offsetsAt(cluster, partitions, 'end');
  const found = await offsetsAt(cluster, partitions, 'timeMs' in place ? place : 'start');
  const offsetOf = (first: number, end: number): number =>
    first < 0 ? end : Math.min(end, Math.max(first, 'offset' in place ? place.offset : 0));
  return new Map(Array.from(ends, ([partition, end]) => [partition, offsetOf(found.get(partition) ?? -1, end)]));
}
