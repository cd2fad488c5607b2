/** What the labels and the status tell of the phases of runs. A handle and the web page both ask here, so they agree. */

import { ifKnown } from '../compat/runs/complete-calls.ts';
import { filterRuns, phaseOf } from './lists.ts';
import type { RunQueries, RunsRuntime } from './queue.ts';
import type { RunCounts, RunPhase } from './run-state.ts';

interface Counting extends RunsRuntime {
  peekRunCounts?(pipeline: string): Promise<Record<RunPhase, number>>;
}

export async function countByPhase(
  queries: RunQueries,
  kind: { readonly isJob: boolean | undefined },
): Promise<RunCounts & Record<RunPhase, number>> {
  const runtime: Counting = queries.runtime;
  const work = { ...(await countWork(runtime, queries.pipeline, kind)), suspended: 0 };
  // Each job is one piece of work. Unlike the index, the work includes the starts that are not handled yet.
  if (kind.isJob) return work;
  const indexed = await ifKnown(runtime.peekRunCounts?.(queries.pipeline));
  if (indexed !== undefined) return { ...work, ...indexed };
  const counts = { ...work, waiting: 0, delayed: 0, running: 0 };
  for await (const { run } of filterRuns(queries, 'phase', { status: 'running' })) counts[phaseOf(run)] += 1;
  return counts;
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
