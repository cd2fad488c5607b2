/**
 * Decides for how long eager starts may wait for a slot without being stored (E195).
 *
 * Such a start uses one of the pipeline's credits, and so keeps later events unread. That is worth it only while slots become free
 * quickly. So each task that begins adds to a budget of time, and waiting uses it up.
 */

/** So the budget lasts while 200 tasks begin per second. */
const MS_PER_TASK = 5;
const BUDGET_MS = { withFreeSlot: 25, max: 1000 };
/** We look this often. If more time has passed, the thread was held up, and storing the starts would only give it more work. */
const LOOK_MS = 10;
/** Tasks that block the thread look like a busy machine. This bounds the wait behind them. */
const WAIT_MAX_MS = 10_000;

export class SlotWait {
  #budgetMs = 0;
  #lookedMs = 0;

  /** The elapsed time at which to call `allows` again. */
  get nextMs(): number {
    return this.#lookedMs + Math.min(this.#budgetMs, LOOK_MS);
  }

  /** A start begins to wait, and no other does. */
  onFirstStart(hasFreeSlot: boolean, elapsedMs: number): void {
    this.#spend(elapsedMs);
    if (hasFreeSlot) this.#budgetMs = Math.max(this.#budgetMs, BUDGET_MS.withFreeSlot);
  }

  onTaskBegun(elapsedMs: number): void {
    this.#spend(elapsedMs);
    this.#budgetMs = Math.min(this.#budgetMs + MS_PER_TASK, BUDGET_MS.max);
  }

  /** Whether the starts may continue to wait. @param sinceMs  when the oldest one began to wait */
  allows(sinceMs: number, elapsedMs: number): boolean {
    this.#spend(elapsedMs);
    return this.#budgetMs > 0 && elapsedMs - sinceMs < WAIT_MAX_MS;
  }

  #spend(elapsedMs: number): void {
    if (elapsedMs <= this.#lookedMs) return;
    const passedMs = Math.min(Math.ceil(elapsedMs) - this.#lookedMs, LOOK_MS);
    this.#budgetMs = Math.max(0, this.#budgetMs - passedMs);
    this.#lookedMs = Math.ceil(elapsedMs);
  }
}
