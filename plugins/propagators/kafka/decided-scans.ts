/**
 * Scans a state topic for all that ZooKeeper has committed. Kafka may have aborted such a transaction, whose records are then missing
 * until a process writes them again. A reader would find the event's offset settled, and show the key's state from before that event.
 *
 * So while a producer's last batch is an aborted one, each scan asks ZooKeeper about it. Other scans cost nothing more.
 */

import type { ScannedEvents } from 'threadkeeper/plugin';
import type { KafkaCluster } from './cluster.ts';
import { scanFrom } from './cursor.ts';
import type { ReadBatches } from './reading.ts';
import type { StateReads } from './state-reads.ts';
import type { KafkaTransactions } from './transactions.ts';

/** A process that cannot reach ZooKeeper for this long, while we can, has lost its partitions. It then commits nothing for them. */
const DOUBT_MS = 60_000;

export class DecidedScans {
  readonly #cluster: KafkaCluster;
  readonly #transactions: KafkaTransactions;
  readonly #reads: StateReads;
  /** The producers whose last batch is aborted, each with the elapsed time at which we stop asking. */
  readonly #doubts = new Map<bigint, number>();

  constructor(cluster: KafkaCluster, transactions: KafkaTransactions, reads: StateReads) {
    this.#reads = reads;
    this.#cluster = cluster;
    this.#transactions = transactions;
  }

  async *from(offset: number, signal: AbortSignal): AsyncGenerator<ScannedEvents> {
    let next = offset;
    const onRead = (read: ReadBatches): void => {
      next = read.next;
      this.#note(read);
    };
    const fetch = (from: number, maxWaitMs: number) => this.#reads.take(from, maxWaitMs);
    const scan = () => scanFrom(this.#cluster, { partition: 0, offset: next, fetch, signal, onRead });
    yield* scan();
    if (this.#doubts.size === 0) return;
    await unlessAborted(() => this.#finishDoubted(), signal);
    yield* scan();
  }

  #note({ batches }: ReadBatches): void {
    for (const { batch, isAborted } of batches) {
      if (!isAborted) this.#doubts.delete(batch.producerId);
      else if (!this.#doubts.has(batch.producerId)) this.#doubts.set(batch.producerId, Infinity);
    }
  }

  async #finishDoubted(): Promise<void> {
    await this.#transactions.finishThoseOf([...this.#doubts.keys()]);
    const nowMs = this.#cluster.context.clock.elapsedMs();
    for (const [producerId, untilMs] of this.#doubts) {
      if (untilMs <= nowMs) this.#doubts.delete(producerId);
      else this.#doubts.set(producerId, Math.min(untilMs, nowMs + DOUBT_MS));
    }
  }
}

/** A stop must not wait for an ensemble that is away. */
export function unlessAborted<Result>(work: () => Promise<Result>, signal: AbortSignal): Promise<Result> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const onAbort = (): void => reject(signal.reason);
    signal.addEventListener('abort', onAbort, { once: true });
    void work()
      .then(resolve, reject)
      .finally(() => signal.removeEventListener('abort', onAbort));
  });
}
