/** Notices that a definition's steps keep the app's thread busy, so that worker threads would help. */

import type { FollowNotices, Remark } from './remarks.ts';

/** A shorter burst is over before anybody could act. */
const PERIOD_MS = 10_000;
const SHARE_MIN = 0.5;
const LASTS_MS = 60_000;

export class BusyThread {
  readonly #elapsedMs: () => number;
  readonly #announce: () => void;
  #runningSinceMs: number | null = null;
  /** It lasts while the steps have had at least `SHARE_MIN` of it. */
  #period = { startMs: -Infinity, busyMs: 0 };
  #seen = { share: 0, atMs: -Infinity };

  constructor(elapsedMs: () => number, follow: FollowNotices) {
    this.#elapsedMs = elapsedMs;
    this.#announce = follow(this);
  }

  /** The steps take the thread. */
  onRun(): void {
    const nowMs = this.#elapsedMs();
    this.#runningSinceMs = nowMs;
    const { startMs, busyMs } = this.#period;
    if (busyMs < SHARE_MIN * (nowMs - startMs)) this.#period = { startMs: nowMs, busyMs: 0 };
  }

  /** They give it back. */
  onYield(): void {
    if (this.#runningSinceMs === null) return;
    const nowMs = this.#elapsedMs();
    this.#period.busyMs += nowMs - this.#runningSinceMs;
    this.#runningSinceMs = null;
    const { startMs, busyMs } = this.#period;
    if (nowMs - startMs < PERIOD_MS) return;
    this.#period = { startMs: nowMs, busyMs: 0 };
    this.#seen = { share: busyMs / (nowMs - startMs), atMs: nowMs };
    this.#announce();
  }

  *list(): Iterable<Remark> {
    const { share, atMs } = this.#seen;
    if (this.#elapsedMs() - atMs >= LASTS_MS) return;
    const detail = `its steps have taken ${Math.round(100 * share)} % of the app's thread for ten seconds`;
    yield { code: 'busy-thread', detail };
  }
}
