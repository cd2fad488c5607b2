/** What a turn does with a timer. */

import type { Timer } from '../../../core/hooks/index.ts';
import { isRedrivenStop } from '../../compat/workflow/unversioned.ts';
import type { Command } from '../../runs/commands.ts';
import { isStartedChild, leaveChild } from '../steps/child.ts';
import { obey, release } from './commands.ts';
import { expireEarlyEvents } from './early-events.ts';
import { forgetAfter } from './expiry.ts';
import { lookForNewerCode } from './newer-runs.ts';
import { proceed } from './proceed.ts';
import type { Turn } from './turn.ts';
import { tryHeldUndo } from './undo.ts';
import { settleUnread } from './unread-events.ts';

/** @param command  set if the timer is the older form of a cancel or a retry */
export async function takeTimer(turn: Turn, timer: Timer, command: Command | null): Promise<void> {
  const { head, nowMs } = turn.run;
  turn.timer = timer;
  if (command === null) await reviewHold(turn, timer);
  else await obey(turn, command);
  if (head.status === 'not-started') return expireEarlyEvents(turn);
  if (head.status === 'running') return await proceed(turn);
  // A repair has ended the run.
  if (!(await settleUnread(turn))) turn.timers.continue = { at: nowMs };
  const { endedAtMs = nowMs } = head;
  turn.timers.forget = forgetAfter(turn.workflow.keepMs, endedAtMs);
  turn.answer();
}

/** Some holds end without a retry. */
async function reviewHold(turn: Turn, timer: Timer): Promise<void> {
  const { head } = turn.run;
  if (isRedrivenStop(head, timer)) release(turn);
  else if (head.stuck?.lookAfterMs) lookForNewerCode(turn);
  else if (head.stuck?.undo) await tryHeldUndo(turn.cached);
}

/** The turn of a timer has failed for good, so the run cannot continue. */
export function takeFailedTimer(turn: Turn, error: unknown): void {
  const { run } = turn;
  // The cause may be the cancel for a child whose pipeline is removed. A cancel without undo must end the run all the same.
  const children = run.head.skipsUndo ? [...run.pending].filter(isStartedChild) : [];
  if (children.length === 0) return turn.hold(error, { why: 'its next commit has failed' });
  for (const record of children) {
    if (run.isFull) return;
    leaveChild(run, record, turn.warn);
  }
}
