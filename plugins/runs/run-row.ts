/** What the lists of the web page and the command line show of a run, and what you can do with it. */

import type { RunActions, RunRow } from '../../core/events/entries/run-listing.ts';
import type { LabelSettings } from '../../core/hooks/index.ts';
import { hasLostResult } from './errors.ts';
import { ERROR_CHARS_MAX } from './position.ts';
import { isShownRefusal } from './refused-start.ts';
import type { WorkflowRun } from './run-state.ts';

/** Only a redrive helps a refused start. */
const NO_ACTIONS: RunActions = { canRetry: false, canCancel: false, canSkipUndo: false };

/** @param run  undefined if the key has only early events */
export function rowOf(key: string, run: WorkflowRun | undefined, labels: LabelSettings, actions: RunActions): RunRow {
  const { workflow, waitsFor = null, problem } = labels ?? {};
  const { status = 'not-started', startedAtMs = null, endedAtMs = null, stack = null, isJob } = run ?? {};
  const error = (status === 'running' ? problem : undefined) ?? run?.error;
  return {
    key,
    workflow: workflow ?? '',
    status,
    startedAtMs,
    endedAtMs,
    waitsFor,
    error: error?.slice(0, ERROR_CHARS_MAX) ?? null,
    stack: status === 'held' || status === 'failed' ? stack : null,
    ...(run === undefined || isShownRefusal(run) ? NO_ACTIONS : actions),
    hasProblem: problem != null,
    isJob,
    ...(wouldRepeatWork(run) && { repeatsWork: true }),
  };
}

/** Whether the run has stopped because a result could not be stored. That work has run, so a retry of many leaves the run out. */
export function wouldRepeatWork(run: WorkflowRun | undefined): boolean {
  if (run === undefined) return false;
  return run.steps.some((step) => (run.isJob ? step.name === 'run' : step.isHeld) && hasLostResult(step));
}

/** Whether a cancel of many runs covers it. Emptying a queue keeps its failed jobs, unless you name that status. */
export function isCancelledWithAll({ canCancel, isJob, status }: RunRow, named: string | null | undefined): boolean {
  return canCancel && !(isJob && status === 'failed' && named !== status);
}
