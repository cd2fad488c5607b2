/** What `status` says about a pipeline's tasks, also if its handler no longer declares them. */

import type { TaskCounts } from '../../../core/events/tasks/task-index.ts';
import type { TasksStatus } from '../base/pipeline-status.ts';
import type { TaskIntake } from './task-records.ts';
import type { Tasks } from './tasks.ts';

export const UNDECLARED = 'the handler no longer declares tasks';
const HELD_BY = {
  slots: 'all slots are taken (handler.concurrency), or they wait for a retry',
  limiter: 'their limiter has no room',
  limits: 'the handler has reached its limits',
  tenant: 'their tenants or keys have reached limits.perTenant or limits.perKey, or wait for retryAfterMs',
  key: 'their keys have reached limits.perKey, or 100 calls',
};

interface SinkFacts {
  readonly isPaused: boolean;
  readonly requestProblem: string | null;
  readonly decisionHoldUp: string | null;
}

/** The sums over this process's partitions. */
export function taskCountsOf(intake: Pick<TaskIntake, 'store' | 'partitionOf'>): TaskCounts {
  const sum: TaskCounts = { open: 0, ended: 0, dead: 0 };
  for (const [home, { tasks }] of Object.entries(intake.store.mirror.counts.partitions)) {
    if (tasks === undefined || intake.partitionOf(Number(home)) === null) continue;
    for (const name of ['open', 'ended', 'dead'] as const) sum[name] += tasks[name];
    if (tasks.delayed) sum.delayed = (sum.delayed ?? 0) + tasks.delayed;
    if (tasks.requests?.length) sum.requests = [...(sum.requests ?? []), ...tasks.requests];
  }
  return sum;
}

/** Empty if the pipeline has nothing to do with tasks. */
export function taskStatusOf(
  { open, ended, requests: byPipeline = [] }: TaskCounts,
  tasks: Tasks | null,
  sink: SinkFacts,
): { readonly tasks?: TasksStatus } {
  const requests = byPipeline.reduce((sum, [, count]) => sum + count, 0);
  if (tasks === null && open + ended + requests === 0) return {};
  if (tasks === null)
    return { tasks: { running: 0, waiting: open + requests, ended, retried: 0, failed: 0, reason: UNDECLARED } };
  const { attempts, outcomes, eager } = tasks;
  const waiting = Math.max(0, open + eager.size - attempts.ownSize - outcomes.held);
  const reason = sink.requestProblem ?? (waiting === 0 ? null : reasonToWait(tasks, sink));
  return {
    tasks: {
      running: attempts.size,
      waiting,
      ended: ended + outcomes.held,
      ...attempts.counts,
      ...attempts.times,
      reason,
      ...(tasks.isPaused && { isPaused: true }),
      ...(attempts.lastRetry && { lastRetry: attempts.lastRetry }),
      ...(requests > 0 && { requests }),
    },
  };
}

function reasonToWait({ attempts, outcomes, queue, order, word, isPaused: arePaused }: Tasks, sink: SinkFacts): string {
  if (sink.isPaused) return 'the pipeline is paused';
  if (arePaused) return `its ${word} are paused`;
  if (attempts.suspects.reason !== null) return attempts.suspects.reason;
  if (order.problem !== null) return order.problem;
  if (attempts.gateProblem !== null) return attempts.gateProblem;
  if (attempts.diskProblem !== null) return attempts.diskProblem;
  if (sink.decisionHoldUp !== null) return sink.decisionHoldUp;
  if (outcomes.isFull || outcomes.isBehind) return 'earlier outcomes are not committed yet';
  if (queue.heldBy !== null) return HELD_BY[queue.heldBy];
  return `they wait for a retry, or for ${word === 'tasks' ? 'a task that they replace' : 'an aborted attempt to end'}`;
}
