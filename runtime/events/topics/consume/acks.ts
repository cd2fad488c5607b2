/**
 * Commits a consumer's deliveries, and warns when that has no effect. It does not reject for a partition that has moved: a rebalance
 * would then end each program that awaits its `ack`.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import type { DeliverySource } from './delivery-source.ts';

/** One cause usually hits hundreds of deliveries. */
const WARN_EVERY_MS = 10_000;

export class Acks {
  readonly #source: DeliverySource;
  readonly #warn: (text: string) => void;
  readonly #pending = new Set<Promise<unknown>>();
  #hasEnded = false;
  #warnedMs = Number.NEGATIVE_INFINITY;

  /** @param warn  gets what follows the consumer's name */
  constructor(source: DeliverySource, warn: (text: string) => void) {
    this.#source = source;
    this.#warn = warn;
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

  #report(cause: string): void {
    if (monotonicMs() - this.#warnedMs < WARN_EVERY_MS) return;
    this.#warnedMs = monotonicMs();
    this.#warn(`could not commit an ack, so the group may get its event again: ${cause}`);
  }
}

const CLOSED = 'the consumer has closed';
const MOVED = 'the partition has moved to another member, the group has seeked, or the connection was lost';
