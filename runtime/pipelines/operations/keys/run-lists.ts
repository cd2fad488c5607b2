/** Lists and counts the committed runs of one pipeline, for a handle, the web page and the command line (E403). Open cancels count (E470). */

import { RunFinder } from '../../../../core/events/entries/run-finder.ts';
import type { RunKind } from '../../../../core/events/entries/run-kind.ts';
import type { KeyPage, PhaseCounts, RunPageRequest, RunPhase } from '../../../../core/events/entries/run-listing.ts';
import { isEnd, noRuns } from '../../../../core/events/entries/run-listing.ts';
import type { CurrentKey } from '../../../../core/events/entries/viewed-key.ts';
import type { KeyFilter } from '../../../../core/events/labels/label-index.ts';
import { NewestKeys } from '../../../../core/events/labels/newest-keys.ts';
import { type CancelledRuns, countsByStatus, noPlaces } from '../../../../core/events/state/cancelled-runs.ts';
import type { KeyStore } from '../../../../core/events/state/key-store.ts';
import type { StatePage } from '../../../../core/events/state/state-pages.ts';
import { pageRange } from '../../../../core/events/store/ordered-store.ts';
import type { Clock } from '../../../../core/hooks/steps.ts';
import { takeTurn } from '../../../kit/take-turn.ts';
import type { KeyStates } from '../../base/state/key-states.ts';
import type { Decisions } from '../../runs/decisions/decisions.ts';

const COUNTED_AT_ONCE = 250;
const SKIPPED_AT_ONCE = 1000;
/** There are fewer statuses than this. */
const STATUSES_MAX = 100;

/** What the store does not know: which tasks run. */
export interface Activity {
  runningKeys(): ReadonlySet<string>;
  currentKey(records: KeyStore, key: string): CurrentKey;
}

interface RunListsOptions {
  readonly pipeline: string;
  readonly states: KeyStates;
  readonly clock: Clock;
  /** `local` does not ask the other processes. */
  activity(scope: 'all' | 'local'): Promise<Activity>;
  decisions(): Promise<Decisions | undefined>;
}

/** Use it only during the step. */
interface Step {
  readonly records: KeyStore;
  readonly finder: RunFinder;
  readonly cancelled: CancelledRuns | null;
  runOf(key: string): ReturnType<RunKind['runOf']>;
}

/** It costs nothing to create. */
export class RunLists {
  readonly #options: RunListsOptions;

  constructor(options: RunListsOptions) {
    this.#options = options;
  }

  /** A page of runs in key order, as a handle shows them. */
  async runs(request: RunPageRequest): Promise<{ entries: { key: string; run: object }[]; next: string | null }> {
    const { entries, next } = await this.#page(await this.#activityFor(request.phase), request, (step, filter) =>
      this.#options.states.pageIn(step.records, request, filter, (_, key) => step.runOf(key)),
    );
    // We copy the runs as JSON, so that a call has the same result in every process.
    const runs = entries.flatMap(({ key, state }) => (state ? { key, run: JSON.parse(JSON.stringify(state)) } : []));
    return { entries: runs, next };
  }

  /** A page of keys, also of those that have no run yet. */
  async keys({ phase, started, ...request }: RunPageRequest, signal?: AbortSignal): Promise<KeyPage> {
    // Without a phase, the labels alone find the keys.
    const activity = await (phase === undefined ? this.#options.activity('local') : this.#activityFor(phase));
    if (started === undefined) {
      const { entries, next } = await this.#page(activity, { ...request, phase }, ({ records }, filter) =>
        this.#options.states.pageIn(records, { ...request, raw: true }, filter),
      );
      return { keys: entries.map(({ key }) => key), next };
    }
    const search = new NewestKeys({ ...request, ...started, by: 'started' });
    for (;;) {
      const found = await this.#step(activity, ({ records, finder }) =>
        search.step(records.labels, finder.filter(request.where, phase)),
      );
      if (found !== null) return found;
      await takeTurn(this.#options.clock);
      signal?.throwIfAborted();
    }
  }

  /** Reads a page. A cancel may have taken nearly all candidates, so this then looks further until the page is full. */
  async #page(
    activity: Activity,
    request: RunPageRequest,
    read: (step: Step, filter: KeyFilter) => StatePage,
  ): Promise<StatePage> {
    const found: string[] = [];
    for (let { after } = request; ; await takeTurn(this.#options.clock)) {
      const page = await this.#step(activity, (step) => {
        const filter = step.finder.filter(request.where, request.phase);
        if (step.cancelled === null && after === request.after) return read(step, filter);
        const keys = filter.candidates(pageRange({ ...request, after, limit: SKIPPED_AT_ONCE }));
        for (const key of keys) if (found.length < request.limit && filter.matches(key)) found.push(key);
        after = keys.at(-1) ?? null;
        const isComplete = found.length === request.limit || keys.length < SKIPPED_AT_ONCE;
        return isComplete ? read(step, { ...filter, candidates: () => found }) : null;
      });
      if (page !== null) return page;
    }
  }

  /** Like `countStates` by the label `status`. Null if that is right, because no cancel is open. */
  async countsByStatus(prefix: string): Promise<Record<string, number> | null> {
    const { states, clock } = this.#options;
    const decisions = await this.#options.decisions();
    const isOpen = await states.query((records) => decisions?.catchUp(records) === false || decisions?.unswept.isOn);
    if (!isOpen) return null;
    const activity = await this.#options.activity('local');
    if (prefix === '') {
      const countAll = ({ records, cancelled }: Step) =>
        countsByStatus(records.labels.counts('status', STATUSES_MAX), cancelled?.counts() ?? noPlaces());
      return Object.fromEntries(await this.#step(activity, countAll));
    }
    const counts: Record<string, number> = {};
    for (let after: string | undefined; ; await takeTurn(clock)) {
      const range = pageRange({ prefix, after, limit: COUNTED_AT_ONCE });
      const page = await this.#step(activity, ({ records: { labels }, cancelled }) => {
        const statusOf = (key: string) => (cancelled?.has(key) ? 'cancelled' : (labels.labelOf(key, 'status') ?? ''));
        return labels.candidates({ status: true }, range).map((key) => ({ key, status: statusOf(key) }));
      });
      for (const { status } of page) counts[status] = (counts[status] ?? 0) + 1;
      if (page.length < COUNTED_AT_ONCE) return counts;
      after = page.at(-1)?.key;
    }
  }

  /** The indexes have the counts of a whole pipeline. Keys with a prefix are counted page by page. */
  async counts(prefix: string): Promise<PhaseCounts> {
    const activity = await this.#options.activity('all');
    let counts: PhaseCounts | undefined;
    for (let after: string | undefined; ; await takeTurn(this.#options.clock)) {
      const range = pageRange({ prefix, after, limit: COUNTED_AT_ONCE });
      const page = await this.#step(activity, ({ records: { phases, labels }, finder }) => {
        const keys = prefix === '' ? phases.keysIn('unsure', range) : labels.candidates({ status: true }, range);
        const sure = prefix === '' ? finder.countSure() : noRuns();
        return { keys, sure, phases: keys.flatMap((key) => finder.phaseOf(key) ?? []) };
      });
      counts ??= page.sure;
      for (const phase of page.phases) counts[phase] += 1;
      if (page.keys.length < COUNTED_AT_ONCE) return counts;
      after = page.keys.at(-1);
    }
  }

  /** The phases in which `counts` has these keys. */
  async phasesOf(keys: readonly string[]): Promise<readonly RunPhase[]> {
    const activity = await this.#options.activity('all');
    return await this.#step(activity, ({ finder }) => keys.flatMap((key) => finder.phaseOf(key) ?? []));
  }

  #activityFor(phase: RunPhase | undefined): Promise<Activity> {
    return this.#options.activity(isEnd(phase) || phase === 'held' ? 'local' : 'all');
  }

  /** Calls `use` once the phase index and the open cancels have caught up. That takes several turns if many runs have changed. */
  async #step<Result>(activity: Activity, use: (step: Step) => Result): Promise<Result> {
    const { states, clock } = this.#options;
    for (;;) {
      const decisions = await this.#options.decisions();
      const catchUp = (records: KeyStore): boolean =>
        records.phases.catchUp(clock.now()) && decisions?.catchUp(records) !== false;
      const done = await states.show(null, (records) => {
        if (!catchUp(records) || decisions?.isClosed) return null;
        const nowMs = clock.now();
        const cancelled = decisions?.unswept.isOn ? decisions.unswept : null;
        const runOf = (key: string) => this.#kind.runOf({ ...activity.currentKey(records, key), nowMs });
        const present = { running: activity.runningKeys(), cancelled, readPhase: (key: string) => runOf(key)?.phase };
        return { result: use({ records, finder: new RunFinder(records, present), cancelled, runOf }) };
      });
      if (done !== null) return done.result;
      while (!(await states.query(catchUp, 'local'))) await takeTurn(clock);
    }
  }

  get #kind(): RunKind {
    const { states, pipeline } = this.#options;
    if (states.view?.runs !== undefined) return states.view.runs;
    throw new RangeError(`pipeline ${pipeline} has no runs: its handler is not a job or a workflow`);
  }
}
