/** Stops the pending steps of a run that is ending, or of a branch that has lost a `race`, and logs what the run leaves behind. */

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

/** @returns whether the record is a call whose undo still waits for its reply */
export function awaitsReply(run: Run, record: StoredStep, isDue: (atMs: number) => boolean, warn: Warn): boolean {
  if (!run.head.undoing || run.head.skipsUndo) return false;
  if (record.kind !== 'call' || !record.hasUndo || record.task === undefined || record.heldIn !== undefined)
    return false;
  cancelChild(run, record);
  if (record.lastAttempt === undefined)
    run.save(Object.assign(record, { lastAttempt: 1, dueAtMs: run.nowMs + REPLY_WAIT_MS }));
  if (!isDue(record.dueAtMs ?? 0)) return true;
  warn('no reply', `${labelOf(record)} is undone without its reply, so its handler may still act`);
  return false;
}

/** Call it before an ending run abandons the record. */
export function reportOutliving({ head }: Run, record: StoredStep, warn: Warn): void {
  const { kind, task, heldIn, cancel, isCancelled, hasUndo } = record;
  // `awaitsReply` reports one with an undo.
  if (
    !head.undoing ||
    kind !== 'call' ||
    task === undefined ||
    heldIn !== undefined ||
    cancel ||
    isCancelled ||
    hasUndo
  )
    return;
  const fix = 'Start a workflow or a job with child, which cancels it';
  warn('outlives', `${labelOf(record)} to ${record.child?.topic} goes on, although the run is undone. ${fix}`);
}

/** Call it when the run ends. Its events stay with it, and the key's next run gets only those that came after its own start. */
export function reportUnread(run: Run, warn: Warn): void {
  // A retry may still read them.
  if (run.row.event === 'keep') return;
  const unread = [...run.early.values()].filter(({ number }) => number < (run.extras.next?.number ?? Infinity));
  const [first] = unread;
  if (first === undefined) return;
  const more = unread.length > 1 ? ` and ${unread.length - 1} more` : '';
  warn('unread', `it has ended without reading event ${JSON.stringify(first.event.type)}${more}: see its early events`);
}

function mayHaveEffect(run: Run, { isUncertain, heldIn, task, attempts, hasLost }: StoredStep): boolean {
  // A held call's dead letter may have been redriven. Data format 6 ran steps without tasks.
  if (isUncertain || task !== undefined || !(run.rules.holdsErrors || hasLost)) return true;
  return heldIn === undefined && attempts !== undefined;
}
