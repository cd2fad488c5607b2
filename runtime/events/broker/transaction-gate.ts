/**
 * Refuses transactional batches for partitions that have not joined the transaction. A late batch would open a transaction that never ends,
 * and readers of committed records would wait for it until the next start.
 *
 * The coordinator is asked with the first batch of each transaction in a partition, by the request that Apache Kafka's brokers use for
 * this (AddPartitionsToTxn from version 4 on, KIP-890). Later requests of the connection wait meanwhile: if they overtook, their batches would
 * be out of sequence.
 */

import { BATCH_HEADER_SIZE, readBatchHeader } from '../../../core/events/batch-bytes/batch-header.ts';
import type { RequestOf, ResponseOf } from '../../../core/events/kafka/api.ts';
import { apis } from '../../../core/events/kafka/apis.ts';
import { KafkaErrorCode } from '../../../core/events/kafka/error-code.ts';
import { decodeRequestHeader, decodeResponse, encodeRequest } from '../../../core/events/kafka/frames.ts';
import type { ProducerIdentity } from '../../../core/events/kafka/transactions/transactional-producer.ts';
import { type ApiCall, type ApiHandler, type ServeRequest, wholeAnswer } from '../shared/api-handlers.ts';

const VERSION = 4;
/** From this version of Produce on, clients know an error after which they abort the transaction and continue. */
const KNOWS_ABORTABLE_SINCE = 11;

type Produce = ApiHandler<typeof apis.produce>;
type ProduceRequest = RequestOf<typeof apis.produce>;

/** The first of a transaction in its partition. */
export interface JoiningBatch extends ProducerIdentity {
  readonly topic: string;
  readonly partition: number;
}

interface GateParts {
  /** Whether a partition is here in which the producer has no transaction open. */
  readonly isClosed: (batch: JoiningBatch) => boolean;
  /** Asks the controller. */
  readonly ask: ServeRequest;
}

export function gated(produce: Produce, { isClosed, ask }: GateParts): Produce {
  /** By connection: resolves once its last waiting request is appended; never rejects. */
  const lines = new WeakMap<AbortSignal, Promise<unknown>>();
  /** Resolves after the append, with the answer that is still to come. */
  const pass = async (request: ProduceRequest, call: ApiCall) => {
    const joining = transactionalBatches(request).filter(isClosed);
    const refused = joining.length === 0 ? null : await checkJoined(request, joining, { ask, ...call });
    if (refused === null || refused.size === 0) return { answer: produce(request, call) };
    return { answer: produceOthers(request, refused, (others) => produce(others, call)) };
  };
  return (request, call) => {
    const { signal: connection } = call.context;
    const before = lines.get(connection);
    if (before === undefined && !transactionalBatches(request).some(isClosed)) return produce(request, call);
    const passing = before === undefined ? pass(request, call) : before.then(() => pass(request, call));
    const line: Promise<unknown> = Promise.allSettled([passing]).then(
      () => lines.get(connection) === line && lines.delete(connection),
    );
    lines.set(connection, line);
    return passing.then(({ answer }) => answer);
  };
}

/** Partitions fail one by one. */
async function produceOthers(
  request: ProduceRequest,
  refused: ReadonlyMap<string, number>,
  produce: (others: ProduceRequest) => ReturnType<Produce>,
): Promise<ResponseOf<typeof apis.produce>> {
  const codeOf = (topic: string, partition: number) => refused.get(`${topic}/${partition}`);
  const topicData = request.topicData.map((topic) => ({
    ...topic,
    partitionData: topic.partitionData.filter(({ index }) => codeOf(topic.name, index) === undefined),
  }));
  const answer = await produce({ ...request, topicData });
  const responses = request.topicData.map(({ name, partitionData }, at) => {
    const failed = partitionData.flatMap(({ index }) => {
      const errorCode = codeOf(name, index);
      return errorCode === undefined ? [] : { index, errorCode };
    });
    return { name, partitionResponses: [...(answer.responses[at]?.partitionResponses ?? []), ...failed] };
  });
  return { ...answer, responses };
}

function transactionalBatches({ topicData }: ProduceRequest): readonly JoiningBatch[] {
  const joining: JoiningBatch[] = [];
  for (const { name, partitionData } of topicData) {
    for (const { index, records } of partitionData) {
      if (records === null || records.length < BATCH_HEADER_SIZE) continue;
      const { isTransactional, producerId, producerEpoch } = readBatchHeader(records, 0);
      if (isTransactional) joining.push({ topic: name, partition: index, producerId, producerEpoch });
    }
  }
  return joining;
}

/** @returns error codes by `topic/partition`, for those that are refused */
async function checkJoined(
  { transactionalId }: ProduceRequest,
  joining: readonly JoiningBatch[],
  { ask, context, version }: ApiCall & { readonly ask: ServeRequest },
): Promise<ReadonlyMap<string, number>> {
  const transactions = joining.map(({ topic, partition, producerId, producerEpoch }) => ({
    transactionalId: transactionalId ?? '',
    producerId,
    producerEpoch,
    verifyOnly: true,
    topics: [{ name: topic, partitions: [partition] }],
  }));
  const api = apis.addPartitionsToTxn;
  const header = { version: VERSION, correlationId: 0, clientId: context.clientId };
  const bytes = encodeRequest(api, header, { transactions });
  const end = bytes.length;
  const answer = await ask({ header: decodeRequestHeader(bytes, 0, end), bytes, start: 0, end }, context);
  const refused = new Map<string, number>();
  // Null: the client has disconnected, so its batches are refused.
  const results = answer === null ? [] : decodeResponse(api, VERSION, wholeAnswer(answer), 0).body.resultsByTransaction;
  for (const [at, { topic, partition }] of joining.entries()) {
    const { partitionErrorCode = KafkaErrorCode.invalidTxnState } =
      results[at]?.topicResults[0]?.resultsByPartition[0] ?? {};
    if (partitionErrorCode === KafkaErrorCode.none) continue;
    const isNewCode = partitionErrorCode === KafkaErrorCode.invalidTxnState && version >= KNOWS_ABORTABLE_SINCE;
    refused.set(`${topic}/${partition}`, isNewCode ? KafkaErrorCode.transactionAbortable : partitionErrorCode);
  }
  return refused;
}
