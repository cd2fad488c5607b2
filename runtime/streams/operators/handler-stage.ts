/**
 * The handler that follows operators: it handles their output in the same transaction.
 *
 * When an event fails here, the operators have already processed its origin. So it is retried right here, by an executor of
 * its own, while its batch waits; other keys of the batch continue. After that it is given up: as a dead letter, or skipped. The
 * dead letter holds the operators' output, with the attribute `pastoperators`: redriven into the pipeline's topic, it comes back here
 * without passing the operators again.
 * Bound: one batch at a time. With `order: 'key'` the handler is a pipeline of its own instead.
 */

import type { DeadLetter, Delivery } from '../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import type { RepliedResult } from '../../../core/events/results/reply.ts';
import { OtherCalls } from '../../../core/events/scheduling/quick-retry.ts';
import { Scheduler } from '../../../core/events/scheduling/scheduler.ts';
import type { HookTable } from '../../../core/hooks/plugin-hooks.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { instantOf, type Seams } from '../../events/shared/seams.ts';
import type { HandlerConfig } from '../../pipelines/base/config/pipeline-config.ts';
import type { HandlerRunner, RunnerLimits, RunnerLoad } from '../../pipelines/base/handler/handler-runner.ts';
import { joined, type StepName } from '../../pipelines/base/handler/outcome.ts';
import { type Commit, lettersOf } from '../../pipelines/event-path/commit/commit.ts';
import { Executor, type ExecutorOptions } from '../../pipelines/event-path/executor.ts';
import { Fates } from '../../pipelines/event-path/fates.ts';
import type { Limiters } from '../../pipelines/event-path/limiters.ts';

interface HandlerStageOptions {
  readonly pipeline: string;
  readonly step: StepName;
  readonly handler: HandlerConfig;
  readonly runner: HandlerRunner;
  readonly limiters: Limiters;
  readonly hooks: HookTable;
  readonly seams: Seams;
  /** Aborted when the pipeline closes. */
  readonly signal: AbortSignal;
}

export interface StageResult {
  readonly result: RepliedResult;
  readonly letters: readonly DeadLetter[];
  /** Events given up without a dead letter. */
  readonly skipped: number;
  /** The deliveries that were given up, in either way. */
  readonly givenUp: readonly Delivery[];
}

const PAST = 'pastoperators';
/** A stop has to finish the batch or lose its work, so a batch is about this long. */
const BATCH_MS = 250;

export class HandlerStage {
  readonly #options: HandlerStageOptions;
  readonly #scheduler: Scheduler;
  readonly #fates: Fates;
  readonly #executor: Executor;
  /** The current batch's results so far. The pipeline commits them as one. */
  #commits: Commit[] = [];
  /** How many events the rate limits let a batch have. */
  #ratedMax = 1;
  #onChange: () => void = () => {};

  constructor(options: HandlerStageOptions) {
    const { pipeline, step, handler, runner, seams, signal } = options;
    const onChange = (): void => this.#onChange();
    const add = (commit: Commit): void => {
      this.#commits.push(commit);
      this.#fates.onCommitted([commit]);
    };
    this.#options = options;
    const start = (): void => {
      if (!this.#fates.isAborting) this.#executor.start(instantOf(seams.clock));
      onChange();
    };
    const shared =
      handler.limiter === undefined ? null : options.limiters.memberOf(handler.limiter, { pipeline, start, signal });
    this.#scheduler = new Scheduler({ limits: runner.limits, shared, hasTimes: false });
    const path: ExecutorOptions = {
      pipeline,
      step,
      // Nothing can be parked here.
      policy: { ...handler, onPoison: handler.onPoison === 'skip' ? 'skip' : 'dead-letter' },
      otherCalls: new OtherCalls(),
      scheduler: this.#scheduler,
      runner,
      commits: { add, settle: () => {} },
      keys: null,
      store: { attempt: (step) => step(), whenReady: async (step) => step() },
      guard: null,
      duplicates: null,
      observers: null,
      hooks: options.hooks,
      seams,
      onChange,
    };
    signal.addEventListener('abort', onChange, { once: true });
    this.#fates = new Fates(path);
    this.#executor = new Executor(path, this.#fates, (outcomes) => {
      this.#fates.onOutcomes(outcomes);
      onChange();
    });
  }

  get load(): RunnerLoad {
    const { counts, outage, streaks, progress } = this.#fates;
    const inner = { retried: counts.retried, retrying: this.#scheduler.counts.retrying, outage, streaks, progress };
    return { ...this.#options.runner.load, inner };
  }

  /** Whether all that is left of the batch has asked to wait with `usesAttempt: false`, or is behind such an event. */
  get isPostponed(): boolean {
    return this.#scheduler.unfinished.areAllPostponed;
  }

  /** How many events the next batch should have. */
  get batchMax(): number {
    const { runner, handler } = this.#options;
    const { slots, meanMs } = runner.load;
    const { rate, perKey } = runner.limits;
    const allowed =
      rate === null && perKey.rate === null && handler.limiter === undefined
        ? handler.batchMax
        : Math.min(handler.batchMax, this.#ratedMax);
    if (runner.unit === 'batch') return allowed;
    return Math.min(allowed, slots * Math.max(1, Math.floor(BATCH_MS / (meanMs ?? Infinity))));
  }

  setLimits(changed: RunnerLimits): void {
    const { runner, seams } = this.#options;
    runner.setLimits(changed);
    this.#scheduler.setLimits({ limits: runner.limits, fairness: null }, seams.clock.elapsedMs());
    this.#onChange();
  }

  /** Resolves once the handler is loaded. */
  async ready(): Promise<void> {
    await this.#options.runner.ready();
  }

  /** Never rejects. Null if the pipeline closes first, or the stop's time is over. */
  async run(deliveries: readonly Delivery[]): Promise<StageResult | null> {
    const { seams, signal, handler } = this.#options;
    const scheduler = this.#scheduler;
    const started = instantOf(seams.clock);
    this.#commits = [];
    scheduler.offer(deliveries, started);
    while (scheduler.totals.unfinished > 0) {
      if (signal.aborted || this.#fates.isAborting) return null;
      const now = instantOf(seams.clock);
      scheduler.wake(now);
      this.#executor.start(now);
      await this.#change(scheduler.waitMs(now));
    }
    this.#fates.outage = null;
    // How long the rates hold up a batch depends on its keys, and on how many events the operators make of each.
    const growth = Math.min(2, BATCH_MS / Math.max(1, seams.clock.elapsedMs() - started.elapsedMs));
    this.#ratedMax = Math.max(1, Math.min(handler.batchMax, Math.floor(this.#ratedMax * growth)));
    return resultOf(this.#commits.splice(0));
  }

  /** Aborts the running events. The batch is given up, and nothing runs here again. */
  abort(reason: string): void {
    this.#fates.isAborting = true;
    this.#options.runner.recall();
    this.#options.runner.abort(() => true, reason);
    this.#onChange();
  }

  /** Idempotent. */
  async close(): Promise<void> {
    await this.#options.runner.close();
  }

  async #change(waitMs: number | null): Promise<void> {
    const alarm = waitMs === null ? null : new AbortController();
    await new Promise<void>((resolve) => {
      this.#onChange = resolve;
      if (alarm !== null) this.#options.seams.clock.wait(waitMs ?? 0, alarm.signal).then(resolve, () => {}); // woken
    });
    alarm?.abort(null);
  }
}

function resultOf(commits: readonly Commit[]): StageResult {
  const givenUp = commits.filter(({ type }) => type !== 'handled');
  const letters = givenUp.flatMap(lettersOf);
  return {
    result: joined(commits.map(({ result }) => result)),
    letters: letters.map((letter) => ({ ...letter, event: { ...propertiesOf(letter.event), [PAST]: true } })),
    skipped: givenUp.length - letters.length,
    givenUp: givenUp.flatMap(({ events }) => events.map(({ delivery }) => delivery)),
  };
}

/** The event without that attribute, if it has passed the operators before; otherwise null. */
export function pastOperators(event: CloudEvent): CloudEvent | null {
  if (event[PAST] !== true) return null;
  const { [PAST]: _, ...plain } = event;
  return plain;
}
