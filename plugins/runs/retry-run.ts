/** `retryRun`, for jobs and workflows. */

import { phaseOfRun, takes } from '../job/phases.ts';
import { backendOf, checkRuntime, queueOf } from './backend-of.ts';
import { propertiesOf } from './errors.ts';
import type { RunsRuntime } from './queue.ts';
import { isShownRefusal, REDRIVE_ADVICE } from './refused-start.ts';

export const FINAL_ADVICE =
  'has a failed run, which is final: you can only retry a held run. Start a new one with another key, or remove this one first';

/**
 * Continues a held run with today's code, or a failed job. Its steps get new attempts, with the same ids and checkpoints.
 * It resolves once that is stored. To wait for the result, send the starting request again.
 *
 *     await retryRun(runtime, 'orders', 'tea');
 *
 * @param runtime  any kind of runtime, or a test topology
 * @throws RangeError if the key has no such run
 */
export async function retryRun(runtime: RunsRuntime, pipeline: string, key: string): Promise<void> {
  checkRuntime('retryRun', runtime);
  const run = propertiesOf(await runtime.stateOf(pipeline, key));
  const { workflow, status, id } = run;
  const where = `key ${JSON.stringify(key)} of pipeline ${pipeline}`;
  if (typeof workflow !== 'string') throw new RangeError(`${where} has no run`);
  if (isShownRefusal({ status, id })) throw new RangeError(`${where} ${REDRIVE_ADVICE}`);
  if (status === 'failed' && !run.isJob) throw new RangeError(`${where} ${FINAL_ADVICE}`);
  const needed = unmetNeedOf(run);
  if (needed !== null) throw new RangeError(`the run of ${where} is ${status}: you can only retry ${needed}`);
  // A command bypasses the topic, so its name does not matter.
  const backend = backendOf(queueOf(runtime, { pipeline, topic: pipeline }));
  if ((await backend.command(key, 'retry')) || status === 'running') return;
  // Another caller may have retried it meanwhile.
  const latest = propertiesOf(await runtime.stateOf(pipeline, key));
  if (latest.status === status) throw new RangeError(`the run of ${where} is ${status}, and takes no retry`);
}

/** @returns what a retry needs, or null if this run takes one */
function unmetNeedOf({ status, isJob, undoing }: Readonly<Record<string, unknown>>): string | null {
  if (isJob) return takes(phaseOfRun({ status, undoing }), 'retry') ? null : 'a failed job';
  return status === 'held' ? null : 'a held run';
}
