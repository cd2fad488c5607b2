/**
 * Finds a pool thread that has been blocked for too long. No timer fires on such a thread, so the main thread enforces its timeouts.
 *
 * We ping the thread, and its pulse changes when it reads a message or begins a call. We add up our own checks instead of reading a
 * clock, so that a suspended process does not mistake its threads for blocked.
 */

import { blockLimitMsOf } from '../../../../core/events/scheduling/attempt-kinds.ts';
import { periodicChecks } from '../../../kit/periodic-checks.ts';
import type { SharedTable } from './shared-table.ts';

const CHECKS_PER_TIMEOUT = 4;
/** A busy machine can hold a thread up for a moment, so a shorter timeout counts as this long. */
const TIMEOUT_MIN_MS = 500;
/** While the thread has tasks, whose timeouts may be far shorter than the handler's. */
const TASK_CHECK_MS = 250;

/** What the main thread knows about a thread's work. */
export interface ThreadWork {
  hasTasks(): boolean;
  /** The longest timeout among the calls that may be blocking the thread. Infinity: the handler's applies. */
  blockerTimeoutMs(): number;
}

interface PulseWatchOptions {
  readonly table: Pick<SharedTable, 'pulse'>;
  readonly work: ThreadWork;
  /** The handler's timeout. */
  readonly timeoutMs: number;
  readonly ping: () => void;
  /** @param limitMs  the timeout that the user has set, without the grace that follows it */
  readonly onBlocked: (limitMs: number) => void;
}

export class PulseWatch {
  readonly #options: PulseWatchOptions;
  #pulse: number | null = null;
  /** How long the last ping has been waiting. */
  #stillMs = 0;
  #everyMs = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(options: PulseWatchOptions) {
    this.#options = options;
    this.#setPace();
  }

  /** Call it when the thread is sent a task. */
  onTask(): void {
    if (this.#everyMs > TASK_CHECK_MS) this.#setPace();
  }

  close(): void {
    clearInterval(this.#timer);
    this.#everyMs = 0;
  }

  #setPace(): void {
    const { timeoutMs, work } = this.#options;
    const usualMs = Math.ceil(Math.max(timeoutMs, TIMEOUT_MIN_MS) / CHECKS_PER_TIMEOUT);
    const everyMs = work.hasTasks() ? Math.min(usualMs, TASK_CHECK_MS) : usualMs;
    if (everyMs === this.#everyMs) return;
    this.#everyMs = everyMs;
    clearInterval(this.#timer);
    this.#timer = setInterval(() => this.#check(), everyMs).unref();
  }

  #check(): void {
    const { table, work, timeoutMs, ping, onBlocked } = this.#options;
    if (work.hasTasks()) periodicChecks.noteWork();
    const { pulse } = table;
    if (pulse === this.#pulse) {
      this.#stillMs += this.#everyMs;
      const ownMs = work.blockerTimeoutMs();
      if (this.#stillMs > Math.max(blockLimitMsOf(ownMs, timeoutMs), TIMEOUT_MIN_MS))
        return onBlocked(Math.min(ownMs, timeoutMs));
    } else {
      this.#pulse = pulse;
      this.#stillMs = 0;
      ping();
    }
    this.#setPace();
  }
}
