/** One count of a pipeline's events and tasks, which `status`, the page and the metrics share. */

/**
 * What waits, runs and has failed: events and tasks alike, on disk or in memory.
 *
 * It covers all processes. Timers count only once they are due. What a `merge` has left in its inputs is waiting work too, except
 * after a drain.
 */
export interface WorkStatus {
  /** What is due, and is neither running nor committed. Events that are not read yet are estimated. */
  readonly waiting: number;
  /** What waits for its `notbefore` or a backoff, and keys with the label `delayed`, such as jobs with a delay. */
  readonly delayed: number;
  readonly running: number;
  /** Dead letters that are neither redriven nor discarded, and keys with the label `problem`. */
  readonly failed: number;
  /** For how long the oldest work at the front of a queue has been due. Null if nothing waits. */
  readonly oldestWaitingMs: number | null;
  /**
   * Present if the counts are too low: they lack this many partitions, because their process does not respond, or because they are
   * moving to another one.
   */
  readonly uncountedPartitions?: number;
}

export const NO_WORK: WorkStatus = Object.freeze({
  waiting: 0,
  delayed: 0,
  running: 0,
  failed: 0,
  oldestWaitingMs: null,
});

export function sumWork(parts: readonly Partial<WorkStatus>[]): WorkStatus {
  const sum = (name: keyof WorkStatus): number => parts.reduce((all, part) => all + (part[name] ?? 0), 0);
  const ages = parts.flatMap((part) => part.oldestWaitingMs ?? []);
  return {
    waiting: sum('waiting'),
    delayed: sum('delayed'),
    running: sum('running'),
    failed: sum('failed'),
    oldestWaitingMs: ages.length === 0 ? null : Math.max(...ages),
  };
}
