/** Cancels and retries. The run's row decides what each does. */

import { RequestError } from '../../../core/hooks/index.ts';
import { type Cancel, type Command, type Conditions, isLater } from '../../runs/commands.ts';
import { hasEnded, labelOf } from '../../runs/run-state.ts';
import type { Run, RunHead } from '../stored/run.ts';
import type { Turn } from './turn.ts';

/** @returns whether it has changed anything */
export function obey(turn: Turn, command: Command): boolean {
  const { run } = turn;
  if (run.phase === 'empty' || !hasStatus(run.head, command.conditions.status)) return false;
  if (!isAtStep(run, command.conditions.step)) return false;
  if (command.type === 'retry') return retry(turn, command.conditions);
  const hadNext = cancelNext(turn, command);
  return cancel(turn, command) || hadNext;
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
  if (isLater(run.start, command) || (conditions.keepRunning && turn.isInStep)) return false;
  const skipsUndo = conditions.undo === false && !head.skipsUndo;
  const action = skipsUndo ? run.row.skipUndo : run.row.cancel;
  const why = skipsUndo ? `${command.why} without undo` : command.why;
  turn.abortOnCancel();
  if (head.retry === 'requested') delete head.retry;
  if (action === null) return false;
  if (action === 'cancel') turn.cancel(why);
  else cancelEnding(turn, why);
  if (skipsUndo) {
    head.skipsUndo = true;
    delete head.stuck;
  }
  return true;
}

function cancelEnding(turn: Turn, why: string): void {
  const { head } = turn.run;
  head[hasEnded(head) ? 'status' : 'undoing'] = 'cancelled';
  head.error = `${head.error}; then ${why}`;
  if (hasEnded(head)) turn.answer();
}

function retry(turn: Turn, { version }: Conditions): boolean {
  const { head, row } = turn.run;
  if (row.retry === null && (head.held ?? head.stuck) === undefined) return false;
  if (version !== undefined) {
    // Its records have followed other rules.
    if (head.version === undefined || !(Number.isSafeInteger(version) && version >= 1)) return false;
    head.version = version;
  }
  if (row.retry !== null || head.held) turn.retry(row.retry);
  else {
    // As if its dead letter were redriven.
    delete head.stuck;
    turn.cached.replay = null;
  }
  return true;
}

function isAtStep({ pending }: Run, wanted: string | undefined): boolean {
  return wanted === undefined || [...pending].some(({ kind, name }) => labelOf({ kind, name }) === wanted);
}

function hasStatus({ status, held }: RunHead, wanted: Conditions['status']): boolean {
  return wanted === undefined || wanted === (held ? 'held' : status);
}
