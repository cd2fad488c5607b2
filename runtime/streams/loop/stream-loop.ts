/**
 * A stream's own loop: it takes the stored batches that have arrived, runs the steps on them, and commits. It also runs the operators
 * of the rc file.
 *
 *     topic, or merged inputs ─ ranges ─▶ loop ─▶ steps ─▶ one outcome for each batch ─▶ committer
 *                                          └─ a tick, an erase or a backfill's work, between two batches
 *
 * Each batch starts from the state that the one before has left, without waiting for its commit (E30). Ordinary events stay *ranges* of
 * bytes all the way. An event that is delayed, expires or fails has the same fate as a handler's (fates.ts).
 */

import type { Instant } from '../../../core/events/envelope/event-times.ts';
import type { KeySelection } from '../../../core/events/envelope/key-selection.ts';
import type { PendingEvent } from '../../../core/events/scheduling/pending-event.ts';
import type { Scheduler } from '../../../core/events/scheduling/scheduler.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import type { Driver, EntryEraser, HoldUps, Leave } from '../../pipelines/event-path/driver.ts';
import { type Gate, Gates } from '../../pipelines/event-path/gates.ts';
import type { Sink } from '../../pipelines/sink/sink.ts';
import type { HeldClocks } from '../operators/held-clocks.ts';
import type { OperatorRunner } from '../operators/operator-runner.ts';
import { BatchCommits } from './batch-commits.ts';
import { TickSchedule } from './tick-schedule.ts';

/** Stops the steps while their topic grows. streams/growth implements it. */
export interface GrowthHold {
  readonly isHolding: boolean;
  /** What they wait for in a growth, and since which elapsed time. */
  readonly holdUp: string | null;
  readonly stoppedSinceMs: number | null;
  /** Says which open state a growth has split lately. */
  readonly splitState: string | null;
  start(): void;
}

export class StreamLoop implements Driver {
  readonly runner: OperatorRunner;
  readonly listener: BatchCommits;
  readonly ticks: TickSchedule;
  /** Null unless the steps store state beside a topic that can grow. */
  growth: GrowthHold | null = null;
  readonly #sink: Sink;
  readonly #scheduler: Scheduler;
  readonly #gates: Gates;
  /** No batch or tick starts while an erase runs, or a caller of `whileStill`. */
  #isErasing = false;
  #stills = 0;
  /** Whether the last step has left calls of `mapAsync`, or their batches, under way. */
  #hasBegunCalls = false;

  constructor(sink: Sink, runner: OperatorRunner) {
    const { fates, path, intake } = sink.parts;
    const { calls } = runner;
    this.runner = runner;
    this.#sink = sink;
    this.#scheduler = intake.scheduler;
    this.listener = new BatchCommits(fates, intake.scheduler.ranges);
    this.ticks = new TickSchedule(sink, runner);
    fates.reports = runner.reports;
    if (calls === null) {
      this.#gates = new Gates(path, fates, { first: [this.#holdForState] });
      return;
    }
    // The calls of an event that may have crashed the process run alone.
    const waitForCalls: Gate = () => (calls.isBusy && path.guard?.isActive ? 'wait' : 'pass');
    const holdForCalls: Gate = (next) => (calls.holds(next) ? 'taken' : 'pass');
    this.#gates = new Gates(path, fates, { first: [this.#holdForState, waitForCalls], last: holdForCalls });
    calls.isOrdinary = (event) => this.#gates.isOrdinary(event);
    calls.onChange = () => sink.onChange();
  }

  // 1. Batches and ticks

  begin(): void {
    const { tick, clocks } = this.runner;
    this.growth?.start();
    if (tick !== undefined) void this.ticks.keepTicking();
    if (clocks === null) return;
    clocks.onDue = this.ticks.onReleased;
    // It loads the state, whose windows may hold later pipelines.
    this.ticks.onReleased();
  }

  step(now: Instant, { isPaused, room }: Leave): void {
    const { ticks, runner } = this;
    const isFree = room !== 'nothing' && !this.#isErasing && this.#stills === 0 && !this.growth?.isHolding;
    const isOpen = isFree && !isPaused;
    const mayTick = isOpen && room === 'everything';
    if (mayTick) ticks.takeRelease();
    // A backfill may need the slots of the calls that wait for their retry.
    runner.calls?.step(isOpen, this.#stills > 0);
    // Also while nothing may start, or the intake would decode what it reads meanwhile.
    this.onConfigured();
    if (isOpen ? ticks.status === 'waiting' : isFree && this.#finishesCalls) this.#startBatches(now);
    if (mayTick && ticks.status === 'due' && this.#scheduler.totals.out === 0) ticks.run();
    this.#sink.parts.fates.settleExpired();
    this.#hasBegunCalls = runner.calls !== null && (runner.calls.isBusy || this.#isHandling);
  }

  /** Allows ranges, unless something has to see each event by itself (E641). */
  onConfigured(): void {
    const { fates, path } = this.#sink.parts;
    const isWatched = fates.hooks.isOn || path.timeline?.isOn || path.guard?.looksAtEach;
    this.#scheduler.allowRanges(!isWatched && this.#scheduler.onFinished === null);
  }

  /** A paused loop still finishes the events whose calls have begun, so that a stop or a deploy repeats none of those (E651). */
  get #finishesCalls(): boolean {
    return this.#hasBegunCalls && this.ticks.status !== 'running' && !this.#sink.parts.committer.isSuspended;
  }

  #startBatches(now: Instant): void {
    const { runner } = this;
    const { hooks } = this.#sink.parts.fates;
    if (runner.isOccupied) return;
    runner.states.follow();
    if (!this.#scheduler.mayHaveNext) return;
    this.#gates.now = now;
    hooks.begin();
    while (!runner.isOccupied && !runner.isFull) {
      const batch = this.#gates.takeBatch(runner.batchMax, runner.calls?.countPrepared);
      if (batch.length === 0) break;
      // On worker threads, the partitions run side by side.
      for (const part of runner.isParallel ? Map.groupBy(batch, ({ partition }) => partition).values() : [batch])
        runner.run(part, this.#sink.onOutcomes);
    }
    hooks.announce();
  }

  readonly #holdForState: Gate = (next: PendingEvent) => {
    const wait = this.runner.states.waitFor(next.partition);
    if (wait === null) return 'pass';
    void wait.then(this.#scheduler.hold(next)).then(() => this.#sink.onChange());
    return 'taken';
  };

  get isPlain(): boolean {
    return this.runner.calls === null && this.#sink.parts.path.guard?.isActive !== true;
  }

  get resultsPerCommit(): number {
    return this.runner.batchesPerCommit;
  }

  get freeEvents(): number {
    return this.runner.freeEvents;
  }

  // 2. Work between two batches

  /** Whether a batch or a tick is running, or waits for its commit. */
  get #isHandling(): boolean {
    return this.#scheduler.totals.out > 0 || this.ticks.status === 'running';
  }

  get #isAtRest(): boolean {
    return !this.#isHandling && !this.#isErasing && this.#sink.parts.committer.isIdle;
  }

  /** Resolves once the ticks that are due or running are committed, or on closing. If there are none, it waits for the next. */
  async untilTicked(): Promise<void> {
    await this.#sink.until(() => this.ticks.status !== 'waiting');
    await this.#sink.until(() => this.ticks.status === 'waiting');
  }

  async untilDone(): Promise<void> {
    await this.clocks?.untilReleased();
  }

  /** Resolves once no batch, tick or erase is under way, or on closing. The steps must not take what follows for silence. */
  async untilAtRest(): Promise<void> {
    this.runner.recall();
    await this.#sink.until(() => this.#isAtRest && this.#stills === 0);
  }

  /** For a backfill: does the work once all earlier batches are committed. A stop waits for it as for a batch. */
  async whileStill<Result>(work: () => Promise<Result>, signal: AbortSignal): Promise<Result> {
    this.#stills += 1;
    try {
      const resting = this.#sink.until(() => this.#isAtRest);
      await raceAbort(resting, signal);
      this.#sink.closing.throwIfAborted();
      return await work();
    } finally {
      this.#stills -= 1;
      this.#sink.onChange();
    }
  }

  async whileErasing(keys: KeySelection, erase: (eraseEntries: EntryEraser) => Promise<void>): Promise<void> {
    if (this.growth?.isHolding) await this.#sink.until(() => !this.growth?.isHolding);
    this.#isErasing = true;
    try {
      await this.#sink.until(() => !this.#isHandling);
      await erase(() => this.runner.erase(keys));
    } finally {
      this.#isErasing = false;
    }
  }

  /** The intake's mirror finds the position of the tables' copies, so they close first. */
  async close(): Promise<void> {
    await this.runner.states.close({ saves: this.#sink.intake.halted === null });
  }

  // 3. What it waits for

  get isBusy(): boolean {
    const hasWork = this.ticks.status === 'running' || this.runner.calls?.isBusy === true;
    return this.#stills > 0 || (hasWork && !this.#sink.parts.committer.isSuspended);
  }

  get isMomentary(): boolean {
    const { clock } = this.#sink.parts.options.seams;
    return clock.isVirtual === true && this.ticks.status === 'running' && this.ticks.beganMs === clock.elapsedMs();
  }

  get hasOutage(): boolean {
    return this.runner.calls?.outage != null;
  }

  /** Null without `window` and `join`. */
  get clocks(): HeldClocks | null {
    return this.runner.clocks;
  }

  /** Whether all that is left of the batch of a handler after operators has asked to wait. The batches before it are committed. */
  get isPostponed(): boolean {
    return this.runner.isPostponed && this.#sink.parts.committer.isIdle;
  }

  get postponedPartitions(): readonly number[] {
    return this.isPostponed ? this.#sink.intake.partitions : (this.runner.calls?.postponedPartitions ?? []);
  }

  get hasWaitingResults(): boolean {
    return this.runner.resultsOutage !== null;
  }

  holdUps(): HoldUps {
    const { states, calls, resultsOutage: outage } = this.runner;
    const { restoring: restore, largeState, heldBecause } = states;
    const { holdUp: stopCause = null, stoppedSinceMs = null, splitState = null } = this.growth ?? {};
    const awaitedStep = calls?.awaitedStep ?? null;
    return { restore, stopCause, stoppedSinceMs, outage, awaitedStep, heldBecause, largeState, splitState };
  }
}
