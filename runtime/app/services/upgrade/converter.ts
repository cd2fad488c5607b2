/**
 * Converts the data of streams from release 0.1.2, which ran a stream as up to three pipelines (E126).
 *
 *     each step that is needed ─▶ the pipeline starts ─▶ delete what is unused
 *
 * Until then the pipeline has no sink, and is in no group. That may take long, so it runs beside the other pipelines, once the upgrade has
 * locked earlier releases out.
 */

import type { Remark } from '../../../../core/events/notices/remarks.ts';
import { inputsOf } from '../../../../core/events/plan/config-shape.ts';
import { definedSteps } from '../../../../core/events/plan/outline.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import type { EventZnodes } from '../../../events/shared/event-znodes.ts';
import { inEmptyContext } from '../../../kit/empty-context.ts';
import { retry } from '../../../kit/retry.ts';
import { withAnySignal } from '../../../kit/shared-abort.ts';
import type { CheckedConfig, CheckedPipeline } from '../../../pipelines/base/config/check-pipelines.ts';
import type { Converter, PendingConversion } from '../../../pipelines/lifecycle/catalog-access.ts';
import { joinGroup, makeStages } from '../../../pipelines/lifecycle/make-pipeline.ts';
import type { Pipeline } from '../../../pipelines/lifecycle/pipeline.ts';
import type { RunningPipelines } from '../../../pipelines/lifecycle/running-pipelines.ts';
import { logsFor } from '../../../pipelines/lifecycle/services.ts';
import { readCatalog } from '../catalog/catalog-znodes.ts';
import type { StoredTopics } from '../catalog/stored-topics.ts';
import { Claim, progressPath, readProgress } from './conversion-progress.ts';
import type { ConversionStep, StoredStream } from './conversion-step.ts';
import { LETTERS_STEP } from './kept-letters.ts';
import { BACKLOG_STEP, TIMELINE_STEP, VALUES_STEP } from './kept-values.ts';
import { OldKeepStore, oldKeepEntryOf } from './old-keep.ts';

/** In their order. */
const STEPS: readonly ConversionStep[] = [VALUES_STEP, TIMELINE_STEP, BACKLOG_STEP, LETTERS_STEP];

const LOOK_MS = 250;
/** Other processes read the old topics until they have seen that the conversion is done. */
const OTHERS_FOLLOW_MS = 10_000;
/** A start waits this long, so that it usually resolves with its pipelines running. */
const START_WAIT_MS = 3000;

export interface ConverterHost {
  readonly znodes: EventZnodes;
  readonly topics: () => Promise<StoredTopics>;
  /** A pipeline has got its stages. */
  readonly onConverted: () => void;
}

class Pending implements PendingConversion {
  problem: string | null = null;
  /** What it does, or waits for. */
  step = 'its data of release 0.1.2 is about to be converted';
  converting: Promise<void> | null = null;
  readonly oldKeep: OldKeepStore | null;

  constructor(oldKeep: OldKeepStore | null) {
    this.oldKeep = oldKeep;
  }

  get topics(): readonly string[] {
    return this.oldKeep === null ? [] : [this.oldKeep.topic.name];
  }
}

export class StreamConverter implements Converter {
  readonly #running: RunningPipelines;
  readonly #host: ConverterHost;
  /** Both by stored name. `services.conversions` has the same entries as the first. */
  readonly #pending = new Map<string, Pending>();
  readonly #finishing = new Map<string, Promise<void>>();

  constructor(running: RunningPipelines, host: ConverterHost) {
    this.#running = running;
    this.#host = host;
    running.services.notices.until(running.services.closing)({ list: () => this.#remarks() });
  }

  async check(config: CheckedConfig): Promise<void> {
    for (const checked of this.#definitionsIn(config)) {
      const { storedName } = checked.config;
      if (this.#pending.has(storedName)) continue;
      const { stored, due } = await this.#look(checked);
      if (due.length === 0) continue;
      const pending = new Pending(oldKeepEntryOf(stored) === undefined ? null : await OldKeepStore.open(stored));
      this.#pending.set(storedName, pending);
      this.#running.services.conversions.set(storedName, pending);
    }
  }

  async start(onResumed: (pipeline: Pipeline) => void): Promise<readonly Promise<void>[]> {
    for (const checked of this.#definitionsIn(this.#running.checked)) {
      const { storedName } = checked.config;
      if (this.#pending.has(storedName)) continue;
      if ((await readProgress(storedName, this.#host.znodes)) !== null) this.#finishSoon(storedName);
    }
    return Array.from(this.#pending, ([storedName, pending]) => {
      pending.converting ??= inEmptyContext(() => this.#convertPatiently(storedName, pending, onResumed));
      return this.#untilConvertedOrLate(pending);
    });
  }

  async close(): Promise<void> {
    await Promise.all([...Array.from(this.#pending.values(), (one) => one.converting), ...this.#finishing.values()]);
    for (const { oldKeep } of this.#pending.values()) await oldKeep?.close('keep');
  }

  /** One in memory has stored nothing. */
  #definitionsIn({ pipelines }: CheckedConfig): readonly CheckedPipeline[] {
    const { topics } = this.#running.services;
    return pipelines.filter(({ config }) => definedSteps(config) !== null && topics.get(config.topic)?.canPrepare);
  }

  #checkedOf(storedName: string): CheckedPipeline | undefined {
    return this.#definitionsIn(this.#running.checked).find(({ config }) => config.storedName === storedName);
  }

  /** The progress is read first, because a clean-up removes it last. */
  async #look(checked: CheckedPipeline): Promise<{ stored: StoredStream; due: readonly ConversionStep[] }> {
    const { config } = checked;
    const { znodes } = this.#host;
    const progress = await readProgress(config.storedName, znodes);
    const { entries } = await readCatalog(znodes);
    const services = logsFor(config.name, this.#running.nextServices());
    const topics = await this.#host.topics();
    const stored = { checked, config, services, znodes, topics, entries, hasBegun: progress !== null };
    const due: ConversionStep[] = [];
    for (const step of STEPS) if (!progress?.done.includes(step.name) && (await step.isNeeded(stored))) due.push(step);
    return { stored, due };
  }

  async #untilConvertedOrLate(pending: Pending): Promise<void> {
    const { seams, draining } = this.#running.services;
    await withAnySignal([draining], async (signal, end) => {
      const untilLate = async (): Promise<void> => {
        for (let ms = 0; ms < START_WAIT_MS; ms += LOOK_MS) await seams.clock.wait(LOOK_MS, signal);
      };
      await Promise.race([pending.converting, untilLate().catch(() => {})]).finally(() => end(null)); // ended, or stopped
    });
  }

  /** Tries again until it succeeds or the process stops. Never rejects. */
  async #convertPatiently(storedName: string, pending: Pending, onResumed: (pipeline: Pipeline) => void) {
    const { seams, draining: signal } = this.#running.services;
    const attempt = async (): Promise<void> => {
      while (!(await this.#convert(storedName, pending))) await seams.clock.wait(LOOK_MS, signal);
      const pipeline = await this.#running.lock.chore('a conversion', () => this.#resume(storedName));
      if (pipeline === null) return await pending.oldKeep?.close('keep');
      onResumed(pipeline);
      this.#host.onConverted();
      this.#finishSoon(storedName, pending.oldKeep);
    };
    const onFailure = (error: unknown): void => {
      const problem = `its data of release 0.1.2 cannot be converted yet: ${messageOf(error)}`;
      if (pending.problem === null) seams.log.warn(`${this.#checkedOf(storedName)?.config.name}: ${problem}`);
      pending.problem = problem;
    };
    await retry(attempt, { time: seams, signal, passes: () => true, onFailure }).catch(() => {}); // the next start continues
  }

  /** @returns false if it has to wait */
  async #convert(storedName: string, pending: Pending): Promise<boolean> {
    const checked = this.#checkedOf(storedName);
    if (checked === undefined) return true;
    const { stored, due } = await this.#look(checked);
    if (due.length === 0) return true;
    if (this.#running.lock.refusalOf('conversion') !== null) return false;
    pending.step = 'another process converts its data of release 0.1.2';
    const claim = await Claim.take(stored);
    if (claim === null) return false;
    try {
      return await this.#runSteps(checked, claim, pending);
    } finally {
      await claim.close();
    }
  }

  async #runSteps(checked: CheckedPipeline, claim: Claim, pending: Pending): Promise<boolean> {
    // Another process may have finished just before the claim.
    const { stored, due } = await this.#look(checked);
    if (due.length === 0) return true;
    if (!stored.hasBegun) await claim.store({ done: [] });
    for (const step of due) {
      pending.step = `its data of release 0.1.2 is being converted: ${step.doing}`;
      stored.services.seams.log.info(pending.step);
      await claim.run(step, { ...stored, oldKeep: pending.oldKeep });
      pending.problem = null;
    }
    stored.services.seams.log.info('its data of release 0.1.2 is converted');
    return true;
  }

  /** Gives the pipeline its stages. @returns null if a reload has removed it */
  async #resume(storedName: string): Promise<Pipeline | null> {
    // For all others it is pending until it has its sink.
    const services = { ...this.#running.nextServices(), conversions: new Map() };
    const checked = this.#checkedOf(storedName);
    services.draining.throwIfAborted();
    const pipeline = checked === undefined ? null : this.#running.named(checked.config.name);
    if (checked !== undefined && pipeline !== null) {
      const { topic, letters } = pipeline;
      const intake = joinGroup(checked, topic, services);
      const stages = inputsOf(checked.config).length > 0 ? (['source', 'sink'] as const) : (['sink'] as const);
      const made = await makeStages(checked, { topic, letters, intake, stages }, services).catch(async (error) => {
        await intake?.close();
        throw error;
      });
      pipeline.take(made);
      pipeline.start();
    }
    this.#pending.delete(storedName);
    this.#running.services.conversions.delete(storedName);
    return pipeline;
  }

  #finishSoon(storedName: string, oldKeep: OldKeepStore | null = null): void {
    if (this.#finishing.has(storedName)) return;
    const { seams, draining } = this.#running.services;
    const finishing = inEmptyContext(() => this.#finish(storedName, oldKeep)).catch((error: unknown) => {
      const what = `${storedName}: what release 0.1.2 has left is not deleted, so the next start tries again`;
      if (!draining.aborted) seams.log.warn(`${what}: ${messageOf(error)}`);
    });
    this.#finishing.set(
      storedName,
      finishing.finally(() => this.#finishing.delete(storedName)),
    );
  }

  async #finish(storedName: string, oldKeep: OldKeepStore | null): Promise<void> {
    const { sharing, seams, draining } = this.#running.services;
    await oldKeep?.close('delete');
    if (sharing !== null) await seams.clock.wait(OTHERS_FOLLOW_MS, draining);
    await this.#cleanUp(storedName);
    await this.#host.znodes.removeTree(progressPath(storedName));
  }

  async #cleanUp(storedName: string): Promise<void> {
    const checked = this.#checkedOf(storedName);
    const progress = await readProgress(storedName, this.#host.znodes);
    if (checked === undefined || progress === null) return;
    const { stored } = await this.#look(checked);
    for (const step of STEPS) if (progress.done.includes(step.name)) await step.cleanUp?.(stored);
  }

  *#remarks(): Iterable<Remark> {
    for (const [storedName, { step }] of this.#pending) {
      const pipeline = this.#checkedOf(storedName)?.config.name;
      if (pipeline !== undefined) yield { code: 'converting', pipeline, detail: step };
    }
  }
}
