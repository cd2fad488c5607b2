/**
 * Runs a handler's events in its slots, on the handler's own thread: a slot is refilled the moment its event ends.
 *
 * In: runs, each the next events of one key, or one batch. Out: reports, with everything that ended in the same turn. An event
 * that has waited is reported before another starts, so that a neighbor which blocks the thread cannot make it run twice.
 * Each call is an attempt (shared/attempt.ts). One that times out is reported as failed at once, but keeps its slot through its grace.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { type Failure, failureOf, timeoutFailure } from '../../../../core/events/results/failure.ts';
import type { CheckedResult, WarnOnce } from '../../../../core/events/results/handler-result.ts';
import { plainErrorOf } from '../../../../core/events/results/task-changes.ts';
import type { BusyTime } from '../../../../core/events/scheduling/slot-wait.ts';
import type { RunHost } from '../../../../core/hooks/run-host.ts';
import type { Handling } from '../../../../core/hooks/steps.ts';
import { Fifo } from '../../../../core/kit/fifo.ts';
import { TransientMap } from '../../../../core/kit/transient-map.ts';
import { Attempt, type Caller, type Ending, type EnterContexts } from '../../../events/shared/attempt.ts';
import { type StartTimer, systemClock } from '../../../events/shared/seams.ts';
import { preciseMs } from '../../../kit/clock.ts';
import { isTurnOver, takeTurn } from '../../../kit/take-turn.ts';
import { callBatch, callEvent, handlingOf, type LoadedHandler, unitOf } from './call-handler.ts';
import { CallWatch, type WatchedCalls } from './call-watch.ts';
import { MainCaller } from './main-calls.ts';
import type { RunsMessage, SharedTable, SlotEntry, SlotMessage, SlotReport } from './shared-table.ts';
import { TaskCalls } from './task-calls.ts';

/** A call that takes longer has waited for something, or has done real work. */
const INSTANT_MS = 0.5;
/** Calls may take this long together even if the turn is over, so that a few events need not wait behind other pipelines' floods. */
const SHARE_MS = 1;
/** Results of instant calls are reported after this time, or this many. */
const REPORT_MS = 2;
const REPORT_ENTRIES = 256;
/** After this time a run gives its slot to other keys, and returns its remaining events. */
const SLICE_MS = 20;

export interface SlotsOptions {
  readonly loaded: LoadedHandler;
  readonly enter?: EnterContexts | null | undefined;
  /** As in `TaskCalls`. */
  readonly name?: string | undefined;
  readonly isInline?: boolean;
  readonly table: SharedTable;
  readonly concurrency: number;
  readonly timeoutMs: number;
  readonly startTimer: StartTimer;
  /** Gives each call its own event, unless the way to this thread has copied it. */
  readonly copy?: (event: CloudEvent) => CloudEvent;
  readonly report: (report: SlotReport) => void;
  /** A call has outlasted its grace. Default: its slot is freed, and the call continues unobserved. */
  readonly onOverdue?: () => void;
}

interface SlotRun {
  readonly row: number;
  readonly runId: number;
  readonly deliveries: readonly Delivery[];
  readonly contexts: RunsMessage['contexts'];
  readonly attempt: number;
  record: string | null;
  /** The index of its next event. */
  at: number;
  /** Its events before this index are reported, or need no report. */
  plain: number;
  /** The number of the last report that needs its result; -1: none does. */
  dueIn: number;
  startedMs: number;
  /** When its current call began. Between calls: when the last one ended. */
  callMs: number;
  /** When its current call began to wait; null if it has not. */
  waitingSinceMs: number | null;
  /** While calls are watched: when its current one began, in wall time. */
  calledAtMs?: number;
  /** For its current call, if that has something to note. */
  watch?: CallWatch | undefined;
}

type EventAttempt = Attempt<SlotRun, CheckedResult>;

export class Slots {
  readonly unit: 'event' | 'batch';
  readonly main = new MainCaller(() => this.#report());
  readonly #options: SlotsOptions;
  readonly #caller: Caller<SlotRun, CheckedResult>;
  readonly #tasks: TaskCalls;
  #count: number;
  readonly #now: () => number;
  readonly #queue = new Fifo<SlotRun>();
  /** Runs that keep their slot, and continue after the next report. */
  #resuming: SlotRun[] = [];
  /** By row: the attempts whose calls have returned a promise. */
  readonly #waiting = new TransientMap<number, EventAttempt>();
  /** The first warning of each kind about the handler's results, and those that the next report carries. */
  readonly #warned = new Set<string>();
  #warnings: Record<string, string> | undefined;
  #busy = 0;
  #isWatched = false;
  #watched: WatchedCalls | null = null;
  #entries: SlotEntry[] = [];
  #times = { calls: 0, totalMs: 0, waitedMs: 0 };
  #reports = 0;
  #firstEntryMs = 0;
  #mustReport = false;
  /** The duration of the calls since the slots last got a turn. */
  #workedMs = 0;
  #waitsForTurn = false;
  #turn: NodeJS.Immediate | null = null;
  #isClosed = false;

  /** @throws TypeError as `unitOf` */
  constructor(options: SlotsOptions) {
    this.#options = { ...options, loaded: { ...options.loaded, callMain: this.main.call } };
    this.unit = unitOf(options.loaded);
    this.#count = this.unit === 'batch' ? 1 : options.concurrency;
    this.#caller = {
      kind: 'event',
      timeoutMs: options.timeoutMs,
      startTimer: options.startTimer,
      enter: options.enter,
      call: (attempt) => this.#invoke(attempt),
      onTimeout: ({ work }, afterMs) => this.#onTimeout(work, afterMs),
      onEnd: (attempt, ending) => this.#onEnd(attempt, ending),
    };
    this.#tasks = new TaskCalls({ ...options, claim: (ticket) => this.#claimTask(ticket) }, this.main);
    const { clock } = options.loaded;
    // In whole milliseconds, an instant call would look slow whenever the clock ticks.
    this.#now = clock === systemClock ? preciseMs : () => clock.elapsedMs();
  }

  get taskTime(): BusyTime {
    return this.#tasks.time;
  }

  take(message: SlotMessage): void {
    this.#options.table.beat();
    switch (message.type) {
      case 'ping':
        return;
      case 'runs':
        return this.#enqueue(message);
      case 'concurrency':
        if (this.unit === 'event') this.#count = message.concurrency;
        return this.#fill();
      case 'response':
        return this.main.onResponse(message);
      case 'abort':
        for (const [row, at] of message.calls) this.#abort(row, at, message.reason);
        return;
      default:
        if (!this.#isClosed) this.#tasks.take(message);
    }
  }

  #abort(row: number, at: number, reason: string): void {
    const attempt = this.#waiting.get(row);
    if (attempt === undefined) return;
    if (attempt.work.at === at || this.unit === 'batch') attempt.abort(new Error(reason));
  }

  /** Aborts the running calls, reports nothing more, and closes the handler. Rejects with what its `close` throws. */
  async close(): Promise<void> {
    this.#isClosed = true;
    if (this.#turn !== null) clearImmediate(this.#turn);
    for (const attempt of [...this.#waiting.values()]) attempt.abandon(new Error('the pipeline was closed'));
    this.#waiting.clear();
    this.#tasks.close();
    this.main.close();
    await this.#options.loaded.handler.close?.();
  }

  /** The task may block the thread, so the events that have ended are reported first. */
  #claimTask(ticket: number): boolean {
    const { table, loaded } = this.#options;
    table.beat();
    if (!loaded.clock.isVirtual) this.#report();
    return table.claimTask(ticket);
  }

  readonly #warn: WarnOnce = (kind, text) => {
    if (!this.#warned.has(kind)) this.#warnings = { ...this.#warnings, [kind]: text };
    this.#warned.add(kind);
  };

  #enqueue({ runs, deliveries: all, records, contexts: allContexts, isWatched }: RunsMessage): void {
    this.#isWatched = isWatched === true;
    for (let at = 0, from = 0; at < runs.length; at += 4) {
      const row = runs[at] ?? 0;
      const runId = runs[at + 1] ?? 0;
      const count = runs[at + 2] ?? 0;
      const attempt = runs[at + 3] ?? 1;
      const deliveries = all.slice(from, from + count);
      const record = records.length === 0 ? null : (records[at / 4] ?? null);
      const contexts = allContexts?.slice(from, from + count);
      this.#queue.push({
        row,
        runId,
        deliveries,
        contexts,
        attempt,
        record,
        at: 0,
        plain: 0,
        dueIn: -1,
        startedMs: 0,
        callMs: 0,
        waitingSinceMs: null,
      });
      from += count;
    }
    this.#fill();
  }

  #fill(): void {
    while (this.#busy < this.#count && !this.#mustReport && !this.#waitsForTurn && !this.#isClosed) {
      const run = this.#queue.shift();
      if (run === undefined) break;
      if (!this.#options.table.claim(run.row, run.runId)) continue;
      this.#busy += 1;
      run.startedMs = this.#now();
      this.#continue(run, run.startedMs);
    }
    if (this.#entries.length === 0 || this.#isClosed) return;
    if (this.#busy === 0 && !this.#mustReport) this.#report();
    else this.#turn ??= setImmediate(this.#onTurn);
  }

  readonly #onTurn = (): void => {
    this.#turn = null;
    this.#report();
    if (this.#waitsForTurn) return;
    this.#waitsForTurn = this.#mustYield;
    if (this.#waitsForTurn) void takeTurn().then(this.#resume);
    else this.#resume();
  };

  get #mustYield(): boolean {
    return isTurnOver(this.#options.loaded.clock) && this.#workedMs > SHARE_MS;
  }

  readonly #resume = (): void => {
    if (this.#isClosed) return;
    this.#waitsForTurn = false;
    this.#workedMs = 0;
    const resuming = this.#resuming;
    this.#resuming = [];
    for (const run of resuming) this.#continue(run, this.#now());
    this.#fill();
  };

  /** Calls the handler for the run's next events, until one waits or the run gives up its slot. */
  #continue(run: SlotRun, fromMs: number): void {
    for (let nowMs: number | null = fromMs; nowMs !== null; nowMs = this.#call(run, nowMs)) {
      if (run.at === run.deliveries.length) return this.#free();
      if (run.at > 0 && (nowMs - run.startedMs > SLICE_MS || this.#options.table.isCut(run.row))) {
        this.#add({ type: 'returned', row: run.row }, nowMs);
        return this.#free();
      }
      if (this.#mustReport) return void this.#resuming.push(run);
      const { length } = this.#entries;
      if (length >= REPORT_ENTRIES || (length > 0 && nowMs - this.#firstEntryMs > REPORT_MS)) {
        this.#report();
        // On the main thread, a report includes the work that follows from it.
        nowMs = this.#now();
      }
    }
  }

  /** @returns when the call ended; null if it waits */
  #call(run: SlotRun, startedMs: number): number | null {
    const { table } = this.#options;
    const attempt = new Attempt(this.#caller, run);
    run.callMs = startedMs;
    if (this.#isWatched) run.calledAtMs = this.#options.loaded.clock.now();
    run.waitingSinceMs = null;
    table.enter(run.row, run.at + 1);
    attempt.run(this.unit === 'event' ? run.contexts?.[run.at] : undefined);
    table.leave();
    if (attempt.status !== 'running') return run.callMs;
    run.waitingSinceMs = this.#now();
    this.#waiting.set(run.row, attempt);
    return null;
  }

  #invoke(call: EventAttempt): CheckedResult | Promise<CheckedResult> {
    const { loaded, copy } = this.#options;
    const { deliveries, at, attempt, record } = call.work;
    const delivery = deliveries[at];
    if (this.unit === 'event' && delivery !== undefined) {
      const handling: Handling & RunHost = handlingOf(delivery, attempt, call, copy);
      if (this.#isWatched && this.#isBookkeeping) handling.watch = this.#watchOf(call.work);
      if (this.#offersTrips) handling.offersTrip = record === null && deliveries.length === 1 && delivery.offset >= 0;
      return callEvent(loaded, handling, record, this.#warn);
    }
    const handlings = deliveries.map((one) => handlingOf(one, attempt, call, copy));
    return callBatch(loaded, handlings, this.#warn);
  }

  /** Whether the handler is a job or a workflow, so that its errors are not the user's. */
  get #isBookkeeping(): boolean {
    return this.#options.loaded.declares?.view?.runs !== undefined;
  }

  get #offersTrips(): boolean {
    const { isInline, loaded } = this.#options;
    return isInline === true && loaded.declares?.view?.runs?.startRules.isJob === true;
  }

  #watchOf(run: SlotRun): CallWatch {
    run.watch ??= new CallWatch(this.#options.isInline);
    return run.watch;
  }

  #failureOf(error: unknown): Failure {
    const failure = failureOf(error);
    if (this.#isBookkeeping || this.#options.loaded.handler.onFailure === undefined) return failure;
    return { ...failure, error: plainErrorOf(error) };
  }

  #onEnd(attempt: EventAttempt, ending: Ending<CheckedResult>): void {
    if (ending.type === 'timed out') return this.#release(attempt);
    const run = attempt.work;
    const { row } = run;
    if (this.#isWatched && ending.type === 'threw') this.#watchOf(run).threw(ending.error);
    const nowMs = this.#countCall(run);
    if (ending.type === 'returned') this.#succeed(run, ending.value, nowMs);
    else if (ending.type === 'aborted') this.#endRun(run, { type: 'aborted', row }, nowMs);
    else this.#endRun(run, { type: 'failed', row, failure: this.#failureOf(ending.error), lingers: false }, nowMs);

    // A call that has not waited returns into the loop of `#continue`.
    if (run.waitingSinceMs === null) return;
    this.#waiting.delete(row);
    this.#continue(run, nowMs);
    this.#fill();
  }

  #onTimeout(run: SlotRun, afterMs: number): void {
    const failure = timeoutFailure(afterMs);
    this.#endRun(run, { type: 'failed', row: run.row, failure, lingers: true }, this.#countCall(run));
    this.#report();
    this.#turn ??= setImmediate(this.#onTurn);
  }

  /** Frees the slot of an attempt that has timed out. */
  #release({ work: { row }, status }: EventAttempt): void {
    const { onOverdue } = this.#options;
    if (status === 'overdue' && onOverdue !== undefined) return onOverdue();
    this.#waiting.delete(row);
    this.#add({ type: 'released', row }, this.#now());
    this.#free();
    this.#fill();
  }

  #succeed(run: SlotRun, { result, record, isHandled }: CheckedResult, nowMs: number): void {
    const { row } = run;
    const isPlain = record === undefined && isHandled === undefined && !hasEffects(result);
    if (isHandled !== undefined) this.#add({ type: 'done', row, result, record, isHandled }, nowMs);
    else this.#add(isPlain ? row : { type: 'done', row, result, record }, nowMs);
    if (record !== undefined) run.record = record;
    if (!isPlain) run.dueIn = this.#reports;
    const finished = run.at + 1;
    run.at = this.unit === 'batch' ? run.deliveries.length : finished;
    if (run.dueIn < this.#reports) run.plain = finished;
    this.#options.table.finish(row, finished, run.plain);
  }

  /** The run's current event has not succeeded, so its later events go back unstarted. */
  #endRun(run: SlotRun, entry: SlotEntry, nowMs: number): void {
    this.#add(entry, nowMs);
    this.#options.table.finish(run.row, run.at + 1, run.plain);
    run.at = run.deliveries.length;
  }

  /** Adds the run's current call to the times. @returns when it ended, which is now */
  #countCall(run: SlotRun): number {
    const nowMs = this.#now();
    const tookMs = nowMs - run.callMs;
    run.callMs = nowMs;
    this.#noteCall(run, tookMs);
    this.#times.calls += 1;
    this.#times.totalMs += tookMs;
    if (run.waitingSinceMs !== null) this.#times.waitedMs += nowMs - run.waitingSinceMs;
    this.#workedMs += tookMs;
    if (tookMs > INSTANT_MS || this.#mustYield) this.#mustReport = true;
    return nowMs;
  }

  /** The call's entry is the next one to be added. */
  #noteCall(run: SlotRun, tookMs: number): void {
    if (run.calledAtMs === undefined) return;
    const entry = this.#entries.length;
    this.#watched ??= { startedAtMs: [], ms: [], notes: new Map() };
    this.#watched.startedAtMs[entry] = run.calledAtMs;
    this.#watched.ms[entry] = tookMs;
    if (run.watch === undefined) return;
    this.#watched.notes.set(entry, run.watch.notes);
    run.watch = undefined;
  }

  #add(entry: SlotEntry, nowMs: number): void {
    if (this.#entries.length === 0) this.#firstEntryMs = nowMs;
    this.#entries.push(entry);
  }

  #free(): void {
    this.#busy -= 1;
  }

  #report(): void {
    this.#mustReport = false;
    const requests = this.main.takeUnsent();
    if ((this.#entries.length === 0 && requests === undefined) || this.#isClosed) return;
    const { calls, totalMs, waitedMs } = this.#times;
    const report: SlotReport = { entries: this.#entries, requests, calls, totalMs, waitedMs, warnings: this.#warnings };
    if (this.#watched !== null) report.watched = this.#watched;
    this.#watched = null;
    this.#warnings = undefined;
    this.#entries = [];
    this.#times = { calls: 0, totalMs: 0, waitedMs: 0 };
    this.#reports += 1;
    this.#options.report(report);
  }
}

function hasEffects({ znodes, events, tasks, entries, clearsStream, replies }: CheckedResult['result']): boolean {
  return Boolean(znodes?.length || events?.length || tasks?.length || entries || clearsStream || replies);
}
