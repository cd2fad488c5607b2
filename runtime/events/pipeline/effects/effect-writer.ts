/**
 * Applies the effects of handlers to the tree, each batch exactly once (`marked-transaction.ts`), together with what durable
 * propagators contribute: events to publish, offsets to commit (`transaction.ts`).
 *
 * Batches that arrive while a transaction is in progress are grouped into the next one. If that is refused, each batch is
 * tried alone. While the ensemble is unavailable the pipeline waits, and back-pressure stops its generator.
 * Bounds: one transaction in progress; `GROUP_EFFECTS_MAX` effects, and a topic's `batchMax` events, in a group. The caller's
 * credits bound the queue.
 */

import type { ZnodeEffect } from '../../../../core/events/contracts.ts';
import type { ZnodeOp } from '../../../../core/events/results/znode-op.ts';
import type { Subscription } from '../../../../core/hooks/steps.ts';
import { sharedAbort } from '../../../kit/shared-abort.ts';
import type { Seams } from '../../shared/seams.ts';
import type { Znodes } from '../../shared/znodes.ts';
import { foldEffects } from './effect-plan.ts';
import { MarkedTransaction, type TransactionGround } from './marked-transaction.ts';
import { type Marks, NO_MARKS, openPart } from './transaction.ts';
import { ZnodeCache } from './znode-cache.ts';

const GROUP_EFFECTS_MAX = 500;

interface EffectWriterOptions {
  readonly znodes: Znodes;
  readonly pipeline: string;
  /** Distinguishes this process from earlier ones in the marker. */
  readonly run: string;
  readonly frameBytesMax: number;
  readonly seams: Seams;
  /** The subscription whose offsets are committed in the transactions. Default null. */
  readonly subscription?: Subscription | null;
  /** See `openPart`. Default null. */
  readonly fence?: (() => ZnodeOp) | null;
  /** Path of the marker. Each writer needs its own. Default: the pipeline's. */
  readonly marker?: string;
}

interface Request {
  readonly effects: readonly ZnodeEffect[];
  readonly marks: Marks;
  readonly resolve: () => void;
  readonly reject: (reason: unknown) => void;
}

export class EffectWriter {
  readonly #run: string;
  readonly #subscription: Subscription | null;
  readonly #fence: (() => ZnodeOp) | null;
  readonly #ground: TransactionGround;
  readonly #closing = sharedAbort();
  #queue: Request[] = [];
  #writing = false;
  #sequence = 0;

  constructor(options: EffectWriterOptions) {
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
   * Resolves once all effects and marks are applied. Rejects if they cannot be (an invalid path, a znode that does not
   * hold a JSON object, fenced deliveries). Also rejects if the writer closes first, and the outcome is then unknown.
   */
  apply(effects: readonly ZnodeEffect[], marks: Marks = NO_MARKS): Promise<void> {
    if (effects.length === 0 && marks.publishes.length === 0 && marks.settles.length === 0) return Promise.resolve();
    return new Promise((resolve, reject) => {
      if (this.#closing.signal.aborted) {
        reject(this.#closing.signal.reason);
        return;
      }
      this.#queue.push({ effects, marks, resolve, reject });
      if (!this.#writing) void this.#write();
    });
  }

  /** Stops waiting for the ensemble; everything that is not applied is rejected. Idempotent. */
  close(): void {
    this.#closing.abort(new Error(`pipeline ${this.#ground.pipeline} was closed`));
  }

  async #write(): Promise<void> {
    this.#writing = true;
    for (let group = this.#takeGroup(); group.length > 0; group = this.#takeGroup()) {
      const failure = await this.#tryGroup(group);
      if (failure === null) for (const { resolve } of group) resolve();
      else if (group.length === 1) for (const { reject } of group) reject(failure.reason);
      // At least one of them is at fault, so each is tried alone.
      else for (const request of group) await this.#writeAlone(request);
    }
    this.#writing = false;
  }

  async #writeAlone(request: Request): Promise<void> {
    const failure = await this.#tryGroup([request]);
    if (failure === null) request.resolve();
    else request.reject(failure.reason);
  }

  async #tryGroup(group: readonly Request[]): Promise<{ readonly reason: unknown } | null> {
    this.#sequence += 1;
    try {
      await new MarkedTransaction(this.#ground, {
        number: JSON.stringify({ run: this.#run, commit: this.#sequence }),
        changes: foldEffects(group.flatMap(({ effects }) => effects)),
        openPart: () =>
          openPart({
            marks: group.map(({ marks }) => marks),
            subscription: this.#subscription,
            fence: this.#fence,
            signal: this.#closing.signal,
          }),
      }).run();
      return null;
    } catch (reason) {
      return { reason };
    }
  }

  #takeGroup(): readonly Request[] {
    let count = 0;
    let effects = 0;
    const events = new Map<string, number>();
    for (const request of this.#queue) {
      effects += request.effects.length;
      let fits = effects <= GROUP_EFFECTS_MAX;
      for (const { topic, events: more } of request.marks.publishes) {
        const total = (events.get(topic.name) ?? 0) + more.length;
        events.set(topic.name, total);
        fits &&= total <= topic.batchMax;
      }
      if (count > 0 && !fits) break;
      count += 1;
    }
    const group = this.#queue.slice(0, count);
    this.#queue = this.#queue.slice(count);
    return group;
  }
}
