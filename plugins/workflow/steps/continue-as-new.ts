/** `continueAsNew` only makes a marker. It takes effect when `run` returns that marker: see life/rounds.ts. */

import { UsageError } from '../../runs/errors.ts';
import type { Replay } from '../replay/replay.ts';

export const NOT_RETURNED =
  'run has called continueAsNew without returning its value: write return continueAsNew(data)';

export function continueAsNew(replay: Replay, data: unknown): never {
  const marker = { data };
  if (replay.accepts('continueAsNew')) {
    // A loop that forgets the `return` never ends, so only its second call shows the mistake.
    if (replay.nextRound === null) replay.nextRound = marker;
    else replay.refuse(new UsageError(NOT_RETURNED));
  }
  // This type keeps the marker out of the type of the run's result.
  return marker as never;
}

export function hasReturnedMarker({ nextRound, returned, misuse }: Replay): boolean {
  return nextRound !== null && returned?.value === nextRound && misuse === null;
}
