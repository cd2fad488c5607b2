/** Workflows and jobs in the opening view: why runs are held, and how many are in each phase. */

import type { JSX } from 'preact';
import type { PipelineCard } from '#runtime/app/api/page-server/dashboard.js';
import type { RunsOverview } from '#runtime/app/api/requests/run-search.js';
import { verdictOf } from './health.js';
import { type PipelineRow, PipelineTable } from './pipeline-table.js';
import { linkTo } from './route.js';
import { PHASE_NAMES, PHASES } from './run-phases.js';
import { Count, countText } from './widgets.js';

const CAUSES_MAX = 8;

export function HeldRuns({ overviews }: { readonly overviews: readonly RunsOverview[] }): JSX.Element | null {
  const shown = overviews
    .flatMap(({ pipeline, causes }) => causes.map(([error, count]) => ({ pipeline, error, count })))
    .sort((a, b) => b.count - a.count)
    .slice(0, CAUSES_MAX);
  const held = overviews.reduce((sum, { byPhase }) => sum + byPhase.held, 0);
  const others = shown.reduce((left, { count }) => left - count, held);
  return shown.length === 0 ? null : (
    <section class="card held" aria-label="Held runs by cause">
      <h2>Held runs by cause</h2>
      <ul class="list">
        {shown.map(({ pipeline, error, count }) => (
          <li key={`${pipeline} ${error}`}>
            <a href={linkTo('runs', { pipeline, phase: 'held', error })}>
              {countText(count, 'run')} of {pipeline}
            </a>
            <span>{error}</span>
          </li>
        ))}
      </ul>
      {others > 0 && <p class="more quiet">and {countText(others, 'more held run')}</p>}
    </section>
  );
}

interface TableProps {
  /** Null until they have arrived. */
  readonly overviews: readonly RunsOverview[] | null;
  readonly pipelines: readonly PipelineCard[];
}

export function RunsTable({ overviews, pipelines }: TableProps): JSX.Element {
  const rows = pipelines.map((card) =>
    rowOf(
      card,
      overviews?.find(({ pipeline }) => pipeline === card.name),
      overviews !== null,
    ),
  );
  return (
    <PipelineTable
      caption="Workflows and jobs"
      subject="Workflow or job"
      heads={PHASE_NAMES.map((phase) => PHASES[phase][0])}
      rows={rows}
    />
  );
}

/** A pipeline without a stored run has no overview, but starts may wait in its topic. */
function rowOf(card: PipelineCard, overview: RunsOverview | undefined, isCounted: boolean): PipelineRow {
  const { name: pipeline, work, stall } = card;
  const counts: Partial<RunsOverview['byPhase']> = overview?.byPhase ?? {
    waiting: work.waiting,
    running: work.running,
  };
  const isKnown = isCounted && stall?.cause !== 'loading';
  const isUnused = isKnown && overview === undefined && verdictOf(card).label === 'Idle';
  const figures = PHASE_NAMES.map((phase) => {
    const count = isKnown ? (counts[phase] ?? 0) : null;
    const link = (
      <a href={linkTo('runs', { pipeline, phase })}>
        <Count value={count} tone={phase === 'failed' || phase === 'held' ? 'problem' : ''} />
      </a>
    );
    return [count, link] as const;
  });
  return { card, note: isUnused ? 'No runs' : undefined, figures };
}
