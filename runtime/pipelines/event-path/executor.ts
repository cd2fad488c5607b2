/**
 * Runs a handler's events and timers: it gives the runner those that may start.
 *
 *     scheduler ──▶ gates ──▶ executor ──▶ runner ──▶ outcome ──▶ fates ──▶ committer
 *
 * The scheduler says which event is next, and gates.ts checks it. The runner calls the handler, and checks its result
 * (results/handler-result.ts). fates.ts turns the outcome into a commit, a retry, a parked key or a dead letter.
 * Nothing here outlives a reload.
 */

import type { Instant } from '../../../core/events/envelope/event-times.ts';
import type { BatchWait } from '../../../core/events/scheduling/batch-wait.ts';
import type { PendingEvent } from '../../../core/events/scheduling/pending-event.ts';
import type { HookTable } from '../../../core/hooks/plugin-hooks.ts';
import type { HandlerRunner, Run, RunSource } from '../base/handler/handler-runner.ts';
import type { Outcome } from '../base/handler/outcome.ts';
import type { Driver, Leave } from './driver.ts';
import { EventReports } from './event-reports.ts';
import type { Fates } from './fates.ts';
import { type Gate, type GateOptions, Gates } from './gates.ts';

export interface ExecutorOptions extends GateOptions {
  readonly runner: HandlerRunner;
  /** Absent or null if batches start at once. */
  readonly batchWait?: BatchWait | null;
  /** Each attempt is reported to these hooks. */
  readonly hooks: HookTable;
}

export class Executor implements Driver, RunSource {
  readonly listener: Fates;
  readonly #options: ExecutorOptions;
  readonly #gates: Gates;

  /** @param onOutcomes  passes them to the fates */
  constructor(options: ExecutorOptions, fates: Fates, onOutcomes: (outcomes: readonly Outcome[]) => void) {
    const { runner, lingering } = options;
    const holdBehindLingering: Gate | undefined =
      lingering && ((next) => (lingering.holdIfRunning(next) ? 'taken' : 'pass'));
    this.listener = fates;
    this.#options = options;
    this.#gates = new Gates(options, fates, { first: [holdBehindLingering] });
    const reports = new EventReports(options);
    fates.reports = reports;
    runner.watch(reports);
    runner.listen(onOutcomes);
  }

  step(now: Instant, { isPaused, room }: Leave): void {
    if (!isPaused && room !== 'nothing') this.start(now);
    this.listener.settleExpired();
  }

  /** Gives the runner as many events as it has room for. It calls `peek`, and `take` or `takeBatch`. */
  start(now: Instant): void {
    this.#gates.now = now;
    this.listener.hooks.begin();
    this.#options.runner.feed(this);
    this.announce();
  }

  peek(): PendingEvent | null {
    const { runner, batchWait } = this.#options;
    const next = this.#gates.next();
    return next !== null && runner.unit === 'batch' && batchWait?.holds(next, this.#gates.now) ? null : next;
  }

  take(max: number): Run {
    const gates = this.#gates;
    const events = gates.takeRun(max);
    return { events, record: gates.record, ended: events[0]?.kind.taskOf ? gates.ended : null };
  }

  takeBatch(max: number): readonly PendingEvent[] {
    return this.#gates.takeBatch(max);
  }

  announce(): void {
    this.listener.hooks.announce();
  }
}
