/** `continueAsNew` only makes a marker. It takes effect when `run` returns that marker: see life/rounds.ts. */

import type { Replay } from '../replay/replay.ts';
import { UnsupportedError } from './step-error.ts';

export const NOT_RETURNED =
  'run has called continueAsNew without returning its value: write return continueAsNew(data)';

export function continueAsNew(replay: Replay, data: unknown): never {
  const marker = { data };
  if (replay.accepts('continueAsNew')) {
    const fault = faultIn(replay);
    if (fault === null) replay.nextRound = marker;
    else replay.refuse(new UnsupportedError(fault));
  }
  // This type keeps the marker out of the type of the run's result.
  return marker as never;
}

function faultIn({ services, nextRound }: Replay): string | null {
  if (services.workflow.version === undefined) return 'continueAsNew needs a version: give its workflow version: 1';
  // A loop that forgets the `return` never ends, so only its second call shows the mistake.
  return nextRound === null ? null : NOT_RETURNED;
}

export function hasReturnedMarker({ nextRound, returned, misuse }: Replay): boolean {
  return nextRound !== null && returned?.value === nextRound && misuse === null;
}
