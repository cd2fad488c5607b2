/** Keeps a sink going: after each change, it gives every part a step, sets one alarm, and wakes the callers that wait. */

import { DISK_HOLD_MS } from '../../../core/events/disk/disk-level.ts';
import type { Instant } from '../../../core/events/envelope/event-times.ts';
import { STUCK_MS } from '../../../core/events/scheduling/index-plan.ts';
import type { Scheduler } from '../../../core/events/scheduling/scheduler.ts';
import { invariant } from '../../../core/kit/assert.ts';
import { instantOf } from '../../events/shared/seams.ts';
import { Recounts } from '../../kit/test-checks.ts';
import type { Outcome } from '../base/handler/outcome.ts';
import type { IntakeReader } from '../event-path/intake/intake.ts';
import { taskCountsOf, UNDECLARED } from '../tasks/task-status.ts';
import { type Flow, FlowMonitor } from './flow-monitor.ts';
import type { SinkParts, SinkState } from './sink-parts.ts';

/** An alarm set for later than this fires early and checks again: delayed events wait for wall time, and the clock may be set. */
const ALARM_MAX_MS = 60_000;

/** What the steps of one `onChange` tell later steps. */
interface Pass {
  waitsForDisk: boolean;
  mayStart: boolean;
  isBlocked: boolean;
  indexMs: number | null;
}

const newPass = (): Pass => ({ waitsForDisk: false, mayStart: false, isBlocked: false, indexMs: null });

/** What a part does after every change. */
interface SinkStep {
  step?(now: Instant, pass: Pass): void;
  /** Milliseconds until it has something to do; null if it waits for no time. Called after all steps. */
  waitMs?(now: Instant, pass: Pass): number | null;
}

type LoopedSink = SinkState & Flow & Pick<IntakeReader, 'followDecisions'>;

export class SinkLoop {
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
  /** These functions are called once, at the next change. */
  #waiting: (() => void)[] = [];

  constructor(sink: LoopedSink, parts: SinkParts) {
    this.#sink = sink;
    this.#parts = parts;
    this.#scheduler = parts.intake.scheduler;
    this.#monitor = new FlowMonitor({ ...parts.options, flow: sink, scheduler: this.#scheduler });
    this.#steps = this.#listSteps().filter((step) => step !== null);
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

  /** The outcome of a batch is a change too. So if all that has arrived starts at once, the other steps can wait for it. */
  onArrived(): void {
    const { counts, totals } = this.#scheduler;
    const { intake, options } = this.#parts;
    const isUsual = this.#sink.driver.isPlain === true && this.#loads === intake.loads && this.#sink.isRunning;
    const { queued } = counts;
    if (!isUsual || queued === 0 || queued !== totals.unfinished) return this.onChange();
    try {
      this.#start(instantOf(options.seams.clock), newPass());
    } catch (error) {
      if (!intake.haltIfBug(error)) throw error;
      return;
    }
    if (counts.running !== queued) return this.onChange();
    this.#monitor.watch();
    this.wake();
  }

  onOutcomes(outcomes: readonly Outcome[]): void {
    const { fates, intake } = this.#parts;
    if (this.#sink.closing.aborted) return;
    const { outage } = fates;
    try {
      fates.onOutcomes(outcomes);
    } catch (error) {
      if (!intake.haltIfBug(error)) throw error;
      return;
    }
    if (outage === null && fates.outage !== null) this.#monitor.look();
    if (!this.#onlyCommit()) this.onChange();
  }

  /** The end of a commit is a change too. So if nothing but that commit is left to do, the other steps can wait for it. */
  #onlyCommit(): boolean {
    const { committer, intake } = this.#parts;
    const { driver, isRunning } = this.#sink;
    const { counts, totals } = this.#scheduler;
    if (!isRunning || driver.isPlain !== true) return false;
    const { committing } = counts;
    if (committing === 0 || totals.unfinished !== committing) return false;
    committer.gathers = driver.resultsPerCommit ?? 1;
    // The index gets its turn after this commit.
    committer.run(null);
    if (!committer.isCommitting) return false;
    intake.pullIfRoom();
    this.#monitor.watch();
    this.wake();
    return true;
  }

  #recount(): void {
    this.#recounts.onChecked(this.#scheduler.checkAll());
    if (this.#scheduler.totals.out > 0 || !this.#parts.committer.isIdle || this.#parts.committer.retrying > 0) return;
    const uncommitted = this.#parts.intake.store.keys.size;
    invariant(uncommitted === 0, 'E83: a key has uncommitted state only while a commit waits', { uncommitted });
  }

  #runSteps(): void {
    const now = instantOf(this.#parts.options.seams.clock);
    const pass = newPass();
    let waitMs = Infinity;
    for (const one of this.#steps) one.step?.(now, pass);
    for (const one of this.#steps) waitMs = Math.min(waitMs, one.waitMs?.(now, pass) ?? Infinity);
    this.#setAlarm(waitMs, now);
    if (!this.#monitor.isWatching && this.#mayStall) this.#monitor.watch();
    this.wake();
  }

  get #mayStall(): boolean {
    const { intake } = this.#parts;
    const isWaiting = intake.loadingSinceMs !== null || this.#monitor.hasLogged || this.#scheduler.counts.overdue > 0;
    return (!this.isQuiet && !this.#isMomentary) || isWaiting || (!this.#sink.isPaused && !intake.hasRoom);
  }

  /** Such work is no reason to look for a stall. That timer would keep a test's clock from skipping ticks. */
  get #isMomentary(): boolean {
    return this.#sink.driver.isMomentary === true && this.#parts.committer.isIdle && this.#sink.report.stall() === null;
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
      intake.store.isShared ? lingering : null,
      { step: () => gate.step(), waitMs: (now) => gate.nextMs - now.elapsedMs },
      { step: this.#start, waitMs: (_, pass) => (pass.waitsForDisk ? DISK_HOLD_MS : null) },
      batchWait,
      intake.guard,
      tasks && { step: () => tasks.order.step(this.#sink.isPaused || tasks.isPaused) },
      tasks,
      // Clean up, and make room.
      { step: this.#followLoads },
      cancels,
      erasedUnread,
      this.#parts.kept,
      ...(runs?.steps ?? []),
      { step: this.#makeRoom, waitMs: (_, pass) => (pass.isBlocked ? STUCK_MS : null) },
      // Commit, and pull. At an `indexMs` of 0, the committer is already working on it.
      { step: this.#commit, waitMs: (_, pass) => pass.indexMs || null },
      { step: () => intake.pullIfRoom() },
    ];
  }

  #takeDueTasks(now: Instant): void {
    // Each reply or replaced task needs a commit, so many of them would hold up a reload or a stop. They stay stored meanwhile.
    const mayEnd = !this.#sink.isPaused || this.quietWaits === 0;
    this.#parts.tasks?.takeDue(now, mayEnd);
    if (mayEnd) this.#parts.requests?.step();
  }

  readonly #start = (now: Instant, pass: Pass): void => {
    const { disk, entries, options } = this.#parts;
    const { driver, isPaused } = this.#sink;
    const allowed = disk.step(now.elapsedMs);
    pass.waitsForDisk = allowed !== 'everything';
    const isFull = options.hasState && entries.isFull;
    pass.mayStart = !isPaused && !isFull && !pass.waitsForDisk;
    driver.step(now, { isPaused, room: isFull ? 'nothing' : allowed });
    if (driver.hasOutage && !this.#monitor.hasLogged) this.#monitor.look();
  };

  /** Moves waiting events to the index, so that the events behind them can be read. */
  readonly #makeRoom = (now: Instant, pass: Pass): void => {
    const { fair } = this.#scheduler;
    // In the index, cancels would count as a backlog, which such a disk holds.
    if (fair !== null && !pass.waitsForDisk && !this.#parts.disk.isCritical) this.#parts.intake.readAhead(now);
    else fair?.postponeShelving(now.elapsedMs);
    pass.isBlocked = !this.#sink.isPaused && this.#isBlocked;
    if (pass.isBlocked) this.#scheduler.relieve(now.elapsedMs, this.#parts.options.runner.load.meanMs ?? 0);
  };

  readonly #commit = (_: Instant, pass: Pass): void => {
    // Before `run`: a wait that ends right after it would neither start a commit nor set the alarm.
    pass.indexMs = this.#parts.committer.index.waitMs();
    this.#parts.committer.gathers = this.#sink.driver.resultsPerCommit ?? 1;
    this.#parts.committer.run(pass.indexMs);
  };

  /** Acts if partitions have arrived, or this sink is new. */
  readonly #followLoads = (): void => {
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
  };

  /** Whether nothing is being handled or committed. Events may still wait. */
  get isQuiet(): boolean {
    const { committer, tasks } = this.#parts;
    if (!this.#sink.isAttached) return true;
    if (!committer.isIdle || this.#sink.driver.isBusy) return false;
    return committer.isSuspended || (this.#scheduler.totals.out === 0 && tasks?.isQuiet !== false);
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
