/** Transactions: producer ids, the partitions and offsets that take part, and the markers that end them. */
import { api } from '../api.ts';
import { array, bool, errorCode, int8, int16, int32, int64, string, throttleTimeMs, uuid } from '../field.ts';

const topicPartitions = array({ name: string, partitions: array(int32) });
const topicResults = array({
  name: string,
  resultsByPartition: array({ partitionIndex: int32, partitionErrorCode: int16 }),
});

export const initProducerId = api('InitProducerId', 22, {
  versions: [0, 6],
  served: [0, 5],
  flexibleSince: 2,
  request: {
    transactionalId: string.orNull(),
    transactionTimeoutMs: int32,
    producerId: int64.or(-1).since(3),
    producerEpoch: int16.or(-1).since(3),
    enable2Pc: bool.since(6),
    keepPreparedTxn: bool.since(6),
  },
  response: {
    throttleTimeMs,
    errorCode,
    producerId: int64.or(-1),
    producerEpoch: int16.or(-1),
    ongoingTxnProducerId: int64.or(-1).since(6),
    ongoingTxnProducerEpoch: int16.or(-1).since(6),
  },
});

export const addPartitionsToTxn = api('AddPartitionsToTxn', 24, {
  versions: [0, 5],
  // From 4 on only brokers ask, for several producers at once.
  served: [0, 3],
  flexibleSince: 3,
  request: {
    transactions: array({
      transactionalId: string,
      producerId: int64,
      producerEpoch: int16,
      verifyOnly: bool.optional(),
      topics: topicPartitions,
    }).since(4),
    v3AndBelowTransactionalId: string.until(3),
    v3AndBelowProducerId: int64.until(3),
    v3AndBelowProducerEpoch: int16.until(3),
    v3AndBelowTopics: topicPartitions.until(3),
  },
  response: {
    throttleTimeMs,
    errorCode: errorCode.since(4),
    resultsByTransaction: array({
      transactionalId: string,
      topicResults,
    }).since(4),
    resultsByTopicV3AndBelow: topicResults.until(3),
  },
});

export const addOffsetsToTxn = api('AddOffsetsToTxn', 25, {
  versions: [0, 4],
  flexibleSince: 3,
  request: { transactionalId: string, producerId: int64, producerEpoch: int16, groupId: string },
  response: { throttleTimeMs, errorCode },
});

export const txnOffsetCommit = api('TxnOffsetCommit', 28, {
  versions: [0, 6],
  served: [0, 4],
  flexibleSince: 3,
  request: {
    transactionalId: string,
    groupId: string,
    producerId: int64,
    producerEpoch: int16,
    generationIdOrMemberEpoch: int32.or(-1).since(3),
    memberId: string.since(3),
    groupInstanceId: string.orNull().since(3),
    topics: array({
      name: string.until(5),
      topicId: uuid.since(6),
      partitions: array({
        partitionIndex: int32,
        committedOffset: int64,
        committedLeaderEpoch: int32.or(-1).since(2),
        committedMetadata: string.nullable().optional(),
      }),
    }),
  },
  response: {
    throttleTimeMs,
    topics: array({
      name: string.until(5),
      topicId: uuid.since(6),
      partitions: array({ partitionIndex: int32, errorCode }),
    }),
  },
});

export const endTxn = api('EndTxn', 26, {
  versions: [0, 5],
  served: [0, 4],
  flexibleSince: 3,
  request: { transactionalId: string, producerId: int64, producerEpoch: int16, committed: bool },
  response: { throttleTimeMs, errorCode, producerId: int64.or(-1).since(5), producerEpoch: int16.or(-1).since(5) },
});

export const writeTxnMarkers = api('WriteTxnMarkers', 27, {
  versions: [1, 2],
  flexibleSince: 1,
  request: {
    markers: array({
      producerId: int64,
      producerEpoch: int16,
      transactionResult: bool,
      topics: array({ name: string, partitionIndexes: array(int32) }),
      coordinatorEpoch: int32,
      transactionVersion: int8.since(2),
    }),
  },
  response: {
    markers: array({
      producerId: int64,
      topics: array({ name: string, partitions: array({ partitionIndex: int32, errorCode }) }),
    }),
  },
});

export const describeTransactions = api('DescribeTransactions', 65, {
  versions: [0, 0],
  flexibleSince: 0,
  request: { transactionalIds: array(string) },
  response: {
    throttleTimeMs,
    transactionStates: array({
      errorCode,
      transactionalId: string,
      transactionState: string.optional(),
      transactionTimeoutMs: int32.optional(),
      transactionStartTimeMs: int64.optional(),
      producerId: int64.optional(),
      producerEpoch: int16.optional(),
      topics: array({ topic: string, partitions: array(int32) }).optional(),
    }),
  },
});

export const listTransactions = api('ListTransactions', 66, {
  versions: [0, 2],
  // Version 2 adds a regular expression from the client.
  served: [0, 1],
  flexibleSince: 0,
  request: {
    stateFilters: array(string).optional(),
    producerIdFilters: array(int64).optional(),
    durationFilter: int64.or(-1).since(1),
    transactionalIdPattern: string.orNull().since(2),
  },
  response: {
    throttleTimeMs,
    errorCode,
    unknownStateFilters: array(string).optional(),
    transactionStates: array({
      transactionalId: string,
      producerId: int64,
      transactionState: string,
    }).optional(),
  },
});
