/**
 * Finds and counts runs for the web page: by phase, by step and by error.
 *
 * The indexes find the runs of a phase, just as for a handle. No index has steps and errors, so a search for those reads runs, up to a
 * bound for each request.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { positionOf as cursorOf } from '../../../../core/events/labels/label-index.ts';
import type { LabelFilter } from '../../../../core/events/labels/labels.ts';
import type { KeyEntry, StatePage } from '../../../../core/events/state/state-pages.ts';
import { pageRange } from '../../../../core/events/store/ordered-store.ts';
import { derived, flag, number, oneOf, optional, text, type ValuesOf } from '../../../../core/kit/fields.ts';
import { countWork } from '../../../../plugins/runs/counts.ts';
import { causeOf } from '../../../../plugins/runs/position.ts';
import { PHASES, type RunPhase } from '../../../../plugins/runs/run-state.ts';
import { endsBackoffs, hasPosition, isInTime } from '../../../../plugins/runs/selected.ts';
import { type AdminRequestGroup, answered } from '../../../ensemble/admin/admin-requests.ts';
import { wallMs } from '../../../kit/clock.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { page, peeksOf } from '../../calls/operations/table.ts';
import { isCancelledWithAll, type ListedRun, listedRuns, runKindOf, storedKeyOf } from './listed-runs.ts';

/**
 * Limits on how many runs we read: `atOnce` in one turn of the event loop, `page` for one page of a search, and the last two for the
 * steps and the causes of an overview.
 */
const READ_MAX = { atOnce: 100, page: 2000, steps: 50, causes: 10_000 } as const;
const GROUPS_MAX = 50;

/** The most frequent first. */
export type Groups = readonly (readonly [name: string, runs: number])[];

export interface RunsOverview {
  readonly pipeline: string;
  /** What a handle's `counts({ by: 'phase' })` returns. */
  readonly byPhase: Readonly<Record<RunPhase, number>>;
  /** Keys that have only early events. */
  readonly notStarted: number;
  /** The steps that open runs are at, counted in a sample of them. */
  readonly steps: Groups;
  /** Why runs are held. */
  readonly causes: Groups;
  /** How many runs it has read for this. */
  readonly read: number;
  /** How many open runs are missing from `byPhase`. Only a worker of an older release leaves some out. */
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
  inCauses: derived<boolean | undefined>(flag()),
  sinceMs: time,
  untilMs: time,
};
const BY_KEY = { pipeline, ...FILTER, ...page, reverse: flag(false) };
type Scope = Readonly<Record<'pipeline' | 'prefix', string>>;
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
  'runs.byKey': answered('read', BY_KEY, (params, { host }) => byKey(host, params)),
  /** The keys that a change of all matching runs would cover. A retry of all spares the runs that have refused their work. */
  'runs.select': answered(
    'read',
    { pipeline, to: oneOf(['retry', 'cancel', 'remove']), ...FILTER, ...page },
    async ({ pipeline, to, prefix, after, limit, ...given }, { host }) => {
      const filter = { ...given, untilMs: Math.min(given.untilMs ?? Infinity, wallMs()) };
      const needsProblem = to === 'retry' && !endsBackoffs(runKindOf(host, pipeline)?.startRules.isJob, filter);
      const where = { ...labelsOf(filter), ...(needsProblem && { problem: true as const }) };
      const request = { prefix, after, limit, where, phase: filter.phase ?? undefined };
      const { entries, next } = await peeksOf(pipeline, host).lists.keys(request);
      const chosen = (await matchingRuns(host, pipeline, entries, filter)).filter((run) =>
        isCoveredBy(to, run, filter),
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

function isCoveredBy(change: string, run: ListedRun, { status, phase }: Filter): boolean {
  if (change === 'cancel') return isCancelledWithAll(run, status ?? phase);
  return change === 'retry' ? run.canRetry : run.canRemove === true;
}

export async function hasRuns(host: Runtime, pipeline: string): Promise<boolean> {
  if (!runKindOf(host, pipeline)) return false;
  for (const where of [{ workflow: true } as const, {}]) {
    const { entries } = await host.pipelines
      .keysOf(pipeline)
      .entries({ prefix: '', after: null, limit: 1, where, raw: true });
    if ((await listedRuns(host, pipeline, entries)).length > 0) return true;
  }
  return false;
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
function labelsOf({ status, step }: Filter): LabelFilter {
  // Only open runs wait for something, so this keeps a search for a step from reading the ended ones.
  return { ...(step !== null && { waitsFor: true }), ...(status && { status }) };
}

async function byKey(
  host: Runtime,
  { pipeline, prefix, after, limit, reverse, ...filter }: ValuesOf<typeof BY_KEY>,
): Promise<{ readonly entries: readonly ListedRun[]; readonly next: string | null }> {
  const request = { prefix, limit, reverse, where: labelsOf(filter), phase: filter.phase ?? undefined };
  const entries: ListedRun[] = [];
  for (let next = after, read = limit; ; read += limit) {
    const found = await peeksOf(pipeline, host).lists.keys({ ...request, after: next });
    entries.push(...(await matchingRuns(host, pipeline, found.entries, filter)));
    if (entries.length > limit) return { entries: entries.slice(0, limit), next: entries[limit - 1]?.key ?? null };
    next = found.next;
    if (next === null || entries.length === limit || read >= READ_MAX.page) return { entries, next };
    await nextTurn();
  }
}

async function newest(
  host: Runtime,
  { pipeline, prefix, after, limit, ...filter }: Filter & ValuesOf<typeof page> & { readonly pipeline: string },
  signal: AbortSignal,
): Promise<{ readonly entries: readonly ListedRun[]; readonly next: string | null }> {
  const needsReading = (filter.step ?? filter.error) !== null;
  const request = {
    by: 'started',
    since: labelOf(filter.sinceMs),
    until: labelOf(filter.untilMs),
    where: { status: true as const, ...labelsOf(filter) },
    prefix,
    after,
    limit: needsReading ? Math.max(limit, READ_MAX.page) : limit,
  };
  const found = await peeksOf(pipeline, host).lists.newest(request, filter.phase ?? undefined, signal);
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

async function overviewOf(host: Runtime, { pipeline, prefix }: Scope, signal: AbortSignal): Promise<RunsOverview> {
  const { 'not-started': notStarted = 0 } = await host.countStates(pipeline, { by: 'status', prefix });
  // A job is one piece of work, and the work includes the starts that are not handled yet.
  const isQueue = prefix === '' && runKindOf(host, pipeline)?.startRules.isJob === true;
  const byPhase = isQueue
    ? { suspended: 0, ...(await countWork(host, pipeline, { isJob: true })) }
    : await peeksOf(pipeline, host).lists.counts(prefix);
  const held = byPhase.held === 0 ? [] : await heldRuns(host, { pipeline, prefix }, signal);
  const all = [...(isQueue ? [] : await sampleOfOpenRuns(host, { pipeline, prefix })), ...held];
  return {
    pipeline,
    byPhase,
    notStarted,
    steps: groupsOf(all.flatMap(({ steps }) => steps)),
    causes: groupsOf(held.map(({ key, error }) => causeOf(error ?? '', key))),
    read: all.length,
    uncounted: 0,
  };
}

/** The first open runs, and one for each value of the label `waitsFor`, so that a rare step is found too. */
async function sampleOfOpenRuns(host: Runtime, { pipeline, prefix }: Scope): Promise<readonly ListedRun[]> {
  const keys = await host.pipelines.keysOf(pipeline).query(({ labels }) => {
    const firstWith = (where: LabelFilter, limit: number) => labels.candidates(where, pageRange({ prefix, limit }));
    const waits = [...labels.counts('waitsFor', READ_MAX.steps).keys()];
    return [
      ...firstWith({ status: 'running' }, READ_MAX.steps),
      ...waits.flatMap((waitsFor) => firstWith({ waitsFor }, 1)),
    ];
  });
  const runs = await listedRuns(
    host,
    pipeline,
    Array.from(new Set(keys), (key) => ({ key })),
  );
  return runs.filter(({ phase }) => phase !== 'held');
}

async function heldRuns(
  host: Runtime,
  { pipeline, prefix }: Scope,
  signal: AbortSignal,
): Promise<readonly ListedRun[]> {
  const request = { prefix, where: {}, phase: 'held', limit: READ_MAX.atOnce } as const;
  const runs: ListedRun[] = [];
  for (let after: string | null = null; ; await nextTurn(undefined, { signal })) {
    const { entries, next }: StatePage = await peeksOf(pipeline, host).lists.keys({ ...request, after });
    runs.push(...(await listedRuns(host, pipeline, entries)));
    if (next === null || runs.length >= READ_MAX.causes) return runs;
    after = next;
  }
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

function labelOf(timeMs: number | null): string | null {
  return timeMs === null ? null : new Date(timeMs).toISOString();
}
