/**
 * The last stage of a pipeline: starts, pauses, drains and closes an event's path. sink-parts.ts builds that path, and
 * sink-loop.ts keeps it going.
 *
 *     intake ─▶ scheduler ─▶ driver ⇄ runner
 *                   ▲           │
 *                   │           ▼
 *                 store ◀── committer: effects, events, state, dead letters, waiting events, offsets
 *
 * The driver is executor.ts for a handler, and streams/loop for a stream. The intake, with its scheduler and its store, outlives the sink in a reload.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Scheduler } from '../../../core/events/scheduling/scheduler.ts';
import { instantOf } from '../../events/shared/seams.ts';
import { idleTimer, within } from '../../kit/race-abort.ts';
import { sharedAbort } from '../../kit/shared-abort.ts';
import type { HandlingConfig } from '../base/config/pipeline-config.ts';
import type { Outcome } from '../base/handler/outcome.ts';
import type { SinkCounts } from '../base/pipeline-status.ts';
import type { Driver } from '../event-path/driver.ts';
import type { Intake, IntakeReader } from '../event-path/intake/intake.ts';
import { taskCountsOf } from '../tasks/task-status.ts';
import { fairnessOf } from '../tasks/tenants/fairness.ts';
import { SinkKeys } from './sink-keys.ts';
import { SinkLoop } from './sink-loop.ts';
import { type SinkOptions, SinkParts } from './sink-parts.ts';
import { SinkReport } from './sink-status.ts';
import { WorkMeter } from './work-meter.ts';

/** How often a drain checks for remaining events while none arrive. */
const LAG_MS = 20;
/** The lag includes stored events, so it waits this long for them to be loaded. */
const LOAD_WAIT_MS = 1000;

export class Sink implements IntakeReader {
  readonly intake: Intake;
  readonly parts: SinkParts;
  readonly tasks: SinkParts['tasks'];
  readonly requests: SinkParts['requests'];
  readonly replies: SinkParts['replies'];
  readonly runs: SinkParts['runs'];
  readonly keys: SinkKeys;
  readonly work: WorkMeter;
  readonly report: SinkReport;
  readonly driver: Driver;
  isAttached = false;
  isPaused = false;
  #options: SinkOptions;
  readonly #scheduler: Scheduler;
  readonly #loop: SinkLoop;
  readonly #closing = sharedAbort();

  constructor(options: SinkOptions, driverOf: (sink: Sink) => Driver) {
    this.#options = options;
    this.intake = options.intake;
    this.#scheduler = options.intake.scheduler;
    this.parts = new SinkParts(this, options, () => this.#loop.nextChange());
    this.tasks = this.parts.tasks;
    this.requests = this.parts.requests;
    this.replies = this.parts.replies;
    this.runs = this.parts.runs;
    this.report = new SinkReport(this, this.parts);
    this.work = new WorkMeter({ sink: this, runner: options.runner, clock: options.seams.clock });
    this.#loop = new SinkLoop(this, this.parts);
    this.keys = new SinkKeys(this, this.parts, this.#loop);
    this.driver = driverOf(this);
  }

  /** Requests address this sink by this name. */
  get replyTopic(): string {
    return this.#options.replies.topic;
  }

  /** Whether the sink is started and not closed. It may be paused. */
  get isRunning(): boolean {
    return this.isAttached && !this.#closing.signal.aborted;
  }

  /** This signal is aborted when the sink closes, or another sink takes over. */
  get closing(): AbortSignal {
    return this.#closing.signal;
  }

  get limits(): HandlingConfig['limits'] {
    return this.#options.handler.limits;
  }

  /** Why all its events wait for a deploy, a seek or a reprocess; otherwise null. */
  get heldBecause(): string | null {
    return this.driver.holdUps?.().heldBecause ?? this.intake.subscription.heldBecause();
  }

  get settling(): number {
    return this.parts.committer.settling;
  }

  get freeEvents(): number {
    return this.driver.freeEvents ?? 0;
  }

  get counts(): SinkCounts {
    const { counts } = this.parts.fates;
    const { restarts, calls, totalMs, inner } = this.#options.runner.load;
    const retried = counts.retried + (inner?.retried ?? 0);
    return { ...counts, retried, threadRestarts: restarts, calls, callsMs: totalMs };
  }

  /** Counts the events in flight, excluding parked and delayed ones. */
  get inFlight(): number {
    return this.#scheduler.totals.unfinished - this.#asideInMemory + this.settling + this.intake.arriving;
  }

  /** Counts the parked and delayed events. */
  get setAside(): number {
    return this.#asideInMemory + this.intake.feed.counts.delayed;
  }

  get #storedDue(): number {
    return this.#scheduler.totals.storedDue + this.intake.feed.backlog.size;
  }

  get #asideInMemory(): number {
    const { parked, blocked, delayed } = this.#scheduler.counts;
    return parked + blocked + delayed;
  }

  /** Counts the events that are being handled, or whose results are not committed yet. */
  get unfinished(): number {
    return this.#scheduler.totals.out;
  }

  /** Resolves once the condition holds, or on closing. */
  until(holds: () => boolean): Promise<void> {
    return this.#loop.until(holds);
  }

  /** For the driver: its calls or batches have ended. */
  readonly onOutcomes = (outcomes: readonly Outcome[]): void => this.#loop.onOutcomes(outcomes);

  /** See `SinkLoop`. */
  get isQuiet(): boolean {
    return this.#loop.isQuiet;
  }

  /** Counts the running calls of the handler and its tasks. */
  get calls(): number {
    return this.#options.runner.load.running + (this.tasks?.attempts.size ?? 0);
  }

  /** Counts the events that are due and not finished; null if the propagator cannot tell, or fails. */
  async lag(): Promise<number | null> {
    const { intake } = this;
    if (intake.loadingSinceMs !== null) {
      await within(LOAD_WAIT_MS, intake.loaded(), idleTimer);
      if (intake.loadingSinceMs !== null) return null;
    }
    try {
      const lag = await intake.subscription.lag();
      return lag === null ? null : lag + this.#storedDue;
    } catch {
      return null;
    }
  }

  /** Attaches the sink to the intake, and lets events flow. */
  run(): void {
    // The halt outlives a reload, like the scheduler.
    if (this.intake.halted !== null) return void this.close().catch(() => {}); // the stop closes it again
    const { handler, inFlightMax, timeoutMs, hasState, runner, replies, seams } = this.#options;
    const { setAsideMax, stateMiB, backlogMiB, stopTimeoutMs } = handler;
    const { order: by, limits } = runner;
    this.isAttached = true;
    this.parts.fates.activeMs = seams.clock.elapsedMs();
    const fairness = fairnessOf(handler, runner, seams.log);
    const flow = { inFlightMax, setAsideMax, stateMiB, backlogMiB, fairness, timeoutMs, replyTopic: replies.topic };
    // With tasks, the limiter counts those. After operators, the handler's stage has it.
    const shared = this.tasks === null && by === 'key' ? this.parts.limiterOf() : null;
    this.intake.attach(this, {
      ...flow,
      onErased: (deliveries) => this.keys.onErased(deliveries),
      by,
      limits,
      shared,
      hasTimers: hasState,
      startOn: runner.startOn,
      stopTimeoutMs,
      hasTasks: this.tasks !== null,
      expiryTimer: this.runs?.expiryTimer,
    });
    if (this.#options.view !== undefined) this.keys.follow();
    this.intake.store.reveal = (key) => (this.isRunning ? this.#reveal(key) : undefined);
    this.parts.kept?.start();
    // A pause may have come during the reload that has created this sink.
    this.tasks?.followPause();
    this.driver.begin?.();
    this.onChange();
  }

  /** Commits what a read of the key's records, or of all records, has to see. */
  #reveal(key: string | null): Promise<void> | undefined {
    return this.tasks?.reveal(key) ?? (key === null ? undefined : this.runs?.decisions.reveal(key));
  }

  /** Takes a new `concurrency` and new `limits`, and interrupts nothing. */
  setLimits(changed: Pick<SinkOptions, 'handler' | 'inFlightMax'> & { readonly concurrency: number }): void {
    const { concurrency, handler, inFlightMax } = changed;
    const { runner, seams } = this.#options;
    const { limits } = handler;
    this.#options = { ...this.#options, handler, inFlightMax };
    runner.setLimits({ concurrency, limits });
    // Otherwise `run` passes them on.
    if (this.isAttached)
      this.intake.setLimits({ inFlightMax, limits: runner.limits, fairness: fairnessOf(handler, runner, seams.log) });
    this.tasks?.setLimits({ slots: runner.load.slots, limits });
    this.onChange();
  }

  /** Starts nothing and pulls nothing until `resume`; running handlers finish. Idempotent. */
  pause(): void {
    this.isPaused = true;
    this.#options.runner.recall();
    this.tasks?.recall();
  }

  resume(): void {
    this.isPaused = false;
    this.onChange();
  }

  /** Aborts the signals of running events when the stop timeout expires. Failures after that don't count as attempts. */
  abortRunning(): void {
    this.parts.fates.isAborting = true;
    this.#options.runner.abort(() => true, 'the pipeline is stopping, and stopTimeoutMs has passed');
    this.tasks?.stop();
  }

  followDecisions(): void {
    this.runs?.decisions.follow().catch((error: unknown) => this.intake.haltIfBug(error)); // otherwise it has closed
  }

  /**
   * Resolves once nothing is in progress here and nothing waits in the propagator, or on closing. Ignores parked and delayed
   * events.
   */
  untilIdle(): Promise<void> {
    if (this.parts.batchWait === null) return this.#untilIdle();
    const waitAgain = this.parts.batchWait.suspend();
    this.onChange();
    return this.#untilIdle().finally(waitAgain);
  }

  async #untilIdle(): Promise<void> {
    const { seams, hasState } = this.#options;
    const { intake } = this;
    const { signal } = this.#closing;
    const isBusy = (): boolean =>
      this.inFlight > 0 ||
      intake.feed.hasBacklog ||
      !this.#loop.isQuiet ||
      (this.tasks?.isStopped === false && !this.tasks.isPaused && taskCountsOf(intake).open > 0) ||
      intake.loadingSinceMs !== null ||
      intake.feed.waitMs(instantOf(seams.clock)) === 0 ||
      (hasState && this.#scheduler.counts.overdue > 0 && (this.#scheduler.timers.hasReleased || intake.hasRoom));
    while (!signal.aborted) {
      // One turn of the event loop lets a pull resolve if a propagator in memory has events.
      await nextTurn();
      const isAtRest = !isBusy() && intake.isStarted && intake.isAtRest;
      // A durable propagator may have events that it has not fetched or handed out yet. Its lag includes them.
      const lag = isAtRest ? ((await this.lag()) ?? 0) : Infinity;
      if (lag <= this.#scheduler.totals.creditsAside + this.#storedDue && !isBusy()) {
        if (this.driver.untilDone) await this.driver.untilDone();
        return await this.parts.committer.saveOffsets();
      }
      if (isBusy() || (this.isPaused && !isAtRest)) await this.#loop.nextChange();
      else if (isAtRest) await seams.clock.wait(LAG_MS, signal).catch(() => {}); // closed
    }
  }

  /** Resolves at the first change after which nothing is running or being committed, or the signal is aborted. */
  async nextRest(signal: AbortSignal): Promise<void> {
    await this.#loop.nextChange();
    await this.#loop.until(() => this.#loop.isQuiet || signal.aborted);
  }

  /** Resolves once no event is running or being committed, or on closing. Waiting events stay. */
  async untilHandlersFinish(): Promise<void> {
    this.#loop.quietWaits += 1;
    await this.#loop.until(() => this.#loop.isQuiet);
    await this.parts.committer.saveOffsets();
    this.#loop.quietWaits -= 1;
  }

  /**
   * A paused sink still commits: timeouts of requests, for example, or backoffs after a change of the clock. This stops those too,
   * until `endHold` (E110). Resolves once the last transaction is over, or on closing.
   */
  async hold(): Promise<void> {
    this.parts.committer.isSuspended = true;
    await this.untilHandlersFinish();
  }

  endHold(): void {
    this.parts.committer.isSuspended = false;
    this.onChange();
  }

  /** Resolves once the outcomes, interruptions and retries of tasks are committed, or on closing. */
  async untilTasksAreStored(): Promise<void> {
    await this.#loop.until(() => this.parts.committer.isSuspended || this.tasks?.isStored !== false);
  }

  /** Resolves once no task is running, or on closing. */
  async untilTasksFinish(): Promise<void> {
    await this.#loop.until(() => !this.tasks?.attempts.size);
  }

  /** Stops for good, and leaves the intake to another sink. The caller pauses this one first, and closes it afterwards. */
  async handOver(): Promise<void> {
    while (!this.#loop.isQuiet && !this.#closing.signal.aborted) await this.untilHandlersFinish();
    this.detach();
  }

  /** Ends its work at once. `close` then leaves the intake open. */
  detach(): void {
    if (this.isAttached) this.intake.detach();
    this.isAttached = false;
    this.#closing.abort(new Error('another sink takes over'));
    this.#loop.wake();
  }

  /** Running events end with their thread. Closes the intake too, if it is attached. Idempotent. */
  async close(): Promise<void> {
    const { runner, writer } = this.#options;
    this.#closing.abort(this.intake.halted ?? new Error('the pipeline was closed'));
    this.#loop.close();
    if (this.driver.close) await this.driver.close();
    if (this.isAttached) await this.intake.close();
    writer.close();
    await runner.close();
  }

  onConfigured(): void {
    this.driver.onConfigured?.();
  }

  onMarks(): void {
    this.parts.cancels.stop(({ delivery, stored }) => this.#scheduler.marks.cover(delivery, stored));
  }

  onLeaving(): void {
    this.tasks?.onLeaving();
    this.#options.runner.recall();
  }

  onDropped(partition: number): void {
    const { runner } = this.#options;
    runner.recall();
    const reason = `partition ${partition} has moved, or was assigned again`;
    runner.abort(({ status }) => status === 'revoked', reason);
    this.tasks?.onDropped(reason);
    if (this.runs?.decisions.isOpen) this.followDecisions();
  }

  onChange(): void {
    if (this.isAttached) this.#loop.onChange();
  }

  onArrived(): void {
    if (this.isAttached) this.#loop.onArrived();
  }

  watchOnce(listener: () => void): void {
    this.#loop.watchOnce(listener);
  }
}
