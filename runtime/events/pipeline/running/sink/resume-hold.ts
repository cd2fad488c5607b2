/**
 * After a pause, lets the pipeline handle the events that are stored before its tasks start again. A job that was added just before
 * `resume` may be the most urgent one, but it has no task until its start is handled.
 */

import type { Instant } from '../../../../../core/events/envelope/event-times.ts';

/** A large backlog, or steady traffic, holds up the tasks for no longer than this. */
const HOLD_MS = 1000;

interface ResumeHoldOptions {
  readonly isPaused: () => boolean;
  /** Whether no event is left to handle. Never rejects. */
  readonly isCaughtUp: () => Promise<boolean>;
  readonly onChange: () => void;
}

export class ResumeHold {
  readonly #options: ResumeHoldOptions;
  #wasPaused = false;
  /** The elapsed time at which the hold ends. */
  #untilMs = -Infinity;
  /** `outdated`: something has changed since the running check began. */
  #check: 'none' | 'running' | 'outdated' = 'none';

  constructor(options: ResumeHoldOptions) {
    this.#options = options;
  }

  /** Call it after events have started, and before tasks do. */
  step({ elapsedMs }: Instant, pass: { mayStart: boolean }): void {
    const isPaused = this.#options.isPaused();
    if (this.#wasPaused && !isPaused) this.#untilMs = elapsedMs + HOLD_MS;
    this.#wasPaused = isPaused;
    if (elapsedMs >= this.#untilMs) return;
    pass.mayStart = false;
    if (this.#check === 'none') void this.#endIfCaughtUp();
    else this.#check = 'outdated';
  }

  waitMs({ elapsedMs }: Instant): number | null {
    return elapsedMs < this.#untilMs ? this.#untilMs - elapsedMs : null;
  }

  async #endIfCaughtUp(): Promise<void> {
    const { isCaughtUp, onChange } = this.#options;
    this.#check = 'running';
    if (await isCaughtUp()) this.#untilMs = -Infinity;
    const needsStep = this.#untilMs === -Infinity || this.#check !== 'running';
    this.#check = 'none';
    if (needsStep) onChange();
  }
}
