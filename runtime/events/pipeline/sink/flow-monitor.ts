/** Logs when a pipeline stops moving and when it moves again, once for each cause, and suggests `concurrency` where it would help. */

import { STALL_MS, type Stall } from '../../../../core/events/scheduling/stall.ts';
import { systemTimer } from '../../shared/seams.ts';
import type { SinkParts } from './sink-parts.ts';

/** A cause that comes back within this time is not logged again. */
const REPEAT_MS = 60_000;
/** A handler that spends this part of its time waiting could serve other keys meanwhile. */
const WAITING_SHARE = 0.5;
const WAITING_MIN_MS = 2;

interface MonitoredFlow {
  stall(): Stall | null;
  lag(): Promise<number | null>;
}

export class FlowMonitor {
  readonly #parts: SinkParts;
  readonly #sink: MonitoredFlow;
  readonly #loggedMs = new Map<Stall['cause'], number>();
  #logged: Stall['cause'] | null = null;
  #stopTimer: (() => void) | null = null;
  #lastLag = Number.POSITIVE_INFINITY;
  #hasSuggested = false;

  constructor(parts: SinkParts, sink: MonitoredFlow) {
    this.#parts = parts;
    this.#sink = sink;
  }

  /** Whether it has logged a stall, and not its end. */
  get isStalled(): boolean {
    return this.#logged !== null;
  }

  /** Looks again in a few seconds. The sink calls it whenever it has work, so an idle pipeline needs no timer. */
  watch(): void {
    if (this.#stopTimer !== null || this.#parts.signal.aborted) return;
    const { startTimer = systemTimer } = this.#parts.seams;
    this.#stopTimer = startTimer(STALL_MS, () => {
      this.#stopTimer = null;
      this.look();
      void this.#suggest();
      this.#parts.onChange();
    });
  }

  look(): void {
    const { log, clock } = this.#parts.seams;
    const stall = this.#sink.stall();
    if (stall === null && this.#logged !== null) log.warn('it moves again');
    if (stall === null) this.#logged = null;
    if (stall === null || stall.cause === this.#logged) return;
    if (clock.elapsedMs() - (this.#loggedMs.get(stall.cause) ?? -Infinity) < REPEAT_MS) return;
    this.#logged = stall.cause;
    this.#loggedMs.set(stall.cause, clock.elapsedMs());
    log.warn(`it is not moving: ${stall.detail}`);
  }

  close(): void {
    this.#stopTimer?.();
  }

  async #suggest(): Promise<void> {
    const { runner, order, seams, handler } = this.#parts;
    const { slots, calls, totalMs, waitedMs } = runner.load;
    const waits = waitedMs > WAITING_SHARE * totalMs && waitedMs > WAITING_MIN_MS * calls;
    const isLimited = handler.limits.concurrent !== null || handler.limits.rate !== null;
    if (this.#hasSuggested || slots > 1 || runner.unit === 'batch' || isLimited || !waits) return;
    const lag = order.ready === 0 ? null : await this.#sink.lag();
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
