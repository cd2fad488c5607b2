/**
 * Computes a pipeline again (E530).
 *
 *     one write: a new round, pending ─▶ every process stops the pipeline ─▶ one resets its data ─▶ one write: no longer pending
 *                                                                                                   └─▶ every process starts it
 *
 * The first write decides. From then on, any process that finds the round pending takes the remaining steps: after a crash, or in
 * place of a process that has died. Several may do so at once, because each step checks the znode's version (reset.ts).
 */

import { inputsOf } from '../../../../core/events/plan/config-shape.ts';
import type { ReprocessOptions, ReprocessReport } from '../../../../core/events/reprocess/report.ts';
import { FIRST_ROUND, roundAfter } from '../../../../core/events/reprocess/round.ts';
import { FencedError } from '../../../../core/events/results/failure.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { commitOnce, updateJson } from '../../../events/shared/znodes.ts';
import { inEmptyContext } from '../../../kit/empty-context.ts';
import { retry } from '../../../kit/retry.ts';
import { sharedSignal } from '../../../kit/shared-abort.ts';
import type { CheckedPipeline } from '../../base/config/check-pipelines.ts';
import type { RestOfLetter } from '../../event-path/dead-letters/redrive.ts';
import { withFences } from '../../lifecycle/fenced-rounds.ts';
import { joinGroup, makeStages } from '../../lifecycle/make-pipeline.ts';
import { ROUNDS_PATH, roundsIn, type StoredRounds } from '../../lifecycle/rounds.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';
import { closeReadAgain } from './counted-letters.ts';
import type { OtherProcesses, StopRequest } from './other-processes.ts';
import { planReprocess, type ReprocessPlan } from './plan-reprocess.ts';
import { emptiedEndOf, PipelineReset, withEnds } from './reset.ts';

const LOOK_MS = 200;

interface ReprocessHost {
  onRestarted(): void;
  /** Never rejects. */
  closeLetters(pipeline: string, restOf: RestOfLetter): Promise<void>;
}

export class Reprocessing {
  readonly #running: RunningPipelines;
  readonly #others: OtherProcesses;
  readonly #host: ReprocessHost;
  /** By stored name, the last round for which this process has stopped the pipeline. */
  readonly #stoppedFor = new Map<string, string>();

  constructor(running: RunningPipelines, others: OtherProcesses, host: ReprocessHost) {
    this.#host = host;
    this.#running = running;
    this.#others = others;
  }

  /** Resolves once the pipeline runs again. */
  async run(name: string, options: ReprocessOptions): Promise<ReprocessReport> {
    const { lock, services } = this.#running;
    const { dryRun = false } = options;
    const isRestarting = await this.#isRestarting(name);
    if (!isRestarting) this.#checkNotBegun(name);
    return await lock.runAfterChecks(dryRun ? 'dryRun' : 'reprocess', async (begin) => {
      services.draining.throwIfAborted();
      if (isRestarting) this.#checkNotBegun(name);
      const plan = await planReprocess(this.#running, name, options, this.#others);
      for (const one of [name, ...(plan.report.downstream ?? [])]) await this.#checkProcesses(one);
      for (const one of plan.report.downstream ?? []) this.#checkNotBegun(one);
      if (dryRun) return plan.report;
      await begin();
      await this.#decide(plan, options);
      await inEmptyContext(() => this.#complete()).catch((cause: unknown) => {
        void this.follow();
        const what = `the reprocess of ${name} has begun, and continues by itself, also after a restart`;
        throw new Error(`${what}: ${messageOf(cause)}`, { cause });
      });
      return plan.report;
    });
  }

  /**
   * Completes what is pending, and tries again until it succeeds or the process stops. Never rejects.
   * @param seen  what another session has read. Ours may not show it yet
   */
  async follow(seen: StoredRounds = new Map()): Promise<void> {
    const { lock, services } = this.#running;
    const { seams, rounds, draining: signal } = services;
    const attempt = async (): Promise<void> => {
      await lock.run('completion', () => inEmptyContext(() => this.#complete()), { name: 'a reprocess' });
      if (rounds.isBehind(seen)) throw new Error('the ensemble does not show it yet');
    };
    const onFailure = (error: unknown, attempts: number): void => {
      if (attempts === 1) seams.log.warn(`a reprocess is not complete yet; retrying: ${messageOf(error)}`);
      this.#show(messageOf(error));
    };
    await retry(attempt, { time: seams, signal, passes: () => true, onFailure }).catch(() => {}); // the next start continues
  }

  hasStopped({ storedName, round }: StopRequest): boolean {
    const runsHere = this.#running.config.pipelines.some((one) => one.storedName === storedName);
    if (this.#running.services.conversions.has(storedName)) return true;
    return !runsHere || (this.#stoppedFor.get(storedName) ?? FIRST_ROUND) >= round;
  }

  /** Whether another process has completed a reprocess, so that its call may have resolved, while this one still follows. */
  async #isRestarting(name: string): Promise<boolean> {
    const { rounds, sharing } = this.#running.services;
    if (sharing === null || this.#running.named(name).reprocess === null) return false;
    const { stored } = await rounds.read();
    return stored.get(this.#running.configOf(name).storedName)?.pending === undefined;
  }

  #checkNotBegun(name: string): void {
    const unfinished = this.#running.named(name).reprocess;
    if (unfinished !== null) throw new Error(`pipeline ${name} is already being reprocessed: ${unfinished.step}`);
  }

  async #checkProcesses(pipeline: string): Promise<void> {
    const { storedName } = this.#running.configOf(pipeline);
    const obstacle = await this.#others.stopOthers({ pipeline, storedName, round: FIRST_ROUND });
    if (obstacle !== '') throw new Error(`a reprocess needs all processes that run pipeline ${pipeline}: ${obstacle}`);
  }

  async #decide(
    { parts, from, skips, growths, report }: ReprocessPlan,
    { countLate }: ReprocessOptions,
  ): Promise<void> {
    const { znodes, seams, closing, sharing } = this.#running.services;
    const pending = { by: sharing?.neighbours.ownId ?? '', from, ...(skips.length > 0 && { skips }) };
    await updateJson({ znodes, path: ROUNDS_PATH, time: seams, signal: closing }, (json) => {
      const all = new Map(roundsIn(json));
      const last = Array.from(all.values(), (one) => one.round)
        .sort()
        .at(-1);
      const round = roundAfter(last ?? FIRST_ROUND, seams.clock.now());
      const names = parts.map(({ config }) => config.storedName);
      for (const [at, { config }] of parts.entries()) {
        const hasGrown = growths.some(({ topic }) => topic === config.topic);
        const steps = { ...(hasGrown && { growths }), ...(countLate && { countsLate: { after: names.slice(0, at) } }) };
        const { emptied } = all.get(config.storedName) ?? {};
        all.set(config.storedName, { round, pending, ...steps, ...(emptied && { emptied }) });
      }
      return withFences(all, json);
    });
    for (const text of report.warnings) seams.log.info(`reprocess of ${report.pipeline}: ${text}`);
  }

  async #complete(): Promise<void> {
    const { seams, rounds, draining } = this.#running.services;
    for (;;) {
      draining.throwIfAborted();
      await this.#load();
      for (const part of this.#parts) await this.#stop(part);
      const pending = this.#parts.filter(({ config }) => rounds.pendingOf(config.storedName) !== undefined);
      if (pending.length === 0) break;
      const obstacle = (await this.#obstacleTo(pending)) ?? (await this.#reset(pending));
      if (obstacle === null) continue;
      this.#show(obstacle);
      await seams.clock.wait(LOOK_MS, draining);
    }
    for (const part of this.#parts) await this.#restart(part);
  }

  /** The pipelines that wait for their new round. A conversion goes first. */
  get #parts(): readonly CheckedPipeline[] {
    const running = this.#running;
    const waits = (name: string) => running.named(name).reprocess !== null && running.conversionOf(name) === undefined;
    return running.checked.pipelines.filter(({ config }) => waits(config.name));
  }

  #show(step: string): void {
    for (const { config } of this.#parts) this.#running.named(config.name).holdForReprocess(step);
  }

  async #load(): Promise<void> {
    const { rounds } = this.#running.services;
    const before = rounds.stored;
    await rounds.load();
    for (const { name, storedName } of this.#running.config.pipelines) {
      if (rounds.of(storedName) !== before.get(storedName)?.round) this.#running.named(name).holdForReprocess();
    }
  }

  /** Any other generator continues, because its events only wait in the topic. */
  async #stop({ config }: CheckedPipeline): Promise<void> {
    const { rounds, draining } = this.#running.services;
    const pipeline = this.#running.named(config.name);
    const { round = FIRST_ROUND, pending } = rounds.stored.get(config.storedName) ?? {};
    if (pending !== undefined) pipeline.rereads = { round, from: pending.from };
    if (inputsOf(config).length > 0) await pipeline.removeSource(draining);
    draining.throwIfAborted();
    await pipeline.discardSink(sharedSignal(AbortSignal.timeout(config.handling.stopTimeoutMs), draining));
    this.#running.services.discards.get(config.name)?.onReprocess();
    this.#stoppedFor.set(config.storedName, rounds.of(config.storedName) ?? FIRST_ROUND);
  }

  /** Null if this process is to reset the data now. */
  async #obstacleTo(pending: readonly CheckedPipeline[]): Promise<string | null> {
    const { rounds, sharing } = this.#running.services;
    if (sharing === null) return null;
    for (const { name: pipeline, storedName } of pending.map(({ config }) => config)) {
      const { by = '' } = rounds.pendingOf(storedName) ?? {};
      if (by !== sharing.neighbours.ownId && sharing.neighbours.isRunning?.(by))
        return `it waits for process ${by}, which has begun it`;
      const obstacle = await this.#others.stopOthers({
        pipeline,
        storedName,
        round: rounds.of(storedName) ?? FIRST_ROUND,
      });
      if (obstacle !== '') return obstacle;
    }
    return null;
  }

  /** @returns why it has to be repeated, or null */
  async #reset(pending: readonly CheckedPipeline[]): Promise<string | null> {
    const services = this.#running.nextServices();
    const { rounds, znodes, seams, closing } = services;
    const after = new Map(rounds.stored);
    this.#show('its state is being deleted');
    try {
      // Otherwise a process that was frozen could still add old results after the ends of the skipped topics.
      for (const { config } of pending.filter((one) => rounds.pendingOf(one.config.storedName)?.skips))
        await new PipelineReset(config, services).endCommits();
      // A pipeline that this process lacks keeps these ends, because the others may run again before it is reset.
      for (const [name, stored] of after) after.set(name, await withEnds(stored, services));
      for (const { config } of pending) {
        const { name, storedName } = config;
        const store = this.#running.named(name).intake?.store ?? null;
        const { pending: { from = [] } = {}, emptied: _, ...done } = after.get(storedName) ?? { round: FIRST_ROUND };
        await new PipelineReset(config, services).run(from, store);
        // No process runs the pipeline now, so no letter of the new round is among them.
        await closeReadAgain({ config, from, services, close: (restOf) => this.#host.closeLetters(name, restOf) });
        after.set(storedName, { ...done, ...(await emptiedEndOf(store, services)) });
      }
    } catch (error) {
      if (error instanceof FencedError) return error.message;
      throw error;
    }
    const data = Buffer.from(JSON.stringify(withFences(after, rounds.json)));
    // After a conflict, the next look shows what is left to do.
    await commitOnce(znodes, [{ type: 'set', path: ROUNDS_PATH, data, version: rounds.version }], (call) =>
      retry(call, { time: seams, signal: closing }),
    );
    return null;
  }

  async #restart(checked: CheckedPipeline): Promise<void> {
    const services = this.#running.nextServices();
    const pipeline = this.#running.named(checked.config.name);
    const { topic, letters, intake: old } = pipeline;
    const intake = joinGroup(checked, topic, services);
    if (old !== null) intake?.store.mirror.openAfter(old.store.mirror);
    const stages = inputsOf(checked.config).length > 0 ? (['source', 'sink'] as const) : (['sink'] as const);
    const made = await makeStages(checked, { topic, letters, intake, stages }, services).catch(async (error) => {
      await intake?.close();
      throw error;
    });
    pipeline.take(made);
    await old?.close();
    await made.sink?.ready();
    services.draining.throwIfAborted();
    pipeline.reprocess = null;
    pipeline.start();
    this.#host.onRestarted();
    void services.notices.measure();
    services.seams.log.info(`${pipeline.name}: a reprocess has deleted its state, and it reads its events again`);
  }
}
