/**
 * The transactions of Kafka clients, as a state machine: what each request makes of the producer behind a transactional id.
 *
 *              a partition or offsets             the decision                markers are in all partitions
 *     Empty ─────────────────────────▶ Ongoing ─┬────────────▶ PrepareCommit ───────────────────────────▶ CompleteCommit ─▶ Ongoing
 *                                               └────────────▶ PrepareAbort ────────────────────────────▶ CompleteAbort ──▶ Ongoing
 *
 * Every function takes what is known and returns what is known next: the same object if nothing changes. It throws the KafkaError that
 * the client gets. The caller saves each new state before it acts on it.
 * The decision takes effect in the ZooKeeper transaction that saves it, together with the offsets. There is no way back from it.
 *
 * Source: TransactionCoordinator and TransactionMetadata of Apache Kafka; KIP-98; KIP-360, a producer that continues after an error.
 */

import { KafkaError, KafkaErrorCode } from '../error-code.ts';

export const TRANSACTION_STATES = [
  'Empty',
  'Ongoing',
  'PrepareCommit',
  'PrepareAbort',
  'CompleteCommit',
  'CompleteAbort',
] as const;
type TransactionState = (typeof TRANSACTION_STATES)[number];

export interface ProducerIdentity {
  readonly producerId: number;
  readonly producerEpoch: number;
}

/** Indexes of partitions by topic. */
export type PartitionsByTopic = ReadonlyMap<string, readonly number[]>;

/** An offset that a group gets if the transaction is committed. */
export interface PendingOffset {
  readonly groupId: string;
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  /** -1: not known. */
  readonly leaderEpoch: number;
  readonly metadata: string;
}

export interface TransactionalProducer extends ProducerIdentity {
  /**
   * The identity that the producer itself replaced with its current one, until it uses the new one. It may resend its
   * request if the response was lost. Null if another instance asked, which fences the earlier one.
   */
  readonly previous: ProducerIdentity | null;
  readonly timeoutMs: number;
  readonly state: TransactionState;
  /** Where the transaction may have written. */
  readonly partitions: PartitionsByTopic;
  readonly offsets: readonly PendingOffset[];
  /** The start of the last transaction, in milliseconds since 1970, or -1 before the first. */
  readonly startedMs: number;
  readonly changedMs: number;
}

/** The last epoch that a producer gets: one more is left to fence it with. */
export const PRODUCER_EPOCH_MAX = 0x7ffe;
/** A producer that has done nothing for so long is forgotten (`transactional.id.expiration.ms`). */
const EXPIRES_AFTER_MS = 7 * 24 * 3_600_000;

const NO_PARTITIONS: PartitionsByTopic = new Map();

/**
 * What InitProducerId takes: to `begin` with a new identity, to `abort` the open transaction first, or to `repeat` the last answer.
 * @param expected  the identity of a producer that continues after an error; null for a new instance
 */
export function planInit(
  known: TransactionalProducer | null,
  expected: ProducerIdentity | null,
): 'begin' | 'abort' | 'repeat' {
  if (known === null) return 'begin';
  if (expected !== null && !isSame(known, expected)) {
    if (known.previous === null || !isSame(known.previous, expected))
      throw new KafkaError(KafkaErrorCode.producerFenced);
    // A second identity would fence the producer if the first answer has reached it after all.
    if (known.state === 'Empty') return 'repeat';
  }
  refuseWhilePrepared(known);
  return known.state === 'Ongoing' ? 'abort' : 'begin';
}

/** The identity that follows; null: the producer needs a new id. */
export function nextIdentity(known: TransactionalProducer | null): ProducerIdentity | null {
  if (known === null || known.producerEpoch >= PRODUCER_EPOCH_MAX) return null;
  return { producerId: known.producerId, producerEpoch: known.producerEpoch + 1 };
}

export function begin(
  identity: ProducerIdentity,
  { expected, timeoutMs, nowMs }: { expected: ProducerIdentity | null; timeoutMs: number; nowMs: number },
): TransactionalProducer {
  return {
    ...identity,
    previous: expected,
    timeoutMs,
    state: 'Empty',
    partitions: NO_PARTITIONS,
    offsets: [],
    startedMs: -1,
    changedMs: nowMs,
  };
}

/** Before anything is written to these partitions. Without any, it begins the transaction: offsets will follow. */
export function addPartitions(
  known: TransactionalProducer,
  identity: ProducerIdentity,
  { added, nowMs }: { added: PartitionsByTopic; nowMs: number },
): TransactionalProducer {
  refuseOthers(known, identity);
  refuseWhilePrepared(known);
  const isOngoing = known.state === 'Ongoing';
  if (
    isOngoing &&
    [...added].every(([topic, partitions]) => partitions.every((one) => hasPartition(known, topic, one)))
  ) {
    return known;
  }
  const partitions = new Map(isOngoing ? known.partitions : []);
  for (const [topic, more] of added) partitions.set(topic, [...new Set([...(partitions.get(topic) ?? []), ...more])]);
  return {
    ...known,
    previous: null,
    state: 'Ongoing',
    partitions,
    startedMs: isOngoing ? known.startedMs : nowMs,
    changedMs: nowMs,
  };
}

/** Keeps offsets aside until the transaction ends. Later ones replace earlier ones. */
export function addOffsets(
  known: TransactionalProducer,
  identity: ProducerIdentity,
  { added, nowMs }: { added: readonly PendingOffset[]; nowMs: number },
): TransactionalProducer {
  refuseOthers(known, identity);
  refuseWhilePrepared(known);
  if (known.state !== 'Ongoing') throw new KafkaError(KafkaErrorCode.invalidTxnState);
  const offsets = new Map([...known.offsets, ...added].map((one) => [placeOf(one), one]));
  return { ...known, offsets: [...offsets.values()], changedMs: nowMs };
}

/**
 * EndTxn. The offsets take effect with the decision, so the new state no longer has them. The same object: this was decided before,
 * and everything is done.
 */
export function decide(
  known: TransactionalProducer,
  identity: ProducerIdentity,
  { isCommit, nowMs }: { isCommit: boolean; nowMs: number },
): TransactionalProducer {
  refuseOthers(known, identity);
  if (known.state === 'Ongoing') {
    return { ...known, state: isCommit ? 'PrepareCommit' : 'PrepareAbort', offsets: [], changedMs: nowMs };
  }
  if (known.state === 'Empty' || isCommit !== isCommitted(known)) throw new KafkaError(KafkaErrorCode.invalidTxnState);
  refuseWhilePrepared(known);
  return known;
}

/**
 * Aborts an ongoing transaction without its producer, which is fenced: the markers carry an epoch that no producer has.
 * @param previous  the identity of a producer that asked for this itself, and may ask again
 */
export function fence(
  known: TransactionalProducer,
  { previous, nowMs }: { previous: ProducerIdentity | null; nowMs: number },
): TransactionalProducer {
  const producerEpoch = known.producerEpoch + 1;
  return { ...known, producerEpoch, previous, state: 'PrepareAbort', offsets: [], changedMs: nowMs };
}

/** The markers are in all partitions. */
export function complete(known: TransactionalProducer): TransactionalProducer {
  const state = isCommitted(known) ? 'CompleteCommit' : 'CompleteAbort';
  return { ...known, state, partitions: NO_PARTITIONS };
}

/** The outcome of a transaction that is open in a partition. One that can no longer be committed counts as aborted. */
export function outcomeIn(
  known: TransactionalProducer | null,
  open: ProducerIdentity & { readonly topic: string; readonly partition: number },
): 'committed' | 'aborted' | 'ongoing' {
  if (known === null || !isSame(known, open) || !hasPartition(known, open.topic, open.partition)) return 'aborted';
  if (known.state === 'Ongoing') return 'ongoing';
  return isCommitted(known) ? 'committed' : 'aborted';
}

/** Why a batch may not be written as part of an open transaction, as an error code; 0: it may. */
export function faultOfBatch(
  known: TransactionalProducer | null,
  batch: ProducerIdentity & { readonly topic: string; readonly partition: number },
): number {
  if (known?.producerId !== batch.producerId) return KafkaErrorCode.invalidProducerIdMapping;
  if (known.producerEpoch !== batch.producerEpoch) return KafkaErrorCode.invalidProducerEpoch;
  return known.state === 'Ongoing' && hasPartition(known, batch.topic, batch.partition)
    ? KafkaErrorCode.none
    : KafkaErrorCode.invalidTxnState;
}

function hasPartition({ partitions }: TransactionalProducer, topic: string, partition: number): boolean {
  return partitions.get(topic)?.includes(partition) ?? false;
}

/** Decided, and not yet complete. */
export function isPrepared({ state }: TransactionalProducer): boolean {
  return state === 'PrepareCommit' || state === 'PrepareAbort';
}

export function isCommitted({ state }: TransactionalProducer): boolean {
  return state === 'PrepareCommit' || state === 'CompleteCommit';
}

export function isExpired({ state, changedMs }: TransactionalProducer, nowMs: number): boolean {
  const isIdle = state === 'Empty' || state === 'CompleteCommit' || state === 'CompleteAbort';
  return isIdle && nowMs - changedMs > EXPIRES_AFTER_MS;
}

function refuseOthers(known: TransactionalProducer, { producerId, producerEpoch }: ProducerIdentity): void {
  if (known.producerId !== producerId) throw new KafkaError(KafkaErrorCode.invalidProducerIdMapping);
  if (known.producerEpoch !== producerEpoch) throw new KafkaError(KafkaErrorCode.producerFenced);
}

/** Clients ask again after a moment. */
function refuseWhilePrepared(known: TransactionalProducer): void {
  if (isPrepared(known)) throw new KafkaError(KafkaErrorCode.concurrentTransactions);
}

function isSame(a: ProducerIdentity, b: ProducerIdentity): boolean {
  return a.producerId === b.producerId && a.producerEpoch === b.producerEpoch;
}

/** A topic's name has no slash; the group's may. */
function placeOf({ groupId, topic, partition }: PendingOffset): string {
  return `${topic}/${partition}/${groupId}`;
}
