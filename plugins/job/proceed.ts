/** Ends each turn: takes the job through the phases in which it has nothing to wait for, and starts the task that it needs. */

import { resolveSettings } from '../../core/kit/resolve-settings.ts';
import { taskOf } from '../runs/attempts.ts';
import type { StepRetry } from '../runs/context.ts';
import { isOwned } from '../runs/owner.ts';
import { finish, isExhausted, queue, retry } from './actions.ts';
import type { TaskData } from './inputs.ts';
import { isEnd, type Phase, rowOf } from './phases.ts';
import { type Job, TASKS } from './record.ts';
import { beginNext, takeOver } from './starts.ts';
import type { Rules, Turn } from './turn.ts';

type Move = (turn: Turn, job: Job) => void;

/** What a job does next if it has no task. Null: it waits for an input. A delayed job also has to be due. */
const WITHOUT_TASK: Readonly<Record<Phase, Move | null>> = {
  delayed: queue,
  postponed: queue,
  requeued: queue,
  queued: startRun,
  held: null,
  cancelling: (turn, job) => finish(turn, job, 'cancelled'),
  failing: continueFailure,
  done: null,
  failed: null,
  cancelled: null,
};

export function proceed(turn: Turn): void {
  while (turn.record.job !== undefined) {
    const move = nextMove(turn, turn.record.job);
    if (move === null) return;
    move(turn, turn.record.job);
  }
}

function nextMove(turn: Turn, job: Job): Move | null {
  const { phase, task, dueAtMs = 0 } = job;
  const { next } = turn.record;
  if (isEnd(phase) && isEndedByHand(job)) return () => finish(turn, job, phase);
  if (next !== undefined) {
    if (isEnd(phase)) return () => beginNext(turn, job, next);
    if (phase === 'postponed') return () => takeOver(turn, job, next);
  }
  const waitsForTimer = rowOf(phase).timer !== null && dueAtMs > turn.nowMs;
  if (task !== undefined || waitsForTimer) return null;
  return WITHOUT_TASK[phase];
}

/** Whether `setState` or a conversion has set the job's phase to an end, without the rest of what ending a job does. */
export function isEndedByHand(job: Job): boolean {
  return job.endedAtMs === undefined || (job.callers !== undefined && !isExhausted(job));
}

function startRun(turn: Turn, job: Job): void {
  const { nowMs, rules } = turn;
  job.run ??= { status: 'pending', startedAtMs: nowMs, dueAtMs: nowMs };
  // A child's cancel may come before this task is committed, and so cannot learn of the crash from it.
  if (turn.isUncertain && isOwned(job.start.event)) job.run = { ...job.run, isUncertain: true };
  const { timeoutMs, limiter, retry } = settingsOf(rules, job);
  const begin = job.checkpoint === undefined ? { eager: true } : { resumes: true };
  turn.tasks[TASKS.run] = { data: newTask(turn, job), timeoutMs, limiter, retry, ...begin };
}

/** Most jobs have no attempts of their own and have used none, so they share their settings. */
const usualSettings = new WeakMap<Rules, ReturnType<typeof taskOf>>();

function settingsOf(rules: Rules, job: Job): ReturnType<typeof taskOf> {
  const isUsual = job.start.event.workflowattempts === undefined && job.run?.attempts === undefined;
  const known = isUsual ? usualSettings.get(rules) : undefined;
  if (known !== undefined) return known;
  const settings = taskOf(retryOf(rules, job, 'run'), job.run ?? {});
  if (isUsual) usualSettings.set(rules, settings);
  return settings;
}

function continueFailure(turn: Turn, job: Job): void {
  const hasCalledOnFailure = job.onFailure !== undefined && job.onFailure.status !== 'pending';
  if (turn.rules.hasOnFailure && !hasCalledOnFailure) return startOnFailure(turn, job);
  if (!job.wantsRetry) return finish(turn, job, 'failed');
  // The job does not finish, so its callers keep waiting for the retry.
  job.phase = 'failed';
  retry(turn, job);
}

function startOnFailure(turn: Turn, job: Job): void {
  job.onFailure ??= { status: 'pending', startedAtMs: turn.nowMs };
  turn.tasks[TASKS.onFailure] = { data: newTask(turn, job), ...taskOf(turn.rules.retry, job.onFailure) };
}

export function retryOf({ retry, timeoutMs }: Rules, { start }: Job, name: keyof typeof TASKS): StepRetry {
  if (name === 'onFailure') return retry;
  const attempts = Number(start.event.workflowattempts);
  return resolveSettings(retry, { timeoutMs, attempts: attempts >= 1 ? attempts : undefined });
}

/** The task's `ref` includes the job's id, so that we cannot mistake it for a task of an earlier, deleted job. */
function newTask({ record }: Turn, job: Job): TaskData {
  job.task = `${job.start.id.slice(0, 8)}-${record.order}`;
  if (job.onFailure === undefined && job.result !== undefined) return { ref: job.task, isCheck: true };
  const earlier = (job.onFailure ?? job.run)?.attempts;
  return earlier ? { ref: job.task, earlier } : { ref: job.task };
}
