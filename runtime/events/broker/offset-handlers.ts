/** Requests for offsets, epochs, producers and sizes of partitions, and for the markers that end transactions. */

import type { RequestOf, ResponseOf } from '../../../core/events/kafka/api.ts';
import type { apis } from '../../../core/events/kafka/apis.ts';
import { KafkaErrorCode } from '../../../core/events/kafka/error-code.ts';
import type { ProducerState } from '../../../core/events/log/partition/producer-states.ts';
import type { ApiHandlers } from '../shared/api-handlers.ts';
import { findHome, type PartitionLookup } from './homes.ts';
import type { PartitionHome } from './partition-home.ts';
import type { SyncRounds } from './sync-rounds.ts';

type ListOffsetsPartition = ResponseOf<typeof apis.listOffsets>['topics'][number]['partitions'][number];
type DescribedProducers = ResponseOf<typeof apis.describeProducers>['topics'][number]['partitions'][number];
type DescribedProducer = NonNullable<DescribedProducers['activeProducers']>[number];
type Markers = RequestOf<typeof apis.writeTxnMarkers>['markers'][number];

/** A special ListOffsets timestamp. -4 to -6 are for tiered storage (KIP-405). */
const LATEST = -1;
const EARLIEST = -2;
const MAX_TIMESTAMP = -3;
const EARLIEST_LOCAL = -4;
const READ_COMMITTED = 1;
/** In DeleteRecords: everything that readers can see. */
const HIGH_WATERMARK = -1;

interface OwnersPartitions extends PartitionLookup {
  readonly rounds: SyncRounds;
  readonly homes: () => readonly PartitionHome[];
}

export function offsetHandlers(place: OwnersPartitions, { directory }: { readonly directory: string }): ApiHandlers {
  return {
    listOffsets: ({ isolationLevel, topics }) => ({
      topics: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partitionIndex, currentLeaderEpoch, timestamp }) => {
          const asked = { partition: partitionIndex, epoch: currentLeaderEpoch };
          const home = findHome(place, { name, topicId: '' }, asked);
          if (typeof home === 'number') return { partitionIndex, errorCode: home };
          return offsetOf(home, timestamp, isolationLevel === READ_COMMITTED);
        }),
      })),
    }),
    offsetForLeaderEpoch: ({ topics }) => ({
      topics: topics.map(({ topic, partitions }) => ({
        topic,
        partitions: partitions.map(({ partition, currentLeaderEpoch, leaderEpoch }) => {
          const home = findHome(place, { name: topic, topicId: '' }, { partition, epoch: currentLeaderEpoch });
          if (typeof home === 'number') return { partition, errorCode: home };
          const { epoch, endOffset } = home.log.endOfEpoch(leaderEpoch);
          return { partition, errorCode: 0, leaderEpoch: epoch, endOffset };
        }),
      })),
    }),
    deleteRecords: ({ topics }) => ({
      topics: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partitionIndex, offset }) => {
          const home = findHome(place, { name, topicId: '' }, { partition: partitionIndex });
          if (typeof home === 'number') return { partitionIndex, lowWatermark: -1, errorCode: home };
          return removeBefore(home, offset);
        }),
      })),
    }),
    describeProducers: ({ topics }) => ({
      topics: topics.map(({ name, partitionIndexes }) => ({
        name,
        partitions: partitionIndexes.map((partitionIndex): DescribedProducers => {
          const home = findHome(place, { name, topicId: '' }, { partition: partitionIndex });
          if (typeof home === 'number') return { partitionIndex, errorCode: home, activeProducers: [] };
          return { partitionIndex, errorCode: 0, activeProducers: home.log.producers().map(describeProducer) };
        }),
      })),
    }),
    writeTxnMarkers: async ({ markers }) => ({
      markers: await Promise.all(markers.map((marker) => writeMarkers(place, marker))),
    }),
    describeLogDirs: ({ topics }) => {
      const isAsked = ({ topic, partition }: PartitionHome): boolean =>
        topics === null || topics.some((one) => one.topic === topic && one.partitions.includes(partition));
      const byTopic = new Map<string, { partitionIndex: number; partitionSize: number; offsetLag: number }[]>();
      for (const home of place.homes().filter(isAsked)) {
        const sizes = byTopic.get(home.topic) ?? [];
        sizes.push({ partitionIndex: home.partition, partitionSize: home.log.bytes, offsetLag: 0 });
        byTopic.set(home.topic, sizes);
      }
      const found = [...byTopic].map(([name, partitions]) => ({ name, partitions }));
      return { results: [{ errorCode: 0, logDir: directory, topics: found }] };
    },
  };
}

function removeBefore(home: PartitionHome, offset: number) {
  const { log, partition: partitionIndex } = home;
  const refused = (errorCode: number) => ({ partitionIndex, lowWatermark: -1, errorCode });
  if (!log.isTruncatable) return refused(KafkaErrorCode.policyViolation);
  const end = offset === HIGH_WATERMARK ? log.durableOffset : offset;
  if (end < 0 || end > log.durableOffset) return refused(KafkaErrorCode.offsetOutOfRange);
  log.removeBefore(end);
  home.onSynced();
  return { partitionIndex, lowWatermark: log.startOffset, errorCode: KafkaErrorCode.none };
}

function describeProducer({ batches, transactionOffset, ...producer }: ProducerState): DescribedProducer {
  const last = batches.at(-1);
  return {
    ...producer,
    lastSequence: last?.lastSequence ?? -1,
    lastTimestamp: last?.atMs ?? -1,
    currentTxnStartOffset: transactionOffset ?? -1,
  };
}

function offsetOf(
  { log, epoch, partition: partitionIndex }: PartitionHome,
  asked: number,
  isCommitted: boolean,
): ListOffsetsPartition {
  const isolation = isCommitted ? 'committed' : 'uncommitted';
  const found = { partitionIndex, errorCode: 0, timestamp: -1, leaderEpoch: epoch };
  if (asked === LATEST) return { ...found, offset: isCommitted ? log.stableOffset : log.durableOffset };
  if (asked === EARLIEST || asked === EARLIEST_LOCAL) return { ...found, offset: log.startOffset };
  const record = asked === MAX_TIMESTAMP ? log.latest() : asked >= 0 ? log.offsetAt(asked, isolation) : null;
  return record === null
    ? { partitionIndex, errorCode: 0, timestamp: -1, offset: -1 }
    : { ...found, offset: record.offset, timestamp: record.timeMs };
}

async function writeMarkers(place: OwnersPartitions, marker: Markers) {
  const { producerId, producerEpoch, transactionResult: isCommit, topics, coordinatorEpoch } = marker;
  const answers = topics.map(async ({ name, partitionIndexes }) => ({
    name,
    partitions: await Promise.all(
      partitionIndexes.map(async (partitionIndex) => {
        const home = findHome(place, { name, topicId: '' }, { partition: partitionIndex });
        const errorCode =
          typeof home === 'number'
            ? home
            : await endTransaction(place.rounds, home, { producerId, producerEpoch, isCommit, coordinatorEpoch });
        return { partitionIndex, errorCode };
      }),
    ),
  }));
  return { producerId, topics: await Promise.all(answers) };
}

function endTransaction(
  rounds: SyncRounds,
  home: PartitionHome,
  marker: Parameters<PartitionHome['log']['appendMarker']>[0],
): number | Promise<number> {
  try {
    home.log.appendMarker(marker);
  } catch {
    // A full disk, most likely. The coordinator sends the marker again.
    return home.log.isFailed ? KafkaErrorCode.kafkaStorageError : KafkaErrorCode.notEnoughReplicas;
  }
  return new Promise((resolve) => {
    rounds.afterSync(home, (failure) => resolve(failure === null ? 0 : KafkaErrorCode.kafkaStorageError));
  });
}
