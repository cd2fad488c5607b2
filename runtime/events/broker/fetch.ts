/**
 * Fetch: whole batches as they are stored, from the one that contains the asked offset on, in the order of the request.
 *
 * An answer waits until `minBytes` are there, a partition has an error or is closed, or `maxWaitMs` has passed (KIP-74, Kafka's
 * DelayedFetch). The first partition with data returns a batch even beyond the limits: otherwise a client with too small limits would
 * never continue. Sessions (KIP-227) are declined: clients then send complete lists.
 */

import { stampPlace } from '../../../core/events/batch-bytes/batch-header.ts';
import type { RequestOf, ResponseOf } from '../../../core/events/kafka/api.ts';
import type { apis } from '../../../core/events/kafka/apis.ts';
import { KafkaErrorCode } from '../../../core/events/kafka/error-code.ts';
import { encodeMarker } from '../../../core/events/records/transaction-marker.ts';
import { isSystemError } from '../../../core/kit/errors.ts';
import type { MaybeBorrowing } from '../shared/api-handlers.ts';
import type { ReadResult } from '../storage/partition/partition-log.ts';
import { EpochFencedError } from '../storage/segments/errors.ts';
import { ReadMemory } from '../storage/segments/read-memory.ts';
import { type AskedTopic, findHome, type PartitionLookup } from './homes.ts';
import type { PartitionHome } from './partition-home.ts';
import type { PartitionRead, ReadAhead } from './read-ahead.ts';

type FetchRequest = RequestOf<typeof apis.fetch>;
type AskedPartition = FetchRequest['topics'][number]['partitions'][number];
type FetchResponse = ResponseOf<typeof apis.fetch> & MaybeBorrowing;
type PartitionAnswer = NonNullable<NonNullable<FetchResponse['responses']>[number]['partitions']>[number];

/** The size limit of one response, as in Kafka (a broker's `fetch.max.bytes`). */
const ANSWER_BYTES_MAX = 55 << 20;
const READ_COMMITTED = 1;

interface FetchContext extends PartitionLookup {
  readonly from: 'client' | 'runtime';
  readonly ahead: ReadAhead;
}

export function fetchRecords(
  homes: FetchContext,
  request: FetchRequest,
  signal: AbortSignal,
): FetchResponse | Promise<FetchResponse> {
  const found = readAll(homes, request);
  if (found.isReady || request.maxWaitMs <= 0) return found.response();
  found.memory.free();
  return new Promise((resolve) => {
    const finish = (response: FetchResponse): void => {
      clearTimeout(timer);
      for (const stop of stops) stop();
      signal.removeEventListener('abort', giveUp);
      resolve(response);
    };
    const giveUp = (): void => finish({});
    const look = (): void => {
      const again = readAll(homes, request);
      if (again.isReady) finish(again.response());
      else again.memory.free();
    };
    const timer = setTimeout(() => finish(readAll(homes, request).response()), request.maxWaitMs);
    const stops = found.homes.map((home) => home.watch(look));
    signal.addEventListener('abort', giveUp, { once: true });
  });
}

interface FetchResult {
  /** The answer. Without it, the memory has to be freed. */
  readonly response: () => FetchResponse;
  readonly memory: ReadMemory;
  readonly isReady: boolean;
  readonly homes: readonly PartitionHome[];
}

function readAll(place: FetchContext, request: FetchRequest): FetchResult {
  const isolation = request.isolationLevel === READ_COMMITTED ? 'committed' : 'uncommitted';
  const homes: PartitionHome[] = [];
  const memory = new ReadMemory();
  const nextPlaces: PartitionRead[] = [];
  let left = Math.min(request.maxBytes, ANSWER_BYTES_MAX);
  let bytes = 0;
  /** Counts towards `minBytes`: a partition with more than it returns counts as full, as in Kafka. */
  let available = 0;
  let hasError = false;
  const readOne = (topic: AskedTopic, asked: AskedPartition): PartitionAnswer => {
    const home = findHome(place, topic, { partition: asked.partition, epoch: asked.currentLeaderEpoch });
    if (typeof home !== 'number') homes.push(home);
    const room = Math.min(asked.partitionMaxBytes, left);
    const answer =
      typeof home === 'number'
        ? failed(asked.partition, home)
        : readFrom(home, asked.fetchOffset, { room, isFirst: bytes === 0, isolation, place, memory, nextPlaces });
    hasError ||= answer.errorCode !== KafkaErrorCode.none;
    bytes += sizeOf(answer.records);
    left -= sizeOf(answer.records);
    const read = nextPlaces.at(-1);
    const end = isolation === 'committed' ? answer.lastStableOffset : answer.highWatermark;
    const hasMore = read?.home === home && read.offset < (end ?? 0);
    available += Math.max(sizeOf(answer.records), hasMore ? room : 0);
    return answer;
  };
  const responses = request.topics.map(({ topic: name, topicId, partitions }) => ({
    topic: name,
    topicId,
    partitions: partitions.map((asked) => readOne({ name, topicId }, asked)),
  }));
  const onSent = (): void => {
    memory.free();
    // Answers to others go out first.
    if (place.from === 'client') setImmediate(() => nextPlaces.forEach((next) => void place.ahead.begin(next)));
  };
  const response = (): FetchResponse => (memory.isBorrowed ? { responses, onSent } : { responses });
  return { response, memory, isReady: hasError || homes.length === 0 || available >= request.minBytes, homes };
}

interface ReadLimits {
  readonly room: number;
  /** Whether nothing was read for this answer yet. */
  readonly isFirst: boolean;
  readonly isolation: 'committed' | 'uncommitted';
  readonly place: FetchContext;
  readonly memory: ReadMemory;
  /** Gets where the client will continue. */
  readonly nextPlaces: PartitionRead[];
}

function readFrom(home: PartitionHome, offset: number, limits: ReadLimits): PartitionAnswer {
  const { log, partition } = home;
  const { room, isFirst, isolation, place, memory, nextPlaces } = limits;
  const { startOffset, durableOffset, stableOffset } = log;
  // A consumer that has read what a restore has undone waits there for the next record.
  if (offset < startOffset || offset > Math.max(durableOffset, log.firstOffset))
    return failed(partition, KafkaErrorCode.offsetOutOfRange);
  const answer = {
    partitionIndex: partition,
    errorCode: KafkaErrorCode.none,
    highWatermark: durableOffset,
    lastStableOffset: stableOffset,
    logStartOffset: startOffset,
    abortedTransactions: isolation === 'committed' ? [] : null,
    records: [],
  };
  const end = isolation === 'committed' ? stableOffset : durableOffset;
  if (offset >= end || (room <= 0 && !isFirst)) return answer;
  const bytesMax = Math.max(1, room);
  const ready = place.ahead.take({ home, offset, bytesMax, isolation });
  if (ready !== null) memory.takeOver(ready.memory);
  const result = ready?.result ?? unlessUnreadable(() => log.read(offset, { bytesMax, isolation, memory }));
  // The event log asks for the cause, and reports it.
  const unreadable = place.from === 'runtime' ? KafkaErrorCode.corruptMessage : KafkaErrorCode.kafkaStorageError;
  if (result === null) return failed(partition, unreadable);
  const { batches, next, aborted, problem } = result;
  if (batches.length === 0 && problem !== null) {
    if (place.from === 'runtime') return failed(partition, unreadable);
    // Kafka clients would ask for the same offset forever, so they get the next batches. The log has reported the loss.
    if (next >= end) return { ...answer, records: [fillerAt(end - 1, home.epoch)] };
    return next > offset ? readFrom(home, next, limits) : answer;
  }
  if (batches.length === 0) return answer;
  if (!isFirst && sizeOf(batches) > room) return answer;
  nextPlaces.push({ home, offset: next, bytesMax, isolation });
  return { ...answer, records: batches, abortedTransactions: isolation === 'committed' ? aborted : null };
}

/** Null if the system refuses a file, or the partition has another owner. That concerns no other partition of this owner. */
function unlessUnreadable(read: () => ReadResult): ReadResult | null {
  try {
    return read();
  } catch (error) {
    if (error instanceof EpochFencedError || isSystemError(error)) return null;
    throw error;
  }
}

/** Leads a client past lost offsets at the end of a log. Not every client moves past an empty batch, but all move past a marker. */
function fillerAt(baseOffset: number, leaderEpoch: number): Buffer {
  const marker = encodeMarker({ producerId: 0, producerEpoch: 0, coordinatorEpoch: 0, isCommit: true, timeMs: 0 });
  stampPlace(marker, 0, { baseOffset, leaderEpoch });
  return marker;
}

function failed(partitionIndex: number, errorCode: number): PartitionAnswer {
  return { partitionIndex, errorCode, highWatermark: -1, records: [] };
}

function sizeOf(records: PartitionAnswer['records']): number {
  if (records === null || records === undefined) return 0;
  return Array.isArray(records) ? records.reduce((sum: number, { length }) => sum + length, 0) : records.length;
}
