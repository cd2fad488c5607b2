/**
 * Starts the tasks that have arrived together, and lets the instant ones share a report. A task that has done real work is reported
 * before the next one starts, because that one may block the thread, or end it.
 */

import { preciseMs } from '../../../../kit/clock.ts';

/** Ends are reported once the tasks since the last report have taken this long. */
const REPORT_MS = 1;

export class TaskBurst {
  #left = 0;
  #reports: (() => void)[] = [];
  /** When the first task since the last report started. Null outside a task's first turn, when ends are reported at once. */
  #sinceMs: number | null = null;
  #isClosed = false;

  get isRunning(): boolean {
    return this.#left > 0;
  }

  /** Node.js runs all promise callbacks between two immediates: first the task as far as it gets, then the report. */
  add(start: () => void): void {
    this.#left += 1;
    setImmediate(() => {
      this.#sinceMs ??= preciseMs();
      if (!this.#isClosed) start();
    });
    setImmediate(this.#onStarted);
  }

  report(send: () => void): void {
    if (this.#sinceMs === null) send();
    else this.#reports.push(send);
  }

  close(): void {
    this.#isClosed = true;
  }

  readonly #onStarted = (): void => {
    this.#left -= 1;
    if (this.#left > 0 && preciseMs() - (this.#sinceMs ?? 0) < REPORT_MS) return;
    this.#sinceMs = null;
    for (const send of this.#reports.splice(0)) send();
  };
}
