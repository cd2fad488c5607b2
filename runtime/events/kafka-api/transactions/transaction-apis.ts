/**
 * The APIs of transactions: from Kafka's messages to the coordinator, and back to error codes.
 *
 * Source: KafkaApis of Apache Kafka, for what is checked here and in which order.
 */

import type { RequestOf, ResponseOf } from '../../../../core/events/kafka/api.ts';
import type { ApiName, apis } from '../../../../core/events/kafka/apis.ts';
import { KafkaError, KafkaErrorCode } from '../../../../core/events/kafka/error-code.ts';
import {
  faultOfBatch,
  type PartitionsByTopic,
  type PendingOffset,
  type ProducerIdentity,
  TRANSACTION_STATES,
  type TransactionalProducer,
} from '../../../../core/events/kafka/transactions/transactional-producer.ts';
import type { Clock } from '../../../../core/hooks/steps.ts';
import type { ApiHandlers } from '../../shared/api-handlers.ts';
import type { PlanOffsets, TransactionCoordinator } from '../../topics/transactions/transaction-coordinator.ts';
import { faultOfOffset } from '../groups/offset-handlers.ts';

/** `transaction.max.timeout.ms` */
const TIMEOUT_MS_MAX = 900_000;
/** Longer ones are refused: the id becomes part of a path. */
const TRANSACTIONAL_ID_LENGTH_MAX = 1000;
/** Part of a request that is refused because of another part; clients do not act on it. */
const OPERATION_NOT_ATTEMPTED = 55;
/** From this version of AddPartitionsToTxn on, brokers ask whether partitions have joined (transaction-gate.ts). */
const BROKERS_ASK_SINCE = 4;
const NO_PRODUCER: ProducerIdentity = { producerId: -1, producerEpoch: -1 };

/** From which version on a client knows what PRODUCER_FENCED means; before, it gets INVALID_PRODUCER_EPOCH. */
const KNOWS_FENCED_SINCE = {
  initProducerId: 4,
  addPartitionsToTxn: 2,
  addOffsetsToTxn: 2,
  endTxn: 2,
  txnOffsetCommit: Infinity,
};

type RequestNamed<Name extends ApiName> = RequestOf<(typeof apis)[Name]>;
type ResponseNamed<Name extends ApiName> = ResponseOf<(typeof apis)[Name]>;

interface TransactionApiParts {
  readonly coordinator: TransactionCoordinator;
  readonly newProducerId: () => Promise<number>;
  readonly clock: Pick<Clock, 'now'>;
  /** Partitions of a topic; 0 if there is no such topic. */
  readonly partitionCount: (topic: string) => Promise<number>;
  readonly groups: GroupsOfTransactions;
}

/** What transactions need of consumer groups. */
export interface GroupsOfTransactions {
  /** Whether this member may commit these offsets for the group. @throws KafkaError if not */
  checkMember(member: GroupMember, offsets: readonly Pick<PendingOffset, 'topic' | 'partition' | 'metadata'>[]): void;
  readonly planOffsets: PlanOffsets;
}

/** Generation -1 and an empty member id: the producer does not say on whose behalf it commits. */
export type GroupMember = Pick<
  RequestNamed<'txnOffsetCommit'>,
  'groupId' | 'generationIdOrMemberEpoch' | 'memberId' | 'groupInstanceId'
>;

interface NamedPartitions {
  readonly name: string;
  readonly partitions: readonly number[];
}

export function transactionApis(parts: TransactionApiParts): ApiHandlers {
  const { coordinator, groups } = parts;
  return {
    initProducerId: async (request, { version }) => {
      try {
        return await initProducer(parts, request);
      } catch (error) {
        return { ...NO_PRODUCER, errorCode: codeOf(error, 'initProducerId', version) };
      }
    },
    addPartitionsToTxn: async (request, { version }) => {
      if (version >= BROKERS_ASK_SINCE) return { resultsByTransaction: await verifyPartitions(coordinator, request) };
      return { resultsByTopicV3AndBelow: await addPartitions(parts, request, version) };
    },
    addOffsetsToTxn: async ({ transactionalId, groupId, ...identity }, { version }) => ({
      errorCode: await outcome('addOffsetsToTxn', version, () => {
        refuseEmpty(transactionalId);
        if (groupId === '') throw new KafkaError(KafkaErrorCode.invalidGroupId);
        return coordinator.addPartitions(transactionalId, identity, new Map());
      }),
    }),
    txnOffsetCommit: async (request, { version }) => ({ topics: await commitOffsets(parts, request, version) }),
    endTxn: async ({ transactionalId, committed, ...identity }, { version }) => ({
      errorCode: await outcome('endTxn', version, () => {
        refuseEmpty(transactionalId);
        return coordinator.end(transactionalId, identity, committed ? groups.planOffsets : null);
      }),
    }),
    describeTransactions: async ({ transactionalIds }) => ({
      transactionStates: await Promise.all(
        transactionalIds.map(async (id) => describe(id, await coordinator.describe(id))),
      ),
    }),
    listTransactions: async (request) => listed(request, await coordinator.list(), parts.clock.now()),
  };
}

async function initProducer(
  { coordinator, newProducerId }: TransactionApiParts,
  { transactionalId, transactionTimeoutMs: timeoutMs, producerId, producerEpoch }: RequestNamed<'initProducerId'>,
): Promise<ProducerIdentity> {
  if ((producerId === -1) !== (producerEpoch === -1)) throw new KafkaError(KafkaErrorCode.invalidRequest);
  if (transactionalId === null) return { producerId: await newProducerId(), producerEpoch: 0 };
  refuseEmpty(transactionalId);
  if (transactionalId.length > TRANSACTIONAL_ID_LENGTH_MAX) throw new KafkaError(KafkaErrorCode.invalidRequest);
  if (timeoutMs <= 0 || timeoutMs > TIMEOUT_MS_MAX) throw new KafkaError(KafkaErrorCode.invalidTransactionTimeout);
  const expected = producerId === -1 ? null : { producerId, producerEpoch };
  return await coordinator.init(transactionalId, { expected, timeoutMs });
}

/** All partitions join the transaction, or none. */
async function addPartitions(
  { coordinator, partitionCount }: TransactionApiParts,
  request: RequestNamed<'addPartitionsToTxn'>,
  version: number,
): Promise<ResponseNamed<'addPartitionsToTxn'>['resultsByTopicV3AndBelow']> {
  const topics = request.v3AndBelowTopics;
  const counts = new Map(
    await Promise.all(topics.map(async ({ name }) => [name, await partitionCount(name)] as const)),
  );
  const isKnown = (topic: string, partition: number) => partition >= 0 && partition < (counts.get(topic) ?? 0);
  if (topics.some(({ name, partitions }) => partitions.some((partition) => !isKnown(name, partition)))) {
    return resultsOf(topics, (topic, partition) =>
      isKnown(topic, partition) ? OPERATION_NOT_ATTEMPTED : KafkaErrorCode.unknownTopicOrPartition,
    );
  }
  const transactionalId = request.v3AndBelowTransactionalId;
  const identity = { producerId: request.v3AndBelowProducerId, producerEpoch: request.v3AndBelowProducerEpoch };
  const errorCode = await outcome('addPartitionsToTxn', version, () => {
    refuseEmpty(transactionalId);
    return coordinator.addPartitions(transactionalId, identity, byTopic(topics));
  });
  return resultsOf(topics, () => errorCode);
}

function resultsOf(topics: readonly NamedPartitions[], codeFor: (topic: string, partition: number) => number) {
  return topics.map(({ name, partitions }) => ({
    name,
    resultsByPartition: partitions.map((partitionIndex) => ({
      partitionIndex,
      partitionErrorCode: codeFor(name, partitionIndex),
    })),
  }));
}

async function verifyPartitions(
  coordinator: TransactionCoordinator,
  { transactions }: RequestNamed<'addPartitionsToTxn'>,
): Promise<ResponseNamed<'addPartitionsToTxn'>['resultsByTransaction']> {
  return await Promise.all(
    transactions.map(async ({ transactionalId, topics, producerId, producerEpoch }) => {
      const known = await coordinator.describe(transactionalId);
      const codeFor = (topic: string, partition: number) =>
        faultOfBatch(known, { producerId, producerEpoch, topic, partition });
      return {
        transactionalId,
        topicResults: resultsOf(topics, codeFor),
      };
    }),
  );
}

/** Offsets of partitions that do not exist are refused one by one, the others are kept aside. */
async function commitOffsets(
  { coordinator, partitionCount, groups }: TransactionApiParts,
  { transactionalId, groupId, topics, producerId, producerEpoch, ...member }: RequestNamed<'txnOffsetCommit'>,
  version: number,
): Promise<ResponseNamed<'txnOffsetCommit'>['topics']> {
  const all = await Promise.all(
    topics.map(async ({ name, partitions }) => {
      const count = await partitionCount(name);
      return partitions.map((partition) => ({ topic: name, partition, fault: faultOfOffset(partition, count) }));
    }),
  );
  const added = all.flat().flatMap(({ topic, partition, fault }) => {
    if (fault !== KafkaErrorCode.none) return [];
    return {
      groupId,
      topic,
      partition: partition.partitionIndex,
      offset: Math.max(partition.committedOffset, Number.MIN_SAFE_INTEGER),
      leaderEpoch: partition.committedLeaderEpoch,
      metadata: partition.committedMetadata ?? '',
    };
  });
  const errorCode = await outcome('txnOffsetCommit', version, async () => {
    if (groupId === '') throw new KafkaError(KafkaErrorCode.invalidGroupId);
    groups.checkMember({ groupId, ...member }, added);
    await coordinator.addOffsets(transactionalId, { producerId, producerEpoch }, added);
    // Checked again, because the partition may have moved to another member meanwhile.
    groups.checkMember({ groupId, ...member }, added);
  });
  return topics.map(({ name }, at) => ({
    name,
    partitions: (all[at] ?? []).map(({ partition, fault }) => ({
      partitionIndex: partition.partitionIndex,
      errorCode: fault === KafkaErrorCode.none ? errorCode : fault,
    })),
  }));
}

function describe(
  transactionalId: string,
  producer: TransactionalProducer | null,
): ResponseNamed<'describeTransactions'>['transactionStates'][number] {
  if (producer === null) {
    const errorCode = transactionalId === '' ? KafkaErrorCode.invalidRequest : KafkaErrorCode.transactionalIdNotFound;
    return { errorCode, transactionalId };
  }
  return {
    transactionalId,
    transactionState: producer.state,
    transactionTimeoutMs: producer.timeoutMs,
    transactionStartTimeMs: producer.startedMs,
    producerId: producer.producerId,
    producerEpoch: producer.producerEpoch,
    topics: [...producer.partitions].map(([topic, partitions]) => ({ topic, partitions })),
  };
}

/** Each filter that is not empty has to match. */
function listed(
  { stateFilters, producerIdFilters, durationFilter }: RequestNamed<'listTransactions'>,
  all: readonly (readonly [string, TransactionalProducer])[],
  nowMs: number,
): ResponseNamed<'listTransactions'> {
  const isState = (name: string) => TRANSACTION_STATES.some((state) => state === name);
  const found = all.filter(
    ([, { state, producerId, startedMs }]) =>
      (stateFilters.length === 0 || stateFilters.includes(state)) &&
      (producerIdFilters.length === 0 || producerIdFilters.includes(producerId)) &&
      (durationFilter < 0 || nowMs - startedMs > durationFilter),
  );
  return {
    unknownStateFilters: stateFilters.filter((name) => !isState(name)),
    transactionStates: found.map(([transactionalId, { state, producerId }]) => ({
      transactionalId,
      producerId,
      transactionState: state,
    })),
  };
}

function byTopic(topics: readonly NamedPartitions[]): PartitionsByTopic {
  const all = new Map<string, readonly number[]>();
  for (const { name, partitions } of topics) all.set(name, [...(all.get(name) ?? []), ...partitions]);
  return all;
}

async function outcome(
  api: keyof typeof KNOWS_FENCED_SINCE,
  version: number,
  work: () => Promise<void>,
): Promise<number> {
  try {
    await work();
    return KafkaErrorCode.none;
  } catch (error) {
    return codeOf(error, api, version);
  }
}

function codeOf(error: unknown, api: keyof typeof KNOWS_FENCED_SINCE, version: number): number {
  if (!(error instanceof KafkaError)) throw error;
  const isNewCode = error.errorCode === KafkaErrorCode.producerFenced && version < KNOWS_FENCED_SINCE[api];
  return isNewCode ? KafkaErrorCode.invalidProducerEpoch : error.errorCode;
}

function refuseEmpty(transactionalId: string): void {
  if (transactionalId === '') throw new KafkaError(KafkaErrorCode.invalidRequest);
}
