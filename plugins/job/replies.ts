/** How a job's outcome reaches those who wait for it: the requests that have started it, and the callers of `result` (E336). */

import { type LaterReply, RequestError } from '../../core/hooks/index.ts';
import { repliesWith } from '../runs/callers.ts';
import type { RunOutcome } from '../runs/commands.ts';
import { errorOf, recordIn } from '../runs/errors.ts';
import { isOwned, NOTICES } from '../runs/owner.ts';
import { refusalText } from '../runs/refused-start.ts';
import { errorIn } from '../runs/replaced-child.ts';
import type { ErrorRecord } from '../runs/run-state.ts';
import { holdsWorkflow, isExhausted } from './actions.ts';
import { isEnd } from './phases.ts';
import type { Job, JobRecord } from './record.ts';
import { latestRun } from './repeats.ts';

/** A large result is in the outcome's `entry`, unless it was read. */
export function outcomeOfJob(job: Job): RunOutcome {
  const { phase: status, number: run, error, result } = job;
  if (!isEnd(status)) return { status: 'open', run };
  const ended = { status, run, attempt: job.run?.attempts };
  const isInterrupted = job.run?.isUncertain && isOwned(job.start.event);
  if (status === 'cancelled') return { ...ended, error, ...(isInterrupted && { isInterrupted }) };
  if (status === 'failed') return { ...ended, error, failure: failureOfJob(job), stack: job.run?.stack };
  return { ...ended, value: result?.value, entry: result?.entry };
}

/** @param wanted  a job's number. Default: that of the key's latest start. @returns undefined for a job that was replaced */
export function outcomeOf(record: JobRecord | undefined, wanted?: number): RunOutcome | undefined {
  if (record === undefined) return { status: 'missing', run: wanted ?? 0 };
  const { job, next, refusal } = record;
  const run = wanted ?? latestRun(record);
  if (refusal !== undefined && (wanted === undefined || job === undefined))
    return { status: 'failed', run, error: refusalText(refusal.error) };
  if (job !== undefined && hasNumber(job, run)) return outcomeOfJob(job);
  return run === next?.number ? { status: 'open', run } : undefined;
}

export function hasNumber({ number, tookOver }: Job, run: number): boolean {
  return run === number || run === tookOver;
}

/** What the job's code has thrown. */
function failureOfJob({ run, error = 'failed' }: Job): ErrorRecord {
  return recordIn({ ...run, error: run?.error ?? error });
}

export function errorOfJob(job: Job): Error {
  return errorOf(failureOfJob(job), job.run?.stack);
}

export function repliesToCallers(job: Job): LaterReply[] {
  const { phase, callers = [] } = job;
  if (phase === 'done') return repliesWith(job.result?.value, callers);
  const error = phase === 'failed' ? failureForCallers(job) : errorIn(outcomeOfJob(job));
  return callers.map((to) => ({ to, error }));
}

function failureForCallers(job: Job): RequestError {
  // A workflow that has called this job is held if it gets the reason `dead-letter`, and does not fail.
  const reason = isExhausted(job) ? 'dead-letter' : 'failed';
  // A workflow decides by the cause's name, so an error that is not declared keeps its own name only in its message.
  const cause = errorOfJob(isExhausted(job) && job.run ? { ...job, run: { ...job.run, thrown: undefined } } : job);
  if (holdsWorkflow(job)) cause.name = NOTICES.failedJob;
  return Object.assign(new RequestError(reason, job.error ?? 'failed'), { cause });
}
