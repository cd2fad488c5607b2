/**
 * Logs when a pipeline stops moving and when it moves again, once for each cause, and when its timers are late. Suggests `concurrency`
 * where it would help.
 */

import type { HandlingLimits } from '../../../core/events/scheduling/handling-limits.ts';
import type { Scheduler } from '../../../core/events/scheduling/scheduler.ts';
import { type LateTimers, STALL_MS, type Stall } from '../../../core/events/scheduling/stall.ts';
import { systemTimer } from '../../events/shared/seams.ts';
import type { Runner } from '../base/handler/handler-runner.ts';
import type { SinkContext } from '../base/handler/sink-context.ts';
import type { SinkReport } from './sink-status.ts';

/** A cause that comes back within this time is not logged again. */
const REPEAT_MS = 60_000;
/** A handler that spends this part of its time waiting could serve other keys meanwhile. */
const WAITING_SHARE = 0.5;
const WAITING_MIN_MS = 2;

export interface Flow {
  readonly isPaused: boolean;
  readonly limits: HandlingLimits;
  readonly report: SinkReport;
  lag(): Promise<number | null>;
}

interface FlowMonitorOptions extends SinkContext {
  readonly flow: Flow;
  readonly runner: Runner;
  readonly scheduler: Scheduler;
}

export class FlowMonitor {
  readonly #options: FlowMonitorOptions;
  readonly #loggedMs = new Map<string, number>();
  #loggedLate: LateTimers['cause'] | null = null;
  #logged: Stall['cause'] | null = null;
  #stopTimer: (() => void) | null = null;
  #lastLag = Number.POSITIVE_INFINITY;
  #hasSuggested = false;

  constructor(options: FlowMonitorOptions) {
    this.#options = options;
  }

  /** Whether it has logged a stall, and not its end. */
  get hasLogged(): boolean {
    return this.#logged !== null;
  }

  get isWatching(): boolean {
    return this.#stopTimer !== null;
  }

  /** Looks again in a few seconds. The sink calls it whenever it has work, so an idle pipeline needs no timer. */
  watch(): void {
    if (this.#stopTimer !== null || this.#options.signal.aborted) return;
    const { startTimer = systemTimer } = this.#options.seams;
    this.#stopTimer = startTimer(STALL_MS, () => {
      this.#stopTimer = null;
      this.look();
      this.#lookAtTimers();
      void this.#suggest();
      this.#options.onChange();
    });
  }

  look(): void {
    const { log } = this.#options.seams;
    const stall = this.#options.flow.report.stall();
    // A pause or a stop ends the stall, but nothing moves.
    if (stall === null && this.#logged !== null && !this.#options.flow.isPaused) log.warn('it moves again');
    if (stall === null) this.#logged = null;
    if (stall === null || stall.cause === this.#logged || !this.#isNew(stall.cause)) return;
    this.#logged = stall.cause;
    log.warn(`it is not moving: ${stall.detail}`);
  }

  #lookAtTimers(): void {
    const late = this.#options.flow.report.lateTimers();
    if (late === null) this.#loggedLate = null;
    if (late === null || late.lateMs < STALL_MS || late.cause === 'paused' || late.cause === this.#loggedLate) return;
    if (!this.#isNew(late.cause)) return;
    this.#loggedLate = late.cause;
    this.#options.seams.log.warn(late.detail);
  }

  /** Whether the cause may be logged now, and notes that it is. */
  #isNew(cause: string): boolean {
    const nowMs = this.#options.seams.clock.elapsedMs();
    if (nowMs - (this.#loggedMs.get(cause) ?? -Infinity) < REPEAT_MS) return false;
    this.#loggedMs.set(cause, nowMs);
    return true;
  }

  close(): void {
    this.#stopTimer?.();
  }

  async #suggest(): Promise<void> {
    const { flow, runner, scheduler, seams } = this.#options;
    const { slots, calls, totalMs, waitedMs } = runner.load;
    const waits = waitedMs > WAITING_SHARE * totalMs && waitedMs > WAITING_MIN_MS * calls;
    const isLimited = flow.limits.concurrent !== null || flow.limits.rate !== null || scheduler.shared !== null;
    if (this.#hasSuggested || slots > 1 || runner.unit === 'batch' || isLimited || !waits) return;
    const lag = scheduler.ready === 0 ? null : await this.#options.flow.lag();
    // A topic that is full cannot grow, but its generator waits.
    const isGrowing = lag !== null && lag >= this.#lastLag;
    this.#lastLag = lag ?? Number.POSITIVE_INFINITY;
    if (!isGrowing) return;
    this.#hasSuggested = true;
    seams.log.warn(
      `its backlog grows (${lag} events) while its only slot waits ${Math.round(waitedMs / calls)} ms for each event: set handler.concurrency to handle several keys at once`,
    );
  }
}
