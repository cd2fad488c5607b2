/** What you can do to the event time of running pipelines: `advanceTime` (E533), and the later steps of a reprocess. */

import { type AdvanceReport, type DueCount, sumOfDue } from '../../../../core/events/reprocess/advance.ts';
import { FIRST_ROUND } from '../../../../core/events/reprocess/round.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import type { Closing } from '../../../streams/operators/time-orders.ts';
import type { Advance } from '../../lifecycle/advances.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';
import type { ClosingRequest, DueRequest, OtherProcesses } from '../reprocess/other-processes.ts';
import { closeOwn, pausedError, untilClosed } from './closing.ts';
import { RoundSteps, untilDone } from './round-steps.ts';
import { feedersOf, untilAllIsHandled } from './stored-events.ts';

export interface AdvanceOptions {
  readonly toMs: number;
  readonly dryRun?: boolean | undefined;
  /** Ends the wait for the backlog. Once that is handled, the advance completes in any case. */
  readonly signal?: AbortSignal | undefined;
}

export class TimeOperations {
  readonly #running: RunningPipelines;
  readonly #others: OtherProcesses;
  readonly #steps: RoundSteps;

  constructor(running: RunningPipelines, others: OtherProcesses) {
    this.#running = running;
    this.#others = others;
    this.#steps = new RoundSteps(running, others);
  }

  /** Takes up what a reprocess or the last run has left. Idempotent. */
  continue(): void {
    const { unfinished } = this.#running.services.advances;
    this.#steps.start();
    for (const { name, storedName } of this.#running.config.pipelines) {
      const advance = unfinished.get(storedName);
      if (advance !== undefined && unfinished.delete(storedName)) this.#finishLater(name, storedName, advance);
    }
  }

  untilCounted(pipeline: string, signal?: AbortSignal): Promise<void> {
    return this.#steps.untilCounted(pipeline, signal);
  }

  closeOwn(request: ClosingRequest): Closing {
    return closeOwn(this.#running, request);
  }

  /** For the partitions of this process. */
  async countOwnDue({ pipeline, toMs }: DueRequest): Promise<readonly DueCount[]> {
    return (await this.#running.byName.get(pipeline)?.stages.sink?.orders?.countDue(toMs)) ?? [];
  }

  /** @throws RangeError with the reason for a refusal */
  async advance(pipeline: string, { toMs, dryRun = false, signal }: AdvanceOptions): Promise<AdvanceReport> {
    const { services, lock } = this.#running;
    const { storedName } = this.#running.configOf(pipeline);
    lock.checkNotHeld();
    this.#checkCanAdvance(pipeline);
    await this.#others.requireOfOthers(pipeline, 'advanceTime');
    if (dryRun) return await this.#report(pipeline, toMs, (await feedersOf(this.#running, pipeline)).warnings);
    await this.untilCounted(pipeline, signal);
    const advance = { toMs, round: this.#roundOf(storedName) };
    await untilAllIsHandled(this.#running, pipeline, { others: this.#others, signal });
    this.#checkCanAdvance(pipeline);
    const report = await this.#report(pipeline, toMs);
    // State in memory does not outlive a crash, so there would be nothing to complete.
    if (this.#isDurable(pipeline)) await services.advances.begin(storedName, advance);
    await this.#finish(pipeline, storedName, advance).catch((cause: unknown) => {
      this.#finishLater(pipeline, storedName, advance);
      if (this.#roundOf(storedName) !== advance.round) throw cause;
      throw new Error(`the advance of ${pipeline} has begun, and continues by itself: ${messageOf(cause)}`, { cause });
    });
    return report;
  }

  #checkCanAdvance(pipeline: string): void {
    const { stages, state, reprocess } = this.#running.named(pipeline);
    if (reprocess !== null) throw new RangeError(`pipeline ${pipeline} is being reprocessed: wait until it runs again`);
    // A reload replaces the sink of a pipeline with operators.
    if (this.#running.configOf(pipeline).operators.length === 0 || stages.sink?.orders === null)
      throw new RangeError(`pipeline ${pipeline} has no operator that acts on time, such as window or join`);
    if (state === 'paused') throw pausedError(pipeline);
  }

  async #report(pipeline: string, toMs: number, warnings: readonly string[] = []): Promise<AdvanceReport> {
    const request = { pipeline, toMs };
    const counts = [await this.countOwnDue(request), ...(await this.#others.dueInOthers(request))];
    const nowMs = this.#running.services.seams.clock.now();
    const warning =
      'that time is in the future, so live events are discarded as late until then. Only a reprocess takes that back';
    return {
      pipeline,
      closes: sumOfDue(counts.filter(({ length }) => length > 0)),
      warnings: toMs > nowMs ? [warning, ...warnings] : warnings,
    };
  }

  async #finish(pipeline: string, storedName: string, advance: Advance): Promise<void> {
    const { advances, draining: signal, seams } = this.#running.services;
    await untilClosed(this.#running, { pipeline, ...advance }, { others: this.#others, signal });
    if (this.#isDurable(pipeline)) await advances.end(storedName, advance);
    seams.log.info(`${pipeline}: its event time is advanced to ${new Date(advance.toMs).toISOString()}`);
  }

  #finishLater(pipeline: string, storedName: string, advance: Advance): void {
    const attempt = async (): Promise<void> => {
      const name = this.#running.config.pipelines.find((one) => one.storedName === storedName)?.name;
      if (name !== undefined && this.#roundOf(storedName) === advance.round)
        await this.#finish(name, storedName, advance);
      else await this.#running.services.advances.end(storedName, advance);
    };
    void untilDone(this.#running.services, `${pipeline}: its advance waits`, attempt);
  }

  #isDurable(pipeline: string): boolean {
    return this.#running.named(pipeline).intake?.store.kind === 'durable';
  }

  #roundOf(storedName: string): string {
    return this.#running.services.rounds.of(storedName) ?? FIRST_ROUND;
  }
}
