/** The opening view: whether work is getting done and why not, the graph, the last hour, and a row for each pipeline. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Dashboard, PipelineCard } from '#runtime/app/api/page-server/dashboard.js';
import { HistoryCharts } from './chart.js';
import { Graph } from './graph.js';
import { Findings, HealthBadge, isReader, rankOf, summaryOf, workingPipelines } from './health.js';
import { Icon } from './icons.js';
import { PipelineView } from './pipeline.js';
import { linkTo, type ViewProps } from './route.js';
import { useOverviews } from './run-phases.js';
import { HeldRuns, RunsTable } from './run-summary.js';
import { Badge, Count, countText, durationText, Field, Heading, Loading, rateText, Table } from './widgets.js';

const FINDINGS_MAX = 8;
const GRAPHED_MAX = 30;
const ROWS_MAX = 100;

export function PipelinesView({ dashboard, refresh, params }: ViewProps): JSX.Element {
  if (dashboard === null) return <Loading />;
  if (params.name !== undefined)
    return <PipelineView key={params.name} dashboard={dashboard} refresh={refresh} params={params} />;
  return <AllPipelines dashboard={dashboard} />;
}

function AllPipelines({ dashboard }: { readonly dashboard: Dashboard }): JSX.Element {
  const { pipelines, topics } = dashboard;
  const { answer, problem } = useOverviews({});
  const overviews = answer ?? [];
  const worstFirst = pipelines.toSorted((a, b) => rankOf(a) - rankOf(b) || Number(isReader(b)) - Number(isReader(a)));
  const handlers = worstFirst.filter(
    (one) => isReader(one) && !overviews.some(({ pipeline }) => pipeline === one.name),
  );
  const graphed = new Set(worstFirst.slice(0, GRAPHED_MAX));
  return (
    <>
      <Heading title="Pipelines" />
      <Summary dashboard={dashboard} worstFirst={worstFirst} />
      <Damage damaged={dashboard.damaged} />
      <HeldRuns overviews={overviews} />
      <RunsTable overviews={overviews} pipelines={worstFirst} />
      {problem !== null && (
        <p class="quiet" title={problem}>
          The runs could not be counted.
        </p>
      )}
      {pipelines.length > 0 && <Graph pipelines={pipelines.filter((one) => graphed.has(one))} dashboard={dashboard} />}
      {pipelines.length > GRAPHED_MAX && (
        <p class="quiet">
          The graph shows {GRAPHED_MAX} of {countText(pipelines.length, 'pipeline')}, unhealthy ones first. See all{' '}
          <a href={linkTo('topics')}>{countText(topics.length, 'topic')}</a>.
        </p>
      )}
      {pipelines.some(isReader) && <HistoryCharts pipeline={null} />}
      {handlers.length > 0 && <PipelineTable pipelines={handlers} />}
    </>
  );
}

function Summary({
  dashboard,
  worstFirst,
}: {
  dashboard: Dashboard;
  worstFirst: readonly PipelineCard[];
}): JSX.Element {
  const { tone, headline } = summaryOf(dashboard);
  const { pipelines, replicas, processes } = dashboard;
  const sum = (of: (one: PipelineCard) => number | null): number =>
    pipelines.reduce((all, one) => all + (of(one) ?? 0), 0);
  const working = workingPipelines(dashboard).length;
  const figures = [
    working > 0 && countText(working, 'pipeline'),
    working === 0 && tone === 'good' && 'Add a pipeline with a handler to your configuration',
    pipelines.some(({ rate }) => rate !== null) && `${rateText(sum(({ rate }) => rate))} events per second`,
    pipelines.some(isReader) && `${sum(({ work }) => work.waiting).toLocaleString()} waiting`,
    replicas !== null && `${replicas.serving} of ${replicas.total} replicas serving`,
    processes > 1 && `${processes} processes; the charts show this one`,
  ];
  const findings = [
    ...dashboard.findings,
    ...worstFirst.flatMap(({ name, findings: own }) => own.map((finding) => ({ ...finding, pipeline: name }))),
  ];
  return (
    <section class="card summary" aria-label="Health">
      <div class={`verdict ${tone}`}>
        <Icon name={tone} />
        <output>{headline}</output>
        <span>{figures.filter(Boolean).join(' · ')}</span>
      </div>
      <Findings findings={findings.slice(0, FINDINGS_MAX)} linkable={pipelines} />
      {findings.length > FINDINGS_MAX && <p class="more">and {findings.length - FINDINGS_MAX} more</p>}
    </section>
  );
}

export function Damage({ damaged }: Pick<Dashboard, 'damaged'>): JSX.Element | null {
  if (damaged.length === 0) return null;
  const rows = damaged.flatMap(({ topic, partition, stoppedFor, losses }) => {
    const row = (state: string, cause: string) => [
      <a key="topic" href={linkTo('topics', { topic })}>
        {topic}/{partition}
      </a>,
      <Badge key="state" tone="bad">
        {state}
      </Badge>,
      cause,
    ];
    return [
      ...(stoppedFor === null ? [] : [row('stopped', stoppedFor)]),
      ...losses.map(({ message }) => row('damaged', message)),
    ];
  });
  return <Table caption="Damaged partitions" heads={['Damaged partition', 'State', 'Cause']} rows={rows} />;
}

function PipelineTable({ pipelines }: { readonly pipelines: readonly PipelineCard[] }): JSX.Element {
  const [filter, setFilter] = useState('');
  const found = pipelines.filter(({ name }) => name.toLowerCase().includes(filter.toLowerCase()));
  const shown = found.slice(0, ROWS_MAX);
  return (
    <>
      {pipelines.length > 20 && <Field label="Filter by name" type="search" value={filter} onValue={setFilter} />}
      <Table
        caption="Pipelines"
        heads={[
          'Pipeline',
          'Health',
          'Per second',
          'Handled',
          'Waiting',
          'Longest wait',
          'Running',
          'Delayed',
          'Problems',
          'Per call',
        ]}
        numbers={[2, 3, 4, 5, 6, 7, 8, 9]}
        keys={shown.map(({ name }) => name)}
        rows={shown.map((one) => [
          <a key="name" href={linkTo('pipelines', { name: one.name })}>
            {one.name}
          </a>,
          <HealthBadge key="health" pipeline={one} />,
          rateText(one.rate),
          <Count key="handled" value={one.handled} />,
          <Count key="waiting" value={one.work.waiting} />,
          durationText(one.work.oldestWaitingMs),
          <>
            <Count value={one.work.running} /> <span class="quiet">of {one.slots.toLocaleString()}</span>
          </>,
          <Count key="delayed" value={one.work.delayed} />,
          <span key="failed" class={one.work.failed > 0 ? 'problem' : 'quiet'}>
            {one.work.failed.toLocaleString()}
          </span>,
          durationText(one.callMs),
        ])}
      />
      {found.length > ROWS_MAX && (
        <p class="quiet">
          The first {ROWS_MAX} of {found.length.toLocaleString()}.
        </p>
      )}
    </>
  );
}
