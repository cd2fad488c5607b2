/**
 * Finds and counts runs for the web page: by phase, by step and by error.
 *
 * The indexes find the runs of a phase, just as for a handle. No index has steps and errors, so a search for those reads runs, up to a
 * bound for each request.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { type KeyPage, noRuns } from '../../../../core/events/entries/run-listing.ts';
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
import { page } from '../../calls/operations/table.ts';
import { isCancelledWithAll, type ListedRun, OperatorRuns } from './listed-runs.ts';

/**
 * Limits on how many runs we read: `atOnce` in one turn of the event loop, `selected` likewise for a selection, `page` for one page
 * of a search, and two for the steps and the causes of an overview.
 */
const READ_MAX = { atOnce: 100, selected: 500, page: 2000, steps: 50, causes: 10_000 } as const;
const GROUPS_MAX = 50;
/** Begins the cursor of a page that ends among the runs that no index has. */
const UNINDEXED = 'unindexed/';

/** The most frequent first. */
export type Groups = readonly (readonly [name: string, runs: number])[];

export interface RunsOverview {
  readonly pipeline: string;
  /** What a handle's `counts({ by: 'phase' })` returns, and the starts that wait behind a running job of their key. */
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
const SELECT = { ...SEARCH, to: oneOf(['retry', 'cancel', 'remove']) };
const OVERVIEW = { pipeline: optional(pipeline), prefix: page.prefix };
type Range = PageRequest & { readonly reverse?: boolean | undefined };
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
  'runs.newest': answered('read', SEARCH, (params, { host, signal }) =>
    newest(new OperatorRuns(host, params, signal), params, signal),
  ),
  /** Only this list has the runs without labels. */
  'runs.byKey': answered('read', { ...SEARCH, reverse: flag(false) }, (params, { host, signal }) =>
    byKey(new OperatorRuns(host, params), params, signal),
  ),
  /**
   * The keys that a change of all matching runs would cover, some maybe twice. A retry of all spares the runs that have refused their work.
   * Pass its `untilMs` to the next pages and to the change. If the first page has a `mark`, pass that to `runs.cancelAll`.
   */
  'runs.select': answered('read', SELECT, async ({ to, ...params }, { host }) => {
    // A run's start time is when the worker handles its start, so it cannot tell which starts of a backlog came before this call.
    const untilMs = to === 'cancel' ? params.untilMs : Math.min(params.untilMs ?? Infinity, wallMs());
    const matching = new OperatorRuns(host, { ...params, untilMs });
    const mark = to === 'cancel' && params.after === null && emptiesQueue(matching) ? await matching.mark() : undefined;
    const { entries, next } = await (to === 'cancel' ? toCancel(matching, params) : toChange(matching, params, to));
    const chosen = entries.filter((run) => isCoveredBy(to, run, params));
    const runs = chosen.map(({ phase, startId, undos, undoCounts, isJob, isChild, retryVersion }) => ({
      phase,
      startId,
      undos,
      undoCounts,
      isJob,
      isChild,
      retryVersion,
    }));
    return { entries: chosen.map(({ key }) => key), runs, next, untilMs, mark };
  }),
} satisfies AdminRequestGroup<Runtime>;

/**
 * Whether a cancel can be one decision, as that of a handle is. With any other filter, it names the runs that you have seen. A decision
 * would also take those that get there while you read the dialog, such as a run that is held meanwhile.
 */
function emptiesQueue({ filter: { status, phase, step, error }, isJob }: OperatorRuns): boolean {
  return (status ?? step ?? error) == null && (phase == null || (phase === 'waiting' && isJob === true));
}

async function toCancel(runs: OperatorRuns, range: Range): Promise<RunPage> {
  const isFirst = range.after === null;
  // Read before any index, so that a start that is handled meanwhile is listed twice, and not missed.
  const unhandled = isFirst ? await runs.unhandledKeys(range.prefix) : undefined;
  const others = isFirst ? [...(unhandled ?? []), ...(await keysWithNext(runs, range))] : [];
  const { keys, next } = await runs.backend.keys(requestOf(runs.filter, range));
  const entries: ListedRun[] = [];
  const all = [...new Set([...keys, ...others])];
  const previewed = unhandled ?? (await runs.unhandledAmong(keys));
  for (let at = 0; at < all.length; at += READ_MAX.selected)
    entries.push(...(await runs.read(all.slice(at, at + READ_MAX.selected), previewed)));
  return { entries, next };
}

async function toChange(runs: OperatorRuns, range: Range, change: 'retry' | 'remove'): Promise<RunPage> {
  const needsProblem = change === 'retry' && !endsBackoffs(runs.isJob, runs.filter);
  const { keys, next } = await runs.backend.keys(requestOf(runs.filter, range, needsProblem ? { problem: true } : {}));
  return { entries: await runs.read(keys), next };
}

/** A running job is not in these phases, but the start that waits behind it may be. */
async function keysWithNext(runs: OperatorRuns, { prefix }: Range): Promise<readonly string[]> {
  const { phase } = runs.filter;
  return phase === 'waiting' || phase === 'delayed' ? await runs.busyKeys(prefix) : [];
}

/** The keys that a list has to read although no index leads to them. `paused` has those with unhandled events. */
async function unindexedOf(runs: OperatorRuns, range: Range) {
  const paused = await runs.pausedKeys(range.prefix);
  return { paused, keys: [...new Set([...paused, ...(await keysWithNext(runs, range))])] };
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
  const unindexed = await unindexedOf(runs, request);
  const entries: ListedRun[] = [];
  for (let next = range.after, read = request.limit; ; read += request.limit) {
    const page = { ...request, after: next };
    const found = withKeys(await runs.backend.keys(page), unindexed.keys, page);
    entries.push(...(await runs.read(found.keys, unindexed.paused)));
    if (entries.length > limit) return { entries: entries.slice(0, limit), next: entries[limit - 1]?.key ?? null };
    next = found.next;
    if (next === null || entries.length === limit || read >= Math.max(limit, READ_MAX.page)) return { entries, next };
    await nextTurn(undefined, { signal });
  }
}

/** Sorts further keys into an index's page. */
function withKeys(page: KeyPage, more: readonly string[], { after, limit, reverse }: Range): KeyPage {
  const isBefore = (a: string, b: string): boolean => (reverse ? a > b : a < b);
  const isOnPage = (key: string): boolean =>
    (after === null || isBefore(after, key)) && (page.next === null || !isBefore(page.next, key));
  const keys = [...new Set([...page.keys, ...more.filter(isOnPage)])].sort((a, b) => (isBefore(a, b) ? -1 : 1));
  return keys.length > limit ? { keys: keys.slice(0, limit), next: keys[limit - 1] ?? null } : { ...page, keys };
}

/** The runs that no index has are the newest, so they come first. */
async function newest(runs: OperatorRuns, range: Range, signal: AbortSignal): Promise<RunPage> {
  const { after, limit } = range;
  const unindexed = await unindexedOf(runs, range);
  const skipped = new Set(unindexed.keys);
  if (after !== null && !after.startsWith(UNINDEXED)) return await newestInIndex(runs, range, skipped, signal);
  const keys = unindexed.keys.toReversed();
  const rest = keys.slice(after === null ? 0 : keys.indexOf(after.slice(UNINDEXED.length)) + 1);
  const taken = rest.slice(0, Math.max(limit, READ_MAX.page));
  const found = await readUpTo(limit, taken, (some) => runs.read(some, unindexed.paused), signal);
  if (found.length >= limit) return { entries: found.slice(0, limit), next: UNINDEXED + found[limit - 1]?.key };
  if (taken.length < rest.length) return { entries: found, next: UNINDEXED + taken.at(-1) };
  const { entries, next } = await newestInIndex(
    runs,
    { ...range, after: null, limit: limit - found.length },
    skipped,
    signal,
  );
  return { entries: [...found, ...entries], next };
}

async function newestInIndex(
  runs: OperatorRuns,
  range: Range,
  skipped: ReadonlySet<string>,
  signal: AbortSignal,
): Promise<RunPage> {
  const { limit } = range;
  const { step, error, sinceMs = null, untilMs = null } = runs.filter;
  const needsReading = (step ?? error) !== null;
  const { keys, next } = await runs.backend.keys({
    ...requestOf(runs.filter, range, { status: true }),
    started: { since: labelOf(sinceMs), until: labelOf(untilMs) },
    limit: needsReading ? Math.max(limit, READ_MAX.page) : limit,
  });
  const wanted = keys.filter((key) => !skipped.has(key));
  const entries = await readUpTo(limit, wanted, (some) => runs.read(some), signal);
  const last = entries.length > limit ? entries[limit - 1] : undefined;
  return { entries: entries.slice(0, limit), next: last ? cursorOf(last.started, last.key) : next };
}

/** Reads the keys in their order, until it has more runs than the limit. */
async function readUpTo(
  limit: number,
  keys: readonly string[],
  read: (keys: readonly string[]) => Promise<readonly ListedRun[]>,
  signal: AbortSignal,
): Promise<readonly ListedRun[]> {
  const runs: ListedRun[] = [];
  for (let at = 0; at < keys.length && runs.length <= limit; at += READ_MAX.atOnce) {
    runs.push(...(await read(keys.slice(at, at + READ_MAX.atOnce))));
    await nextTurn(undefined, { signal });
  }
  return runs;
}

async function overviewOf(runs: OperatorRuns, prefix: string, signal: AbortSignal): Promise<RunsOverview> {
  const { host, pipeline, backend } = runs;
  const { 'not-started': notStarted = 0 } = await backend.countKeys({ by: 'status', prefix });
  // A job is one piece of work, and the work includes the starts that are not handled yet.
  const isQueue = prefix === '' && runs.isJob === true;
  const counts = await (isQueue ? backend.counts('phase') : backend.countKeys({ by: 'phase', prefix }));
  const byPhase = { ...noRuns(), ...counts };
  if (runs.isJob && byPhase.running > 0) {
    const busy = await runs.read(await runs.busyKeys(prefix), await runs.pausedKeys(prefix));
    for (const { nextPhase } of busy) if (nextPhase !== undefined) byPhase[nextPhase] += 1;
  }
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
