/** Lists and counts the committed runs of one pipeline, for a handle, the web page and the command line (E403). */

import { RunFinder } from '../../../../core/events/entries/run-finder.ts';
import type { RunKind } from '../../../../core/events/entries/run-kind.ts';
import type { KeyPage, PhaseCounts, RunPageRequest, RunPhase } from '../../../../core/events/entries/run-listing.ts';
import { isEnd, noRuns } from '../../../../core/events/entries/run-listing.ts';
import type { CurrentKey } from '../../../../core/events/entries/viewed-key.ts';
import { NewestKeys } from '../../../../core/events/labels/newest-keys.ts';
import type { KeyStore } from '../../../../core/events/state/key-store.ts';
import { pageRange } from '../../../../core/events/store/ordered-store.ts';
import type { Clock } from '../../../../core/hooks/steps.ts';
import { takeTurn } from '../../../kit/take-turn.ts';
import type { KeyStates } from '../../base/state/key-states.ts';

const COUNTED_AT_ONCE = 250;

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
}

/** Use it only during the step. */
interface Step {
  readonly records: KeyStore;
  readonly finder: RunFinder;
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
    const { entries, next } = await this.#step(await this.#activityFor(request.phase), ({ records, finder, runOf }) =>
      this.#options.states.pageIn(records, request, finder.filter(request.where, request.phase), (_, key) =>
        runOf(key),
      ),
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
      const { entries, next } = await this.#step(activity, ({ records, finder }) =>
        this.#options.states.pageIn(records, { ...request, raw: true }, finder.filter(request.where, phase)),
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

  #activityFor(phase: RunPhase | undefined): Promise<Activity> {
    return this.#options.activity(isEnd(phase) || phase === 'held' ? 'local' : 'all');
  }

  /** Calls `use` once the phase index has caught up. That takes several turns if many runs have come due together. */
  async #step<Result>(activity: Activity, use: (step: Step) => Result): Promise<Result> {
    const { states, clock } = this.#options;
    for (;;) {
      const done = await states.show(null, (records) => {
        const nowMs = clock.now();
        if (!records.phases.catchUp(nowMs)) return null;
        const runOf = (key: string) => this.#kind.runOf({ ...activity.currentKey(records, key), nowMs });
        const present = { running: activity.runningKeys(), readPhase: (key: string) => runOf(key)?.phase };
        return { result: use({ records, finder: new RunFinder(records, present), runOf }) };
      });
      if (done !== null) return done.result;
      while (!(await states.query(({ phases }) => phases.catchUp(clock.now()), 'local')))
        await takeTurn(this.#options.clock);
    }
  }

  get #kind(): RunKind {
    const { states, pipeline } = this.#options;
    if (states.view?.runs !== undefined) return states.view.runs;
    throw new RangeError(`pipeline ${pipeline} has no runs: its handler is not a job or a workflow`);
  }
}
