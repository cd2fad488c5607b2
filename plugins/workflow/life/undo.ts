/** Undoes the steps of a run, one task at a time and the last first. An undo is a closure of `run`, so a replay has to find it. */

import type { EmittedEvent, TaskOutcome } from '../../../core/hooks/index.ts';
import { isFinal, messageOf, messageWithCauses, recordOf, stackOf } from '../../runs/errors.ts';
import { idOf } from '../../runs/run-state.ts';
import type { CachedRun } from '../replay/cache.ts';
import { isNewer } from '../replay/fit.ts';
import type { Replay } from '../replay/replay.ts';
import { PipelineCall } from '../steps/send.ts';
import { Step } from '../steps/step.ts';
import type { RunHead } from '../stored/head.ts';
import { byOrder, type StoredStep } from '../stored/records.ts';
import type { Run } from '../stored/run.ts';
import { releaseRun } from '../stored/transitions.ts';
import type { Turn } from './turn.ts';

/** A plain step has no kind. */
const KINDS_WITH_UNDO: readonly StoredStep['kind'][] = [undefined, 'call', 'child'];

/** Starts the next undo, unless one is running or has failed. @returns its step; undefined once all are undone */
export async function undoNext({ run, cached, isDue }: Turn): Promise<StoredStep | undefined> {
  cached.toUndo ??= await stepsToUndo(cached);
  const last = cached.toUndo.at(-1);
  if (last !== undefined && run.commitUndo(last)) cached.toUndo.pop();
  const record = cached.toUndo.at(-1);
  if (record === undefined || record.undo?.task !== undefined) return record;
  if (record.undo?.status !== 'pending') record.undo = { status: 'pending' };
  if (!isDue(record.undo.dueAtMs)) return record;
  delete record.undo.dueAtMs;
  await startUndo(cached, record);
  return record;
}

async function startUndo(cached: CachedRun, record: StoredStep): Promise<void> {
  const found = await findUndo(cached, record);
  if (typeof found === 'string') failUndo(cached.run, record, { error: found });
  else found.start(cached.run, record);
}

/** For a cancel without undo. */
export function abortUndos(cached: CachedRun): void {
  const { run } = cached;
  cached.toUndo = null;
  for (const record of run.steps.values()) {
    if (record.undo?.status !== 'pending' || run.commitUndo(record)) continue;
    run.abortTask(record);
    record.undo = { status: 'failed', attempts: record.undo.attempts, error: 'a cancel without undo has stopped it' };
    run.save(record);
  }
}

export function endUndo(run: Run, record: StoredStep, { result, error, attempt }: TaskOutcome): void {
  const { attempts = 0, thenEveryMs } = record.undo ?? {};
  record.undo = { status: 'pending', attempts: attempts + attempt };
  if (error !== undefined) {
    const failure = { error: messageWithCauses(error), stack: stackOf(error), failure: recordOf(error) };
    return failUndo(run, record, failure, isFinal(error) ? undefined : thenEveryMs);
  }
  if (run.head.stuck?.undo?.step === idOf(record)) releaseRun(run.head);
  // The task's result is the events that `Step.undo` has returned.
  record.undo.events = result as EmittedEvent[];
  run.save(record);
}

function failUndo(run: Run, record: StoredStep, { error, stack, failure }: Failure, thenEveryMs?: number): void {
  record.undo = { ...record.undo, status: 'failed', error, stack, failure };
  run.stopAtUndo(run.save(record), thenEveryMs);
}

type Failure = Pick<NonNullable<StoredStep['undo']>, 'error' | 'stack' | 'failure'>;

/** For `thenEveryMs`. Call it at the end of a turn. @param before  what had stopped the run at the turn's start */
export function awaitNextUndoAttempt({ run, timers }: Turn, before: RunHead['stuck']): void {
  const { stuck } = run.head;
  if (stuck?.undo !== undefined && stuck !== before) timers.continue = { afterMs: Math.ceil(stuck.undo.thenEveryMs) };
}

/** Call it when the timer `continue` fires. The run stays held until an attempt succeeds. */
export async function tryHeldUndo(cached: CachedRun): Promise<void> {
  const { run } = cached;
  const record = run.steps.get(run.head.stuck?.undo?.step ?? '');
  if (record?.undo?.status !== 'failed') return;
  record.undo.status = 'pending';
  await startUndo(cached, record);
}

/** Includes the undos that a deploy has added. */
export async function stepsToUndo(cached: CachedRun): Promise<StoredStep[]> {
  const steps = [...cached.run.steps.values()].filter(hasEffectLeft).sort(byOrder);
  const last = steps.at(-1);
  if (last === undefined) return [];
  await findUndo(cached, last);
  const replay = await cached.replayed();
  return steps.filter((record) => record.hasUndo || stepWithUndo(replay, record) !== undefined);
}

function hasEffectLeft({ kind, status, isUncertain, isReset, hasNoEffect, undo }: StoredStep): boolean {
  if (!KINDS_WITH_UNDO.includes(kind)) return false;
  if (isReset || hasNoEffect || undo?.status === 'done') return false;
  return status !== 'failed' || isUncertain === true;
}

/** @returns the step, or why `run` does not reach it */
export async function findUndo(cached: CachedRun, record: StoredStep): Promise<Step | string> {
  const replay = await cached.replayed();
  // Older code may have a step of this name, whose undo reverses something else.
  if (isNewer(cached) && replay.misfit !== null) return replay.misfit.text;
  // Replays past the step too, because its undo may use variables that `run` assigns later.
  await replay.settleAll();
  return stepWithUndo(replay, record) ?? whyMissing(replay, record);
}

function stepWithUndo(replay: Replay, record: StoredStep): Step | undefined {
  const request = replay.requests.get(idOf(record));
  const step = request instanceof PipelineCall ? request.undoer : request;
  return step instanceof Step && step.options.undo !== undefined ? step : undefined;
}

function whyMissing(replay: Replay, record: StoredStep): string {
  const outcome = replay.misuse === null ? replay.outcome : { error: replay.misuse };
  const missing = 'run no longer reaches this step with an undo';
  if (outcome === null || 'value' in outcome || hasPassed(replay, record)) return `${missing}: deploy it again`;
  return `${missing} (run threw: ${messageOf(outcome.error)}): deploy a run that reaches it`;
}

/** Whether the replay has reached this step or its position. If so, a later error in `run` cannot have hidden the undo. */
function hasPassed({ run, requests }: Replay, record: StoredStep): boolean {
  if (requests.has(idOf(record))) return true;
  const others = [...run.steps.values()].filter((other) => other !== record);
  const hasSuccessor = record.status === 'done' && others.some(({ order }) => order > record.order);
  return hasSuccessor && others.every((other) => requests.has(idOf(other)));
}
