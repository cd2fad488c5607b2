/** What the labels and the status tell of the phases of runs. */

import type { QueueRuntime } from './queue.ts';
import type { RunCounts } from './run-state.ts';

/** Counts from the pipeline's status and its labels. It reads no runs, unless a queue's whole pipeline is paused. */
export async function countWork(runtime: QueueRuntime, pipeline: string, isJob = false): Promise<RunCounts> {
  const [{ state, work, tasks, running: events = 0 }, { held = 0, done = 0, failed = 0, cancelled = 0 }] =
    await Promise.all([runtime.statusOf(pipeline), runtime.countStates(pipeline, { by: 'status' })]);
  const { waiting = 0, delayed = 0, running = 0, uncountedPartitions } = work ?? {};
  // A job runs only in its task. `work` also has the events around it, and the work of other processes.
  const between = isJob ? Math.max(0, Math.min(events, running - (tasks?.running ?? 0))) : 0;
  const counts = { waiting: waiting + between, delayed, running: running - between, held, done, failed, cancelled };
  if (isJob && state === 'paused') {
    // Nobody handles its events, so the work would count a cancelled start, and its cancel too.
    const { suspended: _, ...previewed } = await runtime.peekRunCounts(pipeline);
    Object.assign(counts, previewed);
  }
  return uncountedPartitions === undefined ? counts : { ...counts, uncountedPartitions };
}
