/**
 * Runs a handler's events in its slots, on the handler's own thread: a slot is refilled the moment its event ends.
 *
 * In: runs, each the next events of one key, or one batch. Out: reports, with everything that ended in the same turn. An event
 * that has waited is reported before another starts, so that a neighbor which blocks the thread cannot make it run twice.
 * A timeout aborts the event's signal and fails it at once. Its slot stays taken until the call ends, for one more timeout at
 * most. What a call returns after any abort is discarded: many libraries end early without an error then.
 */

import type { Delivery } from '../../../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../../../core/events/envelope/envelope.ts';
import { failureOf } from '../../../../../core/events/results/failure.ts';
import type { CheckedResult, WarnOnce } from '../../../../../core/events/results/handler-result.ts';
import { Fifo } from '../../../../../core/kit/fifo.ts';
import { TransientMap } from '../../../../../core/kit/transient-map.ts';
import { preciseMs } from '../../../../kit/clock.ts';
import { type StartTimer, systemClock } from '../../../shared/seams.ts';
import type { EnterContexts } from './call-contexts.ts';
import { CallSignal, callBatch, callEvent, handlingOf, type LoadedHandler, unitOf } from './call-handler.ts';
import { MainCaller } from './main-calls.ts';
import type { RunsMessage, SharedTable, SlotEntry, SlotMessage, SlotReport } from './shared-table.ts';
import { TaskCalls } from './task-calls.ts';

/** A call that takes longer has waited for something, or has done real work. */
const INSTANT_MS = 0.5;
/** After instant calls have taken this long together, the event loop gets a turn. */
const TURN_MS = 4;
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
  readonly table: SharedTable;
  readonly concurrency: number;
  readonly timeoutMs: number;
  readonly startTimer: StartTimer;
  /** Gives each call its own event, unless the way to this thread has copied it. */
  readonly copy?: (event: CloudEvent) => CloudEvent;
  readonly report: (report: SlotReport) => void;
  /** A call has outlasted its second timeout. Default: its slot is freed, and the call continues unobserved. */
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
}

interface WaitingCall {
  /** The index of its event in the run. */
  readonly at: number;
  readonly signal: CallSignal;
  stopTimer: () => void;
  isLate: boolean;
}

export class Slots {
  readonly unit: 'event' | 'batch';
  readonly main = new MainCaller(() => this.#report());
  readonly #options: SlotsOptions;
  readonly #tasks: TaskCalls;
  #count: number;
  readonly #now: () => number;
  readonly #queue = new Fifo<SlotRun>();
  /** Runs that keep their slot, and continue after the next report. */
  #resuming: SlotRun[] = [];
  readonly #waiting = new TransientMap<number, WaitingCall>();
  /** The first warning of each kind about the handler's results, and those that the next report carries. */
  readonly #warned = new Set<string>();
  #warnings: Record<string, string> | undefined;
  #busy = 0;
  #entries: SlotEntry[] = [];
  #times = { calls: 0, totalMs: 0, waitedMs: 0 };
  #reports = 0;
  #firstEntryMs = 0;
  #mustReport = false;
  /** The duration of the calls since the event loop last got its turn. */
  #workedMs = 0;
  #turn: NodeJS.Immediate | null = null;
  #isClosed = false;

  /** @throws TypeError as `unitOf` */
  constructor(options: SlotsOptions) {
    this.#options = { ...options, loaded: { ...options.loaded, callMain: this.main.call } };
    this.unit = unitOf(options.loaded);
    this.#count = this.unit === 'batch' ? 1 : options.concurrency;
    this.#tasks = new TaskCalls({ ...options, claim: (ticket) => this.#claimTask(ticket) }, this.main.call);
    const { clock } = options.loaded;
    if (options.loaded.handler.runTask !== undefined && !options.loaded.declares?.tasks)
      this.#warn('tasks', 'it has runTask, but its tasks never start: declare tasks: true in defineHandler');
    // In whole milliseconds, an instant call would look slow whenever the clock ticks.
    this.#now = clock === systemClock ? preciseMs : () => clock.elapsedMs();
  }

  take(message: SlotMessage): void {
    this.#options.table.beat();
    if (message.type === 'runs') return this.#enqueue(message);
    if (message.type === 'concurrency') {
      if (this.unit === 'event') this.#count = message.concurrency;
      return this.#fill();
    }
    if (message.type === 'response') return this.main.onResponse(message);
    if (message.type !== 'abort') return this.#isClosed ? undefined : this.#tasks.take(message);
    for (const [row, at] of message.calls) {
      const call = this.#waiting.get(row);
      if (call?.at === at || this.unit === 'batch') call?.signal.abort(new Error(message.reason));
    }
  }

  /** Aborts the running calls, reports nothing more, and closes the handler. Rejects with what its `close` throws. */
  async close(): Promise<void> {
    this.#isClosed = true;
    if (this.#turn !== null) clearImmediate(this.#turn);
    for (const call of this.#waiting.values()) {
      call.stopTimer();
      call.signal.abort(new Error('the pipeline was closed'));
    }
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

  #enqueue({ runs, deliveries: all, records, contexts: allContexts }: RunsMessage): void {
    for (let at = 0, from = 0; at < runs.length; at += 4) {
      const [row, runId, count, attempt] = [runs[at] ?? 0, runs[at + 1] ?? 0, runs[at + 2] ?? 0, runs[at + 3] ?? 1];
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
      });
      from += count;
    }
    this.#fill();
  }

  #fill(): void {
    while (this.#busy < this.#count && !this.#mustReport && !this.#isClosed) {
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
    this.#workedMs = 0;
    this.#report();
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
    const { table, enter } = this.#options;
    const values = this.unit === 'event' ? run.contexts?.[run.at] : undefined;
    const signal = new CallSignal();
    table.enter(run.row, run.at + 1);
    try {
      const called = values && enter ? enter(values, () => this.#invoke(run, signal)) : this.#invoke(run, signal);
      if (!(called instanceof Promise)) return this.#succeed(run, called, this.#timed(startedMs, null));
      this.#await(run, { called, signal, startedMs });
      return null;
    } catch (error) {
      return this.#fail(run, error, this.#timed(startedMs, null));
    } finally {
      table.leave();
    }
  }

  #invoke({ deliveries, at, attempt, record }: SlotRun, signal: CallSignal): CheckedResult | Promise<CheckedResult> {
    const { loaded, copy } = this.#options;
    const delivery = deliveries[at];
    if (this.unit === 'event' && delivery !== undefined)
      return callEvent(loaded, handlingOf(delivery, attempt, signal, copy), record, this.#warn);
    return callBatch(
      loaded,
      deliveries.map((one) => handlingOf(one, attempt, signal, copy)),
      this.#warn,
    );
  }

  #await(
    run: SlotRun,
    { called, signal, startedMs }: { called: Promise<CheckedResult>; signal: CallSignal; startedMs: number },
  ): void {
    const { startTimer, timeoutMs } = this.#options;
    const returnedMs = this.#now();
    const stopTimer = startTimer(timeoutMs, () => this.#timeOut(run, call, startedMs));
    const call: WaitingCall = { at: run.at, signal, stopTimer, isLate: false };
    this.#waiting.set(run.row, call);
    const end = (record: (nowMs: number) => number): void => {
      if (this.#waiting.get(run.row) !== call) return;
      if (call.isLate) return this.#release(run, call);
      this.#waiting.delete(run.row);
      stopTimer();
      this.#continue(run, record(this.#timed(startedMs, returnedMs)));
      this.#fill();
    };
    called.then(
      (result) => end((nowMs) => (signal.isAborted ? this.#discard(run, nowMs) : this.#succeed(run, result, nowMs))),
      (error: unknown) => end((nowMs) => this.#fail(run, error, nowMs)),
    );
  }

  #timeOut(run: SlotRun, call: WaitingCall, startedMs: number): void {
    const { startTimer, timeoutMs, table, onOverdue = () => this.#release(run, call) } = this.#options;
    const failure = { message: `took longer than ${timeoutMs} ms`, retryable: true };
    call.isLate = true;
    call.stopTimer = startTimer(timeoutMs, onOverdue);
    this.#add({ type: 'failed', row: run.row, failure, lingers: true }, this.#timed(startedMs, startedMs));
    table.finish(run.row, run.at + 1, run.plain);
    this.#report();
    call.signal.abort(new DOMException(`the handler ${failure.message}`, 'TimeoutError'));
    this.#turn ??= setImmediate(this.#onTurn);
  }

  #release({ row }: SlotRun, call: WaitingCall): void {
    call.stopTimer();
    this.#waiting.delete(row);
    this.#add({ type: 'released', row }, this.#now());
    this.#free();
    this.#fill();
  }

  #succeed(run: SlotRun, { result, record, isHandled }: CheckedResult, nowMs: number): number {
    const { row } = run;
    const effects =
      (result.znodes?.length ?? 0) +
      (result.events?.length ?? 0) +
      (result.tasks?.length ?? 0) +
      (result.entries || result.clearsStream ? 1 : 0);
    const isPlain = record === undefined && effects === 0 && result.replies === undefined && isHandled === undefined;
    if (isHandled !== undefined) this.#add({ type: 'done', row, result, record, isHandled }, nowMs);
    else this.#add(isPlain ? row : { type: 'done', row, result, record }, nowMs);
    if (record !== undefined) run.record = record;
    if (!isPlain) run.dueIn = this.#reports;
    const finished = run.at + 1;
    run.at = this.unit === 'batch' ? run.deliveries.length : finished;
    if (run.dueIn < this.#reports) run.plain = finished;
    this.#options.table.finish(row, finished, run.plain);
    return nowMs;
  }

  #fail(run: SlotRun, error: unknown, nowMs: number): number {
    this.#add({ type: 'failed', row: run.row, failure: failureOf(error), lingers: false }, nowMs);
    this.#options.table.finish(run.row, run.at + 1, run.plain);
    run.at = run.deliveries.length;
    return nowMs;
  }

  /** The aborted event and the rest of its run go back, without using up an attempt. */
  #discard(run: SlotRun, nowMs: number): number {
    this.#add({ type: 'aborted', row: run.row }, nowMs);
    this.#options.table.finish(run.row, run.at + 1, run.plain);
    run.at = run.deliveries.length;
    return nowMs;
  }

  /** Counts a call. @param returnedMs  when it began to wait; null: it did not. @returns the time */
  #timed(startedMs: number, returnedMs: number | null): number {
    const nowMs = this.#now();
    this.#times.calls += 1;
    this.#times.totalMs += nowMs - startedMs;
    if (returnedMs !== null) this.#times.waitedMs += nowMs - returnedMs;
    this.#workedMs += nowMs - startedMs;
    if (nowMs - startedMs > INSTANT_MS || this.#workedMs > TURN_MS) this.#mustReport = true;
    return nowMs;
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
    const report = { entries: this.#entries, requests, ...this.#times, warnings: this.#warnings };
    this.#warnings = undefined;
    this.#entries = [];
    this.#times = { calls: 0, totalMs: 0, waitedMs: 0 };
    this.#reports += 1;
    this.#options.report(report);
  }
}
