/** Stops the pending steps of a run that is ending, or of a branch that has lost a `race`. */

import { labelOf } from '../../runs/run-state.ts';
import type { Warn } from '../../runs/scope.ts';
import { cancelChild } from '../steps/send.ts';
import type { Run, StoredStep } from '../stored/run.ts';

/** How long an undo waits for its call's reply. Otherwise it would often come before the effect that it should reverse. */
const REPLY_WAIT_MS = 30_000;

/** Lets a running attempt finish, and abandons anything else. @param attempt  the one that may finish, or 0 */
export function stopStep(run: Run, record: StoredStep, attempt: number): void {
  if (record.kind === undefined && record.task !== undefined) {
    if (record.lastAttempt === undefined) stopAfter(run, record, attempt);
  } else if (run.isUncommitted(record) && !record.hasLost) run.remove(record);
  else {
    if (!mayHaveEffect(run, record)) record.hasNoEffect = true;
    run.abortTask(record);
    run.end(record, 'abandoned');
    if (run.head.undoing || record.hasLost) cancelChild(run, record);
  }
}

export function stopAfter(run: Run, record: StoredStep, lastAttempt: number): void {
  run.save(Object.assign(record, { lastAttempt }));
  if (lastAttempt === 0) run.abortTask(record);
}

/** For a run that is being undone. @returns whether the record is a call whose undo still waits for its reply */
export function awaitsReply(run: Run, record: StoredStep, isDue: (atMs: number) => boolean, warn: Warn): boolean {
  if (record.kind !== 'call' || !record.hasUndo || record.task === undefined || record.heldIn !== undefined)
    return false;
  cancelChild(run, record);
  if (record.lastAttempt === undefined)
    run.save(Object.assign(record, { lastAttempt: 1, dueAtMs: run.nowMs + REPLY_WAIT_MS }));
  if (!isDue(record.dueAtMs ?? 0)) return true;
  warn('no reply', `${labelOf(record)} is undone without its reply, so its handler may still act`);
  return false;
}

function mayHaveEffect(run: Run, { isUncertain, heldIn, task, attempts, hasLost }: StoredStep): boolean {
  // A held call's dead letter may have been redriven. Data format 6 ran steps without tasks.
  if (isUncertain || task !== undefined || !(run.rules.holdsErrors || hasLost)) return true;
  return heldIn === undefined && attempts !== undefined;
}
