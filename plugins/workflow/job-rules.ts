/** Where a job differs from a workflow with one step: its failure can be retried, and its key's latest start always runs (E335). */

import { randomUUID } from 'node:crypto';
import type { CloudEvent, TaskOutcome } from '../../core/hooks/index.ts';
import { skipped } from '../runs/attempts.ts';
import { messageOf, propertiesOf } from '../runs/errors.ts';
import { idOf } from '../runs/run-state.ts';
import { check } from '../runs/values.ts';
import type { CachedRun } from './cache.ts';
import type { Run, RunHead, StoredStep } from './run.ts';
import { stopAfter } from './stop.ts';

export const JOB_STEP = 'run';

export function stepOfJob({ head, steps }: Run): StoredStep | undefined {
  return head.isJob && steps.get(idOf({ name: JOB_STEP }));
}

export function isExhaustedJob(run: Run): boolean {
  return run.head.status === 'failed' && stepOfJob(run)?.isExhausted === true;
}

/** A job fails with the error that its code has thrown, and not with a `StepError`. */
export function failureOfJob(run: Run): Partial<RunHead> | undefined {
  const { error, stack, code, cause } = stepOfJob(run) ?? {};
  return error === undefined ? undefined : { error, stack, failure: { name: 'Error', message: error, code, cause } };
}

/** Prepares a failed job for a retry. Its step keeps its id and its checkpoint. */
export function resetJob(run: Run): void {
  const step = stepOfJob(run);
  if (step !== undefined) run.begin(step);
  delete run.head.consumed;
}

/**
 * A task keeps the priority and the attempts that it was queued with, so a start that changes them needs a new task. This only aborts
 * the old one. Its outcome starts the new one, which thus inherits its place in the queue.
 */
export function requeueJob(run: Run, event: CloudEvent): void {
  const step = stepOfJob(run);
  const isSame = (name: string) => String(event[name]) === String(run.start?.event[name]);
  if (step?.task !== undefined && !['priority', 'workflowattempts'].every(isSame)) stopAfter(run, step, 0);
}

/** A deploy may have changed `input` since it accepted the job. The job runs anyway, because its code may cope. Never rejects. */
export async function warnOfOldData({ run, services }: CachedRun, deployedMs: number): Promise<void> {
  const event = run.start?.event;
  if (event === undefined || !(Date.parse(event.time ?? '') < deployedMs)) return;
  const checked = await check(services.workflow.input, event.data, "the job's data").catch((error: unknown) => ({
    error,
  }));
  if ('error' in checked)
    services.warn('accepted', `${messageOf(checked.error)}. It was accepted earlier, so run gets it unchanged`);
}

/** A task's start is not stored, so only the handler that has queued a job knows that it has not begun. */
export class BegunJobs {
  readonly #id = randomUUID().slice(-12);
  readonly #keys = new Set<string>();

  mayHaveBegun(key: string, run: Run): boolean {
    const { queuedBy, retries, undoing } = run.head;
    const step = stepOfJob(run);
    if (undoing !== undefined || retries !== undefined) return true;
    return step !== undefined && (step.status !== 'pending' || queuedBy !== this.#id || this.#keys.has(key));
  }

  /** Call it at the end of each turn. */
  noteQueued(run: Run): void {
    const step = stepOfJob(run);
    if (step !== undefined && run.isUncommitted(step)) run.head.queuedBy = this.#id;
  }

  onBegin(key: string): void {
    this.#keys.add(key);
  }

  /** A result names the start that it is for. If that was replaced while the job ran in another process, the job runs again. */
  onOutcome({ head }: Run, step: StoredStep, outcome: TaskOutcome): TaskOutcome {
    this.#keys.delete(outcome.key);
    const isRequeued = step.lastAttempt === 0 && head.undoing === undefined;
    if (isRequeued) delete step.lastAttempt;
    else if (outcome.error !== undefined) return outcome;
    const { runId, value } = propertiesOf(outcome.result);
    if (outcome.error === undefined && runId === head.id) return { ...outcome, result: value };
    // The new data must not resume from the old data's checkpoint.
    const { checkpoint: _, ...rest } = outcome;
    return {
      ...rest,
      result: undefined,
      error: Object.assign(skipped('its data was replaced'), { isUncertain: false }),
    };
  }
}
