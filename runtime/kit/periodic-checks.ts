/**
 * One timer for a thread's periodic checks, such as those of its memory and its disk. It does not keep the thread alive.
 *
 * While the thread works, each check runs at its own interval. At rest, they all share one wake-up per second. Work ends the rest at
 * once, so it is watched closely from its beginning. A busy event loop counts as work too, because the host shares our memory.
 */

import { performance } from 'node:perf_hooks';
import { clearInterval, setInterval } from 'node:timers';
import { preciseMs } from './clock.ts';
import { inEmptyContext } from './empty-context.ts';

const TICK_MS = { working: 100, resting: 1000 } as const;
const REST_AFTER_MS = 5000;
/** The share of its time that a busy event loop does not wait. */
const BUSY_SHARE = 0.2;

interface Check {
  readonly everyMs: number;
  readonly run: () => void;
  ranMs: number;
}

/** What the checks need of their thread. */
export interface CheckedThread {
  nowMs(): number;
  /** How long the event loop has not been waiting, in all. */
  activeMs(): number;
  /** @returns a function that stops the timer */
  repeat(everyMs: number, tick: () => void): () => void;
}

export class PeriodicChecks {
  readonly #thread: CheckedThread;
  readonly #checks = new Set<Check>();
  #pace: keyof typeof TICK_MS | 'stopped' = 'stopped';
  #stopTimer: (() => void) | null = null;
  #lastTick = { nowMs: 0, activeMs: 0 };
  #workedMs = 0;
  /** Since the last tick. Work only sets this flag, because it is too frequent to read a clock. */
  #hasWorked = false;
  #openWork = 0;

  constructor(thread: CheckedThread) {
    this.#thread = thread;
  }

  get isResting(): boolean {
    return this.#pace === 'resting';
  }

  /** @returns a function that removes the check, as `signal` does */
  add(everyMs: number, run: () => void, signal?: AbortSignal): () => void {
    const check = { everyMs, run, ranMs: this.#thread.nowMs() };
    const remove = (): void => {
      this.#checks.delete(check);
      if (this.#checks.size === 0) this.#setPace('stopped');
    };
    if (signal?.aborted) return remove;
    signal?.addEventListener('abort', remove, { once: true });
    this.#checks.add(check);
    this.#hasWorked = true;
    this.#setPace('working');
    return remove;
  }

  noteWork(): void {
    this.#hasWorked = true;
    if (this.#pace === 'resting') this.#setPace('working');
  }

  /** The thread does not rest until `endWork`, however long the work waits. */
  beginWork(): void {
    this.#openWork += 1;
    this.noteWork();
  }

  endWork(): void {
    this.#openWork -= 1;
  }

  #tick(): void {
    const nowMs = this.#thread.nowMs();
    const activeMs = this.#thread.activeMs();
    if (nowMs < this.#workedMs) this.#workedMs = nowMs;
    const isBusy = activeMs - this.#lastTick.activeMs > BUSY_SHARE * (nowMs - this.#lastTick.nowMs);
    if (isBusy || this.#hasWorked || this.#openWork > 0) this.#workedMs = nowMs;
    this.#hasWorked = false;
    this.#lastTick = { nowMs, activeMs };
    this.#setPace(nowMs - this.#workedMs < REST_AFTER_MS ? 'working' : 'resting');

    for (const check of this.#checks) {
      // A timer may fire a little early, which must not cost the check a whole tick.
      // A test's fake timers may have set the clock ahead, and then back.
      if (Math.abs(nowMs - check.ranMs) < check.everyMs - TICK_MS.working / 2) continue;
      check.ranMs = nowMs;
      check.run();
    }
  }

  #setPace(pace: keyof typeof TICK_MS | 'stopped'): void {
    if (pace === this.#pace) return;
    this.#pace = pace;
    this.#stopTimer?.();
    this.#stopTimer = pace === 'stopped' ? null : this.#thread.repeat(TICK_MS[pace], () => this.#tick());
  }
}

export const periodicChecks = new PeriodicChecks({
  nowMs: preciseMs,
  activeMs: () => performance.eventLoopUtilization().active,
  repeat(everyMs, tick) {
    // The work that ends a rest may belong to a request, which the timer must not keep alive.
    const timer = inEmptyContext(() => setInterval(tick, everyMs).unref());
    return () => clearInterval(timer);
  },
});
