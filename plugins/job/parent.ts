/** A job as the child of a workflow. runs/owner.ts has what the two tell each other. */

import type { CloudEvent } from '../../core/hooks/index.ts';
import { isSameChild, noChild, noticeTo, PAUSED } from '../runs/owner.ts';
import { answer, isExhausted } from './actions.ts';
import { isEnd } from './phases.ts';
import type { Job } from './record.ts';
import type { Turn } from './turn.ts';

/** Call it after the parent's start. */
export function noteOwner({ record: { job } }: Turn, start: CloudEvent, caller: string | null): void {
  if (job !== undefined && caller !== null && isSameChild(start, job.start.event)) job.owner = caller;
}

/** Call it after the parent's cancel, which gets its reply once the job has ended. */
export function awaitEnd(turn: Turn, cancel: CloudEvent, caller: string | null, { isPaused = false }): void {
  const { job } = turn.record;
  if (job === undefined || !isSameChild(cancel, job.start.event)) {
    turn.replies.push(noChild(caller, cancel, turn.nowMs, Math.min(...Object.values(turn.rules.keepMs))));
    return;
  }
  if (caller === null) return;
  job.owner = caller;
  job.callers = [...(job.callers ?? []), caller];
  if (isEnd(job.phase)) answer(turn, job);
  else if (isPaused && job.onFailure?.status === 'pending') turn.replies.push(noticeTo(caller, PAUSED));
}

/** Tells the parent that its open job is held, or continues. A job that has ended tells all its callers anyway. */
export function tellParent({ record: { job }, replies }: Turn, before: Job | undefined): void {
  if (job?.owner === undefined || isEnd(job.phase)) return;
  const isTold = replies.some(({ to }) => to === job.owner);
  if (isTold || !hasNews(job, before)) return;
  const whyHeld = job.phase === 'held' ? job.error : undefined;
  replies.push(noticeTo(job.owner, whyHeld));
}

function hasNews(job: Job, before: Job | undefined): boolean {
  const isHeld = job.phase === 'held';
  // A new request from the parent has not been told anything yet. A cancel always gets a notice, so that the parent knows that it has
  // arrived.
  if (before === undefined || job.owner !== before.owner) return isHeld || job.phase === 'cancelling';
  const wasHeld = before.phase === 'held' || isExhausted(before);
  return isHeld !== wasHeld;
}
