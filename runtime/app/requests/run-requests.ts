/**
 * Lists, counts, retries and cancels the runs of workflows, for the page and `threadkeeper events runs`.
 * A workflow is a plugin, so these requests know only what it stores: a run's labels, the head of its state, and the timers `retry` and `cancel`.
 */

import { type KeyChange, TIMER_EVENT } from '../../../core/events/state/key-record.ts';
import { type KeyEntry, PAGE_KEYS_MAX } from '../../../core/events/state/state-pages.ts';
import { flag, list, optional, text, type ValuesOf } from '../../../core/kit/fields.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { UNDO_OF } from '../../../plugins/runs/position.ts';
import { type AdminRequestGroup, answered } from '../../ensemble/admin/admin-requests.ts';
import { page } from '../operations/table.ts';
import type { Runtime } from '../runtime.ts';
import { type ListedRun, storedKeyOf } from './listed-runs.ts';
import { type RunRow, rowOf } from './run-row.ts';
import { FILTER, hasRuns, matchingRuns } from './run-search.ts';

export interface RunCounts {
  readonly byStatus: Readonly<Record<string, number>>;
  /** Runs of data format 6 get labels at their next turn. Until then no index has them. It counts the whole pipeline. */
  readonly unlabeled: number;
}

const pipeline = text();
/** With the filter that has found the keys, a change spares the runs that have left it since. */
const CHANGE = { pipeline, keys: list(text()), ...FILTER };

export const RUN_REQUESTS = {
  'runs.count': answered(
    'read',
    { pipeline, prefix: page.prefix },
    async ({ pipeline, prefix }, { host }): Promise<RunCounts> => {
      const unlabeled = await host.pipelines.keysOf(pipeline).query(({ counts, labels }) => {
        const all = sum(Object.values(counts.partitions).map(({ keys }) => keys));
        return all - sum([...labels.counts('workflow', PAGE_KEYS_MAX).values()]);
      });
      if (unlabeled > 0 && !(await hasRuns(host, pipeline)))
        throw new RangeError(`pipeline ${pipeline} has no runs: its handler is not a workflow`);
      return { byStatus: await host.countStates(pipeline, { by: 'status', prefix }), unlabeled };
    },
  ),
  'runs.list': answered(
    'read',
    { pipeline, status: optional(text()), problems: flag(false), ...page },
    async ({ pipeline, status, problems, ...range }, { host }) => {
      const where = { ...(status !== null && { status }), ...(problems && { problem: problems }) };
      const { entries, next } = await host.pipelines.keysOf(pipeline).entries({ ...range, where, raw: true });
      return { entries: entries.flatMap((one) => rowOf(one) ?? []), next };
    },
  ),
  /** Leaves out the keys that have no run to cancel. */
  'runs.cancel': answered('change', { ...CHANGE, undo: flag(true) }, async ({ undo, ...params }, { host }) => {
    const cancelled = await change(host, params, (run) => {
      const data = { ...conditionsOf(run, params), ...(!undo && { undo }) };
      return (run.canCancel || (!undo && run.canSkipUndo)) && { timers: { cancel: { afterMs: 0, data } } };
    });
    return { cancelled: cancelled.size };
  }),
  /** Leaves out the keys that have no run to retry. */
  'runs.retry': answered('change', CHANGE, async (params, { host }) => {
    const { pipeline } = params;
    const events = host.pipelines.deadLetters(pipeline).map(({ event }) => propertiesOf(event));
    const retried = await change(host, params, retryOf);
    // A retry voids a stopped run's dead letter, which must not keep asking for a redrive.
    const voided = events.filter(({ type, partitionkey }) => type === TIMER_EVENT && retried.has(partitionkey));
    if (voided.length > 0) await host.pipelines.discardVoidTimers(pipeline, new Set(voided.map(({ id }) => id)));
    return { retried: retried.size };
  }),
  /** Writes back the runs of data format 6 in one page of keys, so that the workflow labels them. */
  'runs.upgrade': answered('change', { pipeline, ...page }, async ({ pipeline, ...range }, { host }) => {
    const { entries, next } = await host.pipelines.keysOf(pipeline).entries({ ...range, raw: true });
    const old = entries.filter((one) => one.labels?.workflow === undefined && rowOf(one) !== null);
    await Promise.all(old.map((one) => writeBack(host, pipeline, one)));
    return { entries: old.map(({ key }) => key), next };
  }),
} satisfies AdminRequestGroup<Runtime>;

async function writeBack(host: Runtime, pipeline: string, { key, state }: KeyEntry): Promise<void> {
  try {
    await host.setState(pipeline, key, { state }, { ifState: state });
  } catch (error) {
    // A run that has changed meanwhile has its labels, or is gone.
    if (propertiesOf(error).reason !== 'conflict') throw error;
  }
}

/** @returns the keys that it has changed */
async function change(
  host: Runtime,
  { pipeline, keys, ...filter }: ValuesOf<typeof CHANGE>,
  changeOf: (run: ListedRun, stored: KeyEntry) => KeyChange | false,
): Promise<ReadonlySet<unknown>> {
  if (keys.length > PAGE_KEYS_MAX) throw new RangeError(`expected up to ${PAGE_KEYS_MAX} keys, found ${keys.length}`);
  const found = await Promise.all([...new Set(keys)].map((key) => storedKeyOf(host, pipeline, key)));
  const entries = found.flatMap((one) => one ?? []);
  const runs = new Map((await matchingRuns(host, pipeline, entries, filter)).map((run) => [run.key, run]));
  const changed = entries.map(async (stored) => {
    const { key } = stored;
    const run = runs.get(key);
    const wanted = run && changeOf(run, stored);
    if (wanted) await host.setState(pipeline, key, wanted);
    return wanted ? [key] : [];
  });
  return new Set((await Promise.all(changed)).flat());
}

/** What the run checks again in its turn, which comes after the events that are stored for it now. */
function conditionsOf(run: ListedRun, { status, phase, step }: ValuesOf<typeof FILTER>): object {
  return {
    ...((status ?? phase) !== null && { status: run.status }),
    ...(phase !== null && phase !== 'running' && phase !== 'held' && { keepRunning: true }),
    // The run checks only its steps, not its undos.
    ...(step !== null && !step.startsWith(UNDO_OF) && { step }),
  };
}

/** The same change as `retryRun` makes. */
function retryOf({ canRetry, status, workflow }: RunRow, { labels }: KeyEntry): KeyChange | false {
  const running = status !== 'running' && { labels: { workflow, status: 'running', started: labels?.started } };
  return canRetry && { timers: { retry: { afterMs: 0 } }, ...running };
}

function sum(counts: readonly number[]): number {
  return counts.reduce((total, count) => total + count, 0);
}
