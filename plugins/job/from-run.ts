/** Turns a `WorkflowRun` back into a job, for `setState` and for old-runs.ts. */

import type { CloudEvent } from '../../core/hooks/index.ts';
import type { StepRecord, WorkflowRun } from '../runs/run-state.ts';
import type { SchemaOutput } from '../runs/values.ts';
import { isEnd, type Phase, phaseOfRun } from './phases.ts';
import type { Calls, Job, Start } from './record.ts';

type Run = Omit<WorkflowRun, 'early' | 'steps'> & { readonly event: CloudEvent; readonly steps: readonly StepRecord[] };

/** The job has no task yet. Its next turn starts one, if it needs it. */
export function jobOfRun(run: Run): Job {
  const { id = '', event, startedAtMs = 0, callers } = run;
  const step = run.steps.find(({ name }) => name === 'run');
  const phase = phaseOfRun(run);
  const job: Job = {
    phase,
    number: 0,
    // The schema has not seen this data, so each attempt has to run it.
    start: startOfRun(id, event, 'unstorable'),
    startedAtMs,
    callers: callers.length === 0 ? undefined : callers,
    result: resultOf(run, phase, step),
  };
  if (phase === 'queued' || phase === 'delayed') return toBeRun(job, run.dueAtMs, step);
  const onFailure = run.steps.find(({ name }) => name === 'onFailure');
  return {
    ...job,
    endedAtMs: isEnd(phase) ? run.endedAtMs : undefined,
    run: step && callsOf(step),
    onFailure: onFailure && callsOf(onFailure),
    error: run.error,
  };
}

function toBeRun(job: Job, dueAtMs: number | undefined, step: StepRecord | undefined): Job {
  const keepsAttempts = step?.status === 'pending' || job.result !== undefined;
  // A job that is set to run again gets new attempts.
  if (step === undefined || !keepsAttempts) return { ...job, dueAtMs };
  const phase = job.phase === 'delayed' ? 'postponed' : job.phase;
  return { ...job, phase, dueAtMs, run: callsOf(step) };
}

/** A job that is held, or was just released, shows its result only in its step. */
function resultOf(run: Run, phase: Phase, step: StepRecord | undefined): Job['result'] {
  if (phase === 'done') return { value: run.result };
  if (step?.status !== 'done') return undefined;
  return phase === 'held' || phase === 'queued' ? { value: step.result } : undefined;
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
