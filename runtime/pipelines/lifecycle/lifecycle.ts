/**
 * Starts, pauses and ends the pipelines. `Pipelines` documents the public operations.
 *
 * Start: load plugins, check, hooks `init`, create topics, sources and sinks, hooks `start`, let events flow.
 * Drain: stop the generators, wait until all published events are handled, hooks `drain`.
 * Stop: the same, but durable topics keep their backlog: only running events and accepted requests finish.
 * Close: end everything in the order of the flow, hooks `stop`. Nothing here can stop a replica.
 */

import { isMergedStream } from '../../../core/events/plan/outline.ts';
import { throttledLog } from '../../events/shared/pipeline-log.ts';
import { throttling } from '../../events/shared/seams.ts';
import { LogThrottle } from '../../kit/log-throttle.ts';
import { inStartHooks } from '../../kit/plugin-phases.ts';
import { sharedSignal } from '../../kit/shared-abort.ts';
import type { CheckedConfig, CheckedPipeline } from '../base/config/check-pipelines.ts';
import type { PipelineConfig } from '../base/config/pipeline-config.ts';
import type { GeneratorLease } from '../base/config/sharing.ts';
import { startPoolsEarly } from '../base/handler/handler-pool.ts';
import { watchStrayRejections } from '../base/plugins/stray-rejections.ts';
import { schemasOf } from '../base/schemas/schemas.ts';
import type { Admission } from './catalog-access.ts';
import { endPipelines } from './end-pipelines.ts';
import { makeAll } from './make-all.ts';
import { makeStages, type PipelineServices } from './make-pipeline.ts';
import { openStateTopics, openTopics } from './open-topics.ts';
import type { PauseOptions } from './pauses.ts';
import type { RunningPipelines } from './running-pipelines.ts';

/** A stop saves this much of its time for the first repeats of a failed `publish`, and for the dead letters after them. */
const GIVE_UP_MS = 2500;

/** How long the drain of one pipeline takes at most. */
export const DRAIN_TIMEOUT_MS = 10_000;
/** All pauses share one znode, and a caller can make up the names of missing pipelines. */
const PAUSES_MAX = 1000;

export class Lifecycle {
  readonly #running: RunningPipelines;
  readonly #stopWatchingStrays: () => void;
  #closed: Promise<void> | null = null;

  constructor(running: RunningPipelines) {
    this.#running = running;
    const { seams, closing } = running.services;
    const log = throttledLog(seams.log, new LogThrottle(throttling(seams, closing)));
    this.#stopWatchingStrays = watchStrayRejections(running.loader, log);
  }

  /** Creates everything. No events flow yet. */
  async open(checked: CheckedConfig, admission: Admission): Promise<void> {
    const { services, config, origin } = this.#running;
    const { hooks, directory } = services;
    const info = { pipelines: checked.pipelines.map((one) => one.config.name) };
    const schemas = await schemasOf({ schemas: config.schemas, directory, origin, services });
    await inStartHooks(config.ensemble.dataDir, () => hooks.run('init', info));
    this.#running.checked = checked;
    const pools = checked.pipelines.flatMap(({ handler }) => handler?.pool ?? []);
    const endUnusedPools = pools.some(({ threads }) => threads > 0) ? startPoolsEarly(pools) : null;
    try {
      await Promise.all([services.pauses.load(), services.rounds.load(), services.advances.load()]);
      await openTopics(checked, services);
      for (const topic of services.topics.all()) topic.setSchema(schemas.get(topic.name) ?? null);
      await openStateTopics(checked, services);
      await this.#running.checkConversions(checked);
      await makeAll(checked.pipelines, services, this.#running.byName);
    } finally {
      await endUnusedPools?.();
    }
    // If a handler could not be loaded, events would use up their attempts.
    await Promise.all(this.#running.all().map((pipeline) => pipeline.stages.sink?.ready()));
    await inStartHooks(config.ensemble.dataDir, () => hooks.run('start', info));
    const withTimers = this.#running.all().filter(({ stages }) => stages.sink?.sink.parts.options.hasState);
    await Promise.all([admission.record(), ...withTimers.map(({ intake }) => intake?.markStart())]);
    for (const name of admission.added) this.#running.added.add(name);
  }

  pause(pipeline: string, { only }: PauseOptions = {}): Promise<void> {
    const named = this.#running.named(pipeline);
    if (only === undefined) named.pause();
    else if (only !== 'tasks') throw new RangeError(`only: expected "tasks", found ${JSON.stringify(only)}`);
    else if (named.stages.sink?.sink.tasks === null)
      throw new RangeError(`pipeline ${pipeline} has no tasks to pause: leave out the option only`);
    return this.#storePause(pipeline, true, { only });
  }

  resume(pipeline: string): Promise<void> {
    const named = this.#running.named(pipeline);
    if (this.#running.lock.heldFor === null) named.resume();
    return this.#storePause(pipeline, false);
  }

  /** Pauses the tasks of a pipeline that this process lacks, or resumes it. A reload may have brought it meanwhile. */
  pauseStored(storedName: string, isPaused: boolean): Promise<void> {
    const { pauses } = this.#running.services;
    const name = this.#storedAs(storedName)?.config.name;
    if (name !== undefined) return isPaused ? this.pause(name, { only: 'tasks' }) : this.resume(name);
    if (isPaused && pauses.size >= PAUSES_MAX)
      throw new RangeError(`${storedName} is missing from the code, and ${PAUSES_MAX} pipelines are already paused`);
    return pauses.change(storedName, isPaused, { only: 'tasks' });
  }

  /** Takes the znode with the pauses, which another process has changed. */
  followPauses(data: Uint8Array | null): void {
    const { pauses } = this.#running.services;
    pauses.follow(data);
    for (const pipeline of this.#running.all()) {
      if (pauses.has(this.#running.configOf(pipeline.name).storedName)) pipeline.pause();
      else if (pipeline.state === 'paused' && this.#running.lock.heldFor === null) pipeline.resume();
      pipeline.stages.sink?.sink.tasks?.followPause();
    }
  }

  /**
   * Runs a pipeline's generator from its checkpoint until `withdraw` is called. Does nothing if the pipeline was
   * removed.
   */
  async lend(pipeline: string, lease: GeneratorLease): Promise<void> {
    this.#running.leases.set(pipeline, lease);
    await this.#running.lock.chore('a handover of a generator', async () => {
      const checked = this.#storedAs(pipeline);
      if (checked !== undefined && this.#running.leases.get(pipeline) === lease)
        await this.startSource(checked, this.#running.services);
    });
  }

  /** Stops a pipeline's generator. Resolves once its events and checkpoint are written, or the lease is lost. */
  async withdraw(pipeline: string): Promise<void> {
    if (!this.#running.leases.delete(pipeline)) return;
    await this.#running.lock.chore('a handover of a generator', async () => {
      const checked = this.#storedAs(pipeline);
      if (checked !== undefined)
        await this.#running.byName.get(checked.config.name)?.removeSource(this.#running.services.closing);
    });
  }

  async startSource(checked: CheckedPipeline, services: PipelineServices): Promise<void> {
    const running = this.#running.byName.get(checked.config.name);
    if (running === undefined || running.stages.source !== null) return;
    if (this.#running.lock.heldFor !== null || this.#running.services.draining.aborted) return;
    const parts = { topic: running.topic, letters: running.letters, intake: null, stages: ['source'] } as const;
    running.take(await makeStages(checked, parts, services));
    running.start();
  }

  async drain(pipeline?: string, withinMs?: number): Promise<boolean> {
    if (pipeline === undefined) return await this.end('handle', withinMs);
    this.#running.lock.checkNotHeld();
    const late = sharedSignal(AbortSignal.timeout(withinMs ?? DRAIN_TIMEOUT_MS), this.#running.services.closing);
    if (this.#running.conversionOf(pipeline) !== undefined) {
      await this.#running.untilConverted(pipeline, late).catch(() => {}); // too late
      if (late.aborted) return false;
    }
    const [isInTime] = await Promise.all([
      this.#running.named(pipeline).drain(late, this.#finishMerge(pipeline, late)),
      this.#storePause(pipeline, false),
    ]);
    return isInTime;
  }

  #finishMerge(pipeline: string, late: AbortSignal): Promise<void> | null {
    const config = this.#running.mergeOf(pipeline);
    return config && this.#running.services.merges().finish(config, late);
  }

  /** A stop ends every generator, so this comes first. */
  #finishMerges(boundOf: (config: PipelineConfig) => number): readonly Promise<void>[] {
    const { checked, draining } = this.#running;
    return checked.pipelines.flatMap(({ config }) => {
      if (!isMergedStream(config)) return [];
      const late = sharedSignal(AbortSignal.timeout(Math.max(0, Math.ceil(boundOf(config)))), draining.signal);
      return this.#finishMerge(config.name, late) ?? [];
    });
  }

  async end(backlog: 'handle' | 'keep', withinMs?: number): Promise<boolean> {
    const { requests, seams, sharing } = this.#running.services;
    const boundOf = ({ handling }: PipelineConfig): number => withinMs ?? handling.stopTimeoutMs;
    // A backfill that has begun to switch needs its stream to run.
    if (this.#running.lock.has('switch')) await this.#running.lock.untilReleased('switch');
    const merging = backlog === 'handle' ? this.#finishMerges(boundOf) : [];
    if (merging.length > 0) await Promise.all(merging);
    this.#running.beginStop(backlog);
    await this.#running.lock.untilReleased('reload');
    const ending = this.#running.checked.pipelines.flatMap(({ config }) => {
      const pipeline = this.#running.byName.get(config.name);
      return pipeline === undefined ? [] : { pipeline, boundMs: boundOf(config) };
    });
    for (const { pipeline, boundMs } of ending) {
      const sink = pipeline.stages.sink?.sink;
      const late = sharedSignal(AbortSignal.timeout(Math.max(0, Math.ceil(boundMs - GIVE_UP_MS))));
      sink?.parts.committer.patience.limit({ late, mayLeave: () => pipeline.keepsBacklog && sink.isPaused });
    }
    const isInTime = await endPipelines(ending, {
      backlog,
      requestsTo: (pipeline) => requests.countFor(pipeline),
      isPublishing: () => this.#running.publishing > 0,
      isShared: sharing !== null,
      clock: seams.clock,
      closing: this.#running.services.closing,
    });
    for (const { pipeline } of ending) {
      const count = requests.countFor(pipeline.name);
      if (count > 0 && !this.#running.ended.signal.aborted)
        pipeline.warn(`${count} requests got no reply before the stop`);
    }
    this.#running.ended.abort(this.#running.services.draining.reason);
    await this.#running.loader.hooks.run('drain', this.#info());
    return isInTime;
  }

  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  async #close(): Promise<void> {
    const { draining, ended, closing, services, lock } = this.#running;
    const reason = new Error('the pipelines are closing');
    draining.abort(reason);
    ended.abort(reason);
    await services.pauses.untilWritten();
    const closingTables = this.#running.tables?.close();
    closing.abort(reason);
    await Promise.all([lock.untilReleased(), closingTables]);
    await this.#running.converter?.close();
    for (const keys of services.keyStates.values()) keys.close();
    for (const pipeline of this.#running.all()) await pipeline.close();
    await this.#running.otherPools?.close();
    await services.topics.close();
    await this.#running.loader.apps.close();
    await services.hooks.run('stop', this.#info());
    // Node.js reports what the stop has rejected at the end of this turn.
    setImmediate(this.#stopWatchingStrays);
  }

  /** A caller may ignore the promise, so its rejection is handled here too. */
  #storePause(pipeline: string, isPaused: boolean, options?: PauseOptions): Promise<void> {
    const { pauses, seams } = this.#running.services;
    const stored = pauses.change(this.#running.configOf(pipeline).storedName, isPaused, options);
    this.#running.named(pipeline).stages.sink?.sink.tasks?.followPause();
    stored.catch((error: unknown) => {
      const what = isPaused ? 'paused' : 'resumed';
      seams.log.warn(`${pipeline} is ${what} only in this process, and only until it ends: ${String(error)}`);
    });
    return stored;
  }

  #storedAs(storedName: string): CheckedPipeline | undefined {
    return this.#running.checked.pipelines.find(({ config }) => config.storedName === storedName);
  }

  #info(): { readonly pipelines: readonly string[] } {
    return { pipelines: [...this.#running.byName.keys()] };
  }
}
