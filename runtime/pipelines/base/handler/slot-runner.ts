/**
 * Keeps the slots of a handler's threads full: gives each run to the thread with the least work.
 *
 * A message to a thread and back takes longer than many handlers. So a thread gets the work of the next few milliseconds in
 * advance, by the handler's recent duration: hundreds of instant events, or none that wait. If the guess was wrong and another
 * thread is idle, the events that have not started are taken back. A thread that ends is replaced when there is work for it.
 * If the new thread cannot load the handler, as during `npm ci`, the work waits without losing an attempt, and we keep trying.
 * With `idleMs`, the threads also end when they have had no work for that long. With tasks, key-threads.ts chooses the threads.
 *
 * A table in shared memory lets this thread take work back, and see what a dead thread was doing. A message costs about 10 µs.
 */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { failureOf } from '../../../../core/events/results/failure.ts';
import { CONCURRENCY_MAX, type HandlingLimits, NO_LIMITS } from '../../../../core/events/scheduling/handling-limits.ts';
import type { PendingEvent } from '../../../../core/events/scheduling/pending-event.ts';
import type { BusyTime } from '../../../../core/events/scheduling/slot-wait.ts';
import type { AttemptInfo } from '../../../../core/hooks/attempts.ts';
import type { PluginLog } from '../../../../core/hooks/steps.ts';
import { asError } from '../../../../core/kit/errors.ts';
import { backoffMs } from '../../../../core/kit/retry.ts';
import { type StartTimer, systemTimer } from '../../../events/shared/seams.ts';
import { LATE, within } from '../../../kit/race-abort.ts';
import { callAt, type WatchedCalls } from './call-watch.ts';
import type { CallWatcher, HandlerRunner, RunnerLimits, RunnerLoad, RunSource } from './handler-runner.ts';
import { KeyThreads } from './key-threads.ts';
import { MainServices } from './main-calls.ts';
import type { Outcome } from './outcome.ts';
import type { ThreadWork } from './pulse-watch.ts';
import { SentRuns, type ThreadEnd } from './sent-runs.ts';
import { SentTasks, type TaskPlace } from './sent-tasks.ts';
import type { SharedTable, SlotMessage, SlotReport } from './shared-table.ts';
import { TASK_ADOPTS, TASK_ENDED } from './task-calls.ts';

/** How much work a slot gets in advance. */
const AHEAD_MS = 5;
/** Batches' worth of events that a thread may have in advance. */
const AHEAD_BATCHES = 4;
/** How long events may wait on one thread while another is idle. */
const STEAL_MS = 20;
/** A report with this many calls gets half of the weight in the mean duration. */
const MEAN_CALLS = 16;
/** How long a handler's `close` may take; and on a thread that still has events, which may be blocked. */
const CLOSE_MS = 5000;
const BUSY_CLOSE_MS = 250;
const LOAD_BACKOFF = { delayMs: 250, maxDelayMs: 10_000 };

/** The same contract on a pool thread and on the main thread. */
export interface HandlerThread {
  /** The handler gets its own copy of each event. @throws if the message cannot be cloned */
  post(message: SlotMessage): void;
  /** Aborts the running calls, and calls the handler's `close`. Rejects with what that throws. */
  close(): Promise<void>;
  end(why: ThreadEnd): void;
}

export interface ThreadEvents {
  readonly work: ThreadWork;
  onLoaded(unit: 'event' | 'batch'): void;
  onReport(report: SlotReport): void;
  /** The thread should get nothing more, and be ended for this reason once its events are done. */
  onOverMemoryLimit(why: ThreadEnd): void;
  /** After its last report. */
  onEnd(why: ThreadEnd): void;
}

/** Where a handler runs: on pool threads, or on this one. */
export interface HandlerHost {
  readonly isInline?: boolean;
  /** How long its tasks have really run. Only a host on this thread knows that. */
  readonly taskTime?: BusyTime | undefined;
  start(table: SharedTable, events: ThreadEvents): HandlerThread;
  /** Loads the handler without keeping a thread for it. Null: start its threads instead. */
  tryLoad?(): Promise<'event' | 'batch' | null>;
  /** A host of a runner with `idleMs` can be started again afterwards. */
  close(): Promise<void>;
}

export interface SlotRunnerOptions {
  readonly host: HandlerHost;
  readonly threads: number;
  /** Default null: the threads stay. */
  readonly idleMs?: number | null;
  readonly concurrency: number;
  readonly batchMax: number;
  readonly hasState: boolean;
  readonly hasOnFailure?: boolean;
  readonly startOn?: string | undefined;
  readonly hasTasks?: boolean;
  readonly limits: HandlingLimits;
  readonly priorities?: boolean;
  readonly limiter?: string;
  readonly startTimer: StartTimer;
  readonly log: PluginLog;
  /** An event's values of the hook `callContext`. Absent: no plugin taps it. */
  readonly contextsOf?: ((event: CloudEvent) => readonly unknown[]) | undefined;
  /** A task's values of the hook `attemptContext`. */
  readonly attemptContextsOf?: (attempt: AttemptInfo) => readonly unknown[];
}

interface Worker {
  sent: SentRuns;
  /** Null: not started, or ended. */
  thread: HandlerThread | null;
  overMemoryLimit: ThreadEnd | null;
  /** Why its last thread could not load the handler. It gets no work until one has. */
  loadProblem: string | null;
  failedLoads: number;
  stopLoadTimer: (() => void) | null;
}

export class SlotRunner implements HandlerRunner {
  readonly order = 'key';
  readonly main = new MainServices();
  readonly tasks: SentTasks | undefined;
  unit: 'event' | 'batch' = 'event';
  #options: SlotRunnerOptions;
  readonly #firstConcurrency: number;
  readonly #workers: readonly Worker[];
  /** Only for a handler with tasks on several threads. */
  readonly #keyThreads: KeyThreads<Worker> | undefined;
  readonly #totals = { calls: 0, totalMs: 0, waitedMs: 0, restarts: 0 };
  readonly #warned = new Set<string>();
  #watcher: CallWatcher | null = null;
  #meanMs: number | null = null;
  #onOutcomes: (outcomes: readonly Outcome[]) => void = () => {};
  #ready: Promise<void> | null = null;
  #stopStealing: (() => void) | null = null;
  #stopIdleTimer = (): void => {};
  /** Set while idle threads end. New work waits, because the handler may hold something that only one may have. */
  #ending: Promise<void> | null = null;
  #hasTaskEnds = false;
  /** Until then, a thread that cannot load fails the start or the reload. */
  #isReady = false;
  #threadProblem: string | null = null;
  #isClosed = false;

  constructor(options: SlotRunnerOptions) {
    this.#options = options;
    this.#firstConcurrency = options.concurrency;
    this.#workers = Array.from({ length: options.threads }, () => ({
      sent: this.#newSentRuns(),
      thread: null,
      overMemoryLimit: null,
      loadProblem: null,
      failedLoads: 0,
      stopLoadTimer: null,
    }));
    if (options.hasTasks !== true) return;
    const { limits, contextsOf, threads, concurrency, host, startTimer } = options;
    const onEnd: SentTasks['onEnd'] = (callId, end, notes) => {
      this.tasks?.end(callId, end, notes);
      this.#tellOfTaskEnds();
    };
    this.tasks = new SentTasks({
      slots: threads * concurrency,
      limits,
      isInline: host.isInline === true,
      taskTime: () => host.taskTime,
      placeOf: (key, record) => this.#placeOf(key, record),
      threadProblem: () => this.#threadProblem,
      contextsOf,
      attemptContextsOf: options.attemptContextsOf,
      onUnsent: onEnd,
    });
    this.main.serve(TASK_ADOPTS, ({ callId, settings }) => this.tasks?.onAdopted(callId, settings));
    this.main.serve(TASK_ENDED, ({ callId, end, notes }) => onEnd(callId, end, notes));
    if (threads === 1) return;
    this.#keyThreads = new KeyThreads({
      workers: this.#workers,
      tasks: this.tasks,
      startTimer,
      onBlocked: (worker) => this.#takeBack(worker),
      onUnblocked: () => this.#tell([]),
    });
  }

  /** With tasks, the limits count those instead. */
  get limits(): HandlingLimits {
    return this.tasks === undefined ? this.#options.limits : NO_LIMITS;
  }

  get startOn(): string | undefined {
    return this.#options.startOn;
  }

  get hasOnFailure(): boolean {
    return this.#options.hasOnFailure === true;
  }

  get load(): RunnerLoad {
    const slots = this.#slots;
    let running = 0;
    for (const { sent } of this.#workers) running += Math.min(Math.max(slots, sent.started), sent.runs);
    const threadProblem = this.#threadProblem;
    return { slots: slots * this.#workers.length, running, meanMs: this.#meanMs, threadProblem, ...this.#totals };
  }

  ready(): Promise<void> {
    this.#ready ??= this.#load().then(() => {
      this.#isReady = true;
    });
    return this.#ready;
  }

  listen(onOutcomes: (outcomes: readonly Outcome[]) => void): void {
    this.#onOutcomes = onOutcomes;
  }

  watch(watcher: CallWatcher): void {
    this.#watcher = watcher;
  }

  feed(source: RunSource): void {
    if (this.#ending !== null) return;
    const { batchMax } = this.#options;
    const runMax = Math.max(1, Math.min(batchMax, this.#aheadOf(1)));
    const ahead = Math.min(AHEAD_BATCHES * (batchMax - 1), this.#aheadOf(this.#slots));
    let next = source.peek();
    for (; next !== null; next = source.peek()) {
      const isAlone = next.isAlone && this.unit === 'event';
      const least = this.#leastBusy();
      const sent = this.#keyThreads ? roomOf(this.#keyThreads.forEvent(next.delivery.key ?? '')) : least;
      if (least === null || sent === null || (isAlone && sent.runs > 0)) break;
      if (least.runs >= this.#slots && least.eventCount - this.#slots >= ahead) break;
      sent.add(this.unit === 'batch' ? { events: source.takeBatch(batchMax), record: null } : source.take(runMax));
      sent.isExclusive = isAlone;
    }
    // The contexts of the calls may be made by taps of `handling`.
    if (this.#options.contextsOf !== undefined) source.announce?.();
    for (const worker of this.#workers) this.#send(worker);
    if (next === null && this.tasks === undefined) this.#planStealing();
  }

  setLimits({ concurrency, limits }: RunnerLimits): void {
    this.#options = { ...this.#options, concurrency, limits };
    this.recall();
    for (const { sent, thread } of this.#workers) {
      sent.started = sent.runs;
      thread?.post({ type: 'concurrency', concurrency });
    }
  }

  recall(): void {
    this.#tellSoon(this.#workers.flatMap(({ sent }) => sent.recall('cut')));
  }

  abort(matches: (event: PendingEvent) => boolean, reason: string): void {
    for (const { sent, thread } of this.#workers) {
      const calls = sent.callsOf(matches);
      if (calls.length > 0) thread?.post({ type: 'abort', calls, reason });
    }
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#stopStealing?.();
    this.#keyThreads?.close();
    for (const { stopLoadTimer } of this.#workers) stopLoadTimer?.();
    this.#stopIdleTimer();
    await (this.#ending ?? this.#endThreads());
  }

  async #load(): Promise<void> {
    const { host, idleMs = null } = this.#options;
    const unit = idleMs === null ? null : ((await host.tryLoad?.()) ?? null);
    if (unit !== null) this.unit = unit;
    if (unit !== null || this.#isClosed) return;
    const ends = await Promise.all(this.#workers.map((worker) => this.#loadOn(worker)));
    for (const end of ends) if (end !== null) throw new Error(end.message);
    this.#restartIdleTimer();
  }

  async #loadOn(worker: Worker): Promise<ThreadEnd | null> {
    const end = await this.#start(worker);
    const triesAgain = end?.isImportRetry === true && !this.#isClosed;
    if (!triesAgain) return end;
    // Waiting work may have started the next thread already.
    return worker.thread === null ? await this.#loadOn(worker) : null;
  }

  async #endThreads(): Promise<void> {
    await Promise.all(this.#workers.map((worker) => this.#closeHandler(worker)));
    await this.#options.host.close();
  }

  #restartIdleTimer(): void {
    const { idleMs = null, startTimer } = this.#options;
    if (idleMs === null || this.#isClosed || this.#ending !== null) return;
    this.#stopIdleTimer();
    this.#stopIdleTimer = startTimer(idleMs, () => {
      if (this.#isBusy) this.#restartIdleTimer();
      else this.#ending = this.#endIdleThreads();
    });
  }

  get #isBusy(): boolean {
    return (
      this.#workers.some(({ sent, loadProblem }) => sent.runs > 0 || loadProblem !== null) ||
      (this.tasks?.size ?? 0) > 0
    );
  }

  async #endIdleThreads(): Promise<void> {
    await this.#endThreads();
    for (const worker of this.#workers) this.#forgetThread(worker);
    this.#ending = null;
    if (!this.#isClosed) this.#onOutcomes([]);
  }

  #forgetThread(worker: Worker): void {
    Object.assign(worker, { sent: this.#newSentRuns(), thread: null, overMemoryLimit: null });
  }

  /** Real time bounds it, so that a test on a virtual clock can end too. */
  async #closeHandler({ thread, sent }: Worker): Promise<void> {
    const { log } = this.#options;
    const boundMs = sent.runs === 0 && !this.tasks?.size ? CLOSE_MS : BUSY_CLOSE_MS;
    try {
      if ((await within(boundMs, thread?.close(), systemTimer)) === LATE)
        log.warn(`its close() did not finish within ${boundMs} ms`);
    } catch (error) {
      const { message, stack } = failureOf(error);
      log.warn(`its close() failed: ${message}`, stack);
    }
  }

  /** The slots per thread. */
  get #slots(): number {
    return this.unit === 'batch' ? 1 : this.#options.concurrency;
  }

  /** How many events these slots handle in `AHEAD_MS`. With a rate limit, an event has to start when it gets its token. */
  #aheadOf(slots: number): number {
    const { rate, perKey, perTenant } = this.limits;
    // Work that a thread has in advance would go before another tenant's, and before a higher priority.
    if (perTenant !== undefined || (this.#options.priorities === true && this.tasks === undefined)) return 0;
    // It would also start while its limiter is paused.
    if (this.#options.limiter !== undefined && this.tasks === undefined) return 0;
    if (this.#meanMs === null || this.unit === 'batch' || rate !== null || perKey.rate !== null) return 0;
    return Math.floor((slots * AHEAD_MS) / Math.max(this.#meanMs, 1e-6));
  }

  #leastBusy(): SentRuns | null {
    let least: SentRuns | null = null;
    for (const worker of this.#workers) {
      const sent = this.#keyThreads?.isBlocked(worker) ? null : roomOf(worker);
      if (sent !== null && (least === null || sent.runs < least.runs)) least = sent;
    }
    return least;
  }

  #placeOf(key: string, record: string | null): TaskPlace | null {
    const worker = this.#keyThreads ? this.#keyThreads.forTask(key, record, this.#slots) : this.#workers[0];
    if (!takesWork(worker) || worker.sent.isExclusive || this.#ending !== null) return null;
    if (worker.thread === null) void this.#start(worker);
    this.#keyThreads?.watch();
    return worker.thread && { thread: worker.thread, sent: worker.sent };
  }

  #takeBack({ sent, thread }: Worker): void {
    this.tasks?.recall(sent);
    // Its pulse then tells us when the thread is no longer blocked.
    thread?.post({ type: 'ping' });
    this.#tell(sent.recall('unstarted'));
  }

  #newSentRuns(): SentRuns {
    // Shared memory cannot grow with `setLimits`. Rows that are never used are never touched.
    const { batchMax, hasTasks, threads } = this.#options;
    return new SentRuns(CONCURRENCY_MAX + AHEAD_BATCHES * batchMax, hasTasks && threads > 1 ? new Set() : null);
  }

  /** @returns null once the thread has loaded the handler; otherwise why it could not */
  #start(worker: Worker): Promise<ThreadEnd | null> {
    const { sent } = worker;
    return new Promise((resolve) => {
      worker.thread = this.#options.host.start(sent.table, {
        work: this.#workOn(sent),
        onLoaded: (unit) => {
          this.unit = unit;
          resolve(null);
          if (worker.loadProblem !== null) this.#onLoadedAgain(worker);
        },
        onReport: (report) => this.#onReport(worker, report),
        onOverMemoryLimit: (why) => {
          worker.overMemoryLimit = why;
          this.#tell(sent.recall('cut'));
          this.#retire(worker);
        },
        onEnd: (why) => {
          resolve(why);
          this.#onThreadEnd(worker, sent, why);
        },
      });
      // The host knows only the first `concurrency`.
      const { concurrency } = this.#options;
      if (concurrency !== this.#firstConcurrency) worker.thread.post({ type: 'concurrency', concurrency });
    });
  }

  #workOn(sent: SentRuns): ThreadWork {
    const { tasks } = this;
    return {
      hasTasks: () => tasks !== undefined && tasks.keysOn(sent).size > 0,
      blockerTimeoutMs: () => (tasks === undefined || sent.mayBlock ? Infinity : tasks.blockerTimeoutMs(sent)),
    };
  }

  #onThreadEnd(worker: Worker, sent: SentRuns, why: ThreadEnd): void {
    if (why.isUnloaded) this.tasks?.recall(sent);
    if (why.isUnloaded && !why.isImportRetry) this.#loadLater(worker, why.message);
    if (why.isBlocked) this.tasks?.excuseBystanders(sent);
    const other = why === worker.overMemoryLimit ? 'events' : sent.causeOf(why);
    const mayBeTask = this.tasks?.onThreadEnd(worker.thread, why.message, other) === true;
    this.#forgetThread(worker);
    if (!why.isImportRetry) this.#totals.restarts += 1;
    this.#tell(sent.end({ ...why, mayBeTask }, this.unit));
  }

  #loadLater(worker: Worker, cause: string): void {
    if (this.#isClosed) return;
    const { log, startTimer } = this.#options;
    const isNews = this.#isReady && this.#workers.every(({ loadProblem }) => loadProblem !== cause);
    if (isNews) log.warn(`a new thread cannot load the handler, so its work waits: ${cause}`);
    worker.loadProblem = cause;
    worker.failedLoads += 1;
    worker.stopLoadTimer = startTimer(backoffMs(LOAD_BACKOFF, worker.failedLoads), () => void this.#loadOn(worker));
    if (this.#workers.every(({ loadProblem }) => loadProblem !== null))
      this.#threadProblem = `no thread can load its handler: ${cause}`;
  }

  #onLoadedAgain(worker: Worker): void {
    worker.loadProblem = null;
    worker.failedLoads = 0;
    this.#threadProblem = null;
    if (this.#workers.every(({ loadProblem }) => loadProblem === null))
      this.#options.log.info('its threads have loaded the handler again');
    this.#tell([]);
  }

  #send(worker: Worker): void {
    const rows = worker.sent.takeUnsent();
    if (rows.length === 0) return;
    if (worker.thread === null) void this.#start(worker);
    this.#keyThreads?.watch();
    if (this.#post(worker, rows) === null) return;
    for (const row of rows) {
      const error = this.#post(worker, [row]);
      if (error !== null) this.#tellSoon([unsendable(worker.sent.withdraw(row), error)]);
    }
  }

  #post({ sent, thread }: Worker, rows: readonly number[]): Error | null {
    const { hasState, contextsOf } = this.#options;
    try {
      const message = sent.messageOf(rows, { state: hasState });
      if (contextsOf !== undefined) message.contexts = message.deliveries.map(({ event }) => contextsOf(event));
      if (this.#watcher?.isOn) message.isWatched = true;
      thread?.post(message);
      return null;
    } catch (error) {
      return asError(error);
    }
  }

  #onReport(worker: Worker, { entries, requests, calls, totalMs, waitedMs, warnings, watched }: SlotReport): void {
    if (warnings !== undefined) this.#warnOnce(warnings);
    this.#totals.calls += calls;
    this.#totals.totalMs += totalMs;
    this.#totals.waitedMs += waitedMs;
    if (calls > 0) {
      const before = this.#meanMs ?? totalMs / calls;
      this.#meanMs = (before * MEAN_CALLS + totalMs) / (MEAN_CALLS + calls);
    }
    const { thread } = worker;
    if (entries.length > 0) {
      const outcomes = worker.sent.read(entries, this.unit, watched && this.#tellWatcher.bind(this, watched));
      this.#keyThreads?.onOutcomes(worker, outcomes);
      this.#tell(outcomes);
    }
    for (const request of requests ?? []) {
      if (request.id === 0) this.main.hear(request);
      else void this.main.respond(request).then((response) => thread?.post(response));
    }
    this.#retire(worker);
  }

  #tellWatcher(calls: WatchedCalls, event: PendingEvent, entry: number): void {
    const call = callAt(calls, entry);
    if (call !== undefined) this.#watcher?.onCalled(event, call);
  }

  /** Logs each kind of warning once, although every thread reports it. */
  #warnOnce(warnings: Readonly<Record<string, string>>): void {
    for (const [kind, text] of Object.entries(warnings)) {
      if (!this.#warned.has(kind)) this.#options.log.warn(text);
      this.#warned.add(kind);
    }
  }

  #retire({ overMemoryLimit, sent, thread }: Worker): void {
    if (overMemoryLimit !== null && sent.runs === 0) thread?.end(overMemoryLimit);
  }

  #planStealing(): void {
    if (this.#workers.length === 1 || this.#stopStealing !== null || !this.#isUneven) return;
    this.#stopStealing = this.#options.startTimer(STEAL_MS, () => {
      this.#stopStealing = null;
      const crowded = this.#isUneven ? this.#workers.filter(({ sent }) => sent.runs > this.#slots) : [];
      this.#tell(crowded.flatMap(({ sent }) => sent.recall('unstarted')));
    });
  }

  get #isUneven(): boolean {
    const slots = this.#slots;
    return (this.#leastBusy()?.runs ?? slots) < slots && this.#workers.some(({ sent }) => sent.runs > slots);
  }

  #tell(outcomes: readonly Outcome[]): void {
    this.#restartIdleTimer();
    if (this.#isClosed) return;
    this.#onOutcomes(outcomes);
    this.tasks?.sendRecalled();
  }

  /** Each task reports its end by itself. This way, those that end together wake the sink once, and take one message back. */
  #tellOfTaskEnds(): void {
    if (this.#hasTaskEnds) return;
    this.#hasTaskEnds = true;
    (this.#options.host.isInline ? queueMicrotask : setImmediate)(() => {
      this.#hasTaskEnds = false;
      this.#tell([]);
    });
  }

  #tellSoon(outcomes: readonly Outcome[]): void {
    if (outcomes.length > 0) queueMicrotask(() => this.#tell(outcomes));
  }
}

function takesWork(worker: Worker | undefined): worker is Worker {
  return worker?.overMemoryLimit === null && worker.loadProblem === null;
}

function roomOf(worker: Worker | undefined): SentRuns | null {
  return takesWork(worker) && !worker.sent.isFull ? worker.sent : null;
}

/** With several events, it is unknown which one cannot be cloned. They are sent one by one, so only that one fails. */
function unsendable(events: readonly PendingEvent[], error: Error): Outcome {
  if (events.length > 1) {
    for (const event of events) event.isAlone = true;
    return { status: 'returned', events };
  }
  const why = error instanceof RangeError ? 'their data is nested too deeply or too large' : error.message;
  const message = `its events cannot be sent to a handler thread: ${why}`;
  return { status: 'failed', events, failure: { message, retryable: true } };
}
