/** Decides when a stream's loop ticks: each second, and when the hold has released a result. A tick runs alone, between batches. */

import type { Ticker } from '../../../core/hooks/steps.ts';
import type { Sink } from '../../pipelines/sink/sink.ts';
import type { OperatorRunner, TickKind } from '../operators/operator-runner.ts';

/** How often operators can act because time has passed. */
const TICK_MS = 1000;

export class TickSchedule implements Ticker {
  status: 'waiting' | 'due' | 'running' = 'waiting';
  /** When the last tick began. */
  beganMs = 0;
  readonly #sink: Sink;
  readonly #runner: OperatorRunner;
  /** What the tick that is due or running is for. */
  #kind: TickKind = 'all';
  #hasReleased = false;

  constructor(sink: Sink, runner: OperatorRunner) {
    this.#sink = sink;
    this.#runner = runner;
  }

  /** A tick whose dead letter has no topic would otherwise call the handler again each second. */
  get #mayBecomeDue(): boolean {
    return this.status === 'waiting' && !this.#sink.parts.waitingLetters?.hasBatches;
  }

  /** Until the sink closes. */
  async keepTicking(): Promise<void> {
    const signal = this.#sink.closing;
    const { clock } = this.#sink.parts.options.seams;
    while (!signal.aborted) {
      await (clock.waitForTick?.(TICK_MS, signal, this) ?? clock.wait(TICK_MS, signal)).catch(() => {}); // closed
      this.tickSoon();
    }
  }

  /** A paused sink ticks after its resume. */
  tickSoon(): void {
    if (this.#mayBecomeDue) this.status = 'due';
    if (this.status === 'due') this.#kind = 'all';
    this.#sink.onChange();
  }

  readonly onReleased = (): void => {
    this.#hasReleased = true;
    this.#sink.onChange();
  };

  takeRelease(): void {
    if (!this.#hasReleased || !this.#mayBecomeDue) return;
    this.#hasReleased = false;
    this.status = 'due';
    this.#kind = 'released';
  }

  /** Call it while all batches are committed. The tick builds on them, and later batches build on it. */
  run(): void {
    const { parts, closing } = this.#sink;
    this.status = 'running';
    this.beganMs = parts.options.seams.clock.elapsedMs();
    void this.#runner.tick?.(this.#kind).then((outcome) => {
      if (outcome === null || closing.aborted) this.status = 'waiting';
      else {
        parts.fates.commitResult(outcome, (isCommitted) => {
          const isDue = isCommitted ? outcome.batch?.hasMoreDue : outcome.batch?.isBlamed?.();
          this.status = isDue === true ? 'due' : 'waiting';
        });
      }
      this.#sink.onChange();
    });
  }

  /** A paused sink gives its runner no ticks, so that one must not count the skipped ones as running time. */
  restMs(): number {
    if (this.status !== 'waiting' || !this.#sink.isQuiet) return this.#sink.isPaused ? Infinity : 0;
    return this.#mayBecomeDue ? this.#runner.ticker.restMs() : 0;
  }

  onSkipped(ms: number): void {
    if (this.status === 'waiting') this.#runner.ticker.onSkipped(ms);
  }
}
