/**
 * The handler that follows operators: it handles their output in the same transaction.
 *
 * When an event fails here, the operators have already processed its origin. So it is retried right here, by the handler's retry
 * policy, while its batch waits; other keys of the batch continue. After that it is given up: as a dead letter, or skipped. The
 * dead letter holds the operators' output, marked with `pastoperators`: redriven into the pipeline's topic, it comes back here
 * without passing the operators again.
 * Bound: one batch at a time. With `order: 'key'` the handler is a pipeline of its own instead.
 */

import type { DeadLetter, Delivery } from '../../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { type RepliedResult, refusal } from '../../../../core/events/results/reply.ts';
import type { Attempt } from '../../../../core/events/scheduling/attempt.ts';
import { KeyedOrder } from '../../../../core/events/scheduling/ordering.ts';
import { decideAfterFailure } from '../../../../core/events/scheduling/poison.ts';
import { momentOf, type Seams } from '../../shared/seams.ts';
import type { HandlerConfig } from '../config/pipeline-config.ts';
import { letterOf } from '../dead-letters/dead-letters.ts';
import type { HandlerRunner, RunnerLoad } from '../handler/handler-runner.ts';
import { type FailedOutcome, joined, type Outcome, type StepName } from '../handler/outcome.ts';

interface HandlerStageOptions {
  readonly pipeline: string;
  readonly step: StepName;
  readonly handler: HandlerConfig;
  readonly runner: HandlerRunner;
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
  readonly #order = new KeyedOrder({ hasTimes: false });
  #work = { results: [] as RepliedResult[], letters: [] as DeadLetter[], skipped: 0, givenUp: [] as Delivery[] };
  #retried = 0;
  #away: string | null = null;
  #isAborted = false;
  #onChange: () => void = () => {};

  constructor(options: HandlerStageOptions) {
    this.#options = options;
    options.signal.addEventListener('abort', () => this.#onChange(), { once: true });
    options.runner.listen((outcomes) => {
      for (const outcome of outcomes) this.#settle(outcome);
      this.#onChange();
    });
  }

  get load(): RunnerLoad {
    const inner = { retried: this.#retried, retrying: this.#order.retrying, away: this.#away };
    return { ...this.#options.runner.load, inner };
  }

  /** How many events the next batch should have. */
  get batchMax(): number {
    const { runner, handler } = this.#options;
    const { slots, meanMs } = runner.load;
    if (runner.unit === 'batch') return handler.batchMax;
    return Math.min(handler.batchMax, slots * Math.max(1, Math.floor(BATCH_MS / (meanMs ?? Infinity))));
  }

  /** Resolves once the handler is loaded. */
  async ready(): Promise<void> {
    await this.#options.runner.ready();
  }

  /** Never rejects. Null if the pipeline closes first, or the stop's time is over. */
  async run(deliveries: readonly Delivery[]): Promise<StageResult | null> {
    const { runner, seams, signal } = this.#options;
    const order = this.#order;
    this.#work = { results: [], letters: [], skipped: 0, givenUp: [] };
    order.offer(deliveries, momentOf(seams.clock));
    while (order.held > 0) {
      if (signal.aborted || this.#isAborted) return null;
      const now = momentOf(seams.clock);
      order.wake(now);
      runner.feed({
        peek: () => order.peek(now),
        take: (max) => ({ attempts: order.takeRun(max, now), record: null }),
        takeBatch: (max) => order.takeBatch(max, now),
      });
      await this.#change(order.waitMs(now));
    }
    this.#away = null;
    const { results, ...lost } = this.#work;
    return { result: joined(results), ...lost };
  }

  /** Aborts the running events. The batch is given up, and nothing runs here again. */
  abort(reason: string): void {
    this.#isAborted = true;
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

  #settle(outcome: Outcome): void {
    if (outcome.status === 'failed') return this.#onFailed(outcome);
    if (outcome.status === 'done') this.#work.results.push(outcome.result);
    for (const attempt of outcome.attempts) {
      if (outcome.status === 'returned') this.#order.putBack(attempt);
      else this.#order.finish(attempt);
    }
  }

  #onFailed(outcome: FailedOutcome): void {
    const { attempts, failure, lingering } = outcome;
    this.#away = failure.isUnavailable === true ? failure.message : null;
    for (const attempt of attempts) {
      void lingering?.then(this.#order.hold(attempt)).then(() => this.#onChange());
      this.#fail(attempt, outcome);
    }
  }

  #fail(attempt: Attempt, { attempts, failure }: FailedOutcome): void {
    const { handler, seams, pipeline, step } = this.#options;
    const now = momentOf(seams.clock);
    const outage = this.#order.outageOf(attempt);
    const failed = { attempt: attempt.number, together: attempts.length, failure, chance: seams.random() };
    const decision = decideAfterFailure({ ...failed, outage, nowMs: now.elapsedMs }, handler);
    if (decision.type === 'retry') {
      this.#retried += decision.isCounted ? 1 : 0;
      return this.#order.retry(attempt, decision, now);
    }
    const { delivery, number } = attempt;
    const marked = { ...delivery, event: { ...delivery.event, [PAST]: true } };
    this.#work.givenUp.push(delivery);
    this.#work.results.push(refusal(delivery, decision.type === 'skip' ? 'skipped' : 'dead-letter', failure.message));
    if (decision.type === 'skip') this.#work.skipped += 1;
    else
      this.#work.letters.push(letterOf(marked, { pipeline, attempts: number, failure, by: step, nowMs: now.wallMs }));
    this.#order.finish(attempt);
  }
}

/** The event without its mark, if it has passed the operators before; otherwise null. */
export function pastOperators(event: CloudEvent): CloudEvent | null {
  if (event[PAST] !== true) return null;
  const { [PAST]: _, ...unmarked } = event;
  return unmarked;
}
