/** Where a run is, in a few words: what the web page lists, filters and groups runs by. */

import type { RunPosition } from '../../core/events/entries/run-listing.ts';
import { isOwned } from './owner.ts';
import { hasEnded, labelOf, type StepRecord, type WorkflowRun } from './run-state.ts';

/** Begins the name of an undo in `steps`. */
export const UNDO_OF = 'the undo of ';
const NAMES_MAX = 20;
export const ERROR_CHARS_MAX = 300;

/** @param retryVersion  what its committed hold advises. An unhandled cancel may have ended that hold */
export function positionOf(run: WorkflowRun | undefined, retryVersion: number | undefined): RunPosition | undefined {
  if (run?.phase === undefined) return undefined;
  const steps = hasEnded(run) ? [] : run.steps;
  const open = steps.filter(isOpen).sort((a, b) => Number(b.isHeld === true) - Number(a.isHeld === true));
  const error = run.error ?? open.map((step) => (step.undo ?? step).error).find(Boolean);
  return {
    phase: run.phase,
    steps: firstNames(open.map(placeOf)),
    ...(hasEnded(run) ? { undos: [] } : undosOf(run)),
    error: error?.slice(0, ERROR_CHARS_MAX),
    causes: error === undefined ? undefined : causesOf(error, run),
    retryVersion: run.phase === 'held' ? retryVersion : undefined,
    isChild: isOwned(run.event) || undefined,
  };
}

/** Only a step's record has them. A failure that `run` has caught is not the cause of this error. */
function causesOf(error: string, { steps }: WorkflowRun): readonly string[] {
  const step = steps.findLast((one) => one.error !== undefined && error.includes(one.error.slice(0, ERROR_CHARS_MAX)));
  const causes = step?.code === undefined ? [] : [`code ${step.code}`];
  for (let cause = step?.cause; cause !== undefined; cause = cause.cause)
    causes.push(cause.code === undefined ? cause.message : `${cause.message} (code ${cause.code})`);
  return causes.filter((cause) => !error.slice(0, ERROR_CHARS_MAX).includes(cause));
}

function undosOf({ steps, stepsLeftOut = 0 }: WorkflowRun): Pick<RunPosition, 'undos' | 'undoCounts'> {
  const left = steps.filter(mayBeUndone).reverse();
  if (left.length + stepsLeftOut === 0) return { undos: [] };
  const names = left.filter(isSureToBeUndone).map(({ name }) => name);
  const undos = firstNames(names);
  const byName = undos.map((name) => names.filter((one) => one === name).length);
  const possible = left.length - names.length;
  return { undos, undoCounts: { certain: names.length, byName, possible, unreadSteps: stepsLeftOut } };
}

function mayBeUndone({ hasUndo, status, isUncertain, undo }: StepRecord): boolean {
  if (undo !== undefined) return undo.status !== 'done';
  return hasUndo === true && (status !== 'failed' || isUncertain === true);
}

function isSureToBeUndone({ status, result, undo }: StepRecord): boolean {
  return status === 'done' || status === 'failed' || result !== undefined || undo !== undefined;
}

/**
 * Removes from an error's message what is particular to its run, such as the key, so that runs with the same cause form one group.
 * That is a guess, and only helps you find runs. Short numbers stay, because they are often a status code.
 */
export function causeOf(error: string, key: string): string {
  const word = new RegExp(`(?<![\\w-])${RegExp.escape(key.slice(0, ERROR_CHARS_MAX))}(?![\\w-])`, 'g');
  return error
    .replace(word, '…')
    .replace(/ \(number \d+\)/g, '')
    .replace(/[\w-]+/g, (found) => (found.replace(/\D/g, '').length > 3 ? '…' : found));
}

function isOpen({ status, undo }: StepRecord): boolean {
  return undo === undefined ? status === 'pending' : undo.status !== 'done';
}

function placeOf({ kind, name, undo }: StepRecord): string {
  return `${undo === undefined ? '' : UNDO_OF}${labelOf({ kind, name })}`;
}

function firstNames(names: readonly string[]): string[] {
  return [...new Set(names)].slice(0, NAMES_MAX);
}
