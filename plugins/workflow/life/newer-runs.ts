/**
 * In a rolling deploy, a partition may pass from a new process to an old one, which has to hold the runs of the new version. Nothing is
 * wrong with them, so they need no retry: their timer keeps firing until a process with their version gets it.
 */

import { isNewer } from '../replay/fit.ts';
import type { RunHead, Stuck } from '../stored/head.ts';
import { delayNextLook, releaseRun } from '../stored/transitions.ts';
import type { Turn } from './turn.ts';

/** The wait doubles, because a rollback may last. */
const LOOK_MS = { first: 2000, max: 300_000 };

/** Call it at the end of a turn. @param before  what had stopped the run at the turn's start */
export function awaitNewerCode(turn: Turn, before: RunHead['stuck']): void {
  const { stuck } = turn.run.head;
  if (stuck !== undefined && stuck !== before && isNewer(turn.cached)) lookAfter(turn, stuck, LOOK_MS.first);
}

/** Call it when the timer `continue` fires. */
export function lookForNewerCode(turn: Turn): void {
  const { head } = turn.run;
  if (head.stuck?.lookAfterMs === undefined) return;
  if (isNewer(turn.cached)) return lookAfter(turn, head.stuck, Math.min(2 * head.stuck.lookAfterMs, LOOK_MS.max));
  // Unlike after a retry, steps that have used up their attempts stay held.
  releaseRun(head);
  turn.cached.startOver();
}

function lookAfter({ timers }: Turn, stuck: Stuck, afterMs: number): void {
  delayNextLook(stuck, afterMs);
  timers.continue = { afterMs };
}
