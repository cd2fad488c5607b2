/** What a turn does with an event. */

import type { CloudEvent } from '../../../core/hooks/index.ts';
import { isOwned } from '../../runs/owner.ts';
import { showsRefusal } from '../../runs/refused-start.ts';
import { repliesForReplaced } from '../../runs/replaced-child.ts';
import { hasEnded } from '../../runs/run-state.ts';
import type { Warn } from '../../runs/scope.ts';
import { type HandlerCall, inputOf } from '../inputs.ts';
import { noteDecision, noteRefusal } from '../stored/transitions.ts';
import { startIfNeeded } from './carried-starts.ts';
import { endBackoffs, obey } from './commands.ts';
import { addEarlyEvent, expireEarlyEvents, keepEvent } from './early-events.ts';
import { forgetAfter } from './expiry.ts';
import { obeyParent } from './parent.ts';
import { proceed } from './proceed.ts';
import { rememberEvent, skipRepeat } from './repeats.ts';
import { keepsEventForNext, recordStart, startsOf } from './starts.ts';
import type { Turn } from './turn.ts';

export async function takeEvent(turn: Turn, event: CloudEvent, call: HandlerCall): Promise<void> {
  const { run } = turn;
  if (run.phase === 'empty') expireEarlyEvents(turn);
  const isRecorded = await recordEvent(turn, event, call);
  if (isRecorded) await continueAfter(turn, event);
  else await addEarlyEvent(turn, call);
  rememberEvent(turn, event, call.topic);
}

/** Commits the event without what follows from it. A timer then continues the run. */
export async function takeEventAlone(turn: Turn, event: CloudEvent, call: HandlerCall): Promise<void> {
  const { run, timers } = turn;
  const isRecorded = await recordEvent(turn, event, call);
  if (!isRecorded) keepEvent(turn, call);
  rememberEvent(turn, event, call.topic);
  if (run.isStopped) return;
  timers.forget = null;
  timers.continue = { at: run.nowMs };
}

/** The start is a dead letter. refused-start.ts says when its key shows that. */
export function takeRefusedStart(turn: Turn, error: unknown): void {
  const { head, nowMs, phase } = turn.run;
  noteRefusal(head, error, nowMs);
  if (!showsRefusal(head)) return;
  turn.hasReplaced = true;
  if (phase === 'empty') expireEarlyEvents(turn);
  else turn.timers.forget = forgetAfter(turn.workflow.keepMs);
}

/** For a cancel that comes too late. It has no data to lose. */
function reportIgnored({ type }: CloudEvent, warn: Warn): void {
  warn(`late ${type}`, `event ${JSON.stringify(type)} is ignored: the run has ended`);
}

/** @returns false for an event that the run has to keep for a wait */
async function recordEvent(turn: Turn, event: CloudEvent, call: HandlerCall): Promise<boolean> {
  if (skipRepeat(turn, event, call.topic)) return true;
  if (isOwned(event) && (await answerForReplaced(turn, call))) return true;
  const { run, workflow, warn } = turn;
  const input = inputOf(call, workflow, run.phase);
  switch (input.type) {
    case 'start':
      await recordStart(turn, event, call);
      return true;
    case 'command': {
      const wasInBackoff = await endBackoffs(run, input.command, call);
      const hasActed = await obey(turn, input.command);
      if (hasActed || wasInBackoff) noteDecision(run.head, input.command.conditions);
      turn.replies.push({ to: call.replyLater(), reply: hasActed || wasInBackoff });
      return true;
    }
    case 'cancelOn': {
      const hasActed = await obey(turn, input.command);
      if (!hasActed) reportIgnored(event, warn);
      return true;
    }
    case 'parentCommand':
      await obeyParent(turn, input.command, event, call.replyLater());
      return true;
    case 'eventWithStart':
      await startIfNeeded(turn, event, call);
      return false;
    case 'event':
      if (run.row.event === 'keep' || keepsEventForNext(run)) return false;
      if (event.withdraws !== undefined) reportIgnored(event, warn);
      else turn.refuse(event, call.replyLater(), `event ${JSON.stringify(event.type)} is unread: its run has ended`);
      return true;
  }
}

async function answerForReplaced(turn: Turn, call: HandlerCall): Promise<boolean> {
  const replies = await repliesForReplaced(startsOf(turn.run), call);
  turn.replies.push(...(replies ?? []));
  return replies !== undefined;
}

async function continueAfter(turn: Turn, { type }: CloudEvent): Promise<void> {
  const { head } = turn.run;
  if (hasEnded(head)) {
    if (type === turn.workflow.startOn) turn.answer();
    return;
  }
  if (head.status === 'running') await proceed(turn);
}
