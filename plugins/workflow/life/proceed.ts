/**
 * Takes an open run as far as one commit allows, through the phases of stored/phases.ts:
 *
 * 1. advance.ts gives `run` its outcomes, and starts what it asks for.
 * 2. conclude.ts decides what follows once `run` has returned or thrown.
 * 3. finish.ts stops what is pending, undoes the steps if it must, and ends the run.
 *
 * Each of them stops when the commit is full, and the timer `continue` then brings the next turn.
 */

import { passRewind } from '../../compat/workflow/rewinds.ts';
import { stopChild } from '../steps/child.ts';
import type { Run } from '../stored/run.ts';
import { endDelay } from '../stored/transitions.ts';
import { advance } from './advance.ts';
import { finish } from './finish.ts';
import type { Turn } from './turn.ts';

export async function proceed(turn: Turn): Promise<void> {
  const { run, timers } = turn;
  if (run.isStopped) return cancelTimedOutChildren(turn);
  timers.forget = null;
  turn.wakeAtMs = Infinity;
  if (run.giveUpPassedOver() && passDelay(turn) && passRewind(run)) {
    if (nextMoveOf(run) === 'advance') await advance(turn);
    if (nextMoveOf(run) === 'finish') await finish(turn);
  }
  const atMs = nextTurnMs(turn);
  timers.continue = atMs === Infinity ? null : { at: atMs, data: atMs };
}

/** Brings forward the timer that `proceed` has set. */
export function wakeWithin({ run, timers, wakeAtMs }: Turn, ms: number): void {
  if (timers.continue === undefined || run.isFull) return;
  const at = run.nowMs + ms;
  if (at < wakeAtMs) timers.continue = { at };
}

/** @returns false while the run waits for its `delayMs`. A cancel ends that wait */
function passDelay(turn: Turn): boolean {
  const { head } = turn.run;
  if (head.dueAtMs === undefined) return true;
  if (!head.undoing && !turn.isDue(head.dueAtMs)) return false;
  endDelay(head);
  return true;
}

function nextMoveOf({ head, result }: Run): 'advance' | 'finish' | null {
  if (head.stuck) return null;
  return head.undoing || result ? 'finish' : 'advance';
}

function nextTurnMs({ run, wakeAtMs }: Turn): number {
  if (run.head.status !== 'running' || run.isStopped) return Infinity;
  return run.isFull ? run.nowMs : wakeAtMs;
}

/** A run that is stopped still cancels a child whose time is over. Otherwise the child would work until somebody retries the run. */
function cancelTimedOutChildren(turn: Turn): void {
  const { run } = turn;
  for (const record of run.pending) {
    if (run.isFull) return;
    if (record.stop?.sent === 0) stopChild(run, record, turn);
  }
}
