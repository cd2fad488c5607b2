/**
 * Writes a pipeline's transactions, one after another and each exactly once (`marked-transaction.ts`): effects on znodes, together with
 * what durable propagators contribute, which is events to publish and offsets to commit (`transaction.ts`).
 * One that writes only to the state topic of a `log` is a plain batch instead, which takes one sync. This is the only place that chooses.
 *
 * The caller decides what goes into one. While the ensemble is unavailable it waits, and back-pressure stops the generator.
 */

import type { ZnodeEffect } from '../../../../core/events/contracts.ts';
import type { ZnodeOp } from '../../../../core/events/results/znode-op.ts';
import { SerialQueue } from '../../../../core/kit/serial-queue.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import type { Znodes } from '../../../events/shared/znodes.ts';
import { sharedAbort } from '../../../kit/shared-abort.ts';
import type { CompleteSubscription } from '../plugins/complete-propagator.ts';
import { foldEffects } from './effect-plan.ts';
import { MarkedTransaction, patienceOf, type TransactionGround } from './marked-transaction.ts';
import { commitBatch, isState, NO_WRITES, openPart, type TopicWrites } from './transaction.ts';
import { ZnodeCache } from './znode-cache.ts';

interface TransactionWriterOptions {
  readonly znodes: Znodes;
  readonly pipeline: string;
  /** Distinguishes this process from earlier ones in the marker. */
  readonly run: string;
  readonly frameBytesMax: number;
  readonly seams: Seams;
  /** The subscription whose offsets are committed in the transactions. Default null. */
  readonly subscription?: CompleteSubscription | null;
  /** See `openPart`. Default null. */
  readonly fence?: (() => ZnodeOp) | null;
  /** Path of the marker. Each writer needs its own. Default: the pipeline's. */
  readonly marker?: string;
}

export class TransactionWriter {
  readonly #run: string;
  readonly #subscription: CompleteSubscription | null;
  readonly #fence: (() => ZnodeOp) | null;
  readonly #ground: TransactionGround;
  readonly #closing = sharedAbort();
  readonly #queue = new SerialQueue();
  #sequence = 0;

  constructor(options: TransactionWriterOptions) {
    const { run, subscription = null, fence = null, znodes, pipeline, frameBytesMax, seams, marker } = options;
    this.#run = run;
    this.#subscription = subscription;
    this.#fence = fence;
    this.#ground = {
      znodes,
      cache: new ZnodeCache(znodes),
      marker: marker ?? `/threadkeeper/pipelines/${pipeline}`,
      pipeline,
      frameBytesMax,
      seams,
      signal: this.#closing.signal,
    };
  }

  /**
   * Resolves once all effects and writes are applied. Rejects if they cannot be (an invalid path, a znode that does not
   * hold a JSON object, fenced deliveries). Also rejects if the writer closes first, and the outcome is then unknown.
   */
  apply(effects: readonly ZnodeEffect[], writes: TopicWrites = NO_WRITES): Promise<void> {
    if (effects.length === 0 && writes.publishes.length === 0 && writes.settles.length === 0) return Promise.resolve();
    return this.#queue.run(() => this.#write(effects, writes));
  }

  /** Stops waiting for the ensemble; everything that is not applied is rejected. Idempotent. */
  close(): void {
    this.#closing.abort(new Error(`pipeline ${this.#ground.pipeline} was closed`));
  }

  async #write(effects: readonly ZnodeEffect[], writes: TopicWrites): Promise<void> {
    const { signal } = this.#closing;
    signal.throwIfAborted();
    const request = { writes, subscription: this.#subscription, fence: this.#fence, signal };
    const isOnlyState =
      effects.length === 0 && this.#fence === null && writes.publishes.every((one) => isState(one, this.#subscription));
    if (isOnlyState && (await patienceOf(this.#ground)(() => commitBatch(request)))) return;
    this.#sequence += 1;
    await new MarkedTransaction(this.#ground, {
      number: JSON.stringify({ run: this.#run, commit: this.#sequence }),
      changes: foldEffects(effects),
      openPart: () => openPart(request),
    }).run();
  }
}
