/**
 * The producers of handlers' transactions: each writes one transaction at a time, with an epoch of its own, and has a znode with the
 * last committed one (core/events/topics/outcome.ts).
 *
 *     take ─▶ write events with its number and epoch ─▶ the transaction sets the znode, or fails
 *          ─▶ markers in all partitions ─▶ released, for the next transaction
 */

import type { ZnodeOp } from '../../../../core/events/results/znode-op.ts';
import { transactionPath } from '../../../../core/events/topics/names.ts';
import { encodeOutcome, type TopicPartition, UNDECIDED } from '../../../../core/events/topics/outcome.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';
import type { ProducerIds } from './producer-ids.ts';

/** An epoch is a signed number of 16 bits; the last one is left free, as in Kafka. */
const EPOCH_MAX = 32_766;

export class Slot {
  readonly producerId: number;
  readonly path: string;
  /** The epoch of the current transaction, or of the next one. */
  epoch = 0;
  /** The version of its znode, or null if it may have changed. */
  version: number | null;
  /** The outcome of the current transaction, or null if undecided. */
  isCommitted: boolean | null = null;

  constructor(producerId: number, version: number) {
    this.producerId = producerId;
    this.path = transactionPath(producerId);
    this.version = version;
  }

  /** The operation that commits the current transaction in the znode. */
  opFor(partitions: readonly TopicPartition[]): ZnodeOp & { readonly type: 'set' } {
    const data = encodeOutcome({ epoch: this.epoch, partitions });
    return { type: 'set', path: this.path, data, version: this.version ?? -1 };
  }
}

export class Slots {
  readonly #znodes: EventZnodes;
  readonly #ids: ProducerIds;
  readonly #free: Slot[] = [];
  /** All slots since the start, by their numbers. */
  readonly #all = new Map<number, Slot>();

  constructor(znodes: EventZnodes, ids: ProducerIds) {
    this.#znodes = znodes;
    this.#ids = ids;
  }

  find(producerId: number): Slot | null {
    return this.#all.get(producerId) ?? null;
  }

  async take(): Promise<Slot> {
    const slot = this.#free.pop() ?? (await this.#create());
    slot.version ??= (await this.#znodes.ensure(slot.path, encodeOutcome(UNDECIDED))).version;
    return slot;
  }

  /** All markers of its transaction are written. */
  release(slot: Slot): void {
    slot.isCommitted = null;
    slot.epoch += 1;
    if (slot.epoch <= EPOCH_MAX) this.#free.push(slot);
    // Its znode is removed after the next start.
    else this.#all.delete(slot.producerId);
  }

  async #create(): Promise<Slot> {
    await this.#ids.ready();
    const producerId = this.#ids.next();
    const { version } = await this.#znodes.ensure(transactionPath(producerId), encodeOutcome(UNDECIDED));
    const slot = new Slot(producerId, version);
    this.#all.set(producerId, slot);
    return slot;
  }
}
