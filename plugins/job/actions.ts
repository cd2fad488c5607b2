/** The actions of the table in phases.ts for cancels, retries and outcomes. Each sets the job's next phase, and proceed.ts does the rest. */

import { SKIPPED } from '../../core/events/entries/run-kind.ts';
import type { TaskError } from '../../core/hooks/index.ts';
import { DECLARED } from '../runs/attempts.ts';
import { failureOf, isUsageCode } from '../runs/errors.ts';
import { isOwned } from '../runs/owner.ts';
import type { OutcomeInput, TaskResult } from './inputs.ts';
import { rowOf } from './phases.ts';
import { type Calls, type Job, TASKS } from './record.ts';
import type { Turn } from './turn.ts';

export const CANCEL_ACTIONS = { cancel, abort, cancelFailure };
const RETRY_ACTIONS = { retry: runAgain, retryLater, release };
export const OUTCOME_ACTIONS = { end, queue, endCancel, endFailure, countAttempts };

export function queue(turn: Turn, job: Job): void {
  // Without a checkpoint, the job starts over. So its stream's readers must drop what the last attempt wrote, as they do before any
  // retry.
  if (job.phase === 'postponed' && job.checkpoint === undefined) turn.clearsStream = true;
  job.phase = 'queued';
  job.dueAtMs = undefined;
}

/** Ends the job, and answers its callers. */
export function finish(turn: Turn, job: Job, phase: 'done' | 'failed' | 'cancelled'): void {
  job.phase = phase;
  job.endedAtMs ??= turn.nowMs;
  job.dueAtMs = undefined;
  job.postponedAtMs = undefined;
  job.reopenedAtMs = undefined;
  job.hasBegun = undefined;
  if (job.run?.status === 'pending')
    job.run = { ...job.run, status: 'abandoned', dueAtMs: undefined, endedAtMs: turn.nowMs };
  // Only a retry needs the checkpoint.
  if (phase !== 'failed') job.checkpoint = undefined;
  if (phase !== 'done') job.result = undefined;
  answer(turn, job);
}

export function answer(turn: Turn, job: Job): void {
  if (job.callers === undefined) return;
  turn.answers.push({ ...job });
  if (!holdsWorkflow(job)) job.callers = undefined;
}

/** Whether a workflow has called the job, and is held by its failure. That workflow still waits for the job's retry. */
export function holdsWorkflow(job: Job): boolean {
  return isExhausted(job) && job.start.event.workflowcall !== undefined;
}

export function isExhausted({ phase, run }: Job): boolean {
  return phase === 'failed' && run?.isExhausted === true;
}

/** No call runs, so the job ends at once. */
function cancel(turn: Turn, job: Job, why: string): void {
  // Its parent gets the reply before the task's outcome could say so.
  if (turn.isTaskUncertain) job.run &&= { ...job.run, isUncertain: true };
  abort(turn, job, why);
  finish(turn, job, 'cancelled');
}

/** Removes a task that has had no failure, and records what its outcome would say. That halves the cost of emptying a queue. */
export function discardTask(turn: Turn, job: Job, stage: 'waiting' | 'begun'): void {
  turn.tasks[TASKS.run] = { discard: true };
  job.task = undefined;
  const isUncertain = turn.isTaskUncertain ?? stage === 'begun';
  job.run &&= { ...job.run, attempts: job.run.attempts ?? 0, ...(isUncertain && { isUncertain }) };
}

function abort(turn: Turn, job: Job, why: string): void {
  if (job.task !== undefined) turn.tasks[TASKS.run] = null;
  job.phase = 'cancelling';
  job.error = why;
}

/** A running `onFailure` may finish. */
function cancelFailure(_: Turn, job: Job, why: string): void {
  job.phase = 'cancelling';
  job.error = `${job.error}; then ${why}`;
  job.wantsRetry = undefined;
}

/** The job keeps its id and its checkpoint, and gets new attempts. */
export function retry(turn: Turn, job: Job): void {
  const action = rowOf(job.phase).retry;
  if (action === null) return;
  // The job's parent has already received its failure and moved on. If the job ran again, nobody would own that work.
  if (isOwned(job.start.event) && action !== 'release' && !job.run?.isExhausted) return;
  turn.hasActed = true;
  RETRY_ACTIONS[action](turn, job);
}

/** `onFailure` is still running, and the retry follows its end. */
function retryLater(_: Turn, job: Job): void {
  job.wantsRetry = true;
}

function runAgain(turn: Turn, job: Job): void {
  job.run = undefined;
  job.onFailure = undefined;
  job.endedAtMs = undefined;
  job.reopenedAtMs = Math.floor(turn.nowMs);
  release(turn, job);
}

/** A held job keeps its result, so its next task only has that checked again. */
function release(turn: Turn, job: Job): void {
  job.error = undefined;
  job.wantsRetry = undefined;
  job.hasBegun = true;
  job.retries = (job.retries ?? 0) + 1;
  queue(turn, job);
}

/** The task `run` has ended. */
function end(turn: Turn, job: Job, input: OutcomeInput): void {
  const { result, error, checkpoint } = input.outcome;
  queue(turn, job);
  // A start replaced the job's data just as the job began in another process. This result is for the old data, so the job runs again.
  if (error === undefined && result?.runId !== job.start.id) return;
  if (checkpoint !== undefined) job.checkpoint = { value: checkpoint };
  if (error?.code === SKIPPED) countAttempts(turn, job, input);
  else if (error !== undefined) fail(turn, job, input, error);
  else if (result?.wait !== undefined) postpone(turn, job, input, result.wait);
  else succeed(turn, job, input);
}

function succeed(turn: Turn, job: Job, { outcome, fault }: OutcomeInput): void {
  // After a hold, the task has only returned the stored result.
  if (job.run?.status !== 'done') job.run = ended(turn, job.run, outcome);
  job.result ??= { value: outcome.result?.value };
  job.error = fault;
  if (fault === undefined) return finish(turn, job, 'done');
  job.phase = 'held';
  turn.warnings.push(['held', `it is held until you retry or cancel it: ${fault}`, fault]);
}

function fail(turn: Turn, job: Job, { outcome }: OutcomeInput, error: TaskError): void {
  job.run = ended(turn, job.run, outcome);
  job.phase = 'failing';
  job.error = job.run.error;
  turn.warnings.push(['failed', `the job has failed: ${job.error}`, error]);
}

function postpone(turn: Turn, job: Job, input: OutcomeInput, { untilMs, why, checkpoint }: Wait): void {
  countAttempts(turn, job, input);
  job.run &&= { ...job.run, error: why, dueAtMs: untilMs };
  if (checkpoint !== undefined) job.checkpoint = { value: checkpoint };
  job.phase = 'postponed';
  job.postponedAtMs = Math.floor(turn.nowMs);
  job.dueAtMs = untilMs;
}

type Wait = NonNullable<TaskResult['wait']>;

/** A result that was there before the abort counts, because its work is done. */
function endCancel(turn: Turn, job: Job, input: OutcomeInput): void {
  const { name, result } = input.outcome;
  if (name === TASKS.onFailure) return endFailure(turn, job, input);
  const hasReturned = result?.runId === job.start.id && result.wait === undefined;
  if (!hasReturned) return countAttempts(turn, job, input);
  turn.warnings.push(['late cancel', 'its cancel is ignored: the job had already returned']);
  succeed(turn, job, input);
}

function endFailure(turn: Turn, job: Job, { outcome }: OutcomeInput): void {
  job.onFailure = ended(turn, job.onFailure, outcome);
  const { error } = outcome;
  if (error === undefined || error.code === 'cancelled' || error.code === SKIPPED) return;
  turn.warnings.push(['failed onFailure', `onFailure has failed: ${job.onFailure.error}`, error]);
}

/** Counts the attempts of a task that ended without succeeding or failing. Its last attempt does not count. */
function countAttempts(_: Turn, job: Job, { outcome: { attempt, error } }: OutcomeInput): void {
  if (job.run === undefined) return;
  job.run = {
    ...job.run,
    attempts: (job.run.attempts ?? 0) + attempt - 1,
    ...(error?.isUncertain && { isUncertain: true }),
  };
}

function ended({ nowMs }: Turn, calls: Calls | undefined, { attempt, error }: OutcomeInput['outcome']): Calls {
  const done: Calls = {
    status: 'done',
    startedAtMs: calls?.startedAtMs ?? nowMs,
    endedAtMs: nowMs,
    attempts: (calls?.attempts ?? 0) + attempt,
  };
  if (error === undefined) return done;
  const failure =
    error.code === DECLARED ? failureOf(error.cause) : { ...failureOf(error), isExhausted: true as const };
  const isUncertain = calls?.isUncertain || error.isUncertain || isUsageCode(error.code);
  return { ...done, status: 'failed', ...failure, ...(isUncertain && { isUncertain }) };
}
