/**
 * Finds and counts runs for the web page: by phase, by step and by error.
 *
 * No label has these, because a phase also depends on the time and on which tasks run. So the labels narrow the search, and the
 * handler's view says where each remaining run is, just as it tells a handle. Each request reads a bounded number of runs.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { RunPosition } from '../../../../core/events/entries/run-listing.ts';
import { positionOf as cursorOf } from '../../../../core/events/labels/label-index.ts';
import type { LabelFilter } from '../../../../core/events/labels/labels.ts';
import { NewestKeys } from '../../../../core/events/labels/newest-keys.ts';
import type { KeyEntry } from '../../../../core/events/state/state-pages.ts';
import { number, oneOf, optional, text, type ValuesOf } from '../../../../core/kit/fields.ts';
import { countWork } from '../../../../plugins/runs/counts.ts';
import { causeOf } from '../../../../plugins/runs/position.ts';
import type { RunQuery } from '../../../../plugins/runs/reader.ts';
import { PHASES, type RunPhase } from '../../../../plugins/runs/run-state.ts';
import { hasPosition, isInTime, LABELS_OF_PHASE } from '../../../../plugins/runs/selected.ts';
import { type AdminRequestGroup, answered } from '../../../ensemble/admin/admin-requests.ts';
import { wallMs } from '../../../kit/clock.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { page } from '../../calls/operations/table.ts';
import { isCancelledWithAll, type ListedRun, listedRuns, runKindOf, storedKeyOf } from './listed-runs.ts';

/**
 * Limits on how many runs we read: `atOnce` in one turn of the event loop, `page` for one page of a list, and the last for the counts
 * of one status.
 */
const READ_MAX = { atOnce: 100, page: 2000, counts: 10_000 } as const;
const GROUPS_MAX = 50;

/** The most frequent first. */
export type Groups = readonly (readonly [name: string, runs: number])[];

export interface RunsOverview {
  readonly pipeline: string;
  /** What a handle's `counts({ by: 'phase' })` returns. */
  readonly byPhase: Readonly<Record<RunPhase, number>>;
  /** Keys that have only early events. */
  readonly notStarted: number;
  /** The steps that open runs are at. */
  readonly steps: Groups;
  /** Why runs are held. */
  readonly causes: Groups;
  /** How many runs it has read for this. */
  readonly read: number;
  /** How many open runs were not read because of `READ_MAX`. They are missing from `byPhase`. */
  readonly uncounted: number;
}

const pipeline = text();
const time = optional(number({ min: 0, max: Date.UTC(9999, 0) }));
/** The times are those of a run's start. A run without the label `started` counts as older than all others. */
export const FILTER = {
  status: optional(text()),
  phase: optional(oneOf(PHASES)),
  step: optional(text()),
  error: optional(text()),
  sinceMs: time,
  untilMs: time,
};
type Filter = ValuesOf<typeof FILTER>;

export const RUN_SEARCH_REQUESTS = {
  'runs.pipelines': answered('read', {}, (_, { host }) => pipelinesWithRuns(host)),
  /** All workflows and jobs, also those that have no run yet. */
  'runs.startable': answered('read', {}, (_, { host }) => pipelinesForRuns(host)),
  /** Of one pipeline, or of all that have runs. */
  'runs.overview': answered(
    'read',
    { pipeline: optional(pipeline), prefix: page.prefix },
    async ({ pipeline, prefix }, { host, signal }): Promise<readonly RunsOverview[]> => {
      const names = pipeline === null ? await pipelinesWithRuns(host) : [pipeline];
      return await Promise.all(names.map((name) => overviewOf(host, { pipeline: name, prefix }, signal)));
    },
  ),
  /** A page may be short or empty although it has a `next`. */
  'runs.newest': answered('read', { pipeline, ...FILTER, ...page }, (params, { host, signal }) =>
    newest(host, params, signal),
  ),
  /** Only this list has the runs without labels. */
  'runs.byKey': answered('read', { pipeline, ...page }, async ({ pipeline, ...range }, { host }) => {
    const { entries, next } = await host.pipelines.keysOf(pipeline).entries({ ...range, raw: true });
    return { entries: await listedRuns(host, pipeline, entries), next };
  }),
  /** The keys that a change of all matching runs would cover. A retry of all spares the runs that have refused their work. */
  'runs.select': answered(
    'read',
    { pipeline, to: oneOf(['retry', 'cancel']), ...FILTER, ...page },
    async ({ pipeline, to, prefix, after, limit, ...given }, { host }) => {
      const filter = { ...given, untilMs: Math.min(given.untilMs ?? Infinity, wallMs()) };
      const where = { ...labelsOf(filter), ...(to === 'retry' && { problem: true as const }) };
      const { entries, next } = await host.pipelines
        .keysOf(pipeline)
        .entries({ prefix, after, limit, where, raw: true });
      const chosen = (await matchingRuns(host, pipeline, entries, filter)).filter((run) =>
        to === 'retry' ? run.canRetry : isCancelledWithAll(run, filter.status ?? filter.phase),
      );
      const runs = chosen.map(({ phase, undos, undoCounts, isJob, isChild, retryVersion }) => ({
        phase,
        undos,
        undoCounts,
        isJob,
        isChild,
        retryVersion,
      }));
      return { entries: chosen.map(({ key }) => key), runs, next, untilMs: filter.untilMs };
    },
  ),
} satisfies AdminRequestGroup<Runtime>;

export async function hasRuns(host: Runtime, pipeline: string): Promise<boolean> {
  return (await firstRun(host, pipeline)) !== null;
}

/** The runs of these keys that pass the filter. */
export async function matchingRuns(
  host: Runtime,
  pipeline: string,
  stored: readonly KeyEntry[],
  filter: Filter,
): Promise<ListedRun[]> {
  const inTime = stored.filter(({ labels }) => isInTime(filter, Date.parse(labels?.started ?? '') || -1));
  const runs = await listedRuns(host, pipeline, inTime);
  return runs.filter((run) => (filter.status ?? run.status) === run.status && hasPosition(filter, run.key, run));
}

/** Labels that all matching runs have. */
function labelsOf({ status, phase, step }: Filter): LabelFilter {
  // Only open runs wait for something, so this keeps a search for held runs from reading all failed ones.
  const isOpen = step !== null || phase === 'held';
  return { ...(phase && LABELS_OF_PHASE[phase]), ...(isOpen && { waitsFor: true }), ...(status && { status }) };
}

async function newest(
  host: Runtime,
  { pipeline, prefix, after, limit, ...filter }: Filter & ValuesOf<typeof page> & { readonly pipeline: string },
  signal: AbortSignal,
): Promise<{ readonly entries: readonly ListedRun[]; readonly next: string | null }> {
  const needsReading = (filter.phase ?? filter.step ?? filter.error) !== null;
  const search = new NewestKeys({
    by: 'started',
    since: labelOf(filter.sinceMs),
    until: labelOf(filter.untilMs),
    where: { status: true, ...labelsOf(filter) },
    prefix,
    after,
    limit: needsReading ? Math.max(limit, READ_MAX.page) : limit,
  });
  const step = () => host.pipelines.keysOf(pipeline).show(null, ({ labels }) => search.step(labels));
  let found = await step();
  for (; found === null; found = await step()) await nextTurn(undefined, { signal });
  const entries: ListedRun[] = [];
  const cursors = new Map<string, string>();
  for (let at = 0; at < found.keys.length && entries.length <= limit; at += READ_MAX.atOnce) {
    const keys = found.keys.slice(at, at + READ_MAX.atOnce);
    const stored = (await Promise.all(keys.map((key) => storedKeyOf(host, pipeline, key)))).flatMap((one) => one ?? []);
    for (const { key, labels } of stored) cursors.set(key, cursorOf(labels?.started ?? '', key));
    entries.push(...(await matchingRuns(host, pipeline, stored, filter)));
    await nextTurn(undefined, { signal });
  }
  if (entries.length <= limit) return { entries, next: found.next };
  return { entries: entries.slice(0, limit), next: cursors.get(entries[limit - 1]?.key ?? '') ?? null };
}

async function overviewOf(
  host: Runtime,
  { pipeline, prefix }: Readonly<Record<'pipeline' | 'prefix', string>>,
  signal: AbortSignal,
): Promise<RunsOverview> {
  const byStatus = await host.countStates(pipeline, { by: 'status', prefix });
  const { running = 0, held = 0, done = 0, failed = 0, cancelled = 0, 'not-started': notStarted = 0 } = byStatus;
  const read = (status: string) => positionsOf(host, { pipeline, prefix, status }, signal);
  // A job is one piece of work, so a queue's backlog need not be read.
  const isQueue = prefix === '' && (await firstRun(host, pipeline))?.isJob === true;
  const open = isQueue ? [] : await read('running');
  const all = [...open, ...(await read('held'))];
  const byPhase = { waiting: 0, delayed: 0, running: 0, suspended: 0, held, done, failed, cancelled };
  for (const { phase } of open) byPhase[phase] += 1;
  const causes = all.filter(({ phase }) => phase === 'held').map(({ key, error = '' }) => causeOf(error, key));
  return {
    pipeline,
    byPhase: isQueue ? { ...byPhase, ...(await countWork(host, pipeline, { isJob: true })) } : byPhase,
    notStarted,
    steps: groupsOf(all.flatMap(({ steps }) => steps)),
    causes: groupsOf(causes),
    read: all.length,
    uncounted: open.length < READ_MAX.counts ? 0 : Math.max(0, running - open.length),
  };
}

async function positionsOf(
  host: Runtime,
  { pipeline, prefix, status }: Readonly<Record<'pipeline' | 'prefix' | 'status', string>>,
  signal: AbortSignal,
): Promise<readonly (RunPosition & { readonly key: string })[]> {
  const found: (RunPosition & { readonly key: string })[] = [];
  const options = { prefix, where: { status }, query: { type: 'position' } satisfies RunQuery };
  for await (const { key, state } of host.states<RunPosition>(pipeline, options)) {
    if (state !== undefined && found.push({ key, ...state }) === READ_MAX.counts) break;
    if (found.length % READ_MAX.atOnce === 0) await nextTurn(undefined, { signal });
  }
  return found;
}

function groupsOf(names: readonly string[]): Groups {
  const counts = new Map<string, number>();
  for (const name of names) counts.set(name, (counts.get(name) ?? 0) + 1);
  return [...counts].sort((a, b) => b[1] - a[1]).slice(0, GROUPS_MAX);
}

function pipelinesForRuns(host: Runtime): readonly string[] {
  const names: string[] = [];
  for (const { name, stall } of host.pipelines.status().pipelines) {
    const isConfigured = host.pipelines.config.pipelines.some((one) => one.name === name);
    // A query would wait for a store that loads.
    if (isConfigured && stall?.cause !== 'loading' && runKindOf(host, name)) names.push(name);
  }
  return names;
}

async function pipelinesWithRuns(host: Runtime): Promise<readonly string[]> {
  const names: string[] = [];
  for (const name of pipelinesForRuns(host)) if (await hasRuns(host, name)) names.push(name);
  return names;
}

export async function firstRun(host: Runtime, pipeline: string): Promise<ListedRun | null> {
  if (!runKindOf(host, pipeline)) return null;
  for (const where of [{ workflow: true } as const, {}]) {
    const { entries } = await host.pipelines
      .keysOf(pipeline)
      .entries({ prefix: '', after: null, limit: 1, where, raw: true });
    const [run] = await listedRuns(host, pipeline, entries);
    if (run) return run;
  }
  return null;
}

function labelOf(timeMs: number | null): string | null {
  return timeMs === null ? null : new Date(timeMs).toISOString();
}
