/**
 * Lists, counts, retries and cancels the runs of workflows, for the page and `threadkeeper events runs`.
 * A workflow is a plugin, so these requests know only what it stores: a run's labels, the head of its state, and the timers `retry` and `cancel`.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { NewestKeys } from '../../../core/events/labels/newest-keys.ts';
import { type KeyChange, TIMER_EVENT } from '../../../core/events/state/key-record.ts';
import { type KeyEntry, PAGE_KEYS_MAX } from '../../../core/events/state/state-pages.ts';
import { flag, list, number, oneOf, optional, text, type ValuesOf } from '../../../core/kit/fields.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { type AdminRequestGroup, answered } from '../../ensemble/admin/admin-requests.ts';
import { wallMs } from '../../kit/clock.ts';
import { page } from '../operations/table.ts';
import type { Runtime } from '../runtime.ts';
import { storedKeyOf } from './key-requests.ts';
import { isCancelledWithAll, type RunRow, rowOf } from './run-row.ts';

export interface RunCounts {
  readonly byStatus: Readonly<Record<string, number>>;
  /** Runs of data format 6 get labels at their next turn. Until then no index has them. It counts the whole pipeline. */
  readonly unlabeled: number;
}

const pipeline = text();
const time = optional(number({ min: 0, max: Date.UTC(9999, 0) }));
/** The times are those of a run's start. A run without the label `started` counts as older than all others. */
const FILTER = { status: optional(text()), sinceMs: time, untilMs: time };
type Filter = ValuesOf<typeof FILTER>;
/** With the filter that has found the keys, a change spares the runs that have left it since. */
const CHANGE = { pipeline, keys: list(text()), ...FILTER };

export const RUN_REQUESTS = {
  'runs.pipelines': answered('read', {}, async (_, { host }) => {
    const names: string[] = [];
    for (const { name, stall } of host.pipelines.status().pipelines) {
      const isConfigured = host.pipelines.config.pipelines.some((one) => one.name === name);
      // A query would wait for a store that loads.
      if (isConfigured && stall?.cause !== 'loading' && (await hasRuns(host, name))) names.push(name);
    }
    return names;
  }),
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
  'runs.newest': answered('read', { pipeline, ...FILTER, ...page }, async (params, { host, signal }) => {
    const { pipeline, status, sinceMs, untilMs, ...range } = params;
    const times = { by: 'started', since: labelOf(sinceMs), until: labelOf(untilMs) };
    const search = new NewestKeys({ ...range, ...times, where: { status: status ?? true } });
    for (; ; await nextTurn(undefined, { signal })) {
      const found = await host.pipelines.keysOf(pipeline).query(({ labels }) => search.step(labels));
      if (found === null) continue;
      const stored = await Promise.all(found.keys.map((key) => storedKeyOf(host, pipeline, key)));
      return { entries: stored.flatMap((one) => (one && rowOf(one)) ?? []), next: found.next };
    }
  }),
  /** The keys that a change of all matching runs would cover. A retry of all spares the runs that have refused their work. */
  'runs.select': answered(
    'read',
    { pipeline, to: oneOf(['retry', 'cancel']), ...FILTER, ...page },
    async ({ pipeline, to, prefix, after, limit, ...given }, { host }) => {
      const filter = { ...given, untilMs: Math.min(given.untilMs ?? Infinity, wallMs()) };
      const where = {
        ...(filter.status !== null && { status: filter.status }),
        ...(to === 'retry' && { problem: true as const }),
      };
      const { entries, next } = await host.pipelines
        .keysOf(pipeline)
        .entries({ prefix, after, limit, where, raw: true });
      const chosen = entries.filter((one) => {
        const run = matching(one, filter);
        return run !== null && (to === 'retry' ? run.canRetry : isCancelledWithAll(run, filter.status));
      });
      return { entries: chosen.map(({ key }) => key), next, untilMs: filter.untilMs };
    },
  ),
  /** Leaves out the keys that have no run to cancel. */
  'runs.cancel': answered('change', CHANGE, async (params, { host }) => {
    // The run checks the status again in its turn.
    const cancel = { afterMs: 0, data: params.status === null ? {} : { status: params.status } };
    const cancelled = await change(host, params, ({ canCancel }) => canCancel && { timers: { cancel } });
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

async function hasRuns({ pipelines }: Runtime, pipeline: string): Promise<boolean> {
  if (!pipelines.hasState(pipeline)) return false;
  for (const where of [{ workflow: true } as const, {}]) {
    const { entries } = await pipelines
      .keysOf(pipeline)
      .entries({ prefix: '', after: null, limit: 1, where, raw: true });
    if (entries.some(rowOf)) return true;
  }
  return false;
}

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
  changeOf: (run: RunRow, stored: KeyEntry) => KeyChange | false,
): Promise<ReadonlySet<unknown>> {
  if (keys.length > PAGE_KEYS_MAX) throw new RangeError(`expected up to ${PAGE_KEYS_MAX} keys, found ${keys.length}`);
  const changed = [...new Set(keys)].map(async (key) => {
    const stored = await storedKeyOf(host, pipeline, key);
    const run = stored && matching(stored, filter);
    const wanted = run && changeOf(run, stored);
    if (wanted) await host.setState(pipeline, key, wanted);
    return wanted ? [key] : [];
  });
  return new Set((await Promise.all(changed)).flat());
}

/** The same change as `retryRun` makes. */
function retryOf({ canRetry, status, workflow }: RunRow, { labels }: KeyEntry): KeyChange | false {
  const running = status !== 'running' && { labels: { workflow, status: 'running', started: labels?.started } };
  return canRetry && { timers: { retry: { afterMs: 0 } }, ...running };
}

function matching(stored: KeyEntry, { status, sinceMs, untilMs }: Filter): RunRow | null {
  const run = rowOf(stored);
  const startedMs = Date.parse(stored.labels?.started ?? '') || -1;
  const isInTime = startedMs >= (sinceMs ?? -1) && startedMs < (untilMs ?? Infinity);
  return isInTime && (status === null || run?.status === status) ? run : null;
}

function labelOf(timeMs: number | null): string | null {
  return timeMs === null ? null : new Date(timeMs).toISOString();
}

function sum(counts: readonly number[]): number {
  return counts.reduce((total, count) => total + count, 0);
}
