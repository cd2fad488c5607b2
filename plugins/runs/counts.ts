/** What the labels and the status tell of the phases of runs. A handle and the web page both ask here, so they agree. */

import type { Queue, RunsRuntime } from './queue.ts';
import type { RunCounts, RunPhase } from './run-state.ts';

export async function countByPhase({ runtime, calls, pipeline, isJob }: Queue): Promise<Record<RunPhase, number>> {
  const work = { ...(await countWork(runtime, pipeline, { isJob })), suspended: 0 };
  // Each job is one piece of work. Unlike the index, the work includes the starts that are not handled yet.
  return isJob ? work : { ...work, ...(await calls.peekRunCounts(pipeline)) };
}

/** Counts from the pipeline's status and its labels, and reads no runs. */
export async function countWork(
  runtime: Pick<RunsRuntime, 'statusOf' | 'countStates'>,
  pipeline: string,
  { isJob }: { readonly isJob: boolean | undefined },
): Promise<RunCounts> {
  const [{ work, tasks, running: events = 0 }, { held = 0, done = 0, failed = 0, cancelled = 0 }] = await Promise.all([
    runtime.statusOf(pipeline),
    runtime.countStates(pipeline, { by: 'status' }),
  ]);
  const { waiting = 0, delayed = 0, running = 0, uncountedPartitions } = work ?? {};
  // A job runs only in its task. `work` also has the events around it, and the work of other processes.
  const between = isJob ? Math.max(0, Math.min(events, running - (tasks?.running ?? 0))) : 0;
  const counts = { waiting: waiting + between, delayed, running: running - between, held, done, failed, cancelled };
  return uncountedPartitions === undefined ? counts : { ...counts, uncountedPartitions };
}
