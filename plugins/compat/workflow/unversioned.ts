/**
 * Up to 0.1, a workflow without a `version` had other rules: any error undid a run, a retry rewound a failed one, and a dead letter
 * stopped one that could not continue. Such a run that is still open becomes version 0, and follows today's rules.
 *
 * Reads convert its head in memory. Its next turn stores that in its own commit, so a crash leaves either form, and never a mixture.
 */

import type { Timer } from '../../../core/hooks/index.ts';
import type { WorkflowRun } from '../../runs/run-state.ts';
import type { RunHead } from '../../workflow/stored/head.ts';
import type { Run } from '../../workflow/stored/run.ts';
import { withdrawReturn } from '../../workflow/stored/transitions.ts';

/** The labels of a run that a dead letter has stopped. It has no next turn, and would never get those of a held run. */
export const STOPPED_LABELS = { waitsFor: 'a redrive' } as const;

function isUnversioned({ status, version }: RunHead): boolean {
  return status === 'running' && version === undefined;
}

export function currentHead(head: RunHead): RunHead {
  if (!isUnversioned(head)) return head;
  const { stuck, order } = head;
  return { ...head, version: 0, uncheckedUpTo: order, held: stuck && { error: stuck.error, stack: stuck.stack } };
}

/** For data format 6, whose state was the whole run. It noted a stop only for an undo. */
export function currentWholeRun(run: WorkflowRun): WorkflowRun {
  const isStopped = run.status === 'running' && run.steps.some(({ undo }) => undo?.status === 'stuck');
  return isStopped ? { ...run, status: 'held' } : run;
}

/** Call it before anything else changes the run. */
export function giveVersion(run: Run): void {
  const { head } = run;
  if (!isUnversioned(head)) return;
  Object.assign(head, currentHead(head));
  if (head.stuck !== undefined && run.result === undefined) withdrawReturn(head);
}

/** Whether the timer is the redriven dead letter that has stopped the run. It then counts as a retry, as that letter has promised. */
export function isRedrivenStop({ stuck }: RunHead, { name }: Pick<Timer, 'name'>): boolean {
  return name === 'continue' && stuck?.hasLetter === true;
}
