/**
 * Lists, counts, retries, cancels and removes the runs of workflows, for the page and `threadkeeper events runs`.
 * A workflow is a plugin, so these requests know only a run's labels, the responses of its view, and the backend that a handle uses.
 */

import { TIMER_EVENT } from '../../../../core/events/state/key-record.ts';
import { PAGE_KEYS_MAX } from '../../../../core/events/state/state-pages.ts';
import { flag, list, number, optional, text } from '../../../../core/kit/fields.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import {
  conditionsOf,
  endsBackoffs,
  hasLabels,
  labelsOf,
  retriedStatuses,
  retryOfKey,
  selectionToCancel,
} from '../../../../plugins/runs/selected.ts';
import { type AdminRequestGroup, answered } from '../../../kit/admin/admin-requests.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { page } from '../../calls/operations/table.ts';
import { type ListedRun, OperatorRuns } from './listed-runs.ts';
import { countUnlabeled, labelRuns } from './old-runs.ts';
import { FILTER } from './run-search.ts';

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
const SCOPE = { pipeline, prefix: page.prefix };
const CHANGE_ALL = { ...SCOPE, ...FILTER };
const CANCEL = { undo: flag(true), keepRunning: flag(false) };
const CANCEL_KEYS = { ...CHANGE, ...CANCEL, startIds: list(text()) };
const CANCEL_ALL = { ...CHANGE_ALL, ...CANCEL, mark: optional(list(number({ min: 0, whole: true }))) };
const LIST = { pipeline, status: FILTER.status, phase: FILTER.phase, problems: flag(false), reverse: flag(false) };
const RETRY_ALL = { ...CHANGE_ALL, version, problems: flag(true), onlyAdvised: flag(true) };

export const RUN_REQUESTS = {
  'runs.count': answered('read', SCOPE, async ({ pipeline, prefix }, { host }): Promise<RunCounts> => {
    const runs = new OperatorRuns(host, { pipeline });
    const unlabeled = await countUnlabeled(host, pipeline);
    if (unlabeled > 0 && !(await runs.hasAny()))
      throw new RangeError(`pipeline ${pipeline} has no runs: its handler is not a workflow`);
    return { byStatus: await runs.backend.countKeys({ by: 'status', prefix }), unlabeled };
  }),
  'runs.list': answered('read', { ...LIST, ...page }, async (params, { host }) => {
    const { pipeline, status, phase, problems, ...range } = params;
    const runs = new OperatorRuns(host, { pipeline });
    const where = { ...(status !== null && { status }), ...(problems && { problem: problems }) };
    const { keys, next } = await runs.backend.keys({ ...range, where, phase: phase ?? undefined });
    return { entries: (await runs.listings(keys)).map(({ row }) => row), next };
  }),
  /** Counts the runs that have taken their cancels. A paused pipeline takes them later, so it counts those as `stored`. */
  'runs.cancel': answered('change', CANCEL_KEYS, async (params, { host }): Promise<Cancelled> => {
    const { pipeline, keys, undo, status, phase, step } = params;
    const runs = new OperatorRuns(host, params);
    const { state, discarded } = await host.statusOf(pipeline);
    // Operators may drop a published cancel.
    const canPublish = discarded === undefined;
    const found = await runs.read(checked(keys), canPublish ? await runs.unhandledAmong(keys) : undefined);
    const chosen = found.filter((run) => run.canCancel || (!undo && run.canSkipUndo));
    const conditionsFor = (run: ListedRun) => ({ ...conditionsOf(params, run.status), spares: run.behind });
    const isStored = state === 'paused' && canPublish;
    // A command would overtake the run's own start.
    const { published = [], commanded = [] } = Object.groupBy(chosen, (run) =>
      isStored || run.isUnhandled ? 'published' : 'commanded',
    );
    await Promise.all(published.map((run) => runs.backend.cancel(run.key, conditionsFor(run))));
    if (isStored) return { cancelled: 0, stored: published.length };
    // A command passes a backlog, in which an event may wait that takes its run out of the filter.
    if (commanded.length > 0 && (status ?? phase ?? step) !== null) await runs.untilSettled();
    const cancels = commanded.map((run) => runs.backend.command(run.key, 'cancel', conditionsFor(run)));
    return { cancelled: published.length + (await Promise.all(cancels)).filter(Boolean).length };
  }),
  /** Counts the runs that have taken their retries. With `version`, open runs get that first. */
  'runs.retry': answered('change', { ...CHANGE, version }, async ({ version, keys, ...params }, { host }) => {
    const runs = new OperatorRuns(host, params);
    const letters = timerLettersOf(runs);
    const takesRetry = (run: ListedRun) => run.canRetry || (version !== null && run.status === 'running');
    const chosen = (await runs.read(checked(keys))).filter(takesRetry);
    const conditions = retryOfKey(version ?? undefined);
    const haveActed = await Promise.all(chosen.map(({ key }) => runs.backend.command(key, 'retry', conditions)));
    const retried = chosen.filter((_, at) => haveActed[at]);
    await letters.discardOf(retried);
    return { retried: retried.length };
  }),
  /** Like `runs.cancel`, for all runs that match now. With the `mark` of `runs.select`, it spares those that were started since. */
  'runs.cancelAll': answered('change', CANCEL_ALL, async ({ mark, ...params }, { host }): Promise<Cancelled> => {
    const { backend, filter } = new OperatorRuns(host, params);
    const selection = selectionToCancel({ ...filter, prefix: params.prefix });
    const { count, isStored } = await backend.cancelAll({ ...selection, mark: mark ?? undefined });
    return isStored ? { cancelled: 0, stored: count } : { cancelled: count };
  }),
  /**
   * Like `runs.retry`, for all runs that match now. With `problems`, it spares those that have refused their work. With `onlyAdvised`, a
   * `version` is only for the runs whose holds advise it.
   */
  'runs.retryAll': answered('change', RETRY_ALL, async (params, { host }) => {
    const { prefix, version, problems, onlyAdvised, ...given } = params;
    const runs = new OperatorRuns(host, given);
    const endsBackoff = endsBackoffs(runs.isJob, given);
    const versions = version === null ? {} : { version, ...(onlyAdvised && { retryVersion: version }) };
    const filter = { ...runs.filter, ...versions, endsBackoff };
    const labels = problems && !endsBackoff ? { ...labelsOf(filter), problem: true as const } : labelsOf(filter);
    const where = labels ? [labels] : retriedStatuses(version ?? undefined).map((status) => ({ status }));
    const selection = { prefix, where, filter };

    const letters = timerLettersOf(runs);
    const stopped = version === null ? await runs.read(letters.keys.filter((key) => key.startsWith(prefix))) : [];
    const { count } = await runs.backend.retryAll(selection);
    const covered = stopped.filter((run) => run.canRetry && !run.repeatsWork);
    await letters.discardOf(covered.filter((run) => hasLabels(selection, run.status, run.hasProblem)));
    return { retried: count };
  }),
  /** Deletes the ended runs of these keys, except those that a parent still needs. */
  'runs.remove': answered('change', CHANGE, async (params, { host, signal }) => ({
    removed: await new OperatorRuns(host, params, signal).backend.remove({ keys: checked(params.keys) }),
  })),
  /** Like `runs.remove`, for all runs that match now. */
  'runs.removeAll': answered('change', CHANGE_ALL, async (params, { host, signal }) => ({
    removed: await new OperatorRuns(host, params, signal).backend.remove(params),
  })),
  'runs.upgrade': answered('change', { pipeline, ...page }, (params, { host }) => labelRuns(host, params)),
} satisfies AdminRequestGroup<Runtime>;

function checked(keys: readonly string[]): readonly string[] {
  if (keys.length > PAGE_KEYS_MAX) throw new RangeError(`expected up to ${PAGE_KEYS_MAX} keys, found ${keys.length}`);
  return keys;
}

/** A held run may have a timer's dead letter. A retry voids that letter, which must not keep asking for a redrive. */
function timerLettersOf({ host: { pipelines }, pipeline }: OperatorRuns) {
  const events = pipelines.deadLetters(pipeline).map(({ event }) => propertiesOf(event));
  const timers = events.filter(({ type }) => type === TIMER_EVENT);
  return {
    keys: timers.map(({ partitionkey }) => partitionkey).filter((key) => typeof key === 'string'),
    async discardOf(retried: readonly ListedRun[]): Promise<void> {
      const voided = timers.filter(({ partitionkey }) => retried.some(({ key }) => key === partitionkey));
      const ids = new Set(voided.map(({ id }) => id));
      if (ids.size > 0) await pipelines.maintenance.discardVoidTimers(pipeline, ids);
    },
  };
}
