/** Notices that a stream's steps keep the app's thread busy, so that worker threads would help. */

import { threadsAdvice } from '../../kit/findings/notice.ts';
import type { FollowNotices, Remark } from './remarks.ts';

/** A shorter burst is over before anybody could act. */
const PERIOD_MS = 10_000;
const SHARE_MIN = 0.5;
const LASTS_MS = 60_000;

/** The advice names only threads that would have work. Otherwise `idle-threads` would advise the opposite. */
export interface ThreadUse {
  /** How many partitions of the stream this process runs. One that merges has one. */
  readonly partitions: number;
  /** A new thread needs that to continue. */
  readonly storesState: boolean;
}

export class BusyThread {
  readonly #use: () => ThreadUse;
  readonly #elapsedMs: () => number;
  readonly #announce: () => void;
  #runningSinceMs: number | null = null;
  /** It lasts while the steps have had at least `SHARE_MIN` of it. */
  #period = { startMs: -Infinity, busyMs: 0 };
  #seen = { share: 0, atMs: -Infinity };

  constructor(elapsedMs: () => number, follow: FollowNotices, use: () => ThreadUse) {
    this.#use = use;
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
    const { partitions, storesState } = this.#use();
    const first = storesState ? '' : 'give its input the propagator log or kafka, and ';
    yield { code: 'busy-thread', detail, advice: threadsAdvice(partitions > 1 ? 2 : 1, first) };
  }
}
