/**
 * Lets the urgent task go first after a pause. A job that was added just before `resume` has no task until its start is handled. So a
 * task waits while a more urgent event is unhandled. Without such an event, nothing waits.
 */

import type { StoredTask } from '../../../core/events/tasks/task-record.ts';
import { DEFAULT_PRIORITY, priorityIn } from '../../../core/events/tenants/lane.ts';
import type { Seams } from '../../events/shared/seams.ts';
import type { UnhandledEvents } from '../keys/unhandled/unhandled-events.ts';
import type { TaskIntake } from './task-records.ts';

/** Times since the pause: when the log says why tasks wait, and when they start anyway. */
const LOG_MS = 1000;
const WAIT_MS = 10_000;
const PROBLEM = 'after a pause, tasks wait until the more urgent events are handled';

interface ResumeOrderOptions {
  readonly intake: TaskIntake;
  readonly unhandled: UnhandledEvents;
  /** Whether a task of the key is running. */
  readonly hasSlot: (key: string) => boolean;
  readonly seams: Seams;
  readonly onChange: () => void;
}

interface Resumed {
  /** In elapsed time. */
  readonly atMs: number;
  scan: 'none' | 'running' | 'done';
  hasLogged: boolean;
}

export class ResumeOrder {
  /** The elapsed time at which to ask again for the task that waits. */
  nextMs = Infinity;
  readonly #options: ResumeOrderOptions;
  #wasPaused = false;
  /** Null once the order is settled. */
  #resumed: Resumed | null = null;

  constructor(options: ResumeOrderOptions) {
    this.#options = options;
  }

  /** Why the next task waits; null if it does not. */
  get problem(): string | null {
    return this.nextMs === Infinity ? null : PROBLEM;
  }

  /** Call it before tasks start. */
  step(isPaused: boolean, elapsedMs: number): void {
    const { intake, seams } = this.#options;
    if (this.#resumed !== null && elapsedMs >= this.#resumed.atMs + WAIT_MS) {
      if (this.problem !== null)
        seams.log.warn(`tasks start, although more urgent events are still unhandled after ${WAIT_MS / 1000} s`);
      this.#resumed = null;
    }
    if (this.#wasPaused && !isPaused && intake.settings.fairness?.priorities)
      this.#resumed = { atMs: elapsedMs, scan: 'none', hasLogged: false };
    this.#wasPaused = isPaused;
    this.nextMs = Infinity;
  }

  admits({ lineage }: StoredTask, elapsedMs: number): boolean {
    const resumed = this.#resumed;
    if (resumed === null) return true;
    const priority = Number(lineage.priority ?? DEFAULT_PRIORITY);
    if (resumed.scan === 'none' && this.#needsScan(priority)) void this.#scan(resumed);
    if (resumed.scan === 'running' || this.#hasMoreUrgent(priority)) {
      this.#wait(resumed, elapsedMs);
      return false;
    }
    // The tasks after an urgent one have to ask again.
    if (priority >= DEFAULT_PRIORITY) this.#resumed = null;
    return true;
  }

  #needsScan(priority: number): boolean {
    const { subscription, arriving } = this.#options.intake;
    return priority > DEFAULT_PRIORITY || arriving > 0 || subscription.mayHavePriority();
  }

  /** Never rejects. */
  async #scan(resumed: Resumed): Promise<void> {
    const { intake, unhandled, onChange } = this.#options;
    resumed.scan = 'running';
    // A partition that cannot be read has no event to wait for.
    await Promise.allSettled(Array.from(intake.partitions, (partition) => unhandled.scan(partition)));
    resumed.scan = 'done';
    onChange();
  }

  #hasMoreUrgent(priority: number): boolean {
    const { intake, unhandled, hasSlot } = this.#options;
    if (unhandled.hasMoreUrgent(priority)) return true;
    return intake.scheduler.unfinished.hasActive(({ event, key }) => {
      const isMoreUrgent = (priorityIn(event.priority) ?? DEFAULT_PRIORITY) < priority;
      // The event of an eager task is still uncommitted while that task runs.
      return isMoreUrgent && !hasSlot(key ?? '');
    });
  }

  #wait(resumed: Resumed, elapsedMs: number): void {
    if (!resumed.hasLogged && elapsedMs >= resumed.atMs + LOG_MS) {
      resumed.hasLogged = true;
      this.#options.seams.log.info(PROBLEM);
    }
    this.nextMs = resumed.atMs + (resumed.hasLogged ? WAIT_MS : LOG_MS);
  }
}
