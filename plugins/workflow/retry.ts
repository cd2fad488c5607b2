/** `retryRun`, and what it does to the records of a failed run. */

import type { LabelSettings, Labels, TimerSetting } from '../../core/hooks/index.ts';
import { propertiesOf } from './errors.ts';
import { byOrder, type Run, type StoredStep } from './run.ts';
import { idOf, labelOf, type WorkflowRun } from './run-state.ts';
import type { Warn } from './scope.ts';
import { sizeOf } from './values.ts';

/**
 * Continues a failed run, or one that waits for a redrive. Failed steps run again with their ids, and undone steps with new ones.
 * It resolves once that is stored. To wait for the result, send the starting request again.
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
  const { workflow, status, error } = propertiesOf(await runtime.stateOf(pipeline, key));
  const where = `key ${JSON.stringify(key)} of pipeline ${pipeline}`;
  if (typeof workflow !== 'string') throw new RangeError(`${where} has no run`);
  if (status !== 'failed' && (status !== 'running' || error === undefined))
    throw new RangeError(`the run of ${where} is ${status}: you can only retry a failed run`);
  const labels = status === 'failed' ? { labels: { workflow, status: 'running' } } : {};
  await runtime.setState(pipeline, key, { timers: { retry: { afterMs: 0 } }, ...labels });
}

/** A request or a `stateOf` may come before the timer of `retryRun`. Its label keeps them from seeing the old failure. */
export function isRetried({ status }: Pick<WorkflowRun, 'status'>, labels: Labels): boolean {
  return status === 'failed' && labels.status === 'running';
}

export function beginRetry(run: Run, warn: Warn): void {
  const cleared = { endedAtMs: undefined, undoing: undefined, error: undefined, isExpected: undefined };
  Object.assign(run.head, { status: 'running', retry: 'resetting' }, cleared);
  // If `run` throws after its last result again, the run fails again: no deploy is at fault.
  const ended = [...run.steps.values()].filter(({ kind, status }) => kind !== 'emit' && status !== 'abandoned');
  const last = ended.sort(byOrder).at(-1);
  if (last !== undefined) run.save(Object.assign(last, { isNew: true }));
  const kept = keptFailures(run);
  const [first] = kept;
  if (first !== undefined) {
    const which = `${labelOf(first)} is not retried${kept.size > 1 ? `, nor are ${kept.size - 1} more` : ''}`;
    warn('kept failure', `${which}: its loop has continued, and reuses names. Put the item in each name`);
  }
  const failed = ended.find((record) => record.status === 'failed' && !kept.has(record));
  const reused = failed && [...run.steps.values()].find(({ nth, number }) => nth && number > failed.order);
  if (failed === undefined || reused === undefined) return;
  const risk = 'If run now takes another path, a round of its loop can get the results of another';
  const found = `${labelOf(failed)} is retried, and ${labelOf(reused)} after it reuses a name`;
  warn('reused name', `${found}. ${risk}: check its steps, and put the item in each name`);
}

/**
 * The caught failures that may have made a round of a loop skip a step. Reused names are matched by their count, so that step would
 * now get the result of a later round, which would then run twice.
 */
function keptFailures(run: Run): ReadonlySet<StoredStep> {
  const kept = new Set<StoredStep>();
  let lowestNth = Infinity;
  for (const record of [...run.steps.values()].sort((a, b) => b.number - a.number)) {
    const { nth = 1 } = record;
    const before = lowestNth < nth ? run.steps.get(idOf({ ...record, nth: nth - 1 })) : undefined;
    if (before?.status === 'failed') kept.add(before);
    lowestNth = Math.min(lowestNth, nth);
  }
  return kept;
}

/** @returns false if the commit is full before all are reset */
export function resetSteps(run: Run): boolean {
  const kept = keptFailures(run);
  for (const record of run.steps.values()) {
    if (record.isReset || kept.has(record) || (record.status === 'done' && record.undo === undefined)) continue;
    if (run.isFull) return false;
    run.head.bytes = Math.max(0, run.head.bytes - sizeOf(record.result));
    run.save(reset(record));
  }
  delete run.head.retry;
  return true;
}

function reset({ kind, name, nth, number, order, startedAtMs, status, undo, round, hasRawId }: StoredStep): StoredStep {
  // With its old id, a call could be dropped as a duplicate.
  const id = undo !== undefined || kind === 'call' ? { round: (round ?? 0) + 1 } : { round, hasRawId };
  const keepsOrder = status === 'done' || undefined;
  return { kind, name, nth, number, order, startedAtMs, status: 'abandoned', isReset: true, keepsOrder, ...id };
}
