/**
 * A generator from one start to its end: passes its values to the source.
 *
 * | the generator | continues | its events wait in |
 * |---|---|---|
 * | by default | once its batch is stored | |
 * | acknowledges | once its batch is stored and backed up | |
 * | has `readAhead` | while the next batch has room | read-ahead.ts |
 * | has an `overflow` other than `wait` | at once, except in a pause | a pump, after they are checked |
 * | is an observable | at once | a pump, before they are checked |
 */

import type { Subscribable } from 'rxjs';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { readYielded, type Yielded } from '../../../../core/events/envelope/yielded.ts';
import {
  canComeAgain,
  endWithinMs,
  type GeneratorProgress,
  type GeneratorTraits,
  isStoredAtStop,
} from '../../../../core/events/scheduling/generator-rules.ts';
import type { GeneratedBatch, OverflowOptions } from '../../../../core/events/scheduling/overflow.ts';
import type { Generator, StepContext } from '../../../../core/hooks/steps.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import { sharedAbort } from '../../../kit/shared-abort.ts';
import type { PipelineConfig } from '../../base/config/pipeline-config.ts';
import { isObservable, readsAhead } from '../../base/plugins/generator-forms.ts';
import type { GeneratorHealth } from './generator-health.ts';
import type { GeneratorWait } from './generator-wait.ts';
import { observe, roomInBytes } from './observe.ts';
import { Pump } from './pump.ts';
import { ReadAhead } from './read-ahead.ts';
import type { Source } from './source.ts';

/** The most events that gather into one batch. A durable topic syncs each batch, which costs as much as a thousand events. */
const GATHERED_MAX = 1024;
/** After this time, `status` shows that the backup is late, and a stop no longer waits for it. */
const BACKUP_WAIT_MS = 5000;
const BACKUP_RETRY_MS = 1000;

export interface RunOptions {
  readonly config: Pick<PipelineConfig, 'overflow' | 'overflowMax' | 'overflowBytesMax' | 'handling'>;
  readonly traits: GeneratorTraits;
  readonly source: Source;
  readonly health: GeneratorHealth;
  readonly wait: GeneratorWait;
  readonly untilBackedUp: StepContext['untilBackedUp'];
  readonly seams: Seams;
}

export class GeneratorRun {
  readonly progress: GeneratorProgress;
  readonly #options: RunOptions;
  readonly #stop = sharedAbort();
  #pump: Pump<CloudEvent> | Pump<unknown> | null = null;
  #readAhead: ReadAhead | null = null;
  #hasWarnedOfDrops = false;

  constructor(options: RunOptions, checkpoint: unknown) {
    this.#options = options;
    this.progress = { hasCheckpoint: checkpoint !== null, hasEvents: false };
  }

  /** For the generator's context. */
  get signal(): AbortSignal {
    return this.#stop.signal;
  }

  /** Events dropped by the overflow policy. */
  get dropped(): number {
    return this.#pump?.buffer.dropped ?? 0;
  }

  /** Events that wait for room in the topic. */
  get waiting(): number {
    return (this.#pump?.buffer.size ?? 0) + (this.#readAhead?.size ?? 0);
  }

  stop(reason: unknown): void {
    this.#stop.abort(reason);
  }

  /** Resolves once the generator has ended, and its events are stored. Rejects without waiting for the buffer: see `flush`. */
  async read(generator: Generator | Subscribable<unknown>): Promise<void> {
    if (isObservable(generator)) await this.#observe(generator);
    else if (readsAhead(generator)) await this.#pullAhead(generator);
    else await this.#pullInStep(generator);
    await this.#pump?.flush();
  }

  /** Resolves once the buffer is stored, or its loss is logged. */
  async flush(): Promise<void> {
    await this.#pump?.flush().catch(() => {});
  }

  async #observe(observable: Subscribable<unknown>): Promise<void> {
    const { source, config } = this.#options;
    const pump = new Pump<unknown>({
      room: { ...(this.#room ?? roomInBytes(config.overflowBytesMax)), batchMax: this.#gatheredMax },
      store: (batch) => source.store(yieldedOf(batch)),
      onFailure: (cause, unstored) => {
        this.#warnOfLoss(unstored.map(yieldedOf), cause);
        this.stop(cause);
      },
    });
    this.#pump = pump;
    const take = (batch: Yielded): void => {
      this.#note(batch);
      if (this.signal.aborted && !isStoredAtStop(batch, this.#options.traits)) return;
      pump.offer({ events: batch.values, checkpoint: batch.checkpoint, refused: batch.refused });
      this.#warnOfDrops();
    };
    await observe(observable, take, this.signal);
  }

  async #pullAhead(generator: Generator): Promise<void> {
    const pump = this.#openPump();
    const readAhead = new ReadAhead(this.#gatheredMax);
    this.#readAhead = readAhead;
    for await (const batch of readAhead.batchesOf((add) => this.#pull(generator, add))) {
      await this.#options.source.store(batch, pump).catch((cause: unknown) => {
        const count = batch.values.length + readAhead.size;
        this.#options.seams.log.warn(`up to ${count} events that were read ahead are not stored`);
        throw cause;
      });
      this.#warnOfDrops();
    }
  }

  async #pullInStep(generator: Generator): Promise<void> {
    const { source, traits } = this.#options;
    const pump = this.#openPump();
    // It may begin by acknowledging what its checkpoint lists.
    if (traits.acknowledges && this.progress.hasCheckpoint) await this.#untilBackedUp();
    await this.#pull(generator, async (batch) => {
      // Otherwise each stop would move the checkpoint of a paused pipeline.
      if (!isStoredAtStop(batch, traits)) await source.untilResumed(this.signal);
      await source.store(batch, pump).catch((cause: unknown) => {
        this.#warnOfLoss([batch], cause);
        throw cause;
      });
      this.#warnOfDrops();
      if (traits.acknowledges && batch.values.length > 0) await this.#untilBackedUp();
    });
  }

  /** A `yield` returns only after `take` has resolved. After the abort, one more is taken, and the generator then has to end. */
  async #pull(generator: Generator, take: (batch: Yielded) => Promise<void>): Promise<void> {
    const { signal } = this;
    const { wait } = this.#options;
    let deadline: NodeJS.Timeout | undefined;
    const loop = async (): Promise<void> => {
      for await (const yielded of generator) {
        const batch = readYielded(yielded);
        if (wait.isAbandoned) return this.#warnOfLoss([batch], 'it has yielded them after it was abandoned');
        const isLast = signal.aborted;
        if (isLast && (deadline !== undefined || !isStoredAtStop(batch, this.#options.traits))) {
          // Its `finally` blocks run now, and get the rest of the stop's time.
          clearTimeout(deadline);
          return this.#warnOfLoss([batch], 'a stop stores only the first yield after its signal has aborted');
        }
        this.#note(batch);
        await wait.whileStoring(take(batch));
        if (isLast) deadline = this.#startDeadline();
      }
    };
    await wait.until(loop()).finally(() => clearTimeout(deadline));
  }

  /** In real time, like the other limits of a stop: a virtual clock stands still meanwhile. */
  #startDeadline(): NodeJS.Timeout {
    const { traits, config, wait } = this.#options;
    const withinMs = endWithinMs(traits, config.handling.stopTimeoutMs);
    return setTimeout(() => {
      wait.abandon(
        `its generator has not ended ${withinMs} ms after its last yield: let it return once its signal aborts`,
      );
    }, withinMs);
  }

  /** Until the backup has an event, its source has the only copy that outlives this machine. */
  async #untilBackedUp(): Promise<void> {
    const { untilBackedUp, health, seams } = this.#options;
    for (let isLate = false; ; isLate = true) {
      try {
        await untilBackedUp?.(BACKUP_WAIT_MS);
        if (isLate) health.report({ state: 'ok' });
        return;
      } catch (error) {
        health.report({ state: 'degraded', detail: `it waits until the backup has its events: ${messageOf(error)}` });
        await seams.clock.wait(BACKUP_RETRY_MS, this.signal);
      }
    }
  }

  /** Null under `wait`. */
  #openPump(): Pump<CloudEvent> | null {
    const room = this.#room;
    if (room === null) return null;
    const pump = new Pump<CloudEvent>({
      room,
      store: (batch) => this.#options.source.publishBuffered(batch),
      onFailure: (cause, unstored) => this.#warnOfLoss(unstored.map(yieldedOf), cause),
    });
    this.#pump = pump;
    return pump;
  }

  get #room(): OverflowOptions | null {
    const { overflow: policy, overflowMax: capacity, overflowBytesMax: capacityBytes } = this.#options.config;
    return policy === 'wait' ? null : { policy, capacity, capacityBytes };
  }

  get #gatheredMax(): number {
    return Math.min(GATHERED_MAX, this.#options.source.batchMax, this.#room?.capacity ?? Infinity);
  }

  #note({ values, checkpoint }: Yielded): void {
    this.progress.hasEvents ||= values.length > 0;
    this.progress.hasCheckpoint ||= checkpoint !== undefined && checkpoint !== null;
    this.#options.health.endOutage();
  }

  #warnOfDrops(): void {
    if (this.#hasWarnedOfDrops || this.dropped === 0) return;
    this.#hasWarnedOfDrops = true;
    const { config, seams } = this.#options;
    seams.log.warn(`its generator's buffer is full, so it drops events (${config.overflow}); status counts them`);
  }

  #warnOfLoss(unstored: readonly Yielded[], cause: unknown): void {
    const { traits, seams } = this.#options;
    const lost = unstored.filter((batch) => !canComeAgain(batch, traits));
    const count = lost.reduce((sum, { values }) => sum + values.length, 0);
    if (count > 0) seams.log.warn(`up to ${count} events of its generator are not stored: ${messageOf(cause)}`);
  }
}

function yieldedOf({ events, checkpoint, refused = null }: GeneratedBatch<unknown>): Yielded {
  return { values: events, checkpoint, refused };
}
