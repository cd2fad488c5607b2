/** What a turn does with a timer. */

import type { Timer } from '../../../core/hooks/index.ts';
import type { Command } from '../../runs/commands.ts';
import { messageOf } from '../../runs/errors.ts';
import { noteDeadTimer, passTimer } from '../old-rules/dead-letter.ts';
import { isStartedChild, leaveChild } from '../steps/child.ts';
import { obey } from './commands.ts';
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
  if (command === null) await reviewHold(turn);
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
async function reviewHold(turn: Turn): Promise<void> {
  const { head, rules } = turn.run;
  if (rules.stopsByLetter) passTimer(turn.cached);
  else if (head.stuck?.lookAfterMs) lookForNewerCode(turn);
  else if (head.stuck?.undo) await tryHeldUndo(turn.cached);
}

/** The turn of a timer has failed for good, so the run cannot continue. */
export async function takeFailedTimer(turn: Turn, error: unknown): Promise<void> {
  const { run } = turn;
  if (run.rules.stopsByLetter) {
    await noteDeadTimer(turn.cached, messageOf(error));
    if (run.head.stuck?.rejectsCallers) turn.answer();
    return;
  }
  // The cause may be the cancel for a child whose pipeline is removed. A cancel without undo must end the run all the same.
  const children = run.head.skipsUndo ? [...run.pending].filter(isStartedChild) : [];
  if (children.length === 0) return turn.hold(error, { why: 'its next commit has failed' });
  for (const record of children) {
    if (run.isFull) return;
    leaveChild(run, record, turn.warn);
  }
}
