/** The actions of the table in phases.ts for starts. */

import { isDeepStrictEqual } from 'node:util';
import { withCaller } from '../runs/callers.ts';
import { digestOf } from '../runs/ids.ts';
import { redirectStarts } from '../runs/known-starts.ts';
import type { StartInput } from './inputs.ts';
import type { StartAction } from './phases.ts';
import { type Job, type Next, type Start, TASKS, type Value } from './record.ts';
import type { Turn } from './turn.ts';

/** A queued task cannot change these attributes. So a start that changes one of them needs a new task. */
const TASK_ATTRIBUTES = ['priority', 'workflowattempts'];

export const START_ACTIONS: Record<StartAction, (turn: Turn, job: Job, input: StartInput) => void> = {
  update,
  reschedule,
  join,
  runNext,
  replace,
};

export function begin(turn: Turn, { start, dueAtMs, caller }: StartInput, number: number): void {
  beginJob(turn, { number, start, dueAtMs, callers: caller === null ? undefined : [caller] });
}

function beginJob(turn: Turn, { number, start, dueAtMs, callers }: Next): void {
  const phase = dueAtMs === undefined ? 'queued' : 'delayed';
  const hasBegun = turn.isUncertain || undefined;
  turn.record.job = { phase, number, start, dueAtMs, callers, startedAtMs: turn.nowMs, hasBegun };
}

function replace(turn: Turn, job: Job, input: StartInput): void {
  makeWay(turn, job);
  begin(turn, input, turn.record.order);
}

export function beginNext(turn: Turn, job: Job, next: Next): void {
  makeWay(turn, job);
  turn.record.next = undefined;
  beginJob(turn, next);
}

function makeWay(turn: Turn, job: Job): void {
  turn.replaced = job;
  turn.clearsStream = true;
}

/** The job has not begun. It keeps its due time, and its place in the queue. */
function update(turn: Turn, job: Job, { start, caller }: StartInput): void {
  const isSameTask = TASK_ATTRIBUTES.every((name) => String(start.event[name]) === String(job.start.event[name]));
  if (job.phase === 'queued' && !isSameTask) {
    turn.tasks[TASKS.run] = null;
    job.phase = 'requeued';
  }
  setStart(turn, job, start);
  addCaller(turn, job, caller);
}

function reschedule(turn: Turn, job: Job, input: StartInput): void {
  const { dueAtMs = turn.nowMs } = input;
  update(turn, job, input);
  if (job.task !== undefined) {
    // A job that is due anyway keeps its place in the queue.
    if (dueAtMs <= turn.nowMs) return;
    turn.tasks[TASKS.run] = null;
  }
  if (job.phase === 'postponed') turn.clearsStream = true;
  delay(job, dueAtMs);
}

/** New data must not resume from the old data's checkpoint. */
function delay(job: Job, dueAtMs: number | undefined): void {
  job.phase = 'delayed';
  job.dueAtMs = dueAtMs;
  job.task = undefined;
  job.run = undefined;
  job.checkpoint = undefined;
  job.hasBegun = undefined;
}

/** The job has asked to wait, and a start has come while it ran. That start ends the wait, as a later one would. */
export function takeOver(turn: Turn, job: Job, next: Next): void {
  const { record } = turn;
  setStart(turn, job, next.start);
  for (const caller of next.callers ?? []) addCaller(turn, job, caller);
  delay(job, next.dueAtMs);
  record.starts = redirectStarts(record.starts, job.number, next.number);
  job.tookOver = job.number;
  job.number = next.number;
  record.next = undefined;
  turn.clearsStream = true;
}

function runNext(turn: Turn, job: Job, input: StartInput): void {
  const { record } = turn;
  const { start, dueAtMs, ifOpen, caller } = input;
  if (record.next !== undefined && ifOpen === 'ignore') return join(turn, job, input);
  const next = record.next ?? { number: record.order, start, dueAtMs };
  if (ifOpen === 'reschedule') next.dueAtMs = dueAtMs;
  setStart(turn, next, start);
  addCaller(turn, next, caller);
  record.next = next;
  // A later start must not update the open job, because it would overtake this one.
  job.hasBegun = true;
}

function join(turn: Turn, job: Job, { caller }: StartInput): void {
  turn.hasIgnored = true;
  addCaller(turn, turn.record.next ?? job, caller);
}

/** A job's latest start wins. That suits a page to index, but not callers who each expect their own work. */
function setStart(turn: Turn, job: Next, start: Start): void {
  if (job.callers !== undefined && !isSameData(job.start.data, start.data)) {
    const parent = job.start.event.workflowparent;
    const who = parent === undefined ? 'a request' : `the run ${parent}`;
    const text = `a later start has replaced the job's data, so ${who} gets the result for the new data`;
    turn.warnings.push(['replaced', `${text}. If each start must run, give each its own key`]);
  }
  job.start = start;
}

export function isSameData(a: Value, b: Value): boolean {
  if (a.digest === undefined && b.digest === undefined) return isDeepStrictEqual(a.value, b.value);
  return (a.digest ?? digestOf(a.value)) === (b.digest ?? digestOf(b.value));
}

export function addCaller(turn: Turn, job: Next, caller: string | null): void {
  if (caller !== null) job.callers = withCaller(job.callers ?? [], caller, job.start.event, turn.replies);
}
