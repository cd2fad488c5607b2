/**
 * Events that belong to a transaction, from `prepare` to its end: first durable but invisible in their partitions, then committed or
 * aborted by markers there.
 *
 *     held ──committed──▶ over      the znode of its producer was set by the transaction
 *       └────aborted────▶ over      it was not, and never will be
 */

import type { ZnodeOp } from '../../../../core/events/results/znode-op.ts';
import { parseOutcome } from '../../../../core/events/topics/outcome.ts';
import type { TransactionPart } from '../../../../core/hooks/steps.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';
import type { Partition } from '../partition.ts';
import type { Slot } from './slots.ts';

export interface PartOptions {
  readonly slot: Slot;
  /** The partitions with its events, each with the offset after them. */
  readonly places: ReadonlyMap<Partition, number>;
  /** Called once, with the outcome. */
  readonly onOver: (isCommitted: boolean) => void;
}

export class PreparedPart implements TransactionPart {
  readonly ops: readonly ZnodeOp[];
  readonly #options: PartOptions;
  readonly #op: ReturnType<Slot['opFor']> | null;
  #isOver = false;

  constructor(options: PartOptions) {
    this.#options = options;
    const { slot, places } = options;
    const partitions = [...places.keys()].map(({ topic, index }) => ({ topic, partition: index }));
    this.#op = partitions.length === 0 ? null : slot.opFor(partitions);
    this.ops = this.#op === null ? [] : [this.#op];
  }

  /** By partition, the offset after the events and their marker, if nothing else comes between. */
  get ends(): ReadonlyMap<number, number> {
    return new Map([...this.#options.places].map(([{ index }, next]) => [index, next + 1]));
  }

  committed(): void {
    const { slot } = this.#options;
    if (!this.#isOver && slot.version !== null) slot.version += 1;
    this.#end(true);
  }

  aborted(): void {
    // The transaction may have failed because another process has changed the znode.
    if (!this.#isOver) this.#options.slot.version = null;
    this.#end(false);
  }

  /**
   * Resolves a transaction whose outcome is unknown, by rewriting the znode unchanged to use up its version. That
   * succeeds only if the transaction was not applied, and prevents it from being applied later.
   */
  async decide(znodes: EventZnodes): Promise<void> {
    if (this.#isOver || this.#op === null) return this.#end(false);
    const { path, version } = this.#op;
    const found = await znodes.read(path);
    if (this.#isOver) return;
    if (found === null) return this.aborted();
    if (found.version === version) {
      const outcome = await znodes.commit([{ type: 'set', path, data: found.data, version }]);
      if (outcome === 'conflict') return await this.decide(znodes);
      return this.aborted();
    }
    if (parseOutcome(path, found.data).epoch === this.#options.slot.epoch) this.committed();
    else this.aborted();
  }

  #end(isCommitted: boolean): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#options.onOver(isCommitted);
  }
}
