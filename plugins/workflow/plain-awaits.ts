/** Finds out whether `run` awaits something that is no step, which would happen again in each replay (E333). */

import { UnsupportedError, UsageError } from './errors.ts';
import { isUnheard } from './old-rules/lost-waits.ts';
import { PLAIN_AWAIT, type Replay, type Request } from './replay.ts';

/** After these delays, a run wakes to see whether `run` has continued by itself. */
const LOOKS_MS = [1000, 5000, 30_000];

/** For a `run` that has come to rest. Ends the replay if no outcome can continue it. */
export function refuseIfIdle(replay: Replay): void {
  if (!allOpen(replay, isUnheard)) return;
  const isAfterRace = replay.open.size > 0 || (replay.last !== undefined && isUnheard(replay.last));
  replay.refuse(isAfterRace ? new UnsupportedError(PLAIN_AWAIT) : new UsageError(PLAIN_AWAIT));
}

/** A branch without a request may just share another's promise, so this decides nothing. @returns the delay until the next look */
export function nextLookMs(replay: Replay): number {
  const isSuspect = replay.idle.size > 0 || allOpen(replay, ({ use }) => !use.isAwaited || use.hasLost);
  replay.suspicion =
    isSuspect && replay.run.isVersioned ? (replay.suspicion ?? { after: replay.settledUpTo, looks: 0 }) : null;
  return (replay.suspicion && LOOKS_MS[replay.suspicion.looks++]) ?? Infinity;
}

/** The fix puts a step where `run` has strayed, so that has to fit. */
export function allowFix({ run: { head }, hasStrayed, suspicion }: Replay): void {
  if (hasStrayed && head.consumed)
    head.consumed = { ...head.consumed, putOffAfter: suspicion?.after ?? head.consumed.upTo };
}

function allOpen({ open }: Replay, matches: (request: Request) => boolean): boolean {
  for (const request of open) if (request.hasLost || !matches(request)) return false;
  return true;
}
