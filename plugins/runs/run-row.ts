/** What the lists of the web page and the command line show of a run, and what you can do with it. */

import type { LabelSettings } from '../../core/hooks/index.ts';
import { ERROR_CHARS_MAX } from './position.ts';
import { isShownRefusal } from './refused-start.ts';
import type { WorkflowRun } from './run-state.ts';

/** The commands that a run takes now. */
export interface RunActions {
  /** True for a run that is held or waits for a redrive, for a failed job, and for a failed run without a `version`. */
  readonly canRetry: boolean;
  readonly canCancel: boolean;
  /** It is open, and may be in its undo already. */
  readonly canSkipUndo: boolean;
}

export interface RunRow extends RunActions {
  readonly key: string;
  readonly workflow: string;
  readonly status: WorkflowRun['status'];
  readonly startedAtMs: number | null;
  readonly endedAtMs: number | null;
  readonly waitsFor: string | null;
  readonly error: string | null;
  readonly stack: string | null;
  /** Whether somebody should look at the run. False if `run` itself has thrown a NonRetryableError, because it then failed on purpose. */
  readonly hasProblem: boolean;
  readonly isJob?: true | undefined;
}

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
  };
}

/** Whether a cancel of many runs covers it. Emptying a queue keeps its failed jobs, unless you name that status. */
export function isCancelledWithAll({ canCancel, isJob, status }: RunRow, named: string | null | undefined): boolean {
  return canCancel && !(isJob && status === 'failed' && named !== status);
}
