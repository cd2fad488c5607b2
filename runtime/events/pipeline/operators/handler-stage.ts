/**
 * The handler that follows operators: it handles their output in the same transaction.
 *
 * When an event fails here, the operators have already processed its origin. So it is retried right here, alone, by the
 * handler's retry policy, while its batch waits. After that it is given up: as a dead letter, or skipped. As everywhere,
 * later events of its key wait. The dead letter holds the operators' output, marked with `pastoperators`: redriven into the
 * pipeline's topic, it comes back here without passing the operators again.
 * Bounds: one batch of at most `batchMax` at a time, spread over the handler's threads by key; waiting times come from the
 * retry policy.
 */

import type { DeadLetter, Delivery, HandlerResult } from '../../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { partitionOfKey } from '../../../../core/events/envelope/partitioner.ts';
import type { Failure } from '../../../../core/events/results/failure.ts';
import { decideAfterFailure } from '../../../../core/events/scheduling/poison.ts';
import { PluginError } from '../../../../core/kit/errors.ts';
import type { Seams } from '../../shared/seams.ts';
import type { HandlerConfig } from '../config/pipeline-config.ts';
import { joined } from '../handler/handle-batch.ts';
import type { HandlerRunner } from '../handler/handler-runner.ts';

interface HandlerStageOptions {
  readonly pipeline: string;
  readonly plugin: string;
  /** The name of the handler. */
  readonly step: string;
  readonly handler: HandlerConfig;
  readonly runner: HandlerRunner;
  readonly seams: Seams;
  /** Aborted when the pipeline closes. */
  readonly signal: AbortSignal;
}

export interface StageResult {
  readonly result: HandlerResult;
  readonly letters: readonly DeadLetter[];
  /** Events given up without a dead letter. */
  readonly skipped: number;
}

const PAST = 'pastoperators';

interface Waiting {
  readonly delivery: Delivery;
  readonly attempt: number;
  /** It failed before, and runs in a batch of its own. */
  readonly alone: boolean;
}

export class HandlerStage {
  readonly #options: HandlerStageOptions;

  constructor(options: HandlerStageOptions) {
    this.#options = options;
  }

  get restarts(): number {
    return this.#options.runner.restarts;
  }

  /** Resolves once the handler is loaded. */
  async ready(): Promise<void> {
    await this.#options.runner.ready?.();
  }

  /** Never rejects. Ends early when the pipeline closes; its results are then discarded. */
  async run(deliveries: readonly Delivery[]): Promise<StageResult> {
    const { runner, handler, signal } = this.#options;
    const work = new StageWork(this.#options);
    let waiting: readonly Waiting[] = deliveries.map((delivery) => ({ delivery, attempt: 1, alone: false }));
    while (waiting.length > 0 && !signal.aborted) {
      const batch = nextBatch(waiting, handler.batchMax);
      const lanes = byLane(batch, runner.lanes);
      const back = await Promise.all(lanes.map((lane) => this.#handle(lane, work)));
      // Events that run again keep their order.
      waiting = [
        ...batch.flatMap((one) => back.find((lane) => lane.has(one))?.get(one) ?? []),
        ...waiting.slice(batch.length),
      ];
      await work.pause();
    }
    return work.staging;
  }

  /** @returns the next attempts, by the attempts that failed or were skipped */
  async #handle(lane: readonly Waiting[], work: StageWork): Promise<ReadonlyMap<Waiting, Waiting>> {
    const back = new Map<Waiting, Waiting>();
    for (const outcome of await this.#options.runner.run(lane.map(({ delivery }) => delivery))) {
      if (outcome.status === 'done') work.take(outcome.result);
      for (const one of outcome.indexes.flatMap((index) => lane[index] ?? [])) {
        if (outcome.status === 'done') continue;
        const next = outcome.status === 'skipped' ? one : work.fail(one, outcome.failure, outcome.indexes.length);
        if (next !== null) back.set(one, next);
      }
    }
    return back;
  }

  /** Idempotent. */
  async close(): Promise<void> {
    await this.#options.runner.close();
  }
}

/** What one run has produced so far. */
class StageWork {
  readonly #options: HandlerStageOptions;
  readonly #results: HandlerResult[] = [];
  readonly #letters: DeadLetter[] = [];
  #skipped = 0;
  #delayMs = 0;

  constructor(options: HandlerStageOptions) {
    this.#options = options;
  }

  get staging(): StageResult {
    return {
      result: joined(this.#results),
      letters: this.#letters,
      skipped: this.#skipped,
    };
  }

  take(result: HandlerResult): void {
    this.#results.push(result);
  }

  /** @returns the next attempt; null if the event is given up */
  fail(one: Waiting, failure: Failure, together: number): Waiting | null {
    const { handler, seams } = this.#options;
    const decision = decideAfterFailure({ attempt: one.attempt, together, failure, chance: seams.random() }, handler);
    if (decision.type === 'retry') {
      this.#delayMs = Math.max(this.#delayMs, decision.delayMs);
      return { ...one, attempt: decision.attempt, alone: true };
    }
    if (decision.type === 'skip') this.#skipped += 1;
    else this.#letters.push(this.#letterOf(one, failure));
    return null;
  }

  /** Waits as long as the retry policy asks for the events that failed. */
  async pause(): Promise<void> {
    const { seams, signal } = this.#options;
    const delayMs = this.#delayMs;
    this.#delayMs = 0;
    if (delayMs > 0) await seams.clock.wait(delayMs, signal).catch(() => {}); // closed meanwhile
  }

  #letterOf({ delivery, attempt }: Waiting, { message }: Failure): DeadLetter {
    const { pipeline, plugin, step, seams } = this.#options;
    const hook = `handler ${step}`;
    const cause = { plugin, hook, message: new PluginError(plugin, hook, new Error(message)).message };
    const { topic, partition, offset } = delivery;
    const event = { ...delivery.event, [PAST]: true };
    const time = new Date(seams.clock.now()).toISOString();
    const place = offset < 0 ? { partition: null, offset: null } : { partition, offset };
    return { pipeline, topic, ...place, event, attempts: attempt, time, cause };
  }
}

/** The event without its mark, if it has passed the operators before; otherwise null. */
export function pastOperators({ [PAST]: isPast, ...event }: CloudEvent): CloudEvent | null {
  return isPast === true ? event : null;
}

/** Events with the same key share a lane; events without a key are spread evenly. */
function byLane(batch: readonly Waiting[], count: number): readonly (readonly Waiting[])[] {
  const lanes = Array.from({ length: Math.max(1, count) }, (): Waiting[] => []);
  for (const [index, one] of batch.entries()) {
    const { key } = one.delivery;
    lanes[key === null ? index % lanes.length : partitionOfKey(key, lanes.length)]?.push(one);
  }
  return lanes.filter((lane) => lane.length > 0);
}

/** The first events that may share a batch, or a single one that failed before. */
function nextBatch(waiting: readonly Waiting[], max: number): readonly Waiting[] {
  const alone = waiting.findIndex((one) => one.alone);
  const together = alone === -1 ? waiting.length : Math.max(1, alone);
  return waiting.slice(0, Math.min(max, together));
}
