/**
 * Transactions from before the last start of the process: a crash may have left partitions without their markers.
 *
 * At the start, each znode is written once more without a change. Requests of the earlier process that may still be on
 * their way to the ensemble then fail, so from then on the znodes show definitively what was committed. Each is removed
 * once all its partitions have the marker.
 */

import { TOPICS_PATH, TRANSACTIONS_PATH, transactionPath } from '../../../../core/events/topics/names.ts';
import { parseOutcome, type TopicPartition, type TransactionOutcome } from '../../../../core/events/topics/outcome.ts';
import type { OpenTransaction } from '../../broker/link-frames.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';

interface LeftoverOutcome {
  readonly epoch: number;
  /** Partitions that may lack the marker, as `topic/number`. */
  readonly partitions: Set<string>;
}

export class LeftOutcomes {
  readonly #znodes: EventZnodes;
  readonly #left = new Map<number, LeftoverOutcome>();

  constructor(znodes: EventZnodes) {
    this.#znodes = znodes;
  }

  /** To be called once, before any partition is opened. */
  async read(): Promise<void> {
    const [ids, topics] = await Promise.all([
      this.#znodes.children(TRANSACTIONS_PATH),
      this.#znodes.children(TOPICS_PATH),
    ]);
    const known = new Set(topics);
    await Promise.all(
      ids.map(async (id) => {
        const outcome = await this.#fence(transactionPath(Number(id)));
        if (outcome === null) return;
        const partitions = outcome.partitions.filter(({ topic }) => known.has(topic)).map(nameOf);
        this.#left.set(Number(id), { epoch: outcome.epoch, partitions: new Set(partitions) });
      }),
    );
    await this.#removeComplete();
  }

  isCommitted({ producerId, producerEpoch }: OpenTransaction): boolean {
    return this.#left.get(producerId)?.epoch === producerEpoch;
  }

  /** This partition now has all markers. */
  async completed(partition: TopicPartition): Promise<void> {
    if (this.#left.size === 0) return;
    const name = nameOf(partition);
    for (const { partitions } of this.#left.values()) partitions.delete(name);
    await this.#removeComplete();
  }

  async #removeComplete(): Promise<void> {
    const complete = [...this.#left].filter(([, { partitions }]) => partitions.size === 0);
    for (const [id] of complete) this.#left.delete(id);
    await Promise.all(complete.map(([id]) => this.#znodes.removeTree(transactionPath(id))));
  }

  async #fence(path: string): Promise<TransactionOutcome | null> {
    for (;;) {
      const found = await this.#znodes.read(path);
      if (found === null) return null;
      const op = { type: 'set', path, data: found.data, version: found.version } as const;
      if ((await this.#znodes.commit([op])) === 'committed') return parseOutcome(path, found.data);
    }
  }
}

function nameOf({ topic, partition }: TopicPartition): string {
  return `${topic}/${partition}`;
}
