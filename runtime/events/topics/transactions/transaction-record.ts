/**
 * The state of one transactional id, in memory and in its znode. Each change is saved before it takes effect. Only "complete" may reach the
 * znode later, because completing a transaction twice changes nothing.
 */

import { KafkaError, KafkaErrorCode } from '../../../../core/events/kafka/error-code.ts';
import {
  encodeTransactionalProducer,
  parseTransactionalProducer,
  transactionalIdPath,
} from '../../../../core/events/kafka/transactions/transaction-znode.ts';
import {
  complete,
  type TransactionalProducer,
} from '../../../../core/events/kafka/transactions/transactional-producer.ts';
import type { ZnodeOp } from '../../../../core/events/results/znode-op.ts';
import type { Clock } from '../../../../core/hooks/steps.ts';
import { SerialQueue } from '../../../../core/kit/serial-queue.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';
import type { ZnodeValue } from '../../shared/znodes.ts';

/** A transaction with more partitions and offsets than this is refused: ZooKeeper's limit for a znode is 1 MiB. */
const ZNODE_BYTES_MAX = 800 << 10;

export class TransactionRecord {
  readonly transactionalId: string;
  readonly #path: string;
  readonly #znodes: EventZnodes;
  readonly #clock: Clock;
  #producer: TransactionalProducer | null = null;
  /** The znode's version, or -1 if it does not exist. */
  #version = -1;
  #isSaved = true;
  /** Elapsed time at which the transaction began, or was found after a restart. */
  #ongoingSinceMs = 0;
  readonly #queue = new SerialQueue();
  /** The markers that are being written, if any. */
  completing: Promise<void> | null = null;

  constructor(transactionalId: string, { znodes, clock }: { readonly znodes: EventZnodes; readonly clock: Clock }) {
    this.transactionalId = transactionalId;
    this.#path = transactionalIdPath(transactionalId);
    this.#znodes = znodes;
    this.#clock = clock;
  }

  /** Null: nothing is known yet, or any more. */
  get producer(): TransactionalProducer | null {
    return this.#producer;
  }

  get isSaved(): boolean {
    return this.#isSaved;
  }

  /** Whether its transaction takes longer than its producer wanted to allow. */
  get isOverdue(): boolean {
    const producer = this.#producer;
    return producer?.state === 'Ongoing' && this.#clock.elapsedMs() - this.#ongoingSinceMs > producer.timeoutMs;
  }

  get isIdle(): boolean {
    return this.#queue.size === 0;
  }

  /** Runs pieces of work one after another, so that each sees what the one before has saved. */
  serially<Result>(work: () => Promise<Result>): Promise<Result> {
    return this.#queue.run(work);
  }

  /** @throws EventZnodeError */
  found(znode: ZnodeValue | null): void {
    this.#version = znode?.version ?? -1;
    this.#take(znode === null ? null : parseTransactionalProducer(this.#path, znode.data));
  }

  /**
   * Saves the next state, and with it applies `ops`: all or nothing.
   * @returns `conflict`: `ops` are out of date. @throws KafkaError if the state is too large, or another process has changed the znode
   */
  async save(next: TransactionalProducer, ops: readonly ZnodeOp[] = []): Promise<'saved' | 'conflict'> {
    const path = this.#path;
    const version = this.#version;
    const data = encodeTransactionalProducer(next);
    if (data.length > ZNODE_BYTES_MAX) throw new KafkaError(KafkaErrorCode.invalidRequest);
    const own: ZnodeOp = version < 0 ? { type: 'create', path, data } : { type: 'set', path, data, version };
    if ((await this.#znodes.commit([...ops, own])) === 'committed') {
      this.#version = version + 1;
      this.#take(next);
      return 'saved';
    }
    const znode = await this.#znodes.read(path);
    if ((znode?.version ?? -1) === version) return 'conflict';
    this.found(znode);
    throw new KafkaError(KafkaErrorCode.concurrentTransactions);
  }

  /** The markers are in all partitions; the znode follows later. */
  completed(): void {
    if (this.#producer === null) return;
    this.#producer = complete(this.#producer);
    this.#isSaved = false;
  }

  /** Forgets the id, and removes its znode. */
  async remove(): Promise<void> {
    await this.#znodes.remove(this.#path, this.#version);
    this.found(null);
  }

  #take(producer: TransactionalProducer | null): void {
    if (this.#producer?.state !== 'Ongoing') this.#ongoingSinceMs = this.#clock.elapsedMs();
    this.#producer = producer;
    this.#isSaved = true;
  }
}
