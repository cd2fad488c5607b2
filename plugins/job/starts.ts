/** The actions of the table in phases.ts for starts, and what becomes of a start that is sent again (E334). */

import { isDeepStrictEqual } from 'node:util';
import { type CloudEvent, RequestError } from '../../core/hooks/index.ts';
import { limitCallers } from '../runs/callers.ts';
import { DATA_DIGEST_CHARS, dataDigestOf, digestOf, identityOf, reusedIdWarning } from '../runs/ids.ts';
import { findOriginal, type KeyStarts, type KnownStart, redirectStarts, withStart } from '../runs/known-starts.ts';
import { answer, isExhausted, retry } from './actions.ts';
import type { StartInput } from './inputs.ts';
import { isEnd, type StartAction } from './phases.ts';
import { type Job, type JobRecord, type Next, type Start, TASKS, type Value } from './record.ts';
import type { Rules, Turn } from './turn.ts';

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
  const [phase, hasBegun] = [dueAtMs === undefined ? 'queued' : 'delayed', turn.isUncertain || undefined] as const;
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
  turn.voidsRetry = true;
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
  if (job.task !== undefined && dueAtMs <= turn.nowMs) return;
  if (job.task !== undefined) turn.tasks[TASKS.run] = null;
  if (job.phase === 'postponed') turn.clearsStream = true;
  delay(job, dueAtMs);
}

/** New data must not resume from the old data's checkpoint. */
function delay(job: Job, dueAtMs: number | undefined): void {
  Object.assign(job, { phase: 'delayed', dueAtMs, task: undefined, run: undefined, checkpoint: undefined });
  job.hasBegun = undefined;
}

/** The job has asked to wait, and a start has come while it ran. That start ends the wait, as a later one would. */
export function takeOver(turn: Turn, job: Job, next: Next): void {
  const { record } = turn;
  setStart(turn, job, next.start);
  for (const caller of next.callers ?? []) addCaller(turn, job, caller);
  delay(job, next.dueAtMs);
  record.starts = redirectStarts(record.starts, job.number, next.number);
  Object.assign(job, { tookOver: job.number, number: next.number });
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
  // So that no later start overtakes this one.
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

function isSameData(a: Value, b: Value): boolean {
  if (a.digest === undefined && b.digest === undefined) return isDeepStrictEqual(a.value, b.value);
  return (a.digest ?? digestOf(a.value)) === (b.digest ?? digestOf(b.value));
}

function addCaller(turn: Turn, job: Next, caller: string | null): void {
  if (caller === null) return;
  const callers = [...(job.callers ?? []), caller];
  job.callers = callers;
  limitCallers(callers, job.start.event, turn.replies);
}

/** The number of the job that the key's latest start has led to. */
export function latestRun({ next, job }: JobRecord): number {
  return next?.number ?? job?.number ?? 0;
}

export function startsOf({ job, starts }: Partial<JobRecord>): KeyStarts {
  return { starts, event: job?.start.event, number: job?.number };
}

/** @param run  the job that it has led to */
export function rememberStart(turn: Turn, { event, data }: Start, run = latestRun(turn.record)): void {
  const { record, nowMs: atMs } = turn;
  const dropped = turn.hasIgnored ? 'ignored' : undefined;
  record.starts = withStart(record.starts ?? [], event, { atMs, run, digest: digestOfData(data), dropped });
}

function digestOfData({ digest, value }: Value): string {
  return digest?.slice(0, DATA_DIGEST_CHARS) ?? dataDigestOf(value);
}

/** The start that this event repeats, if it is a repeat. */
export function originalOf(
  record: JobRecord,
  event: CloudEvent,
  { keepMs }: Rules,
  nowMs: number,
): KnownStart | undefined {
  return findOriginal(startsOf(record), event, nowMs - Math.max(keepMs.done, keepMs.failed));
}

function hasOtherData(job: Job, { atMs, digest }: KnownStart, { data }: Start): boolean {
  if (atMs === undefined) return !isSameData(job.start.data, data);
  return digest !== undefined && digest !== digestOfData(data);
}

/**
 * Handles a start that is sent again. It begins no job, and its caller waits for the job of the original start.
 * @returns whether this start is such a repeat
 */
export function answerRepeat(turn: Turn, job: Job, input: StartInput): boolean {
  const { record, nowMs, rules } = turn;
  const { event } = input.start;
  const original = originalOf(record, event, rules, nowMs);
  if (original === undefined) return false;
  // A parent's retry may correct its data.
  if (event.workflowcall === undefined && hasOtherData(job, original, input.start))
    turn.warnings.push(reusedIdWarning(event));
  if (original.run === job.number) rejoin(turn, job, input);
  else if (original.run === record.next?.number) addCaller(turn, record.next, input.caller);
  else if (event.workflowcall === 'retry') return false;
  else refuse(turn, input, 'it was sent before, and its run has been replaced');
  return true;
}

function rejoin(turn: Turn, job: Job, input: StartInput): void {
  const { start, caller } = input;
  const { id, redriveof, workflowcall, workflowcorrected, workflowundone, workflowstep } = start.event;
  const first = job.start.event;
  if (workflowundone && job.phase === 'done' && workflowstep !== first.workflowstep)
    return refuse(turn, input, 'its caller has undone the result of this job: give its event another id');
  if (caller === null) {
    // Somebody who redrives a start expects an effect.
    if (redriveof !== undefined && id !== first.id) refuse(turn, input, 'the key already has a run');
    return;
  }
  // Like a step that is retried with new code, the job keeps its id and its checkpoint.
  if (workflowcorrected !== undefined && isExhausted(job) && identityOf(first) === identityOf(start.event))
    job.start = { ...start, id: job.start.id };
  if (workflowcall === 'retry') retry(turn, job);
  addCaller(turn, job, caller);
  if (isEnd(job.phase)) answer(turn, job);
}

function refuse(turn: Turn, { start, caller }: StartInput, why: string): void {
  const text = `event ${JSON.stringify(start.event.type)} starts nothing: ${why}`;
  if (caller === null) turn.warnings.push([why, text]);
  else turn.replies.push({ to: caller, error: new RequestError('failed', text) });
}
