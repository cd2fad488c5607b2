/**
 * Applies an input to a job's key, by the table in phases.ts. It is a pure function, so a read can apply the events that no worker has
 * handled yet, and gets what the worker will store.
 */

import { RequestError } from '../../core/hooks/index.ts';
import { type Conditions, isLater, withDecision } from '../runs/commands.ts';
import { isOwned, isSameChild } from '../runs/owner.ts';
import { CANCEL_ACTIONS, discardTask, OUTCOME_ACTIONS, queue, retry } from './actions.ts';
import type { CancelInput, Input, OutcomeInput, StartInput } from './inputs.ts';
import { isEnd, rowOf, statusOf } from './phases.ts';
import { proceed } from './proceed.ts';
import { type Job, type JobRecord, type Next, shownRefusal } from './record.ts';
import { answerRepeat, isKeyTaken, refuseTakenKey, rememberStart } from './repeats.ts';
import { begin, START_ACTIONS } from './starts.ts';
import { beginTurn, type Circumstances, type Rules, type Turn } from './turn.ts';

export function apply(before: JobRecord | undefined, input: Input, rules: Rules, circumstances: Circumstances): Turn {
  const turn = beginTurn(before, rules, circumstances);
  const { job } = turn.record;
  if (input.type === 'start') onStart(turn, input);
  else if (input.type === 'refusal') onRefusal(turn, input.error);
  else if (job !== undefined) applyToJob(turn, job, input);
  proceed(turn);
  return turn;
}

function applyToJob(turn: Turn, job: Job, input: Exclude<Input, { type: 'start' | 'refusal' }>): void {
  switch (input.type) {
    case 'cancel':
      return onCancel(turn, job, input);
    case 'outcome':
      return onOutcome(turn, job, input);
    case 'retry':
      turn.record.retriedBy = withDecision(turn.record.retriedBy, input.conditions);
      if (hasStatus(job, input.conditions)) retry(turn, job);
      return;
    case 'timer':
      if (rowOf(job.phase).timer === 'queue') queue(turn, job);
      return;
    case 'look':
      return;
  }
}

function rowFor({ stage = 'waiting' }: Turn, { phase, hasBegun }: Job) {
  return rowOf(phase, stage === 'waiting' && hasBegun ? 'begun' : stage);
}

function onStart(turn: Turn, input: StartInput): void {
  const { record } = turn;
  const { job } = record;
  record.refusal = undefined;
  if (job === undefined) return begin(turn, input, 0);
  if (answerRepeat(turn, job, input)) return;
  if (record.starts === undefined) rememberStart(turn, job.start, job.number);
  if (isKeyTaken(job, input)) return refuseTakenKey(turn, input);
  const action = rowFor(turn, job)[input.ifOpen];
  START_ACTIONS[action](turn, job, input);
  rememberStart(turn, input.start);
}

function onRefusal(turn: Turn, error: string): void {
  turn.record.refusal = { error, atMs: turn.nowMs };
  if (shownRefusal(turn.record) !== undefined) turn.clearsStream = true;
}

function onCancel(turn: Turn, job: Job, cancel: CancelInput): void {
  if (!isMeantFor(cancel, job, turn.record.next)) return;
  cancelNext(turn, cancel);
  if (isLater(job.start, cancel) || cancel.conditions.spares === job.number) return;
  const { keepRunning, wasRunning } = cancel.conditions;
  if (keepRunning && (wasRunning || turn.stage === 'running')) return;
  const action = rowFor(turn, job).cancel;
  if (action === null) return;
  const idleStage = action === 'cancel' ? idleStageOf(job, cancel) : undefined;
  if (idleStage !== undefined) discardTask(turn, job, idleStage);
  CANCEL_ACTIONS[action](turn, job, cancel.why);
  turn.hasActed = true;
}

/** A workflow cancels only the job that it has started, and not a later one of the same key. */
function isMeantFor({ conditions, ofParent, withdraws }: CancelInput, job: Job, next: Next | undefined): boolean {
  if (!hasStatus(job, conditions)) return false;
  if (ofParent !== undefined && !isSameChild(ofParent, job.start.event)) return false;
  const latest = next ?? job;
  return withdraws === undefined || withdraws === latest.start.event.withdrawid;
}

function cancelNext(turn: Turn, cancel: CancelInput): void {
  const { next } = turn.record;
  if (next === undefined || isLater(next.start, cancel)) return;
  for (const to of next.callers ?? []) turn.replies.push({ to, error: new RequestError('cancelled', cancel.why) });
  turn.record.next = undefined;
  turn.hasActed = true;
}

function onOutcome(turn: Turn, job: Job, input: OutcomeInput): void {
  // Ignore the outcome of an old task: its job was replaced, or no longer waits for this task.
  if (job.task === undefined || job.task !== input.outcome.data?.ref) return;
  const action = rowOf(job.phase).outcome;
  job.task = undefined;
  if (action !== null) OUTCOME_ACTIONS[action](turn, job, input);
}

function hasStatus({ phase }: Job, { status }: Conditions): boolean {
  return status === undefined || status === statusOf(phase);
}

/** Whether `apply` needs the stage of the job's task for this input. */
export function needsStage(record: JobRecord | undefined, input: Input): boolean {
  if (input.type !== 'start' && input.type !== 'cancel') return false;
  const job = record?.job;
  if (job?.task === undefined || isEnd(job.phase)) return false;
  return input.type === 'start' || idleStageOf(job, input) === undefined;
}

/** Whether this input may cancel a queued child, whose parent undoes it only if it may have had an effect. */
export function needsUncertainty(record: JobRecord | undefined, input: Input): boolean {
  return input.type === 'cancel' && record?.job?.phase === 'queued' && isOwned(record.job.start.event);
}

function idleStageOf({ phase, task }: Job, { conditions }: CancelInput): Conditions['idleStage'] {
  return phase === 'queued' && task !== undefined ? conditions.idleStage : undefined;
}
