/**
 * Keeps the slots of a handler's threads full: gives each run to the thread with the least work.
 *
 * A message to a thread and back takes longer than many handlers. So a thread gets the work of the next few milliseconds in
 * advance, by the handler's recent duration: hundreds of instant events, or none that wait. If the guess was wrong and another
 * thread is idle, the events that have not started are taken back. A thread that ends is replaced when there is work for it.
 */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import type { Attempt } from '../../../../core/events/scheduling/attempt.ts';
import type { HandlingLimits } from '../../../../core/events/scheduling/handling-limits.ts';
import type { StartTimer } from '../../shared/seams.ts';
import type { HandlerRunner, RunnerLoad, RunSource } from './handler-runner.ts';
import type { Outcome } from './outcome.ts';
import type { SlotBoard, SlotMessage, SlotReport } from './slot-board.ts';
import { SlotLedger, type ThreadEnd } from './slot-ledger.ts';

/** How much work a slot gets in advance. */
const AHEAD_MS = 5;
/** Batches' worth of events that a thread may have in advance. */
const AHEAD_BATCHES = 4;
/** How long events may wait on one thread while another is idle. */
const STEAL_MS = 20;
/** A report of so many calls makes half of the mean duration. */
const MEAN_CALLS = 16;

export interface HandlerThread {
  /** @throws if the message cannot be cloned */
  post(message: SlotMessage): void;
  end(why: ThreadEnd): void;
}

export interface ThreadEvents {
  onLoaded(unit: 'event' | 'batch'): void;
  onReport(report: SlotReport): void;
  /** The thread should get nothing more, and be ended for this reason once its events are done. */
  onWorn(why: ThreadEnd): void;
  /** After its last report. */
  onEnd(why: ThreadEnd): void;
}

/** Where a handler runs: on pool threads, or on this one. */
export interface HandlerHost {
  start(board: SlotBoard, events: ThreadEvents): HandlerThread;
  close(): Promise<void>;
}

export interface SlotRunnerOptions {
  readonly host: HandlerHost;
  readonly threads: number;
  readonly concurrency: number;
  readonly batchMax: number;
  readonly hasState: boolean;
  readonly limits: HandlingLimits;
  readonly startTimer: StartTimer;
  /** An event's values of the hook `callContext`. Absent: no plugin taps it. */
  readonly contextsOf?: ((event: CloudEvent) => readonly unknown[]) | undefined;
}

interface Worker {
  ledger: SlotLedger;
  /** Null: not started, or ended. */
  thread: HandlerThread | null;
  worn: ThreadEnd | null;
}

export class SlotRunner implements HandlerRunner {
  readonly order = 'key';
  unit: 'event' | 'batch' = 'event';
  readonly #options: SlotRunnerOptions;
  readonly #workers: readonly Worker[];
  readonly #totals = { calls: 0, totalMs: 0, waitedMs: 0, restarts: 0 };
  #meanMs: number | null = null;
  #onOutcomes: (outcomes: readonly Outcome[]) => void = () => {};
  #ready: Promise<void> | null = null;
  #stopStealing: (() => void) | null = null;
  #isClosed = false;

  constructor(options: SlotRunnerOptions) {
    this.#options = options;
    this.#workers = Array.from({ length: options.threads }, () => ({
      ledger: this.#newLedger(),
      thread: null,
      worn: null,
    }));
  }

  get load(): RunnerLoad {
    const slots = this.#slots;
    let running = 0;
    for (const { ledger } of this.#workers) running += Math.min(slots, ledger.runs);
    return { slots: slots * this.#workers.length, running, meanMs: this.#meanMs, ...this.#totals };
  }

  ready(): Promise<void> {
    this.#ready ??= Promise.all(this.#workers.map((worker) => this.#start(worker))).then((ends) => {
      for (const end of ends) if (end !== null) throw new Error(end.message);
    });
    return this.#ready;
  }

  listen(onOutcomes: (outcomes: readonly Outcome[]) => void): void {
    this.#onOutcomes = onOutcomes;
  }

  feed(source: RunSource): void {
    const { batchMax } = this.#options;
    const runMax = Math.max(1, Math.min(batchMax, this.#aheadOf(1)));
    const ahead = Math.min(AHEAD_BATCHES * (batchMax - 1), this.#aheadOf(this.#slots));
    let next = source.peek();
    for (; next !== null; next = source.peek()) {
      const isAlone = next.isAlone && this.unit === 'event';
      const ledger = this.#leastBusy();
      if (ledger === null || (isAlone && ledger.runs > 0)) break;
      if (ledger.runs >= this.#slots && ledger.events - this.#slots >= ahead) break;
      ledger.add(this.unit === 'batch' ? { attempts: source.takeBatch(batchMax), record: null } : source.take(runMax));
      ledger.isExclusive = isAlone;
    }
    // The contexts of the calls may be made by taps of `handling`.
    if (this.#options.contextsOf !== undefined) source.announce?.();
    for (const worker of this.#workers) this.#send(worker);
    if (next === null) this.#planStealing();
  }

  recall(): void {
    this.#tellSoon(this.#workers.flatMap(({ ledger }) => ledger.recall('cut')));
  }

  abort(matches: (attempt: Attempt) => boolean, reason: string): void {
    for (const { ledger, thread } of this.#workers) {
      const cells = ledger.cellsOf(matches);
      if (cells.length > 0) thread?.post({ type: 'abort', cells, reason });
    }
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#stopStealing?.();
    await this.#options.host.close();
  }

  /** The slots per thread. */
  get #slots(): number {
    return this.unit === 'batch' ? 1 : this.#options.concurrency;
  }

  /** Events that so many slots handle in `AHEAD_MS`. With a rate, an event has to start when it gets its token. */
  #aheadOf(slots: number): number {
    const { rate, perKey } = this.#options.limits;
    if (this.#meanMs === null || this.unit === 'batch' || rate !== null || perKey.rate !== null) return 0;
    return Math.floor((slots * AHEAD_MS) / Math.max(this.#meanMs, 1e-6));
  }

  #leastBusy(): SlotLedger | null {
    let least: SlotLedger | null = null;
    for (const { ledger, worn } of this.#workers) {
      if (worn === null && !ledger.isFull && (least === null || ledger.runs < least.runs)) least = ledger;
    }
    return least;
  }

  #newLedger(): SlotLedger {
    return new SlotLedger(this.#options.concurrency + AHEAD_BATCHES * this.#options.batchMax);
  }

  /** @returns null once the thread has loaded the handler; otherwise why it could not */
  #start(worker: Worker): Promise<ThreadEnd | null> {
    const { ledger } = worker;
    return new Promise((resolve) => {
      worker.thread = this.#options.host.start(ledger.board, {
        onLoaded: (unit) => {
          this.unit = unit;
          resolve(null);
        },
        onReport: (report) => this.#onReport(worker, report),
        onWorn: (why) => {
          worker.worn = why;
          this.#tell(ledger.recall('cut'));
          this.#retire(worker);
        },
        onEnd: (why) => {
          resolve(why);
          Object.assign(worker, { ledger: this.#newLedger(), thread: null, worn: null });
          this.#totals.restarts += 1;
          this.#tell(ledger.end(why, this.unit));
        },
      });
    });
  }

  #send(worker: Worker): void {
    const cells = worker.ledger.takeUnsent();
    if (cells.length === 0) return;
    if (worker.thread === null) void this.#start(worker);
    if (this.#post(worker, cells) === null) return;
    for (const cell of cells) {
      const error = this.#post(worker, [cell]);
      if (error !== null) this.#tellSoon([unsendable(worker.ledger.withdraw(cell), error)]);
    }
  }

  #post({ ledger, thread }: Worker, cells: readonly number[]): Error | null {
    const { hasState, contextsOf } = this.#options;
    try {
      const message = ledger.messageOf(cells, { state: hasState });
      if (contextsOf !== undefined) message.contexts = message.deliveries.map(({ event }) => contextsOf(event));
      thread?.post(message);
      return null;
    } catch (error) {
      return error instanceof Error ? error : new Error(String(error));
    }
  }

  #onReport(worker: Worker, { entries, calls, totalMs, waitedMs }: SlotReport): void {
    this.#totals.calls += calls;
    this.#totals.totalMs += totalMs;
    this.#totals.waitedMs += waitedMs;
    if (calls > 0) {
      const before = this.#meanMs ?? totalMs / calls;
      this.#meanMs = (before * MEAN_CALLS + totalMs) / (MEAN_CALLS + calls);
    }
    this.#tell(worker.ledger.read(entries, this.unit));
    this.#retire(worker);
  }

  #retire({ worn, ledger, thread }: Worker): void {
    if (worn !== null && ledger.runs === 0) thread?.end(worn);
  }

  #planStealing(): void {
    if (this.#workers.length === 1 || this.#stopStealing !== null || !this.#isUneven) return;
    this.#stopStealing = this.#options.startTimer(STEAL_MS, () => {
      this.#stopStealing = null;
      const crowded = this.#isUneven ? this.#workers.filter(({ ledger }) => ledger.runs > this.#slots) : [];
      this.#tell(crowded.flatMap(({ ledger }) => ledger.recall('unstarted')));
    });
  }

  get #isUneven(): boolean {
    const slots = this.#slots;
    return (this.#leastBusy()?.runs ?? slots) < slots && this.#workers.some(({ ledger }) => ledger.runs > slots);
  }

  #tell(outcomes: readonly Outcome[]): void {
    if (!this.#isClosed) this.#onOutcomes(outcomes);
  }

  #tellSoon(outcomes: readonly Outcome[]): void {
    if (outcomes.length > 0) queueMicrotask(() => this.#tell(outcomes));
  }
}

/** With several events, it is unknown which one cannot be cloned. They are sent one by one, so only that one fails. */
function unsendable(attempts: readonly Attempt[], error: Error): Outcome {
  if (attempts.length > 1) {
    for (const attempt of attempts) attempt.isAlone = true;
    return { status: 'returned', attempts };
  }
  const why = error instanceof RangeError ? 'their data is nested too deeply or too large' : error.message;
  const message = `its events cannot be sent to a handler thread: ${why}`;
  return { status: 'failed', attempts, failure: { message, retryable: true } };
}
