/** Cancels and retries. Each comes as an event, or as a timer from `setState`, and is checked in the key's turn. */

import { type Delivery, RequestError } from '../../core/hooks/index.ts';
import type { Conditions } from '../runs/commands.ts';
import { hasEnded, type WorkflowRun } from '../runs/run-state.ts';
import type { RunHead, StoredStart } from './run.ts';
import type { Turn } from './turn.ts';

/** Whether the run has failed, or is failing, and a retry could continue it. Such a run must keep the events that it gets. */
export function isFailedForNow({ status, undoing, version }: RunHead | WorkflowRun): boolean {
  return (undoing ?? status) === 'failed' && version === undefined;
}

/** @returns whether it has cancelled anything */
export function cancelRun(
  turn: Turn,
  why: string,
  { status, keepRunning, ends }: Conditions = {},
  at?: Delivery,
): boolean {
  const { run } = turn;
  const { head } = run;
  if (head.status === 'not-started' || !hasStatus(head, status)) return false;
  // An offset beyond the cancel's own is from before a move of the topic.
  const isLater = ({ offset = -1 }: Partial<StoredStart> = {}) =>
    at !== undefined && offset >= (ends?.[at.partition] ?? Infinity) && offset < at.offset;
  const next = isLater(run.extras.next?.start) ? undefined : run.extras.next;
  for (const to of next?.callers ?? []) turn.replies.push({ to, error: new RequestError('cancelled', why) });
  if (next !== undefined) run.setExtra('next', undefined);
  if (isLater(run.start) || (keepRunning && turn.isInStep)) return next !== undefined;
  turn.abortOnCancel();
  if (head.retry === 'requested') delete head.retry;
  if (isFailedForNow(head)) {
    head[hasEnded(head) ? 'status' : 'undoing'] = 'cancelled';
    head.error = `${head.error}; then ${why}`;
    if (hasEnded(head)) turn.answer();
  } else if (hasEnded(head) || head.undoing || head.hasReturned) return next !== undefined;
  else turn.cancel(why);
  return true;
}

/** @returns whether it had anything to retry */
export function retryIfDue(turn: Turn, { status }: Conditions = {}): boolean {
  const { head } = turn.run;
  if (!hasStatus(head, status)) return false;
  if (isFailedForNow(head) || head.held) turn.retry();
  else if (head.stuck) {
    delete head.stuck;
    turn.cached.replay = null;
  } else return false;
  return true;
}

function hasStatus({ status, held }: RunHead, wanted: Conditions['status']): boolean {
  return wanted === undefined || wanted === (held ? 'held' : status);
}
