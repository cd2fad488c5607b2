/**
 * Produce: appends a client's batches, partition by partition, and answers once they are durable.
 *
 * Each partition fails on its own. For a temporary failure (a full disk, no descriptor left), the client gets an error after which it tries
 * again. The message is `CODE: text`, and our own writer reads the code.
 */

import type { RequestOf, ResponseOf } from '../../../core/events/kafka/api.ts';
import type { apis } from '../../../core/events/kafka/apis.ts';
import { KafkaErrorCode } from '../../../core/events/kafka/error-code.ts';
import { asError } from '../../../core/kit/errors.ts';
import { RefusedBatchError } from '../storage/segments/errors.ts';
import { findHome, type PartitionLookup } from './homes.ts';
import type { PartitionHome } from './partition-home.ts';
import type { SyncRounds } from './sync-rounds.ts';
import { mayCheckNow } from './unpack-pace.ts';

type ProduceRequest = RequestOf<typeof apis.produce>;
type ProduceResponse = ResponseOf<typeof apis.produce>;
type PartitionAnswer = ProduceResponse['responses'][number]['partitionResponses'][number];

interface AppendContext extends PartitionLookup {
  readonly rounds: SyncRounds;
  /** See `PartitionLog.append`. */
  readonly from: 'client' | 'runtime';
}

const ALL_REPLICAS = -1;

export async function appendRecords(request: ProduceRequest, place: AppendContext): Promise<ProduceResponse> {
  const isValid = request.acks >= ALL_REPLICAS && request.acks <= 1;
  const responses = request.topicData.map(async ({ name, topicId, partitionData }) => ({
    name,
    topicId,
    partitionResponses: await Promise.all(
      partitionData.map(({ index, records }) => {
        if (!isValid) return failed(index, KafkaErrorCode.invalidRequiredAcks, null);
        const home = findHome(place, { name, topicId }, { partition: index });
        return typeof home === 'number' ? failed(index, home, null) : appendTo(home, records, place);
      }),
    ),
  }));
  return { responses: await Promise.all(responses) };
}

function appendTo(
  home: PartitionHome,
  records: Buffer | null,
  { rounds, from }: AppendContext,
): PartitionAnswer | Promise<PartitionAnswer> {
  const { log, partition: index } = home;
  // As Kafka refuses writes to its internal topics: no client tries again.
  if (from === 'client' && home.refusal !== null)
    return { index, errorCode: KafkaErrorCode.invalidTopic, baseOffset: -1, errorMessage: home.refusal };
  try {
    if (from === 'client' && records !== null && !mayCheckNow(records)) {
      return failed(index, KafkaErrorCode.notEnoughReplicas, new Error('too much to unpack at once: send again'));
    }
    const { first, next, appendTimeMs } = log.append(records ?? Buffer.alloc(0), from);
    return new Promise((resolve) => {
      // A repeated batch waits too: the first one may be on its way to the disk.
      rounds.afterSync(home, (failure) => {
        if (failure !== null) return resolve(failed(index, KafkaErrorCode.kafkaStorageError, failure));
        if (from === 'runtime') home.news.onAnswered({ first, next });
        const logStartOffset = log.startOffset;
        resolve({ index, errorCode: 0, baseOffset: first, logAppendTimeMs: appendTimeMs, logStartOffset });
      });
    });
  } catch (error) {
    return refused(home, error);
  }
}

function refused({ partition, log }: PartitionHome, error: unknown): PartitionAnswer {
  const failure = asError(error);
  if (failure instanceof RefusedBatchError) {
    const { errorCode, recordIndexes } = failure;
    const recordErrors = recordIndexes.map((batchIndex) => ({ batchIndex, batchIndexErrorMessage: failure.message }));
    return { ...failed(partition, errorCode, failure), recordErrors };
  }
  // Nothing of the batch is in the log, unless the log has failed before.
  return failed(partition, log.isFailed ? KafkaErrorCode.kafkaStorageError : KafkaErrorCode.notEnoughReplicas, failure);
}

function failed(index: number, errorCode: number, error: Error | null): PartitionAnswer {
  const errorMessage = error === null ? null : `${codeOf(error)}: ${error.message}`;
  return { index, errorCode, baseOffset: -1, errorMessage };
}

/** Marks errors of the system, such as a missing file descriptor: no event has caused them. */
export function codeOf(error: Error): string {
  if ('syscall' in error) return 'OWNER_SYSTEM';
  return 'code' in error && typeof error.code === 'string' ? error.code : 'OWNER_ERROR';
}
