/** Cancels and retries. The run's row decides what each does. */

import { RequestError } from '../../../core/hooks/index.ts';
import type { RunHost } from '../../../core/hooks/run-host.ts';
import { withdrawRewind } from '../../compat/workflow/rewinds.ts';
import { type Cancel, type Command, type Conditions, isLater } from '../../runs/commands.ts';
import { labelOf } from '../../runs/run-state.ts';
import { taskNameOf } from '../stored/records.ts';
import type { Run } from '../stored/run.ts';
import { beginCancel, cancelEnding, countRetry, skipUndos } from '../stored/transitions.ts';
import { renumber } from './renumber.ts';
import { stopAfter } from './stop.ts';
import type { Turn } from './turn.ts';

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
  const hadRewind = withdrawRewind(head);
  if (action === null) return hadRewind;
  if (action === 'cancel') cancelOpenRun(turn, why);
  else cancelEnding(head, why);
  if (skipsUndo) skipUndos(head);
  return true;
}

/** @param why  becomes the run's error */
export function cancelOpenRun({ run, cached }: Turn, why: string): void {
  if (run.head.stuck) cached.replay = null;
  if (run.result?.nextRound !== undefined) run.setResult(undefined);
  beginCancel(run.head, why, run.pending.size);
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
  if (!Number.isSafeInteger(version) || version < 1) return false;
  const isRenumbered = await renumber(turn.cached, version, ends === undefined ? 'key' : 'selection');
  return release(turn) || isRenumbered;
}

/** Releases all that is held. @returns whether anything was */
export function release({ run, cached }: Turn): boolean {
  if (run.whyHeld === undefined) return false;
  countRetry(run.head);
  run.held.clear();
  cached.startOver();
  return true;
}

function meetsConditions({ head, phase, pending }: Run, { status, step }: Conditions): boolean {
  if (phase === 'empty') return false;
  const shownStatus = head.held ? 'held' : head.status;
  if (status !== undefined && status !== shownStatus) return false;
  return step === undefined || [...pending].some(({ kind, name }) => labelOf({ kind, name }) === step);
}
