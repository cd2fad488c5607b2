/**
 * One pipeline's part in a reload: its old stages stop, new ones are created, and either these start or the old ones return.
 *
 *     stop… ───▶ createNew ─┬─▶ startNew, cleanUp   the new stages run; an unused intake closes
 *         │                 └─▶ restoreOld          the old stages return, with committed state and unsettled deliveries
 *         └── too late ─▶ restoreOld
 *
 * Between their stop and the end these stages process nothing, and nothing is lost: the generator has its checkpoint, events
 * wait in their topic, and unsettled deliveries wait in the intake. Old
 * stages end before new ones are created, because a port, a file or a consumer has one owner; so a handler that cannot be
 * created costs its pipeline a pause.
 */

import { isReader } from '../../../../core/events/plan/config-shape.ts';
import type { PipelineChange, Stage } from '../../../../core/events/plan/plan.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { sharedSignal } from '../../../kit/shared-abort.ts';
import type { OperatorStates } from '../../../streams/tables/operator-states.ts';
import type { CheckedPipeline } from '../../base/config/check-pipelines.ts';
import type { Topic } from '../../base/topics/topic.ts';
import type { LettersTopic } from '../../event-path/dead-letters/dead-letters.ts';
import type { Intake } from '../../event-path/intake/intake.ts';
import {
  checkLimits,
  joinGroup,
  lettersTopicOf,
  makeStages,
  type PipelineServices,
} from '../../lifecycle/make-pipeline.ts';
import type { Pipeline, Stages } from '../../lifecycle/pipeline.ts';
import { logsFor } from '../../lifecycle/services.ts';
import { isSameChain, lostState } from './operator-changes.ts';

interface ReplacementOptions {
  readonly pipeline: Pipeline;
  /** Takes over from `pipeline` in a rename. Default: `pipeline` itself continues. */
  readonly successor?: Pipeline;
  /** Null: the pipeline is new. */
  readonly old: CheckedPipeline | null;
  /** Null: the pipeline is removed. */
  readonly wanted: CheckedPipeline | null;
  readonly change: Pick<PipelineChange, 'stages' | 'moves' | 'setsLimits'>;
}

const NOTHING: Stages = Object.freeze({ source: null, sink: null });

export class PipelineReplacement {
  readonly pipeline: Pipeline;
  /** The one that gets the new stages. */
  readonly successor: Pipeline;
  readonly #old: CheckedPipeline | null;
  readonly #wanted: CheckedPipeline | null;
  readonly #stages: readonly Stage[];
  readonly #moves: boolean;
  readonly #setsLimits: boolean;
  readonly #oldTopic: Topic;
  readonly #oldLetters: LettersTopic;
  #oldIntake: Intake | null = null;
  #oldStates: OperatorStates | null = null;
  /** The generator was signalled to stop and is still running. */
  #isStillEnding = false;
  #lostState: readonly string[] = [];
  #topic: Topic | null = null;
  #intake: Intake | null = null;
  #created: Stages = NOTHING;

  constructor({ pipeline, successor = pipeline, old, wanted, change }: ReplacementOptions) {
    this.pipeline = pipeline;
    this.successor = successor;
    this.#old = old;
    this.#wanted = wanted;
    this.#stages = change.stages;
    this.#moves = change.moves;
    this.#setsLimits = change.setsLimits === true;
    this.#oldTopic = pipeline.topic;
    this.#oldLetters = pipeline.letters.place;
  }

  /** Stops the old generator, or abandons it. @throws Error if its events are not stored in time */
  async stopSource(timeoutMs: number, closing: AbortSignal): Promise<void> {
    const { pipeline } = this;
    if (!this.#stages.includes('source')) return;
    const withinMs = Math.max(timeoutMs, pipeline.removeSourceMs);
    if (await pipeline.removeSource(sharedSignal(AbortSignal.timeout(withinMs), closing))) return;
    this.#isStillEnding = true;
    throw new Error(
      `pipeline ${pipeline.name}: its generator did not end in time (its topic may be full); it restarts as soon as it has ended`,
    );
  }

  /** Stops the old operators and handler. @throws Error naming what did not finish in time */
  async stopSink(late: AbortSignal, tasksLate: AbortSignal): Promise<void> {
    if (!this.#stages.includes('sink')) return;
    const liftLimit = this.pipeline.stages.sink?.sink.parts.committer.patience.limit({ late: tasksLate });
    await this.#removeSink(late, tasksLate).finally(liftLimit);
  }

  async #removeSink(late: AbortSignal, tasksLate: AbortSignal): Promise<void> {
    const { pipeline } = this;
    const { name } = pipeline;
    const { sink } = pipeline.stages;
    if (sink === null) return;
    if (this.#losesEvents && !(await pipeline.untilTopicIsEmpty(late))) {
      throw new Error(
        `pipeline ${name}: its topic did not become empty in time, and would lose its events; pause the pipeline first to discard them`,
      );
    }
    this.#oldIntake = sink.sink.intake;
    this.#oldStates = sink.states;
    const stopLate = AbortSignal.timeout(this.#old?.config.handling.stopTimeoutMs ?? 0);
    if (await pipeline.removeSink(late, sharedSignal(tasksLate, stopLate))) return;
    this.#oldIntake = null;
    const cause = pipeline.unstoredOutcomes;
    throw new Error(`pipeline ${name}: its handler did not finish in time${cause === null ? '' : `: ${cause}`}`);
  }

  /** Creates the new stages. @throws PluginError, Error; `restoreOld` closes what was created */
  async createNew(services: PipelineServices): Promise<void> {
    const wanted = this.#wanted;
    if (wanted === null) return;
    const topic = services.topics.named(wanted.config.topic);
    this.#topic = topic;
    if (this.#setsLimits && this.pipeline.intake !== null)
      checkLimits(wanted, this.pipeline.intake, logsFor(wanted.config.name, services));
    const isFresh = this.#moves || this.#oldIntake === null || services.conversions.has(wanted.config.storedName);
    const wantsSink = this.#stages.includes('sink') && isReader(wanted.config);
    this.#intake = !wantsSink ? null : isFresh ? joinGroup(wanted, topic, services) : this.#oldIntake;
    if (isFresh && this.#oldIntake !== null) this.#intake?.store.mirror.openAfter(this.#oldIntake.store.mirror);
    this.successor.letters.redirect(lettersTopicOf(wanted, services));
    const states = isSameChain(this.#old, wanted) && !this.#moves ? this.#oldStates : null;
    this.#lostState = this.#old === null ? [] : lostState(this.#old, wanted, services);
    const { letters } = this.successor;
    this.#created = await makeStages(
      wanted,
      { topic, letters, intake: this.#intake, stages: this.#stages, states },
      services,
    );
    await this.#created.sink?.ready();
  }

  /** Starts the new stages. */
  startNew(services: PipelineServices): void {
    const { pipeline, successor } = this;
    for (const text of this.#lostState) logsFor(successor.name, services).seams.log.warn(text);
    if (successor !== pipeline) {
      successor.letters.recall(pipeline.letters.list());
      successor.letters.open = pipeline.letters.open;
      successor.letters.setAside = pipeline.letters.setAside;
      if (pipeline.status().state === 'paused') successor.pause();
    }
    if (this.#topic !== null) successor.take(this.#created, this.#topic);
    if (this.#setsLimits && this.#wanted !== null) successor.stages.sink?.limits.apply(this.#wanted);
    if (this.#wanted !== null) successor.start();
  }

  /** Frees what is no longer used, once everything runs. */
  async cleanUp(): Promise<void> {
    if (this.#oldIntake !== null && this.#oldIntake !== this.#intake) await this.#endIntake(this.#oldIntake);
    if (this.#wanted === null || this.successor !== this.pipeline) await this.pipeline.close();
  }

  /** Creates the old stages again. @throws PluginError, Error if that fails: what is missing then stays stopped */
  async restoreOld(services: PipelineServices): Promise<void> {
    await this.#discardNew();
    if (this.#old === null) return;
    const { letters, stages } = this.pipeline;
    letters.redirect(this.#oldLetters);
    // If stopping took too long, some of the old stages still run.
    const missing = this.#stages.filter((stage) => stages[stage] === null);
    // The sink returns first, and alone: an abandoned generator may still hold the port that the source needs.
    const sinks = missing.filter((stage) => stage === 'sink');
    const [topic, intake, states] = [this.#oldTopic, this.#oldIntake, this.#oldStates];
    try {
      this.pipeline.take(await makeStages(this.#old, { topic, letters, intake, stages: sinks, states }, services));
    } catch (error) {
      await intake?.close();
      throw error;
    }
    this.pipeline.start();
    if (this.#isStillEnding) void this.#restartSource(this.#old, services);
    else if (missing.includes('source')) await this.#restoreSource(this.#old, services);
  }

  /** Restarts a generator that ended too late. */
  async #restartSource(old: CheckedPipeline, services: PipelineServices): Promise<void> {
    const { pipeline } = this;
    if (!(await pipeline.removeSource(services.closing))) return;
    await this.#restoreSource(old, services).catch((error: unknown) =>
      pipeline.warn(`its generator could not be restarted: ${String(error)}`),
    );
  }

  async #restoreSource(old: CheckedPipeline, services: PipelineServices): Promise<void> {
    const { pipeline } = this;
    try {
      const parts = { topic: this.#oldTopic, letters: pipeline.letters, intake: null, stages: ['source'] } as const;
      pipeline.take(await makeStages(old, parts, services));
      pipeline.start();
    } catch (error) {
      pipeline.sourceFault = messageOf(error);
      throw error;
    }
  }

  /** Whether events in the topic would be lost when the pipeline stops reading it. */
  get #losesEvents(): boolean {
    const wanted = this.#wanted;
    const leaves = this.#moves || wanted === null || !isReader(wanted.config);
    return leaves && this.#oldTopic.propagator.guarantee === 'at-most-once';
  }

  /** A durable topic keeps its events for the next pipeline of this name. */
  async #endIntake(intake: Intake): Promise<void> {
    const waiting = intake.scheduler.totals.unfinished + intake.feed.counts.delayed;
    const isLost = this.#oldTopic.propagator.guarantee === 'at-most-once' && waiting > 0;
    if (isLost) this.pipeline.warn(`it no longer reads ${this.#oldTopic.name}, and discards ${waiting} waiting events`);
    await intake.close();
  }

  async #discardNew(): Promise<void> {
    const { source, sink } = this.#created;
    this.#created = NOTHING;
    source?.end();
    source?.release();
    await sink?.sink.close();
    if (this.#intake !== null && this.#intake !== this.#oldIntake) await this.#intake.close();
  }
}
