/** A job as the child of a workflow. runs/owner.ts has what the two tell each other. */

import type { CloudEvent } from '../../core/hooks/index.ts';
import { isSameChild, noChild, noticeTo, PAUSED } from '../runs/owner.ts';
import { answer, isExhausted } from './actions.ts';
import { isEnd } from './phases.ts';
import type { Job } from './record.ts';
import type { Turn } from './turn.ts';

/** Call it after the parent's start. */
export function noteOwner({ record: { job } }: Turn, caller: string | null): void {
  if (job !== undefined && caller !== null) job.owner = caller;
}

/** Call it after the parent's cancel, which gets its reply once the job has ended. */
export function awaitEnd(turn: Turn, cancel: CloudEvent, caller: string | null, { isPaused = false }): void {
  const { job } = turn.record;
  if (job === undefined || !isSameChild(cancel, job.start.event)) return void turn.replies.push(noChild(caller));
  if (caller === null) return;
  job.owner = caller;
  job.callers = [...(job.callers ?? []), caller];
  if (isEnd(job.phase)) answer(turn, job);
  else if (isPaused && job.onFailure?.status === 'pending') turn.replies.push(noticeTo(caller, PAUSED));
}

/** A job that has used up its attempts has ended, and tells all its callers. */
export function tellParent({ record: { job }, replies }: Turn, before: Job | undefined): void {
  if (job?.owner === undefined || isEnd(job.phase) || replies.some(({ to }) => to === job.owner)) return;
  const isHeld = job.phase === 'held';
  const wasHeld = before !== undefined && (before.phase === 'held' || isExhausted(before));
  // A new request from the parent has not been told anything yet. A cancel always gets a notice, so that the parent knows that it has
  // arrived.
  const isNews = job.owner === before?.owner ? isHeld !== wasHeld : isHeld || job.phase === 'cancelling';
  if (isNews) replies.push(noticeTo(job.owner, isHeld ? job.error : undefined));
}
