/**
 * How many calls may run at once after a crash that a lack of memory may have caused (E372). Only a run can show what a handler
 * allocates, so the number begins at one, and grows for as long as the memory allows.
 */

import { HIGH_USE } from '../../kit/memory-budget.ts';

const LOW_USE = 0.5;
/** Calls may be long, or wait for each other, so time counts too. */
const GROW_MS = { low: 1000, high: 10_000 } as const;
const GROWTH = 1.1;
/** It ends once it has held no call for so long: the work that the crash has left is done or running by then. */
export const SLOW_START_MS = 600_000;

export class SlowStart {
  #max = 1;
  #starts = 0;
  #changedMs: number | null = null;
  #heldMs: number;

  constructor(elapsedMs: number) {
    this.#heldMs = elapsedMs;
  }

  /** @param use  the measured share of the memory's limit */
  admits(running: number, use: number, elapsedMs: number): boolean {
    if (this.#isOver(elapsedMs)) return true;
    this.#changedMs ??= elapsedMs;
    const waitedMs = elapsedMs - this.#changedMs;
    // The host may keep the memory this full for good, so it still grows then, slowly.
    const isDue = use <= LOW_USE ? this.#starts > this.#max || waitedMs >= GROW_MS.low : waitedMs >= GROW_MS.high;
    if (running >= this.#max && isDue) {
      this.#max = use > HIGH_USE ? this.#max + 1 : Math.ceil(this.#max * GROWTH);
      this.#starts = 0;
      this.#changedMs = elapsedMs;
    }
    if (running >= this.#max) this.#heldMs = elapsedMs;
    return running < this.#max;
  }

  onStarted(): void {
    this.#starts += 1;
  }

  /** The memory is nearly full with so many calls. */
  onFull(running: number, elapsedMs: number): void {
    if (this.#isOver(elapsedMs)) return;
    this.#heldMs = elapsedMs;
    this.#max = Math.min(this.#max, Math.max(1, Math.floor(running / 2)));
    this.#changedMs = elapsedMs;
  }

  #isOver(elapsedMs: number): boolean {
    return elapsedMs - this.#heldMs >= SLOW_START_MS;
  }
}
