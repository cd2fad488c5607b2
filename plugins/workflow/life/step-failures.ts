/** Gives the last failure of a step or an undo one line in the log. If it holds or fails the run, the line about that is enough. */

import { SKIPPED } from '../../../core/events/entries/run-kind.ts';
import type { TaskOutcome } from '../../../core/hooks/index.ts';
import { messageOf } from '../../runs/errors.ts';
import { labelOf } from '../../runs/run-state.ts';
import type { TaskData } from '../stored/records.ts';
import type { Turn } from './turn.ts';

/** Call it before the turn records the outcome. @returns what to call at the end of the turn; null if nothing has failed */
export function watchFailure(
  { run, cached }: Turn,
  { data, error }: TaskOutcome<unknown, TaskData>,
): (() => void) | null {
  if (error === undefined || error.code === SKIPPED || error.code === 'cancelled') return null;
  const record = run.stepOf(data);
  if (record === undefined) return null;
  // A call or a child is a request, whose failure the runtime logs.
  if (record.kind !== undefined && record.undo === undefined) return null;

  const label = record.undo === undefined ? labelOf(record) : `the undo of ${labelOf(record)}`;
  const before = { failure: run.head.error, hold: run.whyHeld?.error };
  return () => {
    if (run.head.error !== before.failure || run.whyHeld?.error !== before.hold) return;
    cached.services.warn(`failed ${record.name}`, `${label} has failed: ${messageOf(error)}`, error);
  };
}
