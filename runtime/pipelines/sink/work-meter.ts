/**
 * Counts the work of one process's partitions, without dead letters (E323).
 *
 * The counts come from counters of the scheduler and the store, and the age from the first entries of each partition. So a longer
 * backlog costs no more reads.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { type Instant, timesOf } from '../../../core/events/envelope/event-times.ts';
import { firstIn } from '../../../core/events/records/event-range.ts';
import { StoredRange } from '../../../core/events/records/stored-range.ts';
import type { WorkStatus } from '../../../core/events/scheduling/work.ts';
import { noPlaces } from '../../../core/events/state/cancelled-runs.ts';
import type { KeyStore } from '../../../core/events/state/key-store.ts';
import type { Clock } from '../../../core/hooks/steps.ts';
import { instantOf } from '../../events/shared/seams.ts';
import { takeTurn } from '../../kit/take-turn.ts';
import type { Runner } from '../base/handler/handler-runner.ts';
import type { Intake } from '../event-path/intake/intake.ts';
import type { CancelledWork } from '../runs/decisions/decisions.ts';
import type { RunEngine } from '../runs/run-engine.ts';
import { taskCountsOf } from '../tasks/task-status.ts';
import type { Tasks } from '../tasks/tasks.ts';

/** Without `measure`, a broker is asked no more often than this. */
const ASK_MS = 5000;
const LOAD_POLL_MS = 10;
const NOTHING_CANCELLED: CancelledWork = { ...noPlaces(), commands: 0, runningCommands: 0 };

interface WorkMeterOptions {
  readonly sink: {
    readonly intake: Intake;
    readonly tasks: Tasks | null;
    readonly runs: RunEngine | null;
    readonly settling: number;
    readonly isRunning: boolean;
  };
  readonly runner: Pick<Runner, 'load' | 'unit'>;
  readonly clock: Clock;
}

export class WorkMeter {
  readonly #options: WorkMeterOptions;
  readonly #createdMs: number;
  /** Events that the scheduler does not have yet, and the wall time since which there have been some. */
  #unread = { count: 0, sinceMs: Infinity };
  #asking: Promise<void> | null = null;
  #askedMs = -Infinity;
  /** Whether the last lag needed a request. */
  #isRemote = false;

  constructor(options: WorkMeterOptions) {
    this.#options = options;
    this.#createdMs = options.clock.now();
  }

  /** Makes the next `read` current: waits for the partitions of a start, and asks the broker. Never rejects. */
  async measure(late: AbortSignal): Promise<void> {
    const { sink } = this.#options;
    const { intake } = sink;
    const isLoading = (): boolean => intake.loadingSinceMs !== null || (!intake.store.isShared && intake.loads === 0);
    const isStuck = (): boolean => (intake.problem ?? intake.store.mirror.problem) !== null;
    while (sink.isRunning && isLoading() && !isStuck() && !late.aborted) await pause(LOAD_POLL_MS);
    if (isStuck()) return;
    const isComplete = (): boolean =>
      this.#dueRuns().isComplete && this.#tryRead((records) => sink.runs?.decisions.catchUp(records)) !== false;
    while (sink.isRunning && !late.aborted && !isComplete()) await takeTurn(this.#options.clock);
    // The response to an earlier request may lack the caller's events.
    await this.#asking;
    this.#askLag();
    await this.#asking;
  }

  /** Asks a broker for a later `read`, unless it was asked a moment ago. */
  refresh(): void {
    if (this.#isRemote && this.#options.clock.elapsedMs() - this.#askedMs >= ASK_MS) this.#askLag();
  }

  read(): WorkStatus {
    const { sink, runner, clock } = this.#options;
    const { scheduler, feed, store } = sink.intake;
    const { counts } = scheduler;
    const now = instantOf(clock);
    if (!this.#isRemote) this.#askLag();
    const [stored, { open, ended, delayed: backingOff = 0 }] = [feed.counts, taskCountsOf(sink.intake)];
    const dueRuns = this.#dueRuns().count;
    const { cancelled } = this;
    const unfinished = scheduler.totals.unfinished - cancelled.commands;
    // A run whose delay is over counts by its timer. Timers that have found no room are in none of these three places.
    const queued = Math.max(unfinished + counts.overdue + feed.backlog.size, dueRuns);
    const events = this.#unread.count + queued + stored.delayed;
    // The scheduler's outcomes are among its events.
    const tasks = Math.max(0, open + ended - scheduler.timers.outcomes);
    const notDue = store.mirror.attempt(() => feed.delayedAfter(now.wallMs)) ?? stored.delayed;
    const delayed = scheduler.delayedAfter(now.wallMs) + notDue + backingOff;
    // The scheduler also counts what a thread has in advance, and the runner counts a batch as one.
    const handed = counts.running - cancelled.runningCommands;
    const calls = runner.unit === 'batch' ? handed : Math.min(handed, runner.load.running);
    const running = calls + (sink.tasks?.attempts.size ?? 0);
    const idle = events + tasks - delayed - calls - (sink.tasks?.attempts.ownSize ?? 0);
    const waiting = Math.max(0, idle - cancelled.ready - cancelled.unsure);
    const oldestWaitingMs = waiting === 0 ? null : Math.max(0, Math.round(now.wallMs - this.#sinceMs(now)));
    const delayedKeys = Math.max(0, stored.delayedKeys - dueRuns);
    // A cancelled job whose backoff is over may not have been woken yet.
    const unwoken = Math.max(0, cancelled.ready + cancelled.unsure - Math.max(0, idle));
    const notYetDue = Math.max(0, delayed + delayedKeys - cancelled.delayed - unwoken);
    const failed = Math.max(0, stored.problems - cancelled.held - cancelled.failed);
    return { waiting, delayed: notYetDue, running, failed, oldestWaitingMs };
  }

  /** The jobs that wait only for the sweep of their cancel, and its commands (E470). */
  get cancelled(): CancelledWork {
    const decisions = this.#options.sink.runs?.decisions;
    return (decisions?.isOpen && this.#tryRead((records) => decisions.cancelledWork(records))) || NOTHING_CANCELLED;
  }

  #tryRead<Result>(use: (records: KeyStore) => Result): Result | undefined {
    const { mirror } = this.#options.sink.intake.store;
    return mirror.attempt(() => mirror.read(use));
  }

  /** Counts the runs that keep the label `delayed` only until their timers are handled. If many have come due, each call finds more. */
  #dueRuns(): { readonly count: number; readonly isComplete: boolean } {
    const { sink, clock } = this.#options;
    const { mirror } = sink.intake.store;
    const homes = this.#homes().filter((home) => mirror.counts.partitions[home]?.delayedKeys);
    const none = { count: 0, isComplete: true };
    if (homes.length === 0) return none;
    const countIn = ({ phases }: KeyStore) => {
      const isComplete = phases.catchUp(clock.now());
      return { count: homes.reduce((sum, home) => sum + phases.dueIn(home), 0), isComplete };
    };
    return this.#tryRead(countIn) ?? none;
  }

  #homes(): number[] {
    const { intake } = this.#options.sink;
    return Object.keys(intake.store.mirror.counts.partitions)
      .map(Number)
      .filter((home) => intake.partitionOf(home) !== null);
  }

  /** A local topic responds at once. While a broker does not, its last count stays, and `stall` has the cause. */
  #askLag(): void {
    const { sink, clock } = this.#options;
    const take = (lag: number | null): void => {
      const count = Math.max(0, (lag ?? 0) - sink.intake.scheduler.totals.credits - sink.settling);
      this.#unread = { count, sinceMs: count === 0 ? Infinity : Math.min(this.#unread.sinceMs, clock.now()) };
    };
    const ask = async (): Promise<void> => {
      const lag = sink.intake.subscription.lag();
      this.#isRemote = typeof lag === 'object' && lag !== null;
      if (typeof lag === 'number' || lag === null) return take(lag);
      this.#askedMs = clock.elapsedMs();
      const done = (): void => {
        this.#asking = null;
      };
      this.#asking = lag.then(take).then(done, done);
    };
    if (this.#asking === null && sink.isRunning) ask().catch(() => {}); // a propagator that throws has no lag
  }

  /** In wall time. Infinity if it finds nothing that waits. */
  #sinceMs(now: Instant): number {
    const { intake, tasks } = this.#options.sink;
    const { scheduler, feed, store } = intake;
    const homes = this.#homes();
    const isBusy = (ref: string): boolean => tasks?.attempts.isBusy(ref) === true;
    const storedMs = store.mirror.attempt(() =>
      store.mirror.read((records) =>
        Math.min(feed.backlog.sinceMs, ...homes.map((home) => records.taskSinceMs(home, isBusy))),
      ),
    );
    const readMs = Math.min(storedMs ?? Infinity, this.#heldSinceMs(now), scheduler.timers.overdue?.dueMs ?? Infinity);
    return readMs === Infinity ? this.#unread.sinceMs : readMs;
  }

  #heldSinceMs({ wallMs, elapsedMs }: Instant): number {
    const first = this.#options.sink.intake.scheduler.unfinished.firstWaiting();
    if (first === null) return Infinity;
    const joinedMs = wallMs - (elapsedMs - first.joinedMs);
    if (first.isRange && first.delivery instanceof StoredRange)
      return Math.min(joinedMs, Math.max(first.delivery.firstMs, first.dueMs, 0));
    const { event, offset, timeMs } = firstIn(first.delivery);
    first.shrink();
    // A redriven event keeps its original time, so its wait counts from when it was queued again.
    const sentMs = offset < 0 ? joinedMs : (timeMs ?? this.#publishedMs(event.time) ?? joinedMs);
    return Math.min(joinedMs, Math.max(sentMs, first.dueMs, timesOf(event).notBeforeMs ?? 0));
  }

  /** Stands in for a missing timestamp. In memory, an event's `time` from before our start is about the past, as in a replay. */
  #publishedMs(time = ''): number | null {
    const timeMs = Date.parse(time);
    const earliestMs = this.#options.sink.intake.store.kind === 'durable' ? 0 : this.#createdMs;
    return timeMs >= earliestMs ? timeMs : null;
  }
}
