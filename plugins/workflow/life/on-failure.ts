/** A definition's `onFailure`, as the last step of a failed run. It needs no replay of `run`. */

import type { StepContext } from '../../runs/context.ts';
import { errorOf } from '../../runs/errors.ts';
import { idOf, ON_FAILURE } from '../../runs/run-state.ts';
import { StepError } from '../context.ts';
import type { CachedRun } from '../replay/cache.ts';
import { Replay } from '../replay/replay.ts';
import { Step } from '../steps/step.ts';
import type { RunHead } from '../stored/head.ts';

/** Starts it, if the run needs that. @returns whether the run has to wait for it */
export function awaitsOnFailure(cached: CachedRun): boolean {
  const { run, services } = cached;
  const isNeeded = run.head.undoing === 'failed' && services.workflow.onFailure !== undefined;
  let record = run.steps.get(idOf(ON_FAILURE));
  if (isNeeded) record ??= run.begin(ON_FAILURE, { round: run.head.retries });
  if (record?.status !== 'pending') return false;
  if (record.task === undefined) onFailureStep(cached).start(run, record);
  return true;
}

export function onFailureStep({ run, services }: CachedRun): Step {
  const replay = new Replay(run, services);
  const action = async (call: StepContext): Promise<void> => {
    await services.workflow.onFailure?.(errorOfRun(run.head), await replay.startingEvent(), call);
  };
  return new Step(replay, ON_FAILURE.name, action, { onExhausted: 'throw' });
}

export function errorOfRun({ error: message = '', failure = { name: 'Error', message }, stack }: RunHead): Error {
  const { step, code, status, cause } = failure;
  const error =
    step === undefined
      ? errorOf(failure)
      : new StepError(failure.message, { step, code, cause: cause && errorOf(cause) });
  return Object.assign(error, stack && { stack }, status !== undefined && { status });
}
