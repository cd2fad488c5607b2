/** The words for the phases of runs, and their counts. Every screen takes both from here, so they agree. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { RunPhase } from '#runtime/app/api/requests/listed-runs.js';
import type { RunsOverview } from '#runtime/app/api/requests/run-search.js';
import type { Params } from './api.js';
import { type Asked, useAnswer } from './requests.js';
import { linkTo } from './route.js';
import { Badge, type Tone } from './widgets.js';

const EVERY_MS = 2000;
/** The process reads each held run for its cause, so a page that shows many asks less often. */
const PAUSE_MS_PER_RUN = 3;

export const PHASES: Readonly<Record<RunPhase, readonly [label: string, tone: Tone, meaning: string]>> = {
  waiting: ['Waiting', 'quiet', 'Waits for a slot'],
  delayed: ['Delayed', 'quiet', 'Waits for its start or its next attempt'],
  running: ['Running', 'busy', 'Is in a step'],
  suspended: ['Suspended', 'busy', 'Waits for an event, a sleep or a child'],
  held: ['Held', 'warn', 'Waits for you to retry or cancel it'],
  done: ['Done', 'good', 'Has succeeded'],
  failed: ['Failed', 'bad', 'Has ended with an error'],
  cancelled: ['Cancelled', 'quiet', 'Has ended after a cancel'],
};
export const PHASE_NAMES = Object.keys(PHASES) as readonly RunPhase[];
/** No phase: the key has only early events. */
export const NOT_STARTED = 'not-started';

export function useOverviews(params: Params): Asked<readonly RunsOverview[]> {
  const [everyMs, setEveryMs] = useState(EVERY_MS);
  const asked = useAnswer<readonly RunsOverview[]>('runs.overview', params, { everyMs });
  const wantedMs = Math.max(EVERY_MS, PAUSE_MS_PER_RUN * (asked.answer ?? []).reduce((sum, { read }) => sum + read, 0));
  if (wantedMs !== everyMs) setEveryMs(wantedMs);
  return asked;
}

/** Also for the status of a task's stream, which has the same words. */
export function PhaseBadge({ phase }: { readonly phase: string | null }): JSX.Element {
  const known = PHASE_NAMES.find((one) => one === phase);
  const [label, tone] = known === undefined ? ([phase ?? 'Not started', 'quiet'] as const) : PHASES[known];
  return <Badge tone={tone}>{label}</Badge>;
}

/** Such as `event "approved"` for `waitFor "approved"`. */
export function stepText(step: string): string {
  return step.replace(/^waitFor /, 'event ');
}

interface TilesProps {
  readonly overview: RunsOverview;
  /** That of the list below, if there is one. */
  readonly filter?: Readonly<Record<string, string | undefined>>;
}

export function PhaseTiles({ overview, filter }: TilesProps): JSX.Element {
  const { pipeline, byPhase, notStarted } = overview;
  const total = PHASE_NAMES.reduce((sum, phase) => sum + byPhase[phase], notStarted);
  const tile = (phase: string | undefined, count: number, [label, tone, meaning]: readonly string[]) => (
    <li key={label}>
      <a
        class={`card ${tone}`}
        href={linkTo('runs', { pipeline, ...filter, phase })}
        title={meaning}
        aria-current={filter !== undefined && phase === filter.phase ? 'true' : undefined}
      >
        <small>{label}</small> <b>{count.toLocaleString()}</b>
      </a>
    </li>
  );
  return (
    <ul class="tiles list phases" aria-label="Runs by phase">
      {tile(undefined, total, ['All', ''])}
      {PHASE_NAMES.map((phase) => tile(phase, byPhase[phase], PHASES[phase]))}
      {notStarted > 0 && tile(NOT_STARTED, notStarted, ['Not started', 'quiet', 'Has events, but no run yet'])}
    </ul>
  );
}
