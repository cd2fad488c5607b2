/**
 * What a pipeline may not start because of its disk (E380). Timers free space, so they stop last.
 *
 * Results that are not written yet don't show in the free space. So on a small disk, few of them may be on their way.
 */

import { SMALL_DISK_BYTES, unwrittenBytesFor } from '../../../../../core/events/disk/disk-level.ts';
import type { Intake } from '../../event-path/intake/intake.ts';
import { taskCountsOf } from '../../key-features/tasks/task-status.ts';
import type { Tasks } from '../../key-features/tasks/tasks.ts';

/** With tasks, those have the large results. A few events must not keep runs from expiring. */
const HARMLESS_EVENTS = 100;
/** The assumed size of a handler's result. */
const RESULT_BYTES = 32 << 10;

export interface DiskHold {
  readonly holds: 'tasks' | 'everything';
  /** Null if it only waits for its own tasks and writes. */
  readonly problem: string | null;
}

/** Null unless work waits for the disk. */
export function diskHoldOf(intake: Intake, tasks: Tasks | null): DiskHold | null {
  const { scheduler, feed, store, topic } = intake;
  const disk = topic.propagator.diskGate;
  if (disk === undefined || disk.freeBytes >= SMALL_DISK_BYTES) return null;
  const [problem, unwrittenMax] = [disk.problemAt('tight'), unwrittenBytesFor(disk.freeBytes)];
  const { isSaveLate } = store.mirror;
  const hasBacklog = scheduler.credits - scheduler.creditsAside + feed.backlog.size > (tasks ? HARMLESS_EVENTS : 0);
  if (hasBacklog && (isSaveLate || disk.problemAt('critical') !== null)) return { holds: 'everything', problem };
  if (scheduler.counts.committing * RESULT_BYTES > unwrittenMax) return { holds: 'everything', problem: null };
  return tasks?.attempts.diskProblem && taskCountsOf(intake).open > 0 ? { holds: 'tasks', problem } : null;
}
