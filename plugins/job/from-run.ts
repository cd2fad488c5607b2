/** Turns a `WorkflowRun` back into a job, for `setState` and for old-runs.ts. */

import type { CloudEvent } from '../../core/hooks/index.ts';
import type { StepRecord, WorkflowRun } from '../runs/run-state.ts';
import type { SchemaOutput } from '../runs/values.ts';
import { phaseOfRun } from './phases.ts';
import type { Calls, Job, Start } from './record.ts';

type Run = Omit<WorkflowRun, 'early' | 'steps'> & { readonly event: CloudEvent; readonly steps: readonly StepRecord[] };

/** It has no task yet. Its next turn starts one, if it needs it. */
export function jobOfRun(run: Run): Job {
  const { id = '', event, startedAtMs = 0, endedAtMs, callers } = run;
  const [step, onFailure] = ['run', 'onFailure'].map((wanted) => run.steps.find(({ name }) => name === wanted));
  const shown = phaseOfRun(run);
  const phase = shown === 'delayed' && step?.status === 'pending' ? 'postponed' : shown;
  const hasResult = step?.status === 'done' && (phase === 'held' || phase === 'queued');
  const isOpen = run.status === 'running' && run.undoing === undefined;
  // A job that is set to run again gets new attempts.
  const isAnew = isOpen && !hasResult && step?.status !== 'pending';
  return {
    phase,
    number: 0,
    // The schema has not seen this data, so each attempt has to run it.
    start: startOfRun(id, event, 'unstorable'),
    startedAtMs,
    endedAtMs: run.status === 'running' || phase === 'held' ? undefined : endedAtMs,
    dueAtMs: isOpen ? run.dueAtMs : undefined,
    callers: callers.length === 0 ? undefined : callers,
    run: step && !isAnew ? callsOf(step) : undefined,
    onFailure: onFailure && !isOpen ? callsOf(onFailure) : undefined,
    result: phase === 'done' ? { value: run.result } : hasResult ? { value: step.result } : undefined,
    error: isOpen ? undefined : run.error,
  };
}

export function startOfRun(id: string, { data: value, ...event }: CloudEvent, output: SchemaOutput | undefined): Start {
  return { id, event, data: { value, output } };
}

function callsOf(step: StepRecord): Calls {
  const { status, startedAtMs, endedAtMs, attempts, dueAtMs, error, stack, code, cause, isUncertain } = step;
  return {
    status,
    startedAtMs,
    endedAtMs,
    attempts,
    dueAtMs,
    error,
    stack,
    code,
    cause,
    ...(isUncertain && { isUncertain }),
  };
}
