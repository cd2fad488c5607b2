/** Without a `version`, any error undoes a run. These guesses spare it if a deploy seems to be at fault. */

import { UsageError } from '../../runs/errors.ts';
import { labelOf } from '../../runs/run-state.ts';
import { StepError } from '../context.ts';
import type { Replay } from '../replay/replay.ts';
import { noteItemThrown } from '../stored/transitions.ts';

/** The errors of `map` items, kept only if the first item threw in code that had succeeded in an earlier replay. */
const itemFaults = new WeakMap<Replay, Set<unknown>>();

/** Says why new code is the cause of what `run` has thrown, if it is. */
export function deployFault(replay: Replay, error: unknown): string | undefined {
  if (error instanceof StepError) return undefined;
  if (itemFaults.get(replay)?.has(error) || isBehind(replay))
    return 'run has failed at a point that it had already passed';
  // A step in `finally` that delays a bug looks like a renamed step before a deliberate throw. Only the error's class differs.
  if (!isBug(error)) return undefined;
  for (const [id, record] of replay.run.steps)
    if ((record.status === 'pending' || record.isNew) && !replay.requests.has(id))
      return `run has failed before it reached ${labelOf(record)} again`;
  return undefined;
}

/** `map` and `race` reject only after their running steps. By then the replay has left the point at which the first one threw. */
export function noteItemError(replay: Replay, error: unknown): void {
  const { head } = replay.run;
  if (error instanceof StepError || head.hasItemThrown) return;
  const faults = itemFaults.get(replay);
  if (faults !== undefined) faults.add(error);
  else if (isBehind(replay)) itemFaults.set(replay, new Set([error]));
  else noteItemThrown(head);
}

/** Whether this replay has stopped in code that an earlier one got through. False if a deploy has only reordered the steps. */
function isBehind({ isRepeating, hasProgressed, run, requests }: Replay): boolean {
  return isRepeating && !(hasProgressed && [...run.steps.keys()].every((id) => requests.has(id)));
}

/** Whether JavaScript, or the context, throws such an error for faulty code. */
function isBug(error: unknown): boolean {
  return [TypeError, ReferenceError, SyntaxError, RangeError, UsageError].some((type) => error instanceof type);
}
