/**
 * Starts, restarts and stops a pipeline's generator, by the rules in generator-rules.ts.
 *
 *     start ──▶ running ──it returns, or a stop──▶ ended
 *       ▲          │ an error: its buffer and its checkpoint are stored
 *       └─backoff──┴──▶ failed
 *
 * Each start gets the checkpoint that is stored then, and a signal of its own.
 */

import { failureOf, NonRetryableError } from '../../../../core/events/results/failure.ts';
import { hasRecovered, restartDelayMs, startsAgain } from '../../../../core/events/scheduling/generator-rules.ts';
import type { Generator, StepContext } from '../../../../core/hooks/steps.ts';
import { PluginError } from '../../../../core/kit/errors.ts';
import { instantOf } from '../../../events/shared/seams.ts';
import { type CheckedStep, makeStep } from '../../base/config/check-pipelines.ts';
import { CANNOT_ACKNOWLEDGE } from '../../base/config/generator-problems.ts';
import { isObservable, readsAhead } from '../../base/plugins/generator-forms.ts';
import type { GeneratorCondition } from './generator-health.ts';
import { GeneratorRun, type RunOptions } from './generator-run.ts';

type State = 'running' | 'ended' | 'failed';

interface SupervisorOptions extends RunOptions {
  readonly step: CheckedStep<Generator>;
  /** Its signal stops the generator for good. Its checkpoint is for the first start. */
  readonly context: StepContext;
  readonly readCheckpoint: () => Promise<unknown>;
}

export class GeneratorSupervisor {
  readonly #options: SupervisorOptions;
  #run: GeneratorRun;
  #generator: Promise<Generator>;
  #state: State = 'running';
  /** Why it has failed for good. */
  #fault: string | null = null;
  #failuresInRow = 0;
  #droppedEarlier = 0;

  /** Calls `generate`. Nothing flows until `run`. */
  constructor(options: SupervisorOptions) {
    const { signal, checkpoint } = options.context;
    this.#options = options;
    this.#run = new GeneratorRun(options, checkpoint);
    const stop = (): void => this.#run.stop(signal.reason);
    if (signal.aborted) stop();
    else signal.addEventListener('abort', stop, { once: true });
    this.#generator = this.#create(checkpoint);
  }

  get state(): State {
    return this.#state;
  }

  get condition(): GeneratorCondition {
    if (this.#state === 'running') return this.#options.health.condition;
    return { generator: this.#state, generatorProblem: this.#fault };
  }

  /** By a stop, a reload or the loss of its lease. Its successor may have more events. */
  get isStopped(): boolean {
    return this.#options.context.signal.aborted;
  }

  /** Whether its source keeps the events that it misses in a pause or an outage. */
  get canCatchUp(): boolean {
    return this.#options.traits.acknowledges || this.#run.progress.hasCheckpoint;
  }

  /** Events dropped by the overflow policy. */
  get dropped(): number {
    return this.#droppedEarlier + this.#run.dropped;
  }

  /** Events that wait for room in the topic. */
  get waiting(): number {
    return this.#run.waiting;
  }

  /** Resolves once `generate` has returned. @throws PluginError for an error that no restart follows, which stops a bad deploy */
  async ready(): Promise<void> {
    const { step, health } = this.#options;
    await this.#generator.catch((cause: unknown) => {
      if (!this.#startsAgain(cause)) throw new PluginError(step.plugin, `generator ${step.name}`, cause);
      health.beginOutage(failureOf(cause));
    });
  }

  /** Resolves when the generator has ended for good, and its events and its checkpoint are stored. Never rejects. */
  async run(): Promise<void> {
    const { seams, context, source } = this.#options;
    for (;;) {
      const delayMs = await this.#runOnce();
      await this.#run.flush();
      await source.flushCheckpoint();
      if (delayMs === null) break;
      await seams.clock.wait(delayMs, context.signal).catch(() => {});
      if (context.signal.aborted) break;
      this.#generator = this.#createAgain();
    }
    if (this.#state === 'running') this.#state = 'ended';
  }

  /** An error is reported at once, because the buffer may wait for long. @returns the wait before its next start, if it gets one */
  async #runOnce(): Promise<number | null> {
    const { seams, context, source, health, wait } = this.#options;
    const [startedMs, storedBefore] = [seams.clock.elapsedMs(), source.generated];
    try {
      const generator = await wait.until(this.#generator);
      if (generator === null) return null;
      health.onStarted();
      source.progress.begin(instantOf(seams.clock));
      await this.#run.read(generator);
      return null;
    } catch (cause) {
      if (context.signal.aborted) return null;
      if (hasRecovered(source.generated - storedBefore, seams.clock.elapsedMs() - startedMs)) this.#failuresInRow = 0;
      return this.#startsAgain(cause) ? this.#backOff(cause) : this.#fail(cause);
    }
  }

  #startsAgain(cause: unknown): boolean {
    return startsAgain(failureOf(cause), this.#options.traits, this.#run.progress);
  }

  #backOff(cause: unknown): number {
    const failure = failureOf(cause);
    this.#run.stop(cause);
    this.#failuresInRow += 1;
    this.#options.health.beginOutage(failure);
    return restartDelayMs(failure, this.#failuresInRow);
  }

  #fail(cause: unknown): null {
    const { step, seams } = this.#options;
    const { stack, isUnavailable } = failureOf(cause);
    const hint = isUnavailable ? ' (it has no checkpoint, so it starts again only with restart: true)' : '';
    this.#state = 'failed';
    this.#fault = new PluginError(step.plugin, 'generate', cause).message + hint;
    seams.log.warn(`${this.#fault}; its pipeline continues without it`, stack);
    return null;
  }

  async #createAgain(): Promise<Generator> {
    const checkpoint = await this.#options.readCheckpoint();
    this.#options.context.signal.throwIfAborted();
    this.#droppedEarlier = this.dropped;
    this.#run = new GeneratorRun(this.#options, checkpoint);
    return await this.#create(checkpoint);
  }

  /** @throws what `generate` throws */
  async #create(checkpoint: unknown): Promise<Generator> {
    const { step, context, health, traits, source, seams } = this.#options;
    const report: typeof health.report = (reported) => {
      // A generator that reports its own outage continues without a new start.
      if (health.condition.generator === 'failing') source.progress.begin(instantOf(seams.clock));
      health.report(reported);
    };
    const own = { ...context, checkpoint, signal: this.#run.signal, report };
    const generator = await makeStep(step, 'generator', own).catch(({ cause }: PluginError) => Promise.reject(cause));
    if (!generator)
      throw new NonRetryableError(`expected generate to return an async iterable or an observable, found ${generator}`);
    if (traits.acknowledges && (isObservable(generator) || readsAhead(generator)))
      throw new NonRetryableError(`expected ${CANNOT_ACKNOWLEDGE}`);
    return generator;
  }
}
