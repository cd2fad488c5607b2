/** What lists show of a run, and what you can do with it, from its labels and the head of its state. */

import type { Labels } from '../../../core/events/labels/labels.ts';
import type { KeyEntry } from '../../../core/events/state/state-pages.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { isRetried, type Phase, phaseOfRun, statusOf, takes } from '../../../plugins/job/phases.ts';
import { isJobRecord, type Job, type JobRecord, shownRefusal } from '../../../plugins/job/record.ts';
import {
  isRetried as isRunRetried,
  type Life,
  rowOf as rowOfRun,
  takes as runTakes,
} from '../../../plugins/workflow/stored/phases.ts';

const ERROR_CHARS_MAX = 300;

export interface RunRow {
  readonly key: string;
  readonly workflow: string;
  readonly status: string;
  readonly startedAtMs: number | null;
  readonly endedAtMs: number | null;
  readonly waitsFor: string | null;
  readonly error: string | null;
  readonly stack: string | null;
  /** It is held or waits for a redrive, or has failed as a job or without a `version`. */
  readonly canRetry: boolean;
  readonly canCancel: boolean;
  /** It needs attention. A run in which `run` itself has thrown a NonRetryableError does not. */
  readonly hasProblem: boolean;
  readonly isJob?: true;
}

/** Whether a cancel of many runs covers it. Emptying a queue keeps its failed jobs, unless you name that status. */
export function isCancelledWithAll({ canCancel, isJob, status }: RunRow, named: string | null | undefined): boolean {
  return canCancel && !(isJob && status === 'failed' && named !== status);
}

/** Whether a cancel without undo would do what a plain one does not: the run is open, and may be in its undo already. */
export function canSkipUndo({ status, isJob }: RunRow, { state }: KeyEntry): boolean {
  return !isJob && (status === 'running' || status === 'held') && runTakes(state as Life, 'skipUndo');
}

export function rowOf({ key, state, labels }: KeyEntry): RunRow | null {
  if (isJobRecord(state)) return rowOfJob(key, state, labels ?? {});
  const head = propertiesOf(state);
  if (typeof head.workflow !== 'string' || typeof head.status !== 'string' || !Array.isArray(head.callers)) return null;
  const { status = head.status, waitsFor = null, problem } = labels ?? labelsOfOld(head);
  // A refused start hides the key's earlier run. Only a redrive helps it.
  if (status === 'failed' && head.status !== status && typeof head.refusedAtMs === 'number') {
    return rowOfRefusal(key, head.workflow, { error: String(head.deadStart), atMs: head.refusedAtMs });
  }
  // A retry changes the label before the state.
  const { endedAtMs, error } = status === head.status ? head : propertiesOf(null);
  const held = propertiesOf(status === 'held' ? head.held : null);
  const message = status === 'running' ? (problem ?? error) : (held.error ?? error);
  const stack = held.stack ?? (status === 'failed' ? head.stack : null);
  return {
    key,
    workflow: head.workflow,
    status,
    startedAtMs: typeof head.startedAtMs === 'number' ? head.startedAtMs : null,
    endedAtMs: typeof endedAtMs === 'number' ? endedAtMs : null,
    waitsFor,
    error: typeof message === 'string' ? message.slice(0, ERROR_CHARS_MAX) : null,
    stack: typeof stack === 'string' ? stack : null,
    ...(head.isJob === true
      ? actionsOf(phaseOfRun({ status, undoing: head.undoing }))
      : actionsOfRun(state as Life, status, problem)),
    hasProblem: problem !== undefined,
  };
}

function rowOfJob(key: string, record: JobRecord, labels: Labels): RunRow | null {
  const { queue: workflow, job } = record;
  const refusal = shownRefusal(record);
  if (refusal !== undefined) return rowOfRefusal(key, workflow, refusal);
  if (job === undefined) return null;
  // A retry changes the label before the record.
  const { phase, endedAtMs, error, run }: Partial<Job> = isRetried(job.phase, labels) ? {} : job;
  return {
    key,
    workflow,
    status: statusOf(phase ?? 'queued'),
    startedAtMs: job.startedAtMs,
    endedAtMs: endedAtMs ?? null,
    waitsFor: labels.waitsFor ?? null,
    error: error?.slice(0, ERROR_CHARS_MAX) ?? null,
    stack: (phase === 'failed' && run?.stack) || null,
    ...actionsOf(phase ?? 'queued'),
    hasProblem: labels.problem !== undefined,
  };
}

function actionsOf(phase: Phase): Pick<RunRow, 'canRetry' | 'canCancel' | 'isJob'> {
  return { canRetry: takes(phase, 'retry'), canCancel: takes(phase, 'cancel'), isJob: true };
}

/** @param status  its label, which a retry changes before the state */
function actionsOfRun(
  stored: Life,
  status: string,
  problem: string | undefined,
): Pick<RunRow, 'canRetry' | 'canCancel'> {
  const life: Life = isRunRetried(stored, { status })
    ? { status: 'running', version: stored.version, undoing: stored.undoing }
    : stored;
  // A run of data format 6 has its hold only in its labels. One that is still failing is offered no retry yet.
  const canRetry = rowOfRun(life).retry === 'rewind' || (life.status === 'running' && problem !== undefined);
  return { canRetry, canCancel: runTakes(life, 'cancel') };
}

function rowOfRefusal(
  key: string,
  workflow: string,
  { error, atMs }: { readonly error: string; readonly atMs: number },
): RunRow {
  const text = `its latest start is a dead letter: ${error}`.slice(0, ERROR_CHARS_MAX);
  const times = { startedAtMs: atMs, endedAtMs: atMs };
  const actions = { canRetry: false, canCancel: false, hasProblem: false };
  return { key, workflow, status: 'failed', ...times, waitsFor: null, error: text, stack: null, ...actions };
}

/** A run of data format 6 has no labels, but its state has its steps. */
function labelsOfOld({ status, error, steps }: Readonly<Record<string, unknown>>): Labels {
  if (status === 'failed') return { problem: String(error) };
  const all = status === 'running' && Array.isArray(steps) ? steps.map(propertiesOf) : [];
  const open = all.find((step) => ['pending', 'stuck'].includes(String(propertiesOf(step.undo ?? step).status)));
  if (open === undefined) return {};
  const waitsFor = `${open.undo ? 'the undo of ' : ''}${open.kind ?? 'step'} ${JSON.stringify(open.name)}`;
  const undo = propertiesOf(open.undo);
  return undo.status === 'stuck'
    ? { waitsFor: 'a redrive', problem: `${waitsFor} failed: ${undo.error}` }
    : { waitsFor };
}
