/** Shows the runs of earlier releases, and those of their workers. */

import type { JSX } from 'preact';
import type { TimelineEntry } from '#core/events/timeline/entry.js';
import type { RunsOverview } from '#runtime/app/api/requests/run-search.js';
import { useAnswer } from './requests.js';
import { isRun, type Step } from './run-step.js';
import { countText } from './widgets.js';

export type Stored = Pick<TimelineEntry, 'state' | 'labels'>;

/** Up to data format 6, a run had no labels, and its state had its steps. */
export function headOf({ state, labels }: Stored = {}): Readonly<Record<string, unknown>> {
  return isRun(state) ? { workflow: state.workflow, status: state.status } : { ...labels };
}

/** Null unless the entry has such a state. */
export function changedStepsInState(before: Stored | undefined, { state }: Stored): readonly Step[] | null {
  if (!isRun(state)) return null;
  const known = new Set(isRun(before?.state) ? before.state.steps.map((step) => JSON.stringify(step)) : []);
  return state.steps.filter((step) => !known.has(JSON.stringify(step)));
}

/** A worker of an older release refuses this request, and cannot start runs either. */
export function useStartable(repeat: { readonly everyMs: number }): readonly string[] {
  return useAnswer<readonly string[]>('runs.startable', {}, repeat).answer ?? [];
}

/** How many open runs a worker of an older release has left out of `byPhase`. */
export const uncountedIn = ({ uncounted = 0 }: RunsOverview & { readonly uncounted?: number }) => uncounted;

export function Uncounted({ overview }: { readonly overview: RunsOverview }): JSX.Element | null {
  const uncounted = uncountedIn(overview);
  return uncounted === 0 ? null : (
    <p class="quiet">
      {overview.pipeline} has {countText(uncounted, 'more open run')} than the page counts by phase. To count a part,
      filter the list of runs by key.
    </p>
  );
}

export function Unlabeled({ pipeline, count }: { pipeline: string; count: number }): JSX.Element | null {
  return count === 0 ? null : (
    <p class="quiet">
      Not counted, and listed only under All: {countText(count, 'run')} from an earlier version. To include them here
      and in the health, run <code>threadkeeper events runs upgrade {pipeline}</code>.
    </p>
  );
}
