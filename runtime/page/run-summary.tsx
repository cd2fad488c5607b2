/** Workflows and jobs in the opening view: why runs are held, and how many are in each phase. */

import type { JSX } from 'preact';
import type { PipelineCard } from '#runtime/app/api/page-server/dashboard.js';
import type { RunsOverview } from '#runtime/app/api/requests/run-search.js';
import { HealthBadge } from './health.js';
import { linkTo } from './route.js';
import { PHASE_NAMES, PHASES, Uncounted } from './run-phases.js';
import { Count, countText, Table } from './widgets.js';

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
  readonly overviews: readonly RunsOverview[];
  readonly pipelines: readonly PipelineCard[];
}

export function RunsTable({ overviews, pipelines }: TableProps): JSX.Element | null {
  const rows = pipelines.flatMap((card) => {
    const overview = overviews.find(({ pipeline }) => pipeline === card.name);
    return overview === undefined ? [] : { card, ...overview };
  });
  return rows.length === 0 ? null : (
    <>
      <Table
        caption="Workflows and jobs"
        heads={['Workflow or job', 'Health', ...PHASE_NAMES.map((phase) => PHASES[phase][0])]}
        numbers={PHASE_NAMES.map((_, at) => 2 + at)}
        keys={rows.map(({ pipeline }) => pipeline)}
        rows={rows.map(({ card, pipeline, byPhase }) => [
          <a key="name" href={linkTo('pipelines', { name: pipeline })}>
            {pipeline}
          </a>,
          <HealthBadge key="health" pipeline={card} />,
          ...PHASE_NAMES.map((phase) => (
            <a key={phase} href={linkTo('runs', { pipeline, phase })}>
              <Count value={byPhase[phase]} />
            </a>
          )),
        ])}
      />
      {overviews.map((overview) => (
        <Uncounted key={overview.pipeline} overview={overview} />
      ))}
    </>
  );
}
