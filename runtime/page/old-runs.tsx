/** Shows the runs of data format 6, which have no labels. */

import type { JSX } from 'preact';
import type { TimelineEntry } from '#core/events/timeline/entry.js';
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

export function Unlabeled({ pipeline, count }: { pipeline: string; count: number }): JSX.Element | null {
  return count === 0 ? null : (
    <p class="quiet">
      Not counted, and listed only under All: {countText(count, 'run')} from an earlier version. To include them here
      and in the health, run <code>threadkeeper events runs upgrade {pipeline}</code>.
    </p>
  );
}
