/** The handle's side of `remove`: checks what the caller has chosen, and sends that to the worker. */

import { ENDED_STATUSES } from '../../core/events/entries/run-kind.ts';
import { fromNewWorker } from '../compat/runs/complete-calls.ts';
import { checkPrefix, checkSelection, type RunSelection } from './arguments.ts';
import { checkKey, type RunsRuntime, storedKey } from './queue.ts';
import { endedStatusesOf } from './selected.ts';

interface Removing extends RunsRuntime {
  removeRuns?(pipeline: string, which: ReturnType<typeof paramsOf>): Promise<number>;
}

export async function removeRuns(runtime: Removing, pipeline: string, which: string | RunSelection): Promise<number> {
  const params = paramsOf(which);
  return await fromNewWorker('remove', runtime.removeRuns?.(pipeline, params));
}

function paramsOf(which: string | RunSelection) {
  if (typeof which === 'string') {
    checkKey(which);
    return { key: storedKey(which) };
  }
  checkSelection('remove', which, []);
  checkPrefix('remove', which);
  const open = [which.status, which.phase].find((one) => one && !ENDED_STATUSES.some((ended) => ended === one));
  if (open !== undefined)
    throw new RangeError(`remove deletes only ended runs, and not those that are ${open}: cancel them first`);
  return { prefix: which.prefix ?? '', statuses: endedStatusesOf(which) };
}
