/** Stops the pending steps of a run that is ending, or of a branch that has lost a `race`, and logs what the run leaves behind. */

import { mayRunWithoutTask } from '../../compat/workflow/formats.ts';
import { labelOf } from '../../runs/run-state.ts';
import { cancelChild } from '../steps/send.ts';
import { undoesSteps } from '../stored/phases.ts';
import type { StoredStep } from '../stored/records.ts';
import type { Run } from '../stored/run.ts';
import type { Turn } from './turn.ts';

/** How long an undo waits for its call's reply. Otherwise it would often come before the effect that it should reverse. */
const REPLY_WAIT_MS = 30_000;

/** Lets a running attempt finish, and abandons anything else. @param attempt  the one that may finish, if any may */
export function stopStep(run: Run, record: StoredStep, attempt = 0): void {
  const hasAttempts = record.kind === undefined && record.task !== undefined;
  if (!hasAttempts) abandon(run, record);
  else if (record.lastAttempt === undefined) stopAfter(run, record, attempt);
}

function abandon(run: Run, record: StoredStep): void {
  if (run.isUncommitted(record) && !record.hasLost) return run.remove(record);
  if (!mayHaveEffect(record)) record.hasNoEffect = true;
  run.abortTask(record);
  run.end(record, 'abandoned');
  if (run.head.undoing || record.hasLost) cancelChild(run, record);
}

export function stopAfter(run: Run, record: StoredStep, lastAttempt: number): void {
  run.save(record, { lastAttempt });
  if (lastAttempt === 0) run.abortTask(record);
}

function isUnansweredCall({ kind, task, heldIn }: StoredStep): boolean {
  return kind === 'call' && task !== undefined && heldIn === undefined;
}

/** @returns whether the record is a call whose undo still waits for its reply */
export function awaitsReply({ run, isDue, warn }: Turn, record: StoredStep): boolean {
  const willBeUndone = record.hasUndo && undoesSteps(run.head);
  if (!willBeUndone || !isUnansweredCall(record)) return false;
  cancelChild(run, record);
  if (record.lastAttempt === undefined) run.save(record, { lastAttempt: 1, dueAtMs: run.nowMs + REPLY_WAIT_MS });
  if (!isDue(record.dueAtMs)) return true;
  warn('no reply', `${labelOf(record)} is undone without its reply, so its handler may still act`);
  return false;
}

/** Call it before an ending run abandons the record. */
export function reportOutliving({ run, warn }: Turn, record: StoredStep): void {
  if (!run.head.undoing || !isUnansweredCall(record)) return;
  const getsCancel = record.cancel !== undefined || record.isCancelled;
  // `awaitsReply` reports a call with an undo.
  if (getsCancel || record.hasUndo) return;
  const fix = 'Start a workflow or a job with child, which cancels it';
  warn('outlives', `${labelOf(record)} to ${record.child?.topic} goes on, although the run is undone. ${fix}`);
}

function mayHaveEffect(record: StoredStep): boolean {
  const { isUncertain, isUnbegun, heldIn, task, attempts } = record;
  // A held call keeps its task, and its dead letter may have been redriven.
  if (isUncertain || task !== undefined || mayRunWithoutTask(record)) return true;
  return heldIn === undefined && attempts !== undefined && !isUnbegun;
}
