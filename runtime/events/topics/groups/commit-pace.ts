/**
 * Spaces out the commits of a group that handles events in bulk. Each commit is a transaction on all replicas, with an operation for each
 * partition; back to back, they take up to a quarter of the processor time.
 *
 * Only offsets wait, never handlers: a member that gets as many events as it has room for ends the pause. The timer is the machine's, because
 * a test that holds the clock still has to see its commits.
 */

import { clearTimeout, setTimeout } from 'node:timers';

/** If this many events were settled during the last commit, they count as bulk. */
const BULK_EVENTS = 128;
/** A commit for so many costs little for each, and their credits are needed. */
const ENOUGH_EVENTS = 4096;
const PAUSE_MS = 20;

export class CommitPace {
  #events = 0;
  #isUrgent = false;
  #endPause: (() => void) | null = null;

  settled(events: number): void {
    this.#events += events;
    if (this.#events >= ENOUGH_EVENTS) this.hurry();
  }

  /** A member may be waiting for the next commit. */
  hurry(): void {
    this.#isUrgent = true;
    this.#endPause?.();
  }

  /** A commit begins, with everything that is settled. */
  begin(): void {
    this.#events = 0;
    this.#isUrgent = false;
  }

  /** Call it after a commit. Resolves when the next one may begin. */
  pause(): Promise<void> | undefined {
    if (this.#events < BULK_EVENTS || this.#isUrgent) return undefined;
    return new Promise((resolve) => {
      const end = (): void => {
        clearTimeout(timer);
        this.#endPause = null;
        resolve();
      };
      const timer = setTimeout(end, PAUSE_MS);
      this.#endPause = end;
    });
  }
}
