/** How a job's outcome reaches those who wait for it: the requests that have started it, and those that ask for its result (E336). */

import { faultInReply, type LaterReply, RequestError } from '../../core/hooks/index.ts';
import { repliesWith } from '../runs/callers.ts';
import type { RunOutcome } from '../runs/commands.ts';
import { errorOf } from '../runs/errors.ts';
import { lostOutcome, outcomeEntry } from '../runs/outcomes.ts';
import { INTERRUPTED_JOB, isOwned, NOTICES } from '../runs/owner.ts';
import { refusalText } from '../runs/refused-start.ts';
import type { ErrorRecord } from '../runs/run-state.ts';
import { isExhausted } from './actions.ts';
import { isEnd } from './phases.ts';
import type { Job, JobRecord } from './record.ts';
import { latestRun } from './starts.ts';
import type { Turn } from './turn.ts';

/** A large result is in the outcome's `entry`, unless it was read. */
export function outcomeOfJob(job: Job): RunOutcome {
  const { phase: status, number: run, error, result } = job;
  if (!isEnd(status)) return { status: 'open', run };
  const ended = { status, run, attempt: job.run?.attempts };
  if (status === 'done') return { ...ended, value: result?.value, ...(result?.entry && { entry: result.entry }) };
  return { ...ended, error, ...(status === 'failed' && { failure: failureOfJob(job), stack: job.run?.stack }) };
}

/** @param wanted  a job's number. Default: that of the key's latest start. @returns undefined for a job that was replaced */
export function outcomeOf(record: JobRecord | undefined, wanted?: number): RunOutcome | undefined {
  if (record === undefined) return { status: 'missing', run: wanted ?? 0 };
  const { job, next, refusal } = record;
  const run = wanted ?? latestRun(record);
  if (refusal !== undefined && (wanted === undefined || job === undefined))
    return { status: 'failed', run, error: refusalText(refusal.error) };
  if (job !== undefined && (run === job.number || run === job.tookOver)) return outcomeOfJob(job);
  return run === next?.number ? { status: 'open', run } : undefined;
}

/** What its code has thrown. */
function failureOfJob({ run, error = 'failed' }: Job): ErrorRecord {
  return { name: 'Error', message: run?.error ?? error, code: run?.code, cause: run?.cause };
}

export function errorOfJob(job: Job): Error {
  const stack = job.run?.stack;
  return Object.assign(errorOf(failureOfJob(job)), stack && { stack });
}

export function repliesToCallers(job: Job): LaterReply[] {
  const { phase, callers = [], error = phase } = job;
  if (phase === 'cancelled') {
    const isInterrupted = isOwned(job.start.event) && job.run?.isUncertain;
    const more = isInterrupted && { cause: errorOf({ name: INTERRUPTED_JOB, message: 'it may have had its effect' }) };
    return callers.map((to) => ({ to, error: Object.assign(new RequestError(phase, error), more) }));
  }
  if (phase === 'failed') {
    // A workflow that has called this job is held if it gets the reason `dead-letter`, and does not fail.
    const failure = new RequestError(isExhausted(job) ? 'dead-letter' : 'failed', error);
    const isAwaited = isExhausted(job) && job.start.event.workflowcall !== undefined;
    const cause = Object.assign(errorOfJob(job), isAwaited && { name: NOTICES.failedJob });
    return callers.map((to) => ({ to, error: Object.assign(failure, { cause }) }));
  }
  return repliesWith(job.result?.value, callers);
}

/** Replies to those whose jobs have ended. Call it once the record's large values have their entries. */
export function answerAskers({ record, replies, replaced }: Turn, resultOfJob: unknown): void {
  const waiting = record.asked?.filter(([to, run]) => {
    const isReplaced = replaced !== undefined && (run === replaced.number || run === replaced.tookOver);
    const outcome = isReplaced
      ? { ...outcomeOfJob(replaced), entry: outcomeEntry(replaced.number) }
      : { ...(outcomeOf(record, run) ?? lostOutcome(run)), value: resultOfJob };
    if (outcome.status !== 'open') replies.push(replyOf(to, outcome));
    return outcome.status === 'open';
  });
  record.asked = waiting?.length ? waiting : undefined;
}

/** A result that does not fit into a reply stays in its entry. */
export function replyOf(to: string, { entry, ...outcome }: RunOutcome): LaterReply {
  const whole = outcome.status === 'done' ? outcome : { ...outcome, value: undefined };
  const fits = entry === undefined || faultInReply(to, JSON.stringify(whole)) === null;
  return { to, reply: fits ? whole : { ...outcome, value: undefined, entry } };
}
