/**
 * Coordinates the transactions of Kafka clients: one for the whole process, on the main thread, whichever broker a client asks.
 *
 * core/events/kafka/transactions decides; this file saves the decisions and carries them out. A transaction ends in three steps:
 *
 *   1. One ZooKeeper transaction saves the decision and sets the offsets of groups. From here there is no way back.
 *   2. The owners of its partitions write markers.
 *   3. It is complete, and its producer may begin the next one.
 *
 * After a crash, step 2 is repeated for decided transactions. Open ones continue, and their timeouts start again. The records are read when
 * they are first needed.
 */

import { KafkaError, KafkaErrorCode } from '../../../../core/events/kafka/error-code.ts';
import {
  TRANSACTIONAL_IDS_PATH,
  transactionalIdOf,
  transactionalIdPath,
} from '../../../../core/events/kafka/transactions/transaction-znode.ts';
import {
  addOffsets,
  addPartitions,
  begin,
  decide,
  fence,
  isCommitted,
  isExpired,
  isPrepared,
  nextIdentity,
  outcomeIn,
  type PartitionsByTopic,
  type PendingOffset,
  type ProducerIdentity,
  planInit,
  type TransactionalProducer,
} from '../../../../core/events/kafka/transactions/transactional-producer.ts';
import type { ZnodeOp } from '../../../../core/events/results/znode-op.ts';
import { pauseAfter } from '../../../kit/retry.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';
import type { Seams } from '../../shared/seams.ts';
import type { ZnodeValue } from '../../shared/znodes.ts';
import { TransactionRecord } from './transaction-record.ts';

/** How often it looks for transactions that are overdue, and for what is left to do. */
const LOOKS_EVERY_MS = 1000;
/** Records that are read or changed at the same time. */
const AT_ONCE = 64;
const TRANSACTIONAL_IDS_MAX = 100_000;

interface TopicPartition {
  readonly topic: string;
  readonly partition: number;
}

/** The end of a transaction, as the partitions' owners record it. */
export interface TransactionEnd extends ProducerIdentity {
  readonly isCommit: boolean;
  readonly partitions: readonly TopicPartition[];
}

/**
 * Builds operations that set the offsets of groups, to become part of a larger ZooKeeper transaction; `applied` is
 * called once that is committed. Called again after a conflict.
 */
export type PlanOffsets = (
  offsets: readonly PendingOffset[],
) => Promise<{ readonly ops: readonly ZnodeOp[]; applied(): void }>;

interface CoordinatorParts {
  readonly znodes: EventZnodes;
  readonly newProducerId: () => Promise<number>;
  /** Resolves once all owners have them durably. Partitions that no longer exist are left out. */
  readonly writeMarkers: (end: TransactionEnd) => Promise<void>;
  readonly seams: Seams;
  /** Cancels everything. */
  readonly signal: AbortSignal;
}

export class TransactionCoordinator {
  readonly #parts: CoordinatorParts;
  readonly #records = new Map<string, TransactionRecord>();
  #reading: Promise<void> | null = null;
  /** Wakes `#maintain`, which sleeps while no client has used a transactional id. */
  #onRecord: (() => void) | null = null;

  constructor(parts: CoordinatorParts) {
    this.#parts = parts;
  }

  /** InitProducerId with a transactional id. @param expected  the identity of a producer that continues after an error */
  async init(
    transactionalId: string,
    request: { readonly expected: ProducerIdentity | null; readonly timeoutMs: number },
  ): Promise<ProducerIdentity> {
    await this.#read();
    const record = this.#recordFor(transactionalId);
    for (;;) {
      const identity = await record.serially(() => this.#begin(record, request));
      if (identity !== null) return identity;
      await this.#complete(record);
    }
  }

  /** AddPartitionsToTxn; without partitions AddOffsetsToTxn. */
  async addPartitions(transactionalId: string, identity: ProducerIdentity, added: PartitionsByTopic): Promise<void> {
    await this.#change(transactionalId, (known, nowMs) => addPartitions(known, identity, { added, nowMs }));
  }

  /** TxnOffsetCommit. */
  async addOffsets(
    transactionalId: string,
    identity: ProducerIdentity,
    added: readonly PendingOffset[],
  ): Promise<void> {
    await this.#change(transactionalId, (known, nowMs) => addOffsets(known, identity, { added, nowMs }));
  }

  /** EndTxn. Resolves once the markers are in all partitions. @param commitOffsets  null: abort */
  async end(transactionalId: string, identity: ProducerIdentity, commitOffsets: PlanOffsets | null): Promise<void> {
    const record = await this.#known(transactionalId);
    await record.serially(async () => {
      for (let conflicts = 1; !(await this.#decide(record, identity, commitOffsets)); conflicts += 1) {
        await pauseAfter(conflicts, this.#parts.seams, this.#parts.signal);
      }
    });
    await this.#complete(record);
  }

  /** The state of a transactional id, or null if it is unknown. */
  async describe(transactionalId: string): Promise<TransactionalProducer | null> {
    await this.#read();
    return this.#records.get(transactionalId)?.producer ?? null;
  }

  async list(): Promise<readonly (readonly [transactionalId: string, TransactionalProducer])[]> {
    await this.#read();
    return [...this.#records.values()].flatMap(({ transactionalId, producer }) =>
      producer === null ? [] : [[transactionalId, producer] as const],
    );
  }

  /**
   * The outcome of a transaction that an owner finds open in a partition. `ongoing` means that its marker is still to
   * come.
   */
  async outcomeOf(open: ProducerIdentity & TopicPartition): Promise<'committed' | 'aborted' | 'ongoing'> {
    const found = (await this.list()).find(([, { producerId }]) => producerId === open.producerId);
    return outcomeIn(found?.[1] ?? null, open);
  }

  /** The partitions in which an open transaction may still change the group's offsets. */
  async pendingOffsets(groupId: string): Promise<readonly TopicPartition[]> {
    return (await this.list()).flatMap(([, { offsets }]) => offsets.filter((offset) => offset.groupId === groupId));
  }

  /** @returns null: the open transaction is aborted first */
  async #begin(
    record: TransactionRecord,
    { expected, timeoutMs }: { readonly expected: ProducerIdentity | null; readonly timeoutMs: number },
  ): Promise<ProducerIdentity | null> {
    const known = record.producer;
    const nowMs = this.#parts.seams.clock.now();
    const plan = planInit(known, expected);
    if (known !== null && plan === 'repeat') return known;
    if (known !== null && plan === 'abort') {
      await record.save(fence(known, { previous: expected, nowMs }));
      return null;
    }
    const identity = nextIdentity(known) ?? { producerId: await this.#parts.newProducerId(), producerEpoch: 0 };
    await record.save(begin(identity, { expected, timeoutMs, nowMs }));
    return identity;
  }

  /** @returns false: the offsets of a group have changed meanwhile, so it is to be tried again */
  async #decide(
    record: TransactionRecord,
    identity: ProducerIdentity,
    commitOffsets: PlanOffsets | null,
  ): Promise<boolean> {
    const known = producerOf(record);
    const next = decide(known, identity, { isCommit: commitOffsets !== null, nowMs: this.#parts.seams.clock.now() });
    if (next === known) return true;
    if (commitOffsets === null || known.offsets.length === 0) return (await record.save(next)) === 'saved';
    const { ops, applied } = await commitOffsets(known.offsets);
    if ((await record.save(next, ops)) === 'conflict') return false;
    applied();
    return true;
  }

  async #change(
    transactionalId: string,
    next: (known: TransactionalProducer, nowMs: number) => TransactionalProducer,
  ): Promise<void> {
    const record = await this.#known(transactionalId);
    await record.serially(async () => {
      const known = producerOf(record);
      const changed = next(known, this.#parts.seams.clock.now());
      if (changed !== known) await record.save(changed);
    });
  }

  /** Writes the markers of a transaction that is decided. Until they are all there, no request changes the record. */
  #complete(record: TransactionRecord): Promise<void> {
    record.completing ??= this.#writeMarkers(record).finally(() => {
      record.completing = null;
    });
    return record.completing;
  }

  async #writeMarkers(record: TransactionRecord): Promise<void> {
    const { producer } = record;
    if (producer === null || !isPrepared(producer)) return;
    const { producerId, producerEpoch } = producer;
    const partitions = [...producer.partitions].flatMap(([topic, indexes]) =>
      indexes.map((partition) => ({ topic, partition })),
    );
    const isCommit = isCommitted(producer);
    try {
      if (partitions.length > 0) await this.#parts.writeMarkers({ producerId, producerEpoch, isCommit, partitions });
    } catch (error) {
      const { seams, signal } = this.#parts;
      if (!signal.aborted) seams.log.warn(`the markers of transaction ${record.transactionalId}: ${String(error)}`);
      // The client asks again, and `#maintain` tries again meanwhile.
      throw new KafkaError(KafkaErrorCode.concurrentTransactions);
    }
    record.completed();
  }

  #recordFor(transactionalId: string): TransactionRecord {
    const known = this.#records.get(transactionalId);
    if (known !== undefined) return known;
    if (this.#records.size >= TRANSACTIONAL_IDS_MAX) throw new KafkaError(KafkaErrorCode.policyViolation);
    const { znodes, seams } = this.#parts;
    const record = new TransactionRecord(transactionalId, { znodes, clock: seams.clock });
    this.#records.set(transactionalId, record);
    this.#onRecord?.();
    return record;
  }

  /** @throws KafkaError for an id that was not initialized */
  async #known(transactionalId: string): Promise<TransactionRecord> {
    await this.#read();
    const record = this.#records.get(transactionalId);
    if (record === undefined) throw new KafkaError(KafkaErrorCode.invalidProducerIdMapping);
    return record;
  }

  #read(): Promise<void> {
    this.#reading ??= this.#readAll();
    return this.#reading;
  }

  async #readAll(): Promise<void> {
    const { znodes, signal, seams } = this.#parts;
    await znodes.ensure(TRANSACTIONAL_IDS_PATH);
    const ids = (await znodes.children(TRANSACTIONAL_IDS_PATH)).flatMap((name) => transactionalIdOf(name) ?? []);
    for (let at = 0; at < ids.length; at += AT_ONCE) {
      const some = ids.slice(at, at + AT_ONCE);
      const found = await znodes.readMany(some.map(transactionalIdPath));
      for (const [index, id] of some.entries()) this.#found(id, found[index] ?? null);
    }
    void this.#maintain().catch((error: unknown) => {
      if (!signal.aborted)
        seams.log.warn(`timeouts of Kafka clients' transactions are no longer enforced: ${String(error)}`);
    });
  }

  /** An invalid znode affects only the producers that use its id. */
  #found(transactionalId: string, znode: ZnodeValue | null): void {
    try {
      this.#recordFor(transactionalId).found(znode);
    } catch (error) {
      this.#parts.seams.log.warn(String(error));
    }
  }

  /** Aborts overdue transactions, completes decided ones, saves complete ones, and forgets idle producers. */
  async #maintain(): Promise<void> {
    const { seams, signal } = this.#parts;
    for (;;) {
      const nowMs = seams.clock.now();
      const due = [...this.#records.values()].filter((record) => needsMaintenance(record, nowMs));
      for (let at = 0; at < due.length; at += AT_ONCE) {
        await Promise.all(due.slice(at, at + AT_ONCE).map((record) => this.#maintainOne(record)));
      }
      if (this.#records.size === 0) await new Promise<void>((resolve) => (this.#onRecord = resolve));
      await seams.clock.wait(LOOKS_EVERY_MS, signal);
    }
  }
  async #maintainOne(record: TransactionRecord): Promise<void> {
    const { seams, signal } = this.#parts;
    try {
      await record.serially(async () => {
        const { producer } = record;
        const nowMs = seams.clock.now();
        if (producer === null) return;
        if (record.isOverdue) await record.save(fence(producer, { previous: null, nowMs }));
        else if (isExpired(producer, nowMs)) await record.remove();
        else if (!record.isSaved) await record.save(producer);
      });
    } catch (error) {
      // The next round tries again.
      if (!signal.aborted && !(error instanceof KafkaError))
        seams.log.warn(`transaction ${record.transactionalId}: ${String(error)}`);
    }
    if (record.producer === null && record.isIdle) this.#records.delete(record.transactionalId);
    // Not waited for: a partition without an owner must not hold up all other transactions.
    this.#complete(record).catch(() => {});
  }
}

function needsMaintenance(record: TransactionRecord, nowMs: number): boolean {
  const { producer } = record;
  if (producer === null) return record.isIdle;
  if (isPrepared(producer)) return record.completing === null;
  return record.isOverdue || !record.isSaved || isExpired(producer, nowMs);
}

/** @throws KafkaError for an id that was forgotten */
function producerOf({ producer }: TransactionRecord): TransactionalProducer {
  if (producer === null) throw new KafkaError(KafkaErrorCode.invalidProducerIdMapping);
  return producer;
}
