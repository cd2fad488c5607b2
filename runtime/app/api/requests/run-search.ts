/**
 * Finds and counts runs for the web page: by phase, by step and by error.
 *
 * The indexes find the runs of a phase, just as for a handle. No index has steps and errors, so a search for those reads runs, up to a
 * bound for each request.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { noRuns } from '../../../../core/events/entries/run-listing.ts';
import { positionOf as cursorOf } from '../../../../core/events/labels/label-index.ts';
import type { LabelFilter } from '../../../../core/events/labels/labels.ts';
import type { PageRequest } from '../../../../core/events/state/state-pages.ts';
import { pageRange } from '../../../../core/events/store/ordered-store.ts';
import { derived, flag, number, oneOf, optional, text } from '../../../../core/kit/fields.ts';
import { causeOf } from '../../../../plugins/runs/position.ts';
import { PHASES, type RunPhase } from '../../../../plugins/runs/run-state.ts';
import { endsBackoffs, type RunFilter } from '../../../../plugins/runs/selected.ts';
import { type AdminRequestGroup, answered } from '../../../kit/admin/admin-requests.ts';
import { wallMs } from '../../../kit/clock.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { page, peeksOf } from '../../calls/operations/table.ts';
import { isCancelledWithAll, type ListedRun, OperatorRuns } from './listed-runs.ts';

/**
 * Limits on how many runs we read: `atOnce` in one turn of the event loop, `page` for one page of a search, two for the steps and the
 * causes of an overview, and the last for the starts that are not handled yet.
 */
const READ_MAX = { atOnce: 100, page: 2000, steps: 50, causes: 10_000, unstarted: 1_000_000 } as const;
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
const SEARCH = { pipeline, ...FILTER, ...page };
const OVERVIEW = { pipeline: optional(pipeline), prefix: page.prefix };
type Range = PageRequest & { readonly reverse?: boolean };
type RunPage = { readonly entries: readonly ListedRun[]; readonly next: string | null };

export const RUN_SEARCH_REQUESTS = {
  'runs.pipelines': answered('read', {}, (_, { host }) => pipelinesWithRuns(host)),
  /** All workflows and jobs, also those that have no run yet. */
  'runs.startable': answered('read', {}, (_, { host }) => allQueues(host).map(({ pipeline }) => pipeline)),
  /** Of one pipeline, or of all that have runs. */
  'runs.overview': answered('read', OVERVIEW, async ({ pipeline, prefix }, { host, signal }) => {
    const names = pipeline === null ? await pipelinesWithRuns(host) : [pipeline];
    return await Promise.all(names.map((pipeline) => overviewOf(new OperatorRuns(host, { pipeline }), prefix, signal)));
  }),
  /** A page may be short or empty although it has a `next`. */
  'runs.newest': answered('read', SEARCH, async (params, { host, signal }) => {
    const runs = new OperatorRuns(host, params, signal);
    return await withUnstarted(runs, params, await newest(runs, params, signal));
  }),
  /** Only this list has the runs without labels. */
  'runs.byKey': answered('read', { ...SEARCH, reverse: flag(false) }, async (params, { host, signal }) => {
    const runs = new OperatorRuns(host, params);
    return await withUnstarted(runs, params, await byKey(runs, params, signal));
  }),
  /** The keys that a change of all matching runs would cover, some maybe twice. A retry of all spares the runs that have refused their work. */
  'runs.select': answered('read', { ...SEARCH, to: oneOf(['retry', 'cancel', 'remove']) }, async (params, { host }) => {
    const untilMs = Math.min(params.untilMs ?? Infinity, wallMs());
    const matching = new OperatorRuns(host, { ...params, untilMs });
    const needsProblem = params.to === 'retry' && !endsBackoffs(matching.isJob, params);
    // Read before any index, so that a start that is handled meanwhile is listed twice, and not missed.
    const isFirstOfCancel = params.to === 'cancel' && params.after === null;
    const unstarted = isFirstOfCancel ? await matching.unstarted(params.prefix, READ_MAX.unstarted) : [];
    const { keys, next } = await matching.backend.keys(
      requestOf(params, params, needsProblem ? { problem: true } : {}),
    );
    const chosen = [...(await matching.read(keys)), ...unstarted].filter((run) => isCoveredBy(params.to, run, params));
    const runs = chosen.map(({ phase, undos, undoCounts, isJob, isChild, retryVersion }) => ({
      phase,
      undos,
      undoCounts,
      isJob,
      isChild,
      retryVersion,
    }));
    return { entries: chosen.map(({ key }) => key), runs, next, untilMs };
  }),
} satisfies AdminRequestGroup<Runtime>;

/** The first page begins with the first runs that a pause holds back. Each replaces its key's earlier run. */
async function withUnstarted(runs: OperatorRuns, range: Range, { entries, next }: RunPage): Promise<RunPage> {
  const isHeldBack = range.after === null && peeksOf(runs.pipeline, runs.host).isPaused;
  const unstarted = isHeldBack ? await runs.unstarted(range.prefix, range.limit) : [];
  const keys = new Set(unstarted.map(({ key }) => key));
  return { entries: [...unstarted, ...entries.filter(({ key }) => !keys.has(key))], next };
}

function isCoveredBy(change: string, run: ListedRun, { status, phase }: RunFilter): boolean {
  if (change === 'cancel') return isCancelledWithAll(run, status ?? phase);
  return change === 'retry' ? run.canRetry && !run.repeatsWork : run.canRemove === true;
}

/** What the indexes can find of a filter. */
function requestOf({ status, phase, step }: RunFilter, { prefix, after, limit, reverse }: Range, labels?: LabelFilter) {
  // Only open runs wait for something, so this keeps a search for a step from reading the ended ones.
  const where: LabelFilter = { ...labels, ...(step != null && { waitsFor: true }), ...(status && { status }) };
  return { prefix, after, limit, reverse, where, phase: phase ?? undefined };
}

async function byKey(runs: OperatorRuns, { limit, ...range }: Range, signal: AbortSignal): Promise<RunPage> {
  const request = requestOf(runs.filter, { ...range, limit: Math.min(limit, READ_MAX.atOnce) });
  const entries: ListedRun[] = [];
  for (let next = range.after, read = request.limit; ; read += request.limit) {
    const found = await runs.backend.keys({ ...request, after: next });
    entries.push(...(await runs.read(found.keys)));
    if (entries.length > limit) return { entries: entries.slice(0, limit), next: entries[limit - 1]?.key ?? null };
    next = found.next;
    if (next === null || entries.length === limit || read >= Math.max(limit, READ_MAX.page)) return { entries, next };
    await nextTurn(undefined, { signal });
  }
}

async function newest(runs: OperatorRuns, range: Range, signal: AbortSignal): Promise<RunPage> {
  const { limit } = range;
  const { step, error, sinceMs = null, untilMs = null } = runs.filter;
  const needsReading = (step ?? error) !== null;
  const { keys, next } = await runs.backend.keys({
    ...requestOf(runs.filter, range, { status: true }),
    started: { since: labelOf(sinceMs), until: labelOf(untilMs) },
    limit: needsReading ? Math.max(limit, READ_MAX.page) : limit,
  });
  const entries: ListedRun[] = [];
  for (let at = 0; at < keys.length && entries.length <= limit; at += READ_MAX.atOnce) {
    entries.push(...(await runs.read(keys.slice(at, at + READ_MAX.atOnce))));
    await nextTurn(undefined, { signal });
  }
  const last = entries.length > limit ? entries[limit - 1] : undefined;
  return { entries: entries.slice(0, limit), next: last ? cursorOf(last.started, last.key) : next };
}

async function overviewOf(runs: OperatorRuns, prefix: string, signal: AbortSignal): Promise<RunsOverview> {
  const { host, pipeline, backend } = runs;
  const { 'not-started': notStarted = 0 } = await backend.countKeys({ by: 'status', prefix });
  // A job is one piece of work, and the work includes the starts that are not handled yet.
  const isQueue = prefix === '' && runs.isJob === true;
  const counts = await (isQueue ? backend.counts('phase') : backend.countKeys({ by: 'phase', prefix }));
  const byPhase = { ...noRuns(), ...counts };
  const range = { prefix, after: null, limit: READ_MAX.causes };
  const heldRuns = new OperatorRuns(host, { pipeline, phase: 'held' });
  const held = byPhase.held === 0 ? [] : (await byKey(heldRuns, range, signal)).entries;
  const all = [...(isQueue ? [] : await sampleOfOpenRuns(runs, prefix)), ...held];
  return {
    pipeline,
    byPhase,
    notStarted,
    steps: groupsOf(all.flatMap(({ steps }) => steps)),
    causes: groupsOf(held.map(({ key, error }) => causeOf(error ?? '', key))),
    read: all.length,
  };
}

/** The first open runs, and one for each value of the label `waitsFor`, so that a rare step is found too. */
async function sampleOfOpenRuns(runs: OperatorRuns, prefix: string): Promise<readonly ListedRun[]> {
  const keys = await runs.host.pipelines.keysOf(runs.pipeline).query(({ labels }) => {
    const firstWith = (where: LabelFilter, limit: number) => labels.candidates(where, pageRange({ prefix, limit }));
    const waits = [...labels.counts('waitsFor', READ_MAX.steps).keys()];
    return [
      ...firstWith({ status: 'running' }, READ_MAX.steps),
      ...waits.flatMap((waitsFor) => firstWith({ waitsFor }, 1)),
    ];
  });
  return (await runs.read(keys)).filter(({ phase }) => phase !== 'held');
}

function groupsOf(names: readonly string[]): Groups {
  const counts = new Map<string, number>();
  for (const name of names) counts.set(name, (counts.get(name) ?? 0) + 1);
  return [...counts].sort((a, b) => b[1] - a[1]).slice(0, GROUPS_MAX);
}

function allQueues(host: Runtime): readonly OperatorRuns[] {
  const isConfigured = (name: string) => host.pipelines.config.pipelines.some((one) => one.name === name);
  const { pipelines } = host.pipelines.status();
  // A query would wait for a store that loads.
  const loaded = pipelines.filter(({ name, stall }) => isConfigured(name) && stall?.cause !== 'loading');
  return loaded.map(({ name }) => new OperatorRuns(host, { pipeline: name })).filter(({ kind }) => kind !== undefined);
}

async function pipelinesWithRuns(host: Runtime): Promise<readonly string[]> {
  const names: string[] = [];
  for (const runs of allQueues(host)) if (await runs.hasAny()) names.push(runs.pipeline);
  return names;
}

function labelOf(timeMs: number | null): string | null {
  return timeMs === null ? null : new Date(timeMs).toISOString();
}
