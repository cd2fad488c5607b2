/**
 * Decides for how long eager starts may wait for a slot without being stored (E195).
 *
 * Such a start uses one of the pipeline's credits, and so keeps later events unread. That is worth it only while slots become free
 * quickly. So each task that begins adds to a budget of time, and the pipeline's own calls use it up. Waiting for a thread that other
 * pipelines keep busy is free: storing the starts would only give that thread more work.
 */

/** So the budget lasts while 200 tasks begin for each second in which calls run. */
const MS_PER_TASK = 5;
const BUDGET_MS = { withFreeSlot: 25, max: 1000 };
/** We look this often. If more time has passed, the thread was held up, and the calls are not to blame. */
const LOOK_MS = 10;
/**
 * Tasks that block the thread look like a busy machine. This bounds the wait behind them. It is longer if nobody needs the later events,
 * because 30 busy queues hold more than ten seconds of work together. Storing that work would halve their rate.
 */
const WAIT_MAX_MS = { holdingUpOthers: 10_000, alone: 60_000 };

/** Adds up the time in which at least one call runs. */
export class BusyTime {
  #running = 0;
  #sinceMs = 0;
  #earlierMs = 0;

  onStart(elapsedMs: number): void {
    if (this.#running === 0) this.#sinceMs = elapsedMs;
    this.#running += 1;
  }

  onEnd(elapsedMs: number): void {
    this.#running -= 1;
    if (this.#running === 0) this.#earlierMs += elapsedMs - this.#sinceMs;
  }

  totalMs(elapsedMs: number): number {
    return this.#earlierMs + (this.#running === 0 ? 0 : Math.max(0, elapsedMs - this.#sinceMs));
  }
}

export interface WaitCauses {
  /** See `BusyTime`. */
  busyMs(elapsedMs: number): number;
  /** Whether tasks cannot begin even with a free slot, as when memory is short. All such time counts. */
  isHeldUp(): boolean;
  /** Whether somebody has needed the later events since this elapsed time, as for a cancel. */
  isNeededSince(elapsedMs: number): boolean;
}

export class SlotWait {
  readonly #causes: WaitCauses;
  #budgetMs = 0;
  #lookedMs = 0;
  #busyMs = 0;

  constructor(causes: WaitCauses) {
    this.#causes = causes;
  }

  /** The elapsed time at which to call `allows` again. */
  get nextMs(): number {
    return this.#lookedMs + Math.min(Math.ceil(this.#budgetMs), LOOK_MS);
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
    if (this.#budgetMs <= 0) return false;
    const waitedMs = elapsedMs - sinceMs;
    if (waitedMs < WAIT_MAX_MS.holdingUpOthers) return true;
    return waitedMs < WAIT_MAX_MS.alone && !this.#causes.isNeededSince(elapsedMs - WAIT_MAX_MS.alone);
  }

  #spend(elapsedMs: number): void {
    if (elapsedMs <= this.#lookedMs) return;
    const busyMs = this.#causes.busyMs(elapsedMs);
    const spentMs = this.#causes.isHeldUp() ? elapsedMs - this.#lookedMs : Math.max(0, busyMs - this.#busyMs);
    this.#budgetMs = Math.max(0, this.#budgetMs - Math.min(spentMs, LOOK_MS));
    this.#lookedMs = Math.ceil(elapsedMs);
    this.#busyMs = busyMs;
  }
}
