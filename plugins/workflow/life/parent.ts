/** A run as the child of another. runs/owner.ts has what the two tell each other. */

import type { CloudEvent, TaskPause } from '../../../core/hooks/index.ts';
import type { Command } from '../../runs/commands.ts';
import { hasLostResult, RESULT_CODE } from '../../runs/errors.ts';
import { isSameChild, noChild, noticeTo, PAUSED } from '../../runs/owner.ts';
import { hasEnded } from '../../runs/run-state.ts';
import type { RunHead } from '../stored/head.ts';
import type { Run } from '../stored/run.ts';
import { setPaused } from '../stored/transitions.ts';
import { obey } from './commands.ts';
import { wakeWithin } from './proceed.ts';
import { addCaller } from './starts.ts';
import type { Turn } from './turn.ts';

/** How often a child that is ending looks for a pause. */
const PAUSE_LOOK_MS = 30_000;

/** The parent's cancel gets its reply once the run has ended, as a start does. */
export async function obeyParent(turn: Turn, cancel: Command, event: CloudEvent, caller: string | null): Promise<void> {
  const { head, start, nowMs } = turn.run;
  if (!isSameChild(event, start?.event))
    return void turn.replies.push(noChild(caller, event, nowMs, turn.workflow.keepMs));
  if (event.workflowcall === 'retry') await obey(turn, { type: 'retry', conditions: {} });
  await obey(turn, cancel);
  addCaller(turn, caller, event);
  if (hasEnded(head)) turn.answer();
}

/** Call it at the end of a turn. @param before  the head at the turn's start */
export async function tellParent(turn: Turn, before: Told, call: Partial<TaskPause>): Promise<void> {
  const { run, replies } = turn;
  const { head } = run;
  const { owner } = head;
  if (owner === undefined || hasEnded(head)) return;
  setPaused(head, await lookForPause(turn, call));
  const notice = noticeOf({ held: run.whyHeld, isPaused: head.isPaused });
  if (!isNews(run, notice, before)) return;
  // The parent's retry is the child's too.
  replies.push(noticeTo(owner, notice, run.held.values().some(hasLostResult) ? RESULT_CODE : undefined));
}

/** @returns whether a pause keeps the run from ending. If one still may, the run wakes to look again */
async function lookForPause(turn: Turn, call: Partial<TaskPause>): Promise<boolean> {
  if (!endsWithTask(turn)) return false;
  if (!turn.isInStep && (await call.areTasksPaused?.())) return true;
  wakeWithin(turn, PAUSE_LOOK_MS);
  return false;
}

function isNews(run: Run, notice: string | undefined, before: Told): boolean {
  if (run.head.owner === before.owner) return notice !== noticeOf(before);
  // A new request from the parent has not been told anything yet. A cancel always gets a notice, so that the parent knows that it has
  // arrived.
  return notice !== undefined || run.phase !== 'advancing';
}

type Told = Pick<RunHead, 'owner' | 'held' | 'isPaused'>;

function noticeOf({ held, isPaused }: Told): string | undefined {
  return held?.error ?? (isPaused && PAUSED);
}

/** Whether the run is ending, and waits for a step or an undo of its own. */
function endsWithTask({ run, cached }: Turn): boolean {
  if (run.phase === 'advancing' || run.whyHeld !== undefined) return false;
  if (cached.toUndo?.at(-1)?.undo?.task !== undefined) return true;
  return [...run.pending].some(({ kind, undo }) => kind === undefined || undo?.task !== undefined);
}
