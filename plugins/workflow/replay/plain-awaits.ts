/** Detects that `run` awaits something other than a step. Each replay would repeat that work (E333). */

import { UsageError } from '../../runs/errors.ts';
import { isUnheard } from '../promise-race/lost-waits.ts';
import { setConsumed } from '../stored/transitions.ts';
import { PLAIN_AWAIT, type Replay, type Request } from './replay.ts';

/** After these delays, a run wakes to see whether `run` has continued by itself. */
const LOOKS_MS = [1000, 5000, 30_000];

/** Call it once `run` is suspended. Ends the replay if no outcome can continue it. */
export function refuseIfIdle(replay: Replay): void {
  if (!allOpen(replay, isUnheard)) return;
  replay.refuse(new UsageError(PLAIN_AWAIT));
}

/** A branch without a request is only suspect, because it may share another branch's promise. @returns the delay until the next check */
export function nextLookMs(replay: Replay): number {
  const isSuspect = replay.idle.size > 0 || allOpen(replay, ({ use }) => !use.isAwaited || use.hasLost);
  if (!isSuspect) {
    replay.suspicion = null;
    return Infinity;
  }
  replay.suspicion ??= { after: replay.settledUpTo, looks: 0 };
  const delayMs = LOOKS_MS[replay.suspicion.looks];
  replay.suspicion.looks += 1;
  return delayMs ?? Infinity;
}

/** The user's fix wraps the plain `await` in a step, so fit.ts must accept a new step at that point. */
export function allowFix({ run: { head }, hasStrayed, suspicion }: Replay): void {
  const { consumed } = head;
  if (!hasStrayed || consumed === undefined) return;
  setConsumed(head, { ...consumed, putOffAfter: suspicion?.after ?? consumed.upTo });
}

function allOpen({ open }: Replay, matches: (request: Request) => boolean): boolean {
  for (const request of open) if (request.hasLost || !matches(request)) return false;
  return true;
}
