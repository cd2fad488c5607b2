/**
 * Lists, counts, retries, cancels and removes the runs of workflows, for the page and `threadkeeper events runs`.
 * A workflow is a plugin, so these requests know only a run's labels, the responses of its view, and the backend that a handle uses.
 */

import { TIMER_EVENT } from '../../../../core/events/state/key-record.ts';
import { PAGE_KEYS_MAX } from '../../../../core/events/state/state-pages.ts';
import { flag, list, number, optional, text, type ValuesOf } from '../../../../core/kit/fields.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { RunsBackend } from '../../../../plugins/runs/backend.ts';
import { backendOf, queueOf } from '../../../../plugins/runs/backend-of.ts';
import type { Conditions } from '../../../../plugins/runs/commands.ts';
import type { Decision } from '../../../../plugins/runs/queue.ts';
import {
  conditionsOf,
  endedStatusesOf,
  endsBackoffs,
  hasLabels,
  labelsOf,
  retriedStatuses,
  retryOfKey,
  type Selection,
  selectionToCancel,
} from '../../../../plugins/runs/selected.ts';
import { countUnlabeled, labelRuns } from '../../../compat/app/unlabeled-runs.ts';
import { type AdminRequestGroup, answered } from '../../../ensemble/admin/admin-requests.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { page, peeksOf, removeRuns } from '../../calls/operations/table.ts';
import { type ListedRun, listingsOf, runKindOf, storedKeyOf } from './listed-runs.ts';
import { FILTER, hasRuns, matchingRuns } from './run-search.ts';

export interface RunCounts {
  readonly byStatus: Readonly<Record<string, number>>;
  /** See `countUnlabeled`. It counts the whole pipeline. */
  readonly unlabeled: number;
}

type Cancelled = { readonly cancelled: number; readonly stored?: number };

const pipeline = text();
const version = optional(number({ min: 1, whole: true }));
/** With the filter that has found the keys, a change spares the runs that have left it since. */
const CHANGE = { pipeline, keys: list(text()), ...FILTER };
const CANCEL_OPTIONS = { undo: flag(true), keepRunning: flag(false) };
const CHANGE_ALL = { pipeline, prefix: page.prefix, ...FILTER };

export const RUN_REQUESTS = {
  'runs.count': answered(
    'read',
    { pipeline, prefix: page.prefix },
    async ({ pipeline, prefix }, { host }): Promise<RunCounts> => {
      const unlabeled = await countUnlabeled(host, pipeline);
      if (unlabeled > 0 && !(await hasRuns(host, pipeline)))
        throw new RangeError(`pipeline ${pipeline} has no runs: its handler is not a workflow`);
      return { byStatus: await host.countStates(pipeline, { by: 'status', prefix }), unlabeled };
    },
  ),
  'runs.list': answered(
    'read',
    { pipeline, status: FILTER.status, phase: FILTER.phase, problems: flag(false), reverse: flag(false), ...page },
    async ({ pipeline, status, phase, problems, ...range }, { host }) => {
      const where = { ...(status !== null && { status }), ...(problems && { problem: problems }) };
      const { entries, next } = await peeksOf(pipeline, host).lists.keys({
        ...range,
        where,
        phase: phase ?? undefined,
      });
      return { entries: (await listingsOf(host, pipeline, entries)).map(({ row }) => row), next };
    },
  ),
  /** Counts the runs that have taken their cancels. A paused pipeline takes them later, so it counts those as `stored`. */
  'runs.cancel': answered(
    'change',
    { ...CHANGE, ...CANCEL_OPTIONS },
    async ({ undo, keepRunning, ...params }, { host }): Promise<Cancelled> => {
      const runs = (await chosenRuns(host, params)).filter((run) => run.canCancel || (!undo && run.canSkipUndo));
      const commands = new Map(
        runs.map((run) => [run.key, conditionsOf({ ...params, undo, keepRunning }, run.status)]),
      );
      const { pipeline, status, phase, step } = params;
      const { backend, storesCancels } = await reach(host, pipeline);
      if (storesCancels) {
        for (const [key, conditions] of commands) await backend.cancel(key, conditions);
        return { cancelled: 0, stored: commands.size };
      }
      // A command passes a backlog, in which an event may wait that takes its run out of the filter.
      if (commands.size > 0 && (status ?? phase ?? step) !== null) await host.catchUp(pipeline);
      return { cancelled: (await send(backend, 'cancel', commands)).size };
    },
  ),
  /** Counts the runs that have taken their retries. With `version`, open runs get that first. */
  'runs.retry': answered('change', { ...CHANGE, version }, async ({ version, ...params }, { host }) => {
    const { pipeline } = params;
    const events = host.pipelines.deadLetters(pipeline).map(({ event }) => propertiesOf(event));
    const runs = (await chosenRuns(host, params)).filter(
      (run) => run.canRetry || (version !== null && run.status === 'running'),
    );
    const { backend } = await reach(host, pipeline);
    const retried = await send(
      backend,
      'retry',
      new Map(runs.map(({ key }) => [key, retryOfKey(version ?? undefined)])),
    );
    // A retry voids a stopped run's dead letter, which must not keep asking for a redrive.
    const voided = events.filter(({ type, partitionkey }) => type === TIMER_EVENT && retried.has(partitionkey));
    if (voided.length > 0) await host.pipelines.discardVoidTimers(pipeline, new Set(voided.map(({ id }) => id)));
    return { retried: retried.size };
  }),
  /** Like `runs.cancel`, for all runs that match now. */
  'runs.cancelAll': answered(
    'change',
    { ...CHANGE_ALL, ...CANCEL_OPTIONS },
    async ({ pipeline, ...which }, { host }): Promise<Cancelled> => {
      const { backend } = await reach(host, pipeline);
      const selection = selectionToCancel(runKindOf(host, pipeline)?.startRules.isJob, which);
      const { count, isStored } = await backend.cancelAll(selection);
      return isStored ? { cancelled: 0, stored: count } : { cancelled: count };
    },
  ),
  /**
   * Like `runs.retry`, for all runs that match now. With `problems`, it spares those that have refused their work. With `onlyAdvised`, a
   * `version` is only for the runs whose holds advise it.
   */
  'runs.retryAll': answered(
    'change',
    { ...CHANGE_ALL, version, problems: flag(true), onlyAdvised: flag(true) },
    async ({ pipeline, prefix, version, problems, onlyAdvised, ...given }, { host }) => {
      const endsBackoff = endsBackoffs(runKindOf(host, pipeline)?.startRules.isJob, given);
      const versions = version === null ? {} : { version, ...(onlyAdvised && { retryVersion: version }) };
      const filter = { ...given, ...versions, endsBackoff };
      const labels = problems && !endsBackoff ? { ...labelsOf(filter), problem: true as const } : labelsOf(filter);
      const where = labels ? [labels] : retriedStatuses(version ?? undefined).map((status) => ({ status }));
      const stopped = await stoppedByLetters(host, pipeline, { prefix, where, filter }, given);
      const { backend } = await reach(host, pipeline);
      const { count } = await backend.retryAll({ prefix, where, filter });
      if (stopped.size > 0) await host.pipelines.discardVoidTimers(pipeline, stopped);
      return { retried: count };
    },
  ),
  /** Deletes the ended runs of these keys, except those that a parent still needs. */
  'runs.remove': answered('change', CHANGE, async ({ pipeline, keys, ...filter }, { host, signal }) => {
    checkKeyCount(keys);
    const narrow = keysThatPass(host, pipeline, filter);
    return { removed: await removeRuns(pipeline, { keys }, host, { narrow, signal }) };
  }),
  /** Like `runs.remove`, for all runs that match now. */
  'runs.removeAll': answered('change', CHANGE_ALL, async ({ pipeline, prefix, ...filter }, { host, signal }) => {
    const which = { prefix, statuses: endedStatusesOf(filter) };
    const narrow = keysThatPass(host, pipeline, filter);
    return { removed: await removeRuns(pipeline, which, host, { narrow, signal }) };
  }),
  'runs.upgrade': answered('change', { pipeline, ...page }, (params, { host }) => labelRuns(host, params)),
} satisfies AdminRequestGroup<Runtime>;

function checkKeyCount({ length }: readonly string[]): void {
  if (length > PAGE_KEYS_MAX) throw new RangeError(`expected up to ${PAGE_KEYS_MAX} keys, found ${length}`);
}

function keysThatPass(host: Runtime, pipeline: string, filter: ValuesOf<typeof FILTER>) {
  return async (keys: readonly string[]) =>
    (await chosenRuns(host, { pipeline, keys, ...filter })).map(({ key }) => key);
}

async function chosenRuns(host: Runtime, { pipeline, keys, ...filter }: ValuesOf<typeof CHANGE>): Promise<ListedRun[]> {
  checkKeyCount(keys);
  const found = await Promise.all([...new Set(keys)].map((key) => storedKeyOf(host, pipeline, key)));
  return await matchingRuns(
    host,
    pipeline,
    found.filter((one) => one !== undefined),
    filter,
  );
}

/** The ids of the dead letters that a retry of this selection voids. */
async function stoppedByLetters(
  host: Runtime,
  pipeline: string,
  selection: Selection,
  filter: ValuesOf<typeof FILTER>,
) {
  const ids = new Set<unknown>();
  // Only runs without a version stop like that.
  if (selection.filter.version !== undefined) return ids;
  for (const { event } of host.pipelines.deadLetters(pipeline)) {
    const { type, id, partitionkey: key } = propertiesOf(event);
    if (type !== TIMER_EVENT || typeof key !== 'string' || !key.startsWith(selection.prefix)) continue;
    const [run] = await chosenRuns(host, { pipeline, keys: [key], ...filter });
    if (run?.canRetry && hasLabels(selection, run.status, run.hasProblem)) ids.add(id);
  }
  return ids;
}

/** @returns the keys whose runs it has changed */
async function send(
  backend: RunsBackend,
  command: 'cancel' | 'retry',
  byKey: ReadonlyMap<string, Conditions>,
): Promise<ReadonlySet<unknown>> {
  const changed = Array.from(byKey, async ([key, conditions]) =>
    (await backend.command(key, command, conditions)) ? [key] : [],
  );
  return new Set((await Promise.all(changed)).flat());
}

/** Returns the pipeline's backend. Unlike a handle's decision, an operator's waits neither for the end of a pause nor for the backup. */
async function reach(host: Runtime, pipeline: string) {
  const { state, topic, discarded } = await host.statusOf(pipeline);
  // Starts have to pass the operators first, and those may drop a published cancel.
  const hasOperators = discarded !== undefined;
  async function decide(name: string, decision: Decision) {
    if (state === 'paused' && decision.command === 'retry')
      throw new RangeError(`pipeline ${name} is paused: resume it first`);
    if (hasOperators) await host.catchUp(name);
    return await host.pipelines.keys.commandRuns(name, decision);
  }
  const queue = queueOf(host, { pipeline, topic });
  const backend = backendOf({ ...queue, calls: { ...queue.calls, decide } });
  return { backend, storesCancels: state === 'paused' && !hasOperators };
}
