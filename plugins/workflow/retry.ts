/** `retryRun`, and how a run learns of it. */

import type { LabelSettings, Labels, TimerSetting } from '../../core/hooks/index.ts';
import { propertiesOf } from '../runs/errors.ts';
import { isShownRefusal, REDRIVE_ADVICE } from '../runs/refused-start.ts';
import type { WorkflowRun } from '../runs/run-state.ts';
import type { RunHead } from './run.ts';

/**
 * Continues a held run with today's code, or a failed job. Its steps get new attempts, with the same ids and checkpoints. Without a
 * `version`, it rewinds a failed run. It resolves once that is stored. To wait for the result, send the starting request again.
 *
 *     await retryRun(runtime, 'orders', 'tea');
 *
 * @param runtime  any kind of runtime, or a test topology
 * @throws RangeError if the key has no such run
 */
export async function retryRun(
  runtime: {
    stateOf(pipeline: string, key: string): Promise<unknown>;
    setState(
      pipeline: string,
      key: string,
      change: { timers: Record<string, TimerSetting>; labels?: LabelSettings },
    ): Promise<unknown>;
  },
  pipeline: string,
  key: string,
): Promise<void> {
  const { workflow, status, error, version, isJob, id } = propertiesOf(await runtime.stateOf(pipeline, key));
  const where = `key ${JSON.stringify(key)} of pipeline ${pipeline}`;
  if (typeof workflow !== 'string') throw new RangeError(`${where} has no run`);
  if (isShownRefusal({ status, id })) throw new RangeError(`${where} ${REDRIVE_ADVICE}`);
  if (version !== undefined && status !== 'held' && !(isJob && status === 'failed'))
    throw new RangeError(
      `the run of ${where} is ${status}: you can only retry ${isJob ? 'a failed job' : 'a held run, and an ended one is final'}`,
    );
  if (version === undefined && status !== 'failed' && (status !== 'running' || error === undefined))
    throw new RangeError(`the run of ${where} is ${status}: you can only retry a failed run`);
  const labels = status === 'running' ? {} : { labels: { workflow, status: 'running' } };
  await runtime.setState(pipeline, key, { timers: { retry: { afterMs: 0 } }, ...labels });
}

/** A request or a `stateOf` may come before the timer of `retryRun`. Its label keeps them from seeing the old failure. */
export function isRetried(run: RunHead | WorkflowRun, labels: Labels): boolean {
  const isFailed = run.status === 'failed' && run.version === undefined;
  return labels.status === 'running' && (isFailed || ('held' in run && run.held !== undefined));
}
