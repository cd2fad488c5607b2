/**
 * Counts the crashes that a task was in, and so moves it through the stages of crash-stages.ts (E194).
 *
 * A process that ends reports nothing. So a task that an earlier process has left over records its start first, and any orderly end
 * removes that. A recorded start that the next process finds is a crash.
 */

import type { StoredTask, TaskProgress } from '../tasks/task-record.ts';
import { CRASH_STAGES, CRASHES_ALONE } from './crash-stages.ts';
import type { EventRetryPolicy } from './poison.ts';
import { INTERRUPTED, isSuspect, type PartitionLoad, type TaskVerdict } from './task-retry.ts';

/** How many tasks may start together, for each crash of the stage `narrowed`. */
const GROUP_SIZES = [64, 8];
/** A task that has run for so long lets the next one start. */
const GROUP_MS = 2000;
/** A task that runs for hours meets kills by chance, so an end long after its start counts less. */
const LATE_CRASH = { afterMs: 600_000, weight: 0.5 };
const TURN_MS_MIN = 10_000;
/** A task may have outlived its turns only because it waited for the work that they held up. So it is not cleared for ever. */
const CLEARED_MAX = 3;

/** Keeps tasks that were in several crashes from all starting at once, so that the next crash meets fewer of them. */
export class CrashGroup {
  /** By ref, the oldest first: the elapsed time at which a running task leaves the group. */
  readonly #members = new Map<string, number>();

  /** @returns null if the task may start now, or else the elapsed time at which to ask again */
  join({ ref, crashes = 0 }: StoredTask, elapsedMs: number): number | null {
    const size = GROUP_SIZES[Math.floor(crashes) - CRASH_STAGES.narrowed];
    if (size === undefined) return null;
    for (const [member, untilMs] of this.#members) {
      if (untilMs <= elapsedMs) this.#members.delete(member);
      else if (this.#members.size >= size) return untilMs;
    }
    this.#members.set(ref, elapsedMs + GROUP_MS);
    return null;
  }

  leave({ ref }: StoredTask): void {
    this.#members.delete(ref);
  }
}

/**
 * Call it before a leftover task starts.
 * @param wasRebalanced  whether a process has outlived this load. It may say so only after the next one has taken over
 */
export function afterTakeover(
  task: StoredTask,
  load: PartitionLoad,
  retry: EventRetryPolicy,
  wasRebalanced: (load: string) => boolean,
): TaskVerdict {
  const { started, lastCrash, attempt } = task;
  const forgiven = lastCrash !== undefined && wasRebalanced(lastCrash.load) ? lastCrash.weight : 0;
  const before = { ...INTERRUPTED, crashes: Math.max(0, (task.crashes ?? 0) - forgiven), lastCrash: undefined };
  if (started === undefined || started.process === load.process || wasRebalanced(started.load))
    return { progress: before };

  const isLate = lastRunMs(task, load) > LATE_CRASH.afterMs;
  const hasAttempts = attempt < (task.retry?.attempts ?? retry.attempts);
  if (isLate && isSuspect(before) && hasAttempts) return { progress: { ...before, attempt: attempt + 1 } };

  const weight = isLate && !isSuspect(before) ? LATE_CRASH.weight : 1;
  const progress = { ...before, crashes: before.crashes + weight, lastCrash: { load: started.load, weight } };
  if (progress.crashes < CRASH_STAGES.givenUp) return { progress };

  const message = `the process ended ${CRASHES_ALONE} times while this task ran alone`;
  const error = { name: 'Error', message, code: 'crashed' };
  return { progress: { ...progress, failure: message }, end: { type: 'failed', error } };
}

export interface TaskTurn {
  /** How long the task stays isolated. */
  readonly turnMs: number;
  /** What to store if it is still running then. */
  readonly ifOutlived: Partial<TaskProgress>;
}

/**
 * A task may run for hours, and other pipelines cannot wait so long. If it is the cause, it ends the process about as soon as it did
 * the last time. So a task that outlives twice that time is cleared.
 */
export function turnOf(task: StoredTask, load: PartitionLoad): TaskTurn {
  const runMs = lastRunMs(task, load);
  const cleared = (task.cleared ?? 0) + 1;
  if (runMs > LATE_CRASH.afterMs || cleared > CLEARED_MAX) return { turnMs: TURN_MS_MIN, ifOutlived: {} };
  const ifOutlived = { cleared, crashes: undefined, started: undefined, lastCrash: undefined };
  return { turnMs: TURN_MS_MIN + 2 * runMs, ifOutlived };
}

/** At most how long the task ran before the last crash. It includes the time until the restart. */
function lastRunMs({ started }: StoredTask, load: PartitionLoad): number {
  return started === undefined ? 0 : Math.max(0, load.atMs - started.atMs);
}
