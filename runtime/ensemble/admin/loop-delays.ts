/** How late a thread's event loop has been of late: the delays of weeks would hide those of today. */

import { monotonicMs } from '../../kit/clock.ts';

const KEPT_MS = 60_000;
const NS_PER_MS = 1_000_000;

/** What is used of Node.js' `monitorEventLoopDelay`: nanoseconds from tick to tick of its timer. */
interface TickHistogram {
  readonly count: number;
  readonly mean: number;
  percentile(percentile: number): number;
  reset(): void;
}

export class LoopDelays {
  readonly #ticks: TickHistogram;
  readonly #resolutionMs: number;
  readonly #monotonicMs: () => number;
  #sinceMs: number;
  /** Of the ticks before the last reset. */
  #earlier = { count: 0, sumMs: 0 };
  #sumMs = 0;

  constructor(ticks: TickHistogram, resolutionMs: number, now = monotonicMs) {
    this.#ticks = ticks;
    this.#resolutionMs = resolutionMs;
    this.#monotonicMs = now;
    this.#sinceMs = now();
  }

  /**
   * Delays are forgotten after a minute, but only once they were read, so that a scrape sees each.
   * @param quantiles  0 … 1
   * @returns milliseconds
   */
  read(quantiles: readonly number[]): readonly number[] {
    const delays = quantiles.map((quantile) =>
      Math.max(0, this.#ticks.percentile(quantile * 100) / NS_PER_MS - this.#resolutionMs),
    );
    if (this.#monotonicMs() - this.#sinceMs >= KEPT_MS) {
      this.#earlier = this.totals();
      this.#ticks.reset();
      this.#sinceMs = this.#monotonicMs();
    }
    return delays;
  }

  /** All ticks since the start, and the sum of their delays. Neither ever falls, as a counter must not. */
  totals(): { count: number; sumMs: number } {
    const { count, mean } = this.#ticks;
    const recentMs = count === 0 ? 0 : count * (mean / NS_PER_MS - this.#resolutionMs);
    this.#sumMs = Math.max(this.#sumMs, this.#earlier.sumMs + recentMs);
    return { count: this.#earlier.count + count, sumMs: this.#sumMs };
  }
}
