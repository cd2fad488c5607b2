/**
 * Commits a consumer's deliveries, and warns when that has no effect. It does not reject for a partition that has moved: a rebalance
 * would then end each program that awaits its `ack`.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Delivery } from '../../../../core/events/contracts.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import { throttled } from '../../../kit/log-throttle.ts';
import type { DeliverySource } from './delivery-source.ts';

/** How long calls may follow each other without a turn of the event loop. */
const BLOCKING_MAX_MS = 1000;

export class Acks {
  readonly #source: DeliverySource;
  readonly #warn: (text: string) => void;
  readonly #pending = new Set<Promise<unknown>>();
  #hasEnded = false;
  /** When the first work of this turn of the event loop began. */
  #turnBeganMs: number | null = null;

  /** @param warn  gets what follows the consumer's name */
  constructor(source: DeliverySource, warn: (text: string) => void) {
    this.#source = source;
    // One cause usually hits hundreds of deliveries.
    this.#warn = throttled(warn, { elapsedMs: monotonicMs });
    void source.ended.then(() => {
      this.#hasEnded = true;
    });
  }

  /** Resolves after the commit. A caller may ignore the promise: a failure is logged. */
  send(deliveries: readonly Delivery[]): Promise<void> {
    const commit = this.#source.settle(deliveries).then((isCommitted) => {
      if (!isCommitted) this.#report(this.#hasEnded ? CLOSED : MOVED);
    });
    const over: Promise<unknown> = commit
      .catch((error: unknown) => this.#report(`the commit has failed: ${messageOf(error)}`))
      .then(() => this.#pending.delete(over));
    this.#pending.add(over);
    return commit;
  }

  /** Resolves once all that was sent so far has its outcome. Never rejects. */
  settled(): Promise<unknown> {
    return Promise.all(this.#pending);
  }

  /**
   * Ask before you start more work, and await `catchUp` if it is true. Synchronous work on a backlog would otherwise keep all
   * acknowledgments and heartbeats in this process, which would then lose its partitions as a frozen one does.
   */
  areStarved(): boolean {
    if (this.#turnBeganMs !== null) return monotonicMs() - this.#turnBeganMs > BLOCKING_MAX_MS;
    this.#turnBeganMs = monotonicMs();
    void nextTurn().then(() => {
      this.#turnBeganMs = null;
    });
    return false;
  }

  /** Never rejects. */
  async catchUp(): Promise<void> {
    await nextTurn();
    await this.settled();
  }

  #report(cause: string): void {
    this.#warn(`could not commit an ack, so the group may get its event again: ${cause}`);
  }
}

const CLOSED = 'the consumer has closed';
const MOVED = 'the partition has moved to another member, the group has seeked, or the connection was lost';
