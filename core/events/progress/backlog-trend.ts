/**
 * Tells a backlog that keeps growing from a batch that is being worked off, by one sample per minute.
 *
 * It keeps growing if it has risen five times in a row, or if it has set five records and sets more at the same pace. The records
 * find a backlog that shrinks most of the time, as when each hour brings more than an hour's work.
 */

export const SAMPLE_MS = 60_000;
const STEPS = 5;
/** The next record is overdue after twice the usual time between two, but no sooner than this. */
const RECORD_WITHIN_MS = 3 * SAMPLE_MS;

export class BacklogTrend {
  #last = { size: 0, atMs: -Infinity };
  #rises = 0;
  #record = 0;
  #recordTimes: readonly number[] = [];

  /** Call it as often as you like. */
  add(size: number, nowMs: number): void {
    if (nowMs - this.#last.atMs < SAMPLE_MS) return;
    this.#rises = size > this.#last.size ? this.#rises + 1 : 0;
    this.#last = { size, atMs: nowMs };
    if (size > this.#record) {
      this.#record = size;
      this.#recordTimes = [...this.#recordTimes, nowMs].slice(-STEPS);
    } else if (size < this.#record / 2) {
      this.#record = size;
      this.#recordTimes = [];
    }
  }

  get keepsGrowing(): boolean {
    const times = this.#recordTimes;
    if (this.#rises >= STEPS) return true;
    if (times.length < STEPS) return false;
    const [firstMs, lastMs] = [Math.min(...times), Math.max(...times)];
    const usualGapMs = (lastMs - firstMs) / (STEPS - 1);
    return this.#last.atMs - lastMs < Math.max(RECORD_WITHIN_MS, 2 * usualGapMs);
  }
}
