/** Ends a run that has returned, has failed or is cancelled. That may take many turns, and each goes through the stages from the top. */

import { isPendingEmit } from '../../compat/workflow/formats.ts';
import { beginRewind } from '../../compat/workflow/rewinds.ts';
import { idOf, ON_FAILURE } from '../../runs/run-state.ts';
import { recordEmits, recordRequests } from '../replay/record.ts';
import type { Replay } from '../replay/replay.ts';
import { isStartedChild, stopChild } from '../steps/child.ts';
import { hasReturnedMarker } from '../steps/continue-as-new.ts';
import { cancelChild } from '../steps/send.ts';
import { undoesSteps } from '../stored/phases.ts';
import type { StoredStep } from '../stored/records.ts';
import { confirmCancel, endRound, endRun, withdrawCancel } from '../stored/transitions.ts';
import { conclude, dropForgotten } from './conclude.ts';
import { forgetAfter } from './expiry.ts';
import { awaitsOnFailure } from './on-failure.ts';
import { beginNextRound } from './rounds.ts';
import { awaitsReply, reportOutliving, stopStep } from './stop.ts';
import type { Turn } from './turn.ts';
import { abortUndos, undoNext } from './undo.ts';
import { settleUnread } from './unread-events.ts';

/** Each stage returns whether it is complete, so that the next one may begin. */
const STAGES = [passOnResults, stopPendingSteps, cancelCalls, undoSteps];

export async function finish(turn: Turn): Promise<void> {
  // `onFailure` is a step too, and begins after the stages. They must not stop it.
  const stages = turn.run.steps.has(idOf(ON_FAILURE)) ? [] : STAGES;
  for (const stage of stages) {
    const isComplete = await stage(turn);
    if (!isComplete) return;
  }
  const nextRound = turn.run.result?.nextRound;
  if (nextRound !== undefined) beginNextRound(turn, nextRound);
  else if (!awaitsOnFailure(turn.cached)) await end(turn);
}

/** The steps that an ending run waits for still continue `run`, but nothing new starts. */
async function passOnResults(turn: Turn): Promise<boolean> {
  const { head, result } = turn.run;
  if (!head.isCancelling && result === undefined) return true;
  const replay = await turn.cached.replayed();
  if (replay.misfit !== null) return true;
  if (result === undefined) return await passOnDuringCancel(turn, replay);
  await replay.settleAll();
  const forgotten = [...replay.unrecorded].filter(({ record }) => record === undefined);
  dropForgotten(replay, forgotten);
  return true;
}

/** A cancel lets the emits after a running step through, and is too late if that was the last step. */
async function passOnDuringCancel(turn: Turn, replay: Replay): Promise<boolean> {
  await replay.settleUntilEnd();
  if (!replay.isRepeating && hasReturnedMarker(replay)) endRound(turn.run.head);
  // The cancel is too late for this round, but in time for the next.
  if (turn.run.head.hasEndedRound) return await recordEmits(replay);
  // New code that returns early, or emits, does not overrule the cancel.
  if (replay.isRepeating) return await recordRequests(replay, [...replay.unrecorded].filter(isPendingEmit));
  if (replay.returned === null || replay.nextRound !== null) return await recordEmits(replay);
  withdrawCancel(turn.run.head);
  turn.warn('late cancel', 'its cancel is ignored: run has returned after the step that was running');
  await conclude(turn, replay);
  return turn.run.result !== undefined;
}

/** Lets running attempts finish, and abandons everything else. */
function stopPendingSteps(turn: Turn): boolean {
  const { run } = turn;
  const running = turn.runningAttempts();
  for (const record of run.pending) {
    if (run.isFull) return false;
    stopPendingStep(turn, record, running.get(idOf(record)));
  }
  return run.pending.size === 0;
}

function stopPendingStep(turn: Turn, record: StoredStep, runningAttempt: number | undefined): void {
  const { run } = turn;
  if (isStartedChild(record)) return stopChild(run, record, turn);
  if (awaitsReply(turn, record)) return;
  reportOutliving(turn, record);
  // The cancel has aborted such steps, but this one may have started since.
  const isAborted = record.abortOnCancel && run.phase === 'cancelling';
  stopStep(run, record, isAborted ? undefined : runningAttempt);
}

/** Before the first undo, sends the `cancelWith` of each call that may still be at work. */
function cancelCalls({ run, cached }: Turn): boolean {
  if (!run.head.undoing || run.head.hasEndedRound || cached.toUndo !== null) return true;
  for (const record of run.steps.values()) {
    if (run.isFull) break;
    cancelChild(run, record);
  }
  return !run.isFull;
}

async function undoSteps(turn: Turn): Promise<boolean> {
  const { head } = turn.run;
  confirmCancel(head);
  if (head.skipsUndo) abortUndos(turn.cached);
  else if (undoesSteps(head)) return (await undoNext(turn)) === undefined;
  return true;
}

async function end(turn: Turn): Promise<void> {
  const { head, nowMs, early } = turn.run;
  if (beginRewind(turn.run)) {
    turn.cached.startOver();
    return turn.wakeBy(nowMs);
  }
  const isSettled = early.size === 0 || (await settleUnread(turn));
  if (!isSettled) return;
  endRun(head, nowMs);
  turn.timers.forget = forgetAfter(turn.workflow.keepMs);
  turn.answer();
}
