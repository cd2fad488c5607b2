/**
 * The producers of a partition: a repeated batch is not stored twice, a missing one is noticed, and a replaced producer cannot write any
 * more.
 *
 * | batch | answer |
 * |---|---|
 * | of an unknown producer | append |
 * | lower epoch | refused: there is a newer instance |
 * | same epoch, one of the last five batches | duplicate: the response has its offset in the log |
 * | same epoch, the next sequence | append |
 * | higher epoch, sequence 0 | append, and the older epoch is forgotten |
 * | anything else | refused: an earlier batch is missing |
 *
 * Producers send up to five requests ahead, so five batches are enough. A producer that is silent for a day is forgotten.
 * Source: `ProducerStateManager`, `ProducerAppendInfo` and `ProducerStateEntry` of Apache Kafka.
 */

import type { BatchHeader } from '../../batch-bytes/batch-header.ts';
import { KafkaErrorCode } from '../../kafka/error-code.ts';
import type { TransactionMarker } from '../../records/transaction-marker.ts';
import { type Refusal, refusal } from './refusal.ts';
import { Transactions } from './transactions.ts';

const BATCHES_KEPT = 5;
const SEQUENCES = 2 ** 31;
const FORGOTTEN_AFTER_MS = 24 * 3_600_000;

export interface ProducerBatch {
  readonly lastSequence: number;
  readonly lastOffset: number;
  /** From its first offset to its last. */
  readonly offsetDelta: number;
  /** When it was appended. */
  readonly atMs: number;
}

export interface ProducerState {
  readonly producerId: number;
  readonly producerEpoch: number;
  /** The last ones, ascending; none after the epoch has risen. */
  readonly batches: readonly ProducerBatch[];
  readonly coordinatorEpoch: number;
  /** Where its open transaction begins; null outside a transaction. */
  readonly transactionOffset: number | null;
}

export interface OpenTransaction {
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly firstOffset: number;
  readonly sinceMs: number;
}

interface Producer {
  epoch: number;
  /** Null: any. */
  nextSequence: number | null;
  readonly batches: ProducerBatch[];
  coordinatorEpoch: number;
  transaction: { readonly firstOffset: number; readonly sinceMs: number } | null;
  lastMs: number;
}

export class ProducerStates {
  readonly transactions = new Transactions();
  readonly #producers = new Map<number, Producer>();

  get count(): number {
    return this.#producers.size;
  }

  /** Checks a producer's batch; null: append it. */
  check(batch: BatchHeader): { readonly type: 'repeated'; readonly batch: ProducerBatch } | Refusal | null {
    const { producerId, producerEpoch, baseSequence, lastOffsetDelta } = batch;
    const producer = this.#producers.get(producerId);
    if (producer === undefined) return null;
    if (producerEpoch < producer.epoch) return fenced(batch, producer.epoch);
    const isNewer = producerEpoch > producer.epoch;
    const lastSequence = (baseSequence + lastOffsetDelta) % SEQUENCES;
    const same = (one: ProducerBatch): boolean =>
      one.lastSequence === lastSequence && one.offsetDelta === lastOffsetDelta;
    const known = isNewer ? undefined : producer.batches.find(same);
    if (known !== undefined) return { type: 'repeated', batch: known };
    const expected = isNewer ? 0 : producer.nextSequence;
    if (expected !== null && baseSequence !== expected) {
      const reason = `producer ${producerId} sent sequence ${baseSequence}, expected ${expected}`;
      return refusal(KafkaErrorCode.outOfOrderSequenceNumber, reason);
    }
    if (producer.transaction !== null && !batch.isTransactional) {
      const reason = `producer ${producerId} has an open transaction, and this batch is not part of it`;
      return refusal(KafkaErrorCode.invalidTxnState, reason);
    }
    return null;
  }

  /** A batch of a producer is in the log. */
  note(
    { producerId, producerEpoch, baseSequence, baseOffset, lastOffsetDelta, isTransactional }: BatchHeader,
    atMs: number,
  ): void {
    const producer = this.#inEpoch(producerId, producerEpoch, atMs);
    const lastSequence = (baseSequence + lastOffsetDelta) % SEQUENCES;
    producer.nextSequence = (lastSequence + 1) % SEQUENCES;
    producer.batches.push({
      lastSequence,
      lastOffset: baseOffset + lastOffsetDelta,
      offsetDelta: lastOffsetDelta,
      atMs,
    });
    if (producer.batches.length > BATCHES_KEPT) producer.batches.shift();
    if (!isTransactional || producer.transaction !== null) return;
    producer.transaction = { firstOffset: baseOffset, sinceMs: atMs };
    this.transactions.begin(producerId, baseOffset);
  }

  /** Why a marker is refused; null for a valid one. */
  checkMarker({ producerId, producerEpoch }: TransactionMarker): Refusal | null {
    const epoch = this.#producers.get(producerId)?.epoch ?? producerEpoch;
    return producerEpoch < epoch ? fenced({ producerId, producerEpoch }, epoch) : null;
  }

  /**
   * A transaction has ended: its marker is in the log at `offset`; null: it had written nothing here, so there is no marker. If the epoch
   * has risen, batches that the producer sent before are refused from now on.
   */
  end(marker: TransactionMarker, offset: number | null, atMs: number): void {
    const { producerId, producerEpoch, coordinatorEpoch, isCommit } = marker;
    const producer = this.#inEpoch(producerId, producerEpoch, atMs);
    producer.coordinatorEpoch = coordinatorEpoch;
    producer.transaction = null;
    if (offset !== null) this.transactions.end(producerId, { offset, isCommit });
  }

  /** Batches were lost, so it is not known where each producer stands. */
  acceptAnySequence(): void {
    for (const producer of this.#producers.values()) producer.nextSequence = null;
  }

  hasOpenTransaction(producerId: number): boolean {
    return (this.#producers.get(producerId)?.transaction ?? null) !== null;
  }

  openTransactions(): OpenTransaction[] {
    const open: OpenTransaction[] = [];
    for (const [producerId, { epoch, transaction }] of this.#producers) {
      if (transaction !== null) open.push({ producerId, producerEpoch: epoch, ...transaction });
    }
    return open;
  }

  /** Forgets producers that were silent for a day. They may continue with any sequence. */
  expire(nowMs: number): void {
    for (const [producerId, { transaction, lastMs }] of this.#producers) {
      if (transaction === null && nowMs - lastMs > FORGOTTEN_AFTER_MS) this.#producers.delete(producerId);
    }
  }

  list(): ProducerState[] {
    return Array.from(this.#producers, ([producerId, { epoch, batches, coordinatorEpoch, transaction }]) => ({
      producerId,
      producerEpoch: epoch,
      batches,
      coordinatorEpoch,
      transactionOffset: transaction?.firstOffset ?? null,
    }));
  }

  /** Restores the producers of a snapshot. */
  restore(states: readonly ProducerState[], nowMs: number): void {
    for (const { producerId, producerEpoch, batches, coordinatorEpoch, transactionOffset } of states) {
      const last = batches.at(-1);
      const lastMs = last?.atMs ?? nowMs;
      this.#producers.set(producerId, {
        epoch: producerEpoch,
        nextSequence: last === undefined ? null : (last.lastSequence + 1) % SEQUENCES,
        batches: [...batches],
        coordinatorEpoch,
        transaction: transactionOffset === null ? null : { firstOffset: transactionOffset, sinceMs: lastMs },
        lastMs,
      });
    }
    const open = this.openTransactions().sort((a, b) => a.firstOffset - b.firstOffset);
    for (const { producerId, firstOffset } of open) this.transactions.begin(producerId, firstOffset);
  }

  #inEpoch(producerId: number, epoch: number, atMs: number): Producer {
    let producer = this.#producers.get(producerId);
    if (producer === undefined) {
      producer = { epoch, nextSequence: null, batches: [], coordinatorEpoch: -1, transaction: null, lastMs: atMs };
      this.#producers.set(producerId, producer);
    }
    if (epoch > producer.epoch) {
      producer.epoch = epoch;
      producer.nextSequence = 0;
      producer.batches.length = 0;
    }
    producer.lastMs = atMs;
    return producer;
  }
}

function fenced(
  { producerId, producerEpoch }: { readonly producerId: number; readonly producerEpoch: number },
  epoch: number,
): Refusal {
  const reason = `producer ${producerId} was replaced: epoch ${producerEpoch} is over since epoch ${epoch}`;
  return refusal(KafkaErrorCode.invalidProducerEpoch, reason);
}
