/** Cancels and retries. Each of their forms becomes one `Command` on arrival, and the run's row decides what that does. */

import { type Delivery, RequestError, type Timer } from '../../../core/hooks/index.ts';
import { COMMANDS, type Conditions, cancelText } from '../../runs/commands.ts';
import { propertiesOf } from '../../runs/errors.ts';
import { hasEnded, labelOf } from '../../runs/run-state.ts';
import { takes } from '../stored/phases.ts';
import type { Run, RunHead, StoredStart } from '../stored/run.ts';
import type { Turn } from './turn.ts';

export type Command = Cancel | { readonly type: 'retry'; readonly conditions: Conditions };

interface Cancel {
  readonly type: 'cancel';
  /** Becomes the run's error. */
  readonly why: string;
  readonly conditions: Conditions;
  /** Where its event is. */
  readonly at?: Pick<Delivery, 'partition' | 'offset'>;
}

/** From a handle, or the workflow's `cancelOn`. */
export function commandOfEvent(at: Delivery, cancelOn: string | undefined): Command | null {
  const { type, data } = at.event;
  const conditions = propertiesOf(data);
  if (type === COMMANDS.retry) return { type: 'retry', conditions };
  if (type === COMMANDS.cancel) return { type: 'cancel', why: cancelText(undefined), conditions, at };
  return type === cancelOn ? { type: 'cancel', why: cancelText(type), conditions: {} } : null;
}

/** From `setState`, which the page, the command line and `retryRun` use. */
export function commandOfTimer({ name, data }: Pick<Timer, 'name' | 'data'>): Command | null {
  const conditions = propertiesOf(data);
  if (name === 'retry') return { type: 'retry', conditions };
  return name === 'cancel' ? { type: 'cancel', why: cancelText(undefined), conditions } : null;
}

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
  if (!takes(head, 'retry')) return false;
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

/** A bulk cancel spares what was started after it began. An offset beyond its own is from before a move of the topic. */
function isLater(start: StoredStart | undefined, { at, conditions }: Cancel): boolean {
  const offset = start?.offset ?? -1;
  return at !== undefined && offset >= (conditions.ends?.[at.partition] ?? Infinity) && offset < at.offset;
}

function isAtStep({ pending }: Run, wanted: string | undefined): boolean {
  return wanted === undefined || [...pending].some(({ kind, name }) => labelOf({ kind, name }) === wanted);
}

function hasStatus({ status, held }: RunHead, wanted: Conditions['status']): boolean {
  return wanted === undefined || wanted === (held ? 'held' : status);
}
