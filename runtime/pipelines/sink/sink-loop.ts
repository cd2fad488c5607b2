/** Keeps a sink going: after each change, it gives every part a step, sets one alarm, and wakes the callers that wait. */

import { DISK_HOLD_MS } from '../../../core/events/disk/disk-level.ts';
import type { Instant } from '../../../core/events/envelope/event-times.ts';
import { STUCK_MS } from '../../../core/events/scheduling/index-plan.ts';
import type { Scheduler } from '../../../core/events/scheduling/scheduler.ts';
import type { Ticker } from '../../../core/hooks/steps.ts';
import { invariant } from '../../../core/kit/assert.ts';
import { instantOf } from '../../events/shared/seams.ts';
import { Recounts } from '../../kit/test-checks.ts';
import type { RunnerCalls, TickKind } from '../base/handler/handler-runner.ts';
import type { Outcome } from '../base/handler/outcome.ts';
import type { IntakeReader } from '../event-path/intake/intake.ts';
import { taskCountsOf, UNDECLARED } from '../tasks/task-status.ts';
import { type Flow, FlowMonitor } from './flow-monitor.ts';
import type { SinkParts, SinkState } from './sink-parts.ts';

/** An alarm set for later than this fires early and checks again: delayed events wait for wall time, and the clock may be set. */
const ALARM_MAX_MS = 60_000;
/** How often operators can act because time has passed. */
const TICK_MS = 1000;

/** What the steps of one `onChange` tell later steps. */
interface Pass {
  waitsForDisk: boolean;
  mayStart: boolean;
  isBlocked: boolean;
  indexMs: number | null;
}

/** What a part does after every change. */
interface SinkStep {
  step?(now: Instant, pass: Pass): void;
  /** Milliseconds until it has something to do; null if it waits for no time. Called after all steps. */
  waitMs?(now: Instant, pass: Pass): number | null;
}

type LoopedSink = SinkState & Flow & Pick<IntakeReader, 'followDecisions'>;

export class SinkLoop {
  /** While this is true, operators start nothing. */
  isErasingEntries = false;
  /** Counts the callers of `whileStill`. The operators start nothing for them either. */
  stills = 0;
  /** Counts the callers that wait for `isQuiet`. */
  quietWaits = 0;
  readonly #sink: LoopedSink;
  readonly #parts: SinkParts;
  readonly #scheduler: Scheduler;
  readonly #monitor: FlowMonitor;
  readonly #steps: readonly SinkStep[];
  readonly #recounts = new Recounts(1 / 4);
  #alarm: { readonly atMs: number; readonly abort: AbortController } | null = null;
  /** The value of `intake.loads` that `#followLoads` saw last. */
  #loads = 0;
  /** What the time-based work of operators is doing. */
  #tick: 'waiting' | 'due' | 'running' = 'waiting';
  /** What the tick that is due or running is for. */
  #tickKind: TickKind = 'all';
  /** When the last tick began. */
  #tickedMs = 0;
  #hasReleased = false;
  /** Whether the last change has left calls or batches of a definition with `mapAsync` under way. */
  #hasBegun = false;
  /** These functions are called once, at the next change. */
  #waiting: (() => void)[] = [];

  constructor(sink: LoopedSink, parts: SinkParts) {
    this.#sink = sink;
    this.#parts = parts;
    this.#scheduler = parts.intake.scheduler;
    this.#monitor = new FlowMonitor({ ...parts.options, flow: sink, scheduler: this.#scheduler });
    this.#steps = this.#listSteps().filter((step) => step !== null);
    parts.options.runner.listen((outcomes) => this.#onOutcomes(outcomes));
  }

  /** Does everything that can be done now. Every change ends here. */
  onChange(): void {
    if (!this.#sink.isRunning) return;
    try {
      if (this.#recounts.isDue()) this.#recount();
      this.#runSteps();
    } catch (error) {
      if (!this.#parts.intake.haltIfBug(error)) throw error;
    }
  }

  #onOutcomes(outcomes: readonly Outcome[]): void {
    const { executor, intake } = this.#parts;
    if (this.#sink.closing.aborted) return;
    const { outage } = executor;
    try {
      executor.onOutcomes(outcomes);
    } catch (error) {
      if (!intake.haltIfBug(error)) throw error;
      return;
    }
    if (outage === null && executor.outage !== null) this.#monitor.look();
    this.onChange();
  }

  #recount(): void {
    this.#recounts.onChecked(this.#scheduler.checkAll());
    if (this.#scheduler.totals.out > 0 || !this.#parts.committer.isIdle || this.#parts.committer.retrying > 0) return;
    const uncommitted = this.#parts.intake.store.keys.size;
    invariant(uncommitted === 0, 'E83: a key has uncommitted state only while a commit waits', { uncommitted });
  }

  #runSteps(): void {
    const { intake } = this.#parts;
    const now = instantOf(this.#parts.options.seams.clock);
    const pass: Pass = { waitsForDisk: false, mayStart: false, isBlocked: false, indexMs: null };
    let waitMs = Infinity;
    for (const one of this.#steps) one.step?.(now, pass);
    for (const one of this.#steps) waitMs = Math.min(waitMs, one.waitMs?.(now, pass) ?? Infinity);
    this.#setAlarm(waitMs, now);
    const isWaiting = intake.loadingSinceMs !== null || this.#monitor.hasLogged || this.#scheduler.counts.overdue > 0;
    if ((!this.isQuiet && !this.#isTestTick) || isWaiting || (!this.#sink.isPaused && !intake.hasRoom))
      this.#monitor.watch();
    this.wake();
  }

  /** In a test, a tick alone is no reason to look for a stall. That timer would keep the clock from skipping ticks. */
  get #isTestTick(): boolean {
    const { committer, options } = this.#parts;
    const { clock } = options.seams;
    if (!clock.isVirtual || this.#tick !== 'running' || this.#tickedMs !== clock.elapsedMs()) return false;
    return committer.isIdle && this.#sink.report.stall() === null;
  }

  /** The steps of `onChange`, in order. Null stands for a part that this pipeline does not have. */
  #listSteps(): readonly (SinkStep | null)[] {
    const { intake, tasks, bars, lingering, gate, batchWait, cancels, erasedUnread, runs } = this.#parts;
    const { scheduler } = intake;
    return [
      // Take what is due. Also while it is paused, so that timers keep their place among the events.
      intake.feed,
      bars,
      tasks && { step: (now) => this.#takeDueTasks(now) },
      { step: (now) => scheduler.wake(now), waitMs: (now) => scheduler.waitMs(now) },
      { step: () => intake.markTimers() },
      // Start events, then tasks.
      lingering,
      { step: () => gate.step(), waitMs: (now) => gate.nextMs - now.elapsedMs },
      { step: (now, pass) => this.#start(now, pass), waitMs: (_, pass) => (pass.waitsForDisk ? DISK_HOLD_MS : null) },
      batchWait,
      intake.guard,
      tasks && { step: () => tasks.order.step(this.#sink.isPaused || tasks.isPaused) },
      tasks,
      // Clean up, and make room.
      { step: () => this.#followLoads() },
      cancels,
      erasedUnread,
      this.#parts.kept,
      ...(runs?.steps ?? []),
      { step: (now, pass) => this.#makeRoom(now, pass), waitMs: (_, pass) => (pass.isBlocked ? STUCK_MS : null) },
      // Commit, and pull. At an `indexMs` of 0, the committer is already working on it.
      { step: (_, pass) => this.#commit(pass), waitMs: (_, pass) => pass.indexMs || null },
      { step: () => intake.pullIfRoom() },
    ];
  }

  #takeDueTasks(now: Instant): void {
    // Each reply or replaced task needs a commit, so many of them would hold up a reload or a stop. They stay stored meanwhile.
    const mayEnd = !this.#sink.isPaused || this.quietWaits === 0;
    this.#parts.tasks?.takeDue(now, mayEnd);
    if (mayEnd) this.#parts.requests?.step();
  }

  #start(now: Instant, pass: Pass): void {
    const { disk, entries, executor } = this.#parts;
    const allowed = disk.step(now.elapsedMs);
    const { calls } = this.#parts.options.runner;
    const isFree = !entries.isFull && !this.isErasingEntries && this.stills === 0 && !this.#sink.growth?.isHolding;
    const isOpen = isFree && !this.#sink.isPaused;
    pass.waitsForDisk = allowed !== 'everything';
    pass.mayStart = isOpen && !pass.waitsForDisk;
    if (pass.mayStart) this.#takeRelease();
    // A backfill may need the slots of the calls that wait for their retry.
    calls?.step(isOpen && allowed !== 'nothing', this.stills > 0);
    if (isFree && allowed !== 'nothing' && (isOpen ? this.#tick === 'waiting' : this.#finishesCalls))
      executor.start(now);
    else executor.allowRanges();
    if (pass.mayStart && this.#tick === 'due') this.#tickWhenQuiet();
    executor.settleExpired();
    if (calls) this.#followCalls(calls);
  }

  /** A paused sink still finishes the events whose calls have begun, so that a stop or a deploy repeats none of those (E651). */
  get #finishesCalls(): boolean {
    return this.#hasBegun && this.#tick !== 'running' && !this.#parts.committer.isSuspended;
  }

  #followCalls(calls: RunnerCalls): void {
    this.#hasBegun = calls.isBusy || this.isHandling;
    if (!this.#monitor.hasLogged && calls.outage !== null) this.#monitor.look();
  }

  /** Moves waiting events to the index, so that the events behind them can be read. */
  #makeRoom(now: Instant, pass: Pass): void {
    // In the index, cancels would count as a backlog, which such a disk holds.
    if (!pass.waitsForDisk && !this.#parts.disk.isCritical) this.#parts.intake.readAhead(now);
    else this.#scheduler.fair?.postponeShelving(now.elapsedMs);
    pass.isBlocked = !this.#sink.isPaused && this.#isBlocked;
    if (pass.isBlocked) this.#scheduler.relieve(now.elapsedMs, this.#parts.options.runner.load.meanMs ?? 0);
  }

  #commit(pass: Pass): void {
    // Before `run`: a wait that ends right after it would neither start a commit nor set the alarm.
    pass.indexMs = this.#parts.committer.index.waitMs();
    this.#parts.committer.gathers = this.#parts.options.runner.batchesPerCommit ?? 1;
    this.#parts.committer.run();
  }

  /** Acts if partitions have arrived, or this sink is new. */
  #followLoads(): void {
    const { intake, replies, tasks } = this.#parts;
    if (this.#loads === intake.loads) return;
    const { open, ended, requests = [] } = taskCountsOf(intake);
    this.#loads = intake.loads;
    this.#sink.followDecisions();
    replies.sweep();
    this.#parts.requests?.onLoaded();
    for (const { requests } of this.#parts.options.peers.all()) requests?.follow();
    const count = requests.reduce((sum, [, some]) => sum + some, open + ended);
    if (tasks === null && count > 0) this.#parts.options.seams.log.warn(`${count} tasks wait: ${UNDECLARED}`);
  }

  /** Whether an event or a tick of the operators is running, or waits for its commit. */
  get isHandling(): boolean {
    return this.#scheduler.totals.out > 0 || this.#tick === 'running';
  }

  /** Whether nothing is being handled or committed. Events may still wait. */
  get isQuiet(): boolean {
    if (!this.#sink.isAttached) return true;
    if (!this.#parts.committer.isIdle || this.stills > 0) return false;
    if (this.#parts.committer.isSuspended) return true;
    return !this.isHandling && this.#parts.tasks?.isQuiet !== false && !this.#parts.options.runner.calls?.isBusy;
  }

  /** Whether slots are idle because a few keys, or failing ones, hold all the credits. */
  get #isBlocked(): boolean {
    const { index, counts } = this.#scheduler;
    const mayRelieve = index.hasLongQueues || (index.takesQueues && counts.retrying > 0);
    if (!mayRelieve || this.#scheduler.ready > 0 || this.#parts.intake.hasRoom) return false;
    const { running, slots } = this.#parts.options.runner.load;
    return running < slots;
  }

  /** Sets one timer for whatever comes next. A timer that fires too early does no harm. */
  #setAlarm(waitMs: number, { elapsedMs }: Instant): void {
    if (waitMs !== Infinity && this.#alarm !== null && this.#alarm.atMs <= elapsedMs + waitMs + 0.5) return;
    this.#alarm?.abort.abort(null);
    this.#alarm = null;
    if (waitMs === Infinity) return;
    const alarm = { atMs: elapsedMs + waitMs, abort: new AbortController() };
    this.#alarm = alarm;
    this.#parts.options.seams.clock.wait(Math.min(ALARM_MAX_MS, waitMs), alarm.abort.signal, waitMs).then(
      () => {
        if (this.#alarm === alarm) this.#alarm = null;
        this.onChange();
      },
      () => {}, // replaced, or closed
    );
  }

  async keepTicking(): Promise<void> {
    const signal = this.#sink.closing;
    const { clock } = this.#parts.options.seams;
    while (!signal.aborted) {
      await (clock.waitForTick?.(TICK_MS, signal, this.#ticker) ?? clock.wait(TICK_MS, signal)).catch(() => {}); // closed
      this.tickSoon();
    }
  }

  /** A paused sink gives its runner no ticks, so that one must not count the skipped ones as running time. */
  readonly #ticker: Ticker = {
    restMs: () => {
      if (this.hasTick || !this.isQuiet) return this.#sink.isPaused ? Infinity : 0;
      return this.#parts.waitingLetters?.hasBatches ? 0 : (this.#parts.options.runner.ticker?.restMs() ?? 0);
    },
    onSkipped: (ms) => {
      if (!this.hasTick) this.#parts.options.runner.ticker?.onSkipped(ms);
    },
  };

  /** For a runner that ticks. A paused sink ticks after its resume. */
  tickSoon(): void {
    // A tick whose dead letter has no topic would otherwise call the handler again each second.
    if (this.#tick === 'waiting' && !this.#parts.waitingLetters?.hasBatches) this.#tick = 'due';
    if (this.#tick === 'due') this.#tickKind = 'all';
    this.onChange();
  }

  /** The hold has released a result. */
  readonly onReleased = (): void => {
    this.#hasReleased = true;
    this.onChange();
  };

  #takeRelease(): void {
    if (!this.#hasReleased || this.#tick !== 'waiting' || this.#parts.waitingLetters?.hasBatches) return;
    this.#hasReleased = false;
    this.#tick = 'due';
    this.#tickKind = 'released';
  }

  get hasTick(): boolean {
    return this.#tick !== 'waiting';
  }

  /** A tick runs alone: it builds on what is committed, and later batches build on it. */
  #tickWhenQuiet(): void {
    if (this.#scheduler.totals.out > 0) return;
    this.#tick = 'running';
    this.#tickedMs = this.#parts.options.seams.clock.elapsedMs();
    void this.#parts.options.runner.tick?.(this.#tickKind).then((outcome) => {
      if (outcome === null || this.#sink.closing.aborted) this.#tick = 'waiting';
      else {
        this.#parts.executor.commitResult(outcome, (isCommitted) => {
          const isDue = isCommitted ? outcome.batch?.hasMoreDue : outcome.batch?.isBlamed?.();
          this.#tick = isDue === true ? 'due' : 'waiting';
        });
      }
      this.onChange();
    });
  }

  /** Resolves once the condition holds, or the sink closes. */
  async until(holds: () => boolean): Promise<void> {
    while (!holds() && !this.#sink.closing.aborted) await this.nextChange();
  }

  /** Calls the listener once at the next change, however often it is passed until then. */
  watchOnce(listener: () => void): void {
    if (!this.#waiting.includes(listener)) this.#waiting.push(listener);
  }

  /** Resolves at the next change. */
  nextChange(): Promise<void> {
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  wake(): void {
    if (this.#waiting.length === 0) return;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const resolve of waiting) resolve();
  }

  close(): void {
    this.#alarm?.abort.abort();
    this.#monitor.close();
    this.wake();
  }
}
