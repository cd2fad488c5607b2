/** Cancels and retries. The run's row decides what each does. */

import { RequestError } from '../../../core/hooks/index.ts';
import type { RunHost } from '../../../core/hooks/run-host.ts';
import { type Cancel, type Command, type Conditions, isLater } from '../../runs/commands.ts';
import { hasEnded, labelOf } from '../../runs/run-state.ts';
import { continueAfterLetter } from '../old-rules/dead-letter.ts';
import { beginRewind } from '../old-rules/rewind.ts';
import type { RunHead } from '../stored/head.ts';
import type { Rewind } from '../stored/phases.ts';
import { taskNameOf } from '../stored/records.ts';
import type { Run } from '../stored/run.ts';
import {
  beginCancel,
  cancelEnding,
  countRetry,
  requestRewind,
  skipUndos,
  withdrawRewind,
} from '../stored/transitions.ts';
import { renumber } from './renumber.ts';
import { stopAfter } from './stop.ts';
import type { Turn } from './turn.ts';

const CANCEL_ACTIONS = { cancel: cancelOpenRun, cancelEnding: cancelEndingRun } as const;

/** @returns whether it has changed anything */
export async function obey(turn: Turn, command: Command): Promise<boolean> {
  if (!meetsConditions(turn.run, command.conditions)) return false;
  if (command.type === 'retry') return await retry(turn, command.conditions);
  const hadNext = cancelNext(turn, command);
  return cancel(turn, command) || hadNext;
}

/** Lets the steps and undos that wait after a failed attempt run now, if the command asks for that. @returns whether there were any */
export async function endBackoffs(run: Run, { type, conditions }: Command, call: RunHost): Promise<boolean> {
  if (type !== 'retry' || !conditions.endsBackoff) return false;
  let hasAny = false;
  for (const step of run.steps.values()) {
    if ((step.undo ?? step).task === undefined || !(await call.isInBackoff?.(taskNameOf(step)))) continue;
    run.endBackoff(step);
    hasAny = true;
  }
  return hasAny;
}

function cancelNext({ run, replies }: Turn, command: Cancel): boolean {
  const { next } = run.extras;
  if (next === undefined || isLater(next.start, command)) return false;
  for (const to of next.callers) replies.push({ to, error: new RequestError('cancelled', command.why) });
  run.setExtra('next', undefined);
  return true;
}

function cancel(turn: Turn, command: Cancel): boolean {
  const { run } = turn;
  const { head } = run;
  const { conditions } = command;
  if (isLater(run.start, command)) return false;
  if (conditions.keepRunning && turn.isInStep) return false;
  const skipsUndo = conditions.undo === false && !head.skipsUndo;
  const action = skipsUndo ? run.row.skipUndo : run.row.cancel;
  const why = skipsUndo ? `${command.why} without undo` : command.why;
  abortMarkedSteps(turn);
  withdrawRewind(head);
  if (action === null) return false;
  CANCEL_ACTIONS[action](turn, why);
  if (skipsUndo) skipUndos(head);
  return true;
}

/** @param why  becomes the run's error */
export function cancelOpenRun({ run, cached }: Turn, why: string): void {
  if (run.head.stuck) cached.replay = null;
  if (run.result?.nextRound !== undefined) run.setResult(undefined);
  beginCancel(run.head, why, run.pending.size);
}

function cancelEndingRun(turn: Turn, why: string): void {
  cancelEnding(turn.run.head, why);
  if (hasEnded(turn.run.head)) turn.answer();
}

/** Aborts the running steps that have `abortOnCancel`. */
function abortMarkedSteps(turn: Turn): void {
  const { run } = turn;
  for (const id of turn.runningAttempts().keys()) {
    const record = run.steps.get(id);
    if (record?.abortOnCancel && record.task !== undefined) stopAfter(run, record, 0);
  }
}

async function retry(turn: Turn, { version, ends }: Conditions): Promise<boolean> {
  if (version === undefined) return release(turn);
  if (!takesVersion(turn.run.head, version)) return false;
  const isRenumbered = await renumber(turn.cached, version, ends === undefined ? 'key' : 'selection');
  return release(turn) || isRenumbered;
}

function release(turn: Turn): boolean {
  const { head, row } = turn.run;
  const takesRetry = row.retry !== null || head.held !== undefined;
  if (!takesRetry && head.stuck === undefined) return false;
  if (takesRetry) applyRetry(turn, row.retry);
  else continueAfterLetter(turn.cached);
  return true;
}

function takesVersion(head: RunHead, version: number): boolean {
  // The records of a run without a version have followed other rules.
  if (head.version === undefined) return false;
  return Number.isSafeInteger(version) && version >= 1;
}

/** Releases all that is held. Only a run without a `version` has a rewind, and so continues after a failure. */
export function applyRetry(turn: Turn, rewind: Rewind): void {
  const { run } = turn;
  if (run.head.stuck || run.held.size > 0) releaseAll(turn);
  if (rewind === 'rewindLater') requestRewind(run.head);
  if (rewind === 'rewind') {
    beginRewind(run, turn.warn);
    releaseAll(turn);
  }
}

function releaseAll({ run, cached }: Turn): void {
  countRetry(run.head);
  run.held.clear();
  cached.startOver();
}

function meetsConditions({ head, phase, pending }: Run, { status, step }: Conditions): boolean {
  if (phase === 'empty') return false;
  const shownStatus = head.held ? 'held' : head.status;
  if (status !== undefined && status !== shownStatus) return false;
  return step === undefined || [...pending].some(({ kind, name }) => labelOf({ kind, name }) === step);
}
