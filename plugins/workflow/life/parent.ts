/** A run as the child of another. runs/owner.ts has what the two tell each other. */

import type { CloudEvent } from '../../../core/hooks/index.ts';
import { isSameChild, noChild, noticeTo } from '../../runs/owner.ts';
import { hasEnded } from '../../runs/run-state.ts';
import type { RunHead } from '../stored/run.ts';
import { type Command, obey } from './commands.ts';
import { addCaller } from './starts.ts';
import type { Turn } from './turn.ts';

/** The parent's cancel gets its reply once the run has ended, as a start does. */
export function obeyParent(turn: Turn, cancel: Command, event: CloudEvent, caller: string | null): void {
  const { head, start } = turn.run;
  if (!isSameChild(event, start?.event)) return void turn.replies.push(noChild(caller));
  if (event.workflowcall === 'retry') obey(turn, { type: 'retry', conditions: {} });
  obey(turn, cancel);
  addCaller(turn, head.callers, caller, event);
  if (hasEnded(head)) turn.answer();
}

/** Call it at the end of a turn. @param before  the head at the turn's start */
export function tellParent({ run, replies }: Turn, before: Pick<RunHead, 'owner' | 'held'>): void {
  const { owner } = run.head;
  if (owner === undefined || hasEnded(run.head)) return;
  const error = run.whyHeld?.error;
  // A new request has had no notice yet. A cancel needs one, to show that it has arrived.
  const isNews =
    owner === before.owner ? error !== before.held?.error : error !== undefined || run.phase !== 'advancing';
  if (isNews) replies.push(noticeTo(owner, error));
}
