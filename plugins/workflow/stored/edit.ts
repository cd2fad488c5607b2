/** Stores a `WorkflowRun` that a program has edited, or removes the run. It writes only what differs from the stored run. */

import { isDeepStrictEqual } from 'node:util';
import { NonRetryableError } from '../../../core/hooks/index.ts';
import { type OldStep, oldFieldsOf } from '../../compat/runs/old-records.ts';
import { isShownRefusal, showsRefusal } from '../../runs/refused-start.ts';
import { hasEnded, idOf, type StepRecord, type WorkflowRun } from '../../runs/run-state.ts';
import { copyOf, sizeOf } from '../../runs/values.ts';
import { isStartedChild } from '../steps/child.ts';
import type { StoredEvent, StoredStep } from './records.ts';
import type { Run } from './run.ts';
import { shownEvent, shownStep } from './show.ts';
import { addBytes, applyEdit, clearRefusal, setConsumed, takeNumber } from './transitions.ts';

/** How many tasks one result can abort. */
const CHILDREN_MAX = 1000;

/** Tasks that one commit cannot abort find no run, and do nothing. */
export function removeRun(run: Run) {
  abortChildren(run);
  for (const step of run.steps.values()) if (run.hasRoomForTask) run.abortTask(step);
  const timers = { continue: null, forget: null, retry: null, cancel: null };
  return { ...run.takeChanges(), state: null, entries: null, labels: null, timers };
}

/** The outcome of each aborted request cancels its child. */
function abortChildren(run: Run): void {
  const children = [...run.pending].filter(isStartedChild);
  if (children.length > CHILDREN_MAX)
    throw new NonRetryableError(`the run has over ${CHILDREN_MAX} open children: cancel it with undo: false first`);
  for (const record of children) {
    run.abortTask(record);
    run.save(Object.assign(record, { task: undefined }));
  }
}

export function editRun(run: Run, given: WorkflowRun, options: OldStep): void {
  const { head } = run;
  if (showsRefusal(head)) {
    if (isShownRefusal(given)) return storeEarly(run, given);
    clearRefusal(head);
  }
  applyEdit(head, given);
  storeValues(run, given);
  storeSteps(run, given, options);
  // An edit may change the path of `run`, so the next replay is not checked.
  if (run.hasChanges) setConsumed(head, undefined);
  if (hasEnded(head)) abortChildren(run);
  moveSleeps(run, given);
  storeEarly(run, given);
}

function storeValues(run: Run, { shown, event, result: value }: WorkflowRun): void {
  if (!isDeepStrictEqual(shown, run.extras.shown?.value)) run.setExtra('shown', { value: shown });
  if (!isDeepStrictEqual(event, run.start?.event)) run.setStart(event && { event });
  const isDone = run.head.status === 'done';
  // A run that has returned shows its result only once it is done, and keeps it until then.
  if (!isDone && (run.head.hasReturned || run.head.hasEndedRound)) return;
  const result = isDone ? copyOf({ value }) : undefined;
  if (!isDeepStrictEqual(result, run.result)) run.setResult(result);
}

/** When a sleep ends does not change the steps before it, so the next replay is still checked. */
function moveSleeps(run: Run, { steps }: WorkflowRun): void {
  for (const given of steps.filter(isSleeping)) {
    const stored = run.steps.get(idOf(given));
    if (stored !== undefined && stored.dueAtMs !== given.dueAtMs) run.save(stored, { dueAtMs: given.dueAtMs });
  }
}

function isSleeping({ kind, status }: StepRecord): boolean {
  return kind === 'sleep' && status === 'pending';
}

function storeSteps(run: Run, { steps, stepsLeftOut = 0 }: WorkflowRun, options: OldStep): void {
  if (stepsLeftOut > run.steps.size)
    throw new NonRetryableError(`the run leaves out ${stepsLeftOut} steps that this key lacks: copy it with an export`);
  const dropped = new Set([...run.steps.values()].slice(stepsLeftOut));
  let order = 0;
  for (const given of steps.map(shownStep)) {
    const stored = run.steps.get(idOf(given));
    if (stored === undefined) {
      order = takeNumber(run.head);
      addBytes(run.head, sizeOf(given.result));
      saveEdited(run, { ...given, number: order, order, ...oldFieldsOf(options) });
      continue;
    }
    dropped.delete(stored);
    order = stored.order > order ? stored.order : takeNumber(run.head);
    if (!isUnchanged(stored, given)) replaceStep(run, stored, given, order);
    else if (stored.order !== order) run.save(stored, { order });
  }
  for (const step of dropped) {
    run.abortTask(step);
    run.remove(step);
  }
}

function replaceStep(run: Run, stored: StoredStep, given: StepRecord, order: number): void {
  const { number, round, hasChosenKey, output } = stored;
  const step = { ...given, number, order, round, ...oldFieldsOf(stored), hasChosenKey };
  run.abortTask(stored);
  const hasSameOutcome = stored.status === given.status && isDeepStrictEqual(stored.result, given.result);
  if (hasSameOutcome) return saveEdited(run, { ...step, output });
  addBytes(run.head, sizeOf(given.result));
  saveEdited(run, { ...step, isNew: true });
}

function saveEdited(run: Run, step: StoredStep): void {
  run.save(step);
  const hasFailedUndo = step.undo?.status === 'failed' || step.undo?.status === 'stuck';
  if (run.head.undoing && hasFailedUndo) run.stopAtUndo(step);
}

/** The attempts of a task may have changed since they were shown. */
function isUnchanged(stored: StoredStep, given: StepRecord): boolean {
  if (stored.task !== undefined) return given.status === 'pending';
  if (stored.undo?.task !== undefined)
    return given.undo?.status === 'pending' && isDeepStrictEqual(stored.result, given.result);
  return isDeepStrictEqual(shownStep(isSleeping(given) ? { ...stored, dueAtMs: given.dueAtMs } : stored), given);
}

function storeEarly(run: Run, { early, earlyLeftOut = 0 }: WorkflowRun): void {
  const shown = [...run.early.values()].slice(0, Math.max(0, run.early.size - earlyLeftOut));
  for (const given of early.map(shownEvent)) {
    const stored: StoredEvent | undefined = shown.shift();
    if (stored !== undefined && isDeepStrictEqual(shownEvent(stored), given)) continue;
    if (stored !== undefined) run.removeEarly(stored);
    run.addEarly({ ...given, number: stored?.number ?? takeNumber(run.head), storedAtMs: given.atMs });
  }
  for (const stored of shown) run.removeEarly(stored);
}
