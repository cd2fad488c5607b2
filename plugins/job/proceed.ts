/** Ends each turn: takes the job through the phases in which it has nothing to wait for, and starts the task that it needs. */

import { taskOf } from '../runs/attempts.ts';
import type { StepRetry } from '../runs/context.ts';
import { finish, isExhausted, queue, retry } from './actions.ts';
import { isEnd, rowOf } from './phases.ts';
import { type Job, TASKS } from './record.ts';
import { beginNext, takeOver } from './starts.ts';
import type { Rules, Turn } from './turn.ts';

export function proceed(turn: Turn): void {
  for (let { job } = turn.record; job !== undefined && step(turn, job); job = turn.record.job);
}

/** @returns whether the key may get further */
function step(turn: Turn, job: Job): boolean {
  const { phase, task, dueAtMs = 0 } = job;
  const { next } = turn.record;
  if (isEnd(phase) && isEndedByHand(job)) finish(turn, job, phase);
  else if (next !== undefined && isEnd(phase)) beginNext(turn, job, next);
  else if (next !== undefined && phase === 'postponed') takeOver(turn, job, next);
  else if (task !== undefined) return false;
  else if (rowOf(phase).timer === 'queue' && dueAtMs <= turn.nowMs) queue(turn, job);
  else if (phase === 'queued') startRun(turn, job);
  else if (phase === 'cancelling') finish(turn, job, 'cancelled');
  else if (phase === 'failing') continueFailure(turn, job);
  else return false;
  return true;
}

/** Whether `setState` or a conversion has set the job's phase to an end, without the rest of what ending a job does. */
function isEndedByHand(job: Job): boolean {
  return job.endedAtMs === undefined || (job.callers !== undefined && !isExhausted(job));
}

function startRun(turn: Turn, job: Job): void {
  const { nowMs, rules } = turn;
  job.run ??= { status: 'pending', startedAtMs: nowMs, dueAtMs: nowMs };
  const begin = job.checkpoint === undefined ? { eager: true } : { resumes: true };
  turn.tasks[TASKS.run] = { data: newTask(turn, job), ...taskOf(retryOf(rules, job, 'run'), job.run), ...begin };
}

function continueFailure(turn: Turn, job: Job): void {
  const { rules } = turn;
  if (rules.hasOnFailure && (job.onFailure?.status ?? 'pending') === 'pending') {
    job.onFailure ??= { status: 'pending', startedAtMs: turn.nowMs };
    turn.tasks[TASKS.onFailure] = { data: newTask(turn, job), ...taskOf(rules.retry, job.onFailure) };
  } else if (job.wantsRetry) retry(turn, Object.assign(job, { phase: 'failed' }));
  else finish(turn, job, 'failed');
}

export function retryOf({ retry, timeoutMs }: Rules, { start }: Job, name: keyof typeof TASKS): StepRetry {
  if (name === 'onFailure') return retry;
  const attempts = Number(start.event.workflowattempts);
  return { ...retry, attempts: attempts >= 1 ? attempts : retry.attempts, timeoutMs: timeoutMs ?? retry.timeoutMs };
}

/** The task's `ref` includes the job's id, so that we cannot mistake it for a task of an earlier, deleted job. */
function newTask({ record }: Turn, job: Job): { readonly ref: string } {
  job.task = `${job.start.id.slice(0, 8)}-${record.order}`;
  return { ref: job.task };
}
