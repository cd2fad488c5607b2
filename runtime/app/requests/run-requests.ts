/**
 * Lists, counts and retries the runs of workflows, for the page and `threadkeeper events runs`.
 * A workflow is a plugin, so these requests know only what it stores: a run's labels, the head of its state, and the timer `retry`.
 */

import type { Labels } from '../../../core/events/labels/labels.ts';
import { TIMER_EVENT } from '../../../core/events/state/key-record.ts';
import { type KeyEntry, PAGE_KEYS_MAX } from '../../../core/events/state/state-pages.ts';
import { flag, list, optional, text } from '../../../core/kit/fields.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { type AdminRequestGroup, answered } from '../../ensemble/admin/admin-requests.ts';
import { page } from '../operations/table.ts';
import type { Runtime } from '../runtime.ts';
import { storedKeyOf } from './key-requests.ts';

const ERROR_CHARS_MAX = 300;

export interface RunRow {
  readonly key: string;
  readonly workflow: string;
  readonly status: string;
  readonly startedAtMs: number | null;
  readonly endedAtMs: number | null;
  readonly waitsFor: string | null;
  readonly error: string | null;
  /** It has failed, or waits for a redrive. */
  readonly canRetry: boolean;
  /** The same, unless `run` itself has thrown a NonRetryableError. */
  readonly hasProblem: boolean;
}

export interface RunCounts {
  readonly byStatus: Readonly<Record<string, number>>;
  /** Runs of data format 6 get labels at their next turn. Until then no index has them. It counts the whole pipeline. */
  readonly unlabeled: number;
}

const pipeline = text();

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
  /** Leaves out the keys that have no run to retry. */
  'runs.retry': answered('change', { pipeline, keys: list(text()) }, async ({ pipeline, keys }, { host }) => {
    if (keys.length > PAGE_KEYS_MAX) throw new RangeError(`expected up to ${PAGE_KEYS_MAX} keys, found ${keys.length}`);
    const events = (await host.deadLetters(pipeline)).map(({ event }) => propertiesOf(event));
    const retried = new Set<unknown>();
    await Promise.all([...new Set(keys)].map(async (key) => (await retry(host, pipeline, key)) && retried.add(key)));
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

/** The same change as `retryRun` makes. */
async function retry(host: Runtime, pipeline: string, key: string): Promise<boolean> {
  const stored = await storedKeyOf(host, pipeline, key);
  const run = stored && rowOf(stored);
  if (!run?.canRetry) return false;
  const labels = run.status === 'failed' && { labels: { workflow: run.workflow, status: 'running' } };
  await host.setState(pipeline, key, { timers: { retry: { afterMs: 0 } }, ...labels });
  return true;
}

function rowOf({ key, state, labels }: KeyEntry): RunRow | null {
  const head = propertiesOf(state);
  if (typeof head.workflow !== 'string' || typeof head.status !== 'string' || !Array.isArray(head.callers)) return null;
  const { status = head.status, waitsFor = null, problem } = labels ?? labelsOfOld(head);
  // A retry changes the label before the state.
  const { endedAtMs, error } = status === head.status ? head : propertiesOf(null);
  const message = status === 'running' ? (problem ?? error) : error;
  return {
    key,
    workflow: head.workflow,
    status,
    startedAtMs: typeof head.startedAtMs === 'number' ? head.startedAtMs : null,
    endedAtMs: typeof endedAtMs === 'number' ? endedAtMs : null,
    waitsFor,
    error: typeof message === 'string' ? message.slice(0, ERROR_CHARS_MAX) : null,
    canRetry: status === 'failed' || problem !== undefined,
    hasProblem: problem !== undefined,
  };
}

/** A run of data format 6 has no labels, but its state has its steps. */
function labelsOfOld({ status, error, steps }: Readonly<Record<string, unknown>>): Labels {
  if (status === 'failed') return { problem: String(error) };
  const all = status === 'running' && Array.isArray(steps) ? steps.map(propertiesOf) : [];
  const open = all.find((step) => ['pending', 'stuck'].includes(String(propertiesOf(step.undo ?? step).status)));
  if (open === undefined) return {};
  const waitsFor = `${open.undo ? 'the undo of ' : ''}${open.kind ?? 'step'} ${JSON.stringify(open.name)}`;
  const undo = propertiesOf(open.undo);
  return undo.status === 'stuck'
    ? { waitsFor: 'a redrive', problem: `${waitsFor} failed: ${undo.error}` }
    : { waitsFor };
}

function sum(counts: readonly number[]): number {
  return counts.reduce((total, count) => total + count, 0);
}
