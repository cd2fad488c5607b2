/**
 * What is true of a job after each turn (E340). A turn that would break one of these rules commits nothing. If its input was a task's
 * outcome, the job fails, and you can retry it. Any other input becomes a dead letter.
 */

import { brokenInvariant } from '../runs/broken-invariant.ts';
import { isEnd, type Phase } from './phases.ts';
import type { Job, JobRecord } from './record.ts';

const WAIT_FOR_TIMER: readonly Phase[] = ['delayed', 'postponed'];
const WAIT_FOR_TASK: readonly Phase[] = ['queued', 'requeued', 'cancelling', 'failing'];

const INVARIANTS: Readonly<Record<string, (job: Job, record: JobRecord) => boolean>> = {
  'a job has a due time exactly while it is delayed': ({ phase, dueAtMs }) =>
    WAIT_FOR_TIMER.includes(phase) === (dueAtMs !== undefined),
  'a job that waits for a call has a task': ({ phase, task }) => !WAIT_FOR_TASK.includes(phase) || task !== undefined,
  'a job has an end time exactly once it has ended': ({ phase, endedAtMs }) =>
    isEnd(phase) === (endedAtMs !== undefined),
  'a job that is done has its result': ({ phase, result }) => phase !== 'done' || result !== undefined,
  // A cancelled job may still get the outcome of its aborted task.
  'a job that is done or has failed has no task': ({ phase, task }) =>
    (phase !== 'done' && phase !== 'failed') || task === undefined,
  // A workflow waits for the retry of a failed job.
  'nobody waits for a job that is done or cancelled': ({ phase, callers }) =>
    (phase !== 'done' && phase !== 'cancelled') || callers === undefined,
  'a next start waits only for an open job': ({ phase }, { next }) => !isEnd(phase) || next === undefined,
};
const CHECKS = Object.entries(INVARIANTS).map(([rule, holds]) => ({ rule, holds }));

/** @throws BrokenInvariant, unless the rule was broken before the turn, as a repair with `setState` can do */
export function checkInvariants(before: JobRecord | undefined, after: JobRecord): void {
  if (after.job === undefined) return;
  for (const { rule, holds } of CHECKS) {
    if (holds(after.job, after)) continue;
    const wasBroken = before?.job !== undefined && !holds(before.job, before);
    if (!wasBroken) throw brokenInvariant(rule);
  }
}
