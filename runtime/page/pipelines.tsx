/** The opening view: whether work is getting done and why not, the graph, the last hour, and a row for each pipeline. */

import type { JSX } from 'preact';
import type { Dashboard, PipelineCard } from '#runtime/app/api/page-server/dashboard.js';
import { HistoryCharts } from './chart.js';
import { Graph } from './graph.js';
import {
  Findings,
  hasBacklog,
  isQueue,
  isReader,
  nounOf,
  progressOf,
  rankOf,
  summaryOf,
  workingPipelines,
} from './health.js';
import { Icon } from './icons.js';
import { Notices } from './notices.js';
import { type PipelineRow, PipelineTable } from './pipeline-table.js';
import { linkTo, type ViewProps } from './route.js';
import { useOverviews } from './run-phases.js';
import { HeldRuns, RunsTable } from './run-summary.js';
import { TableLinks } from './table-links.js';
import { Badge, Count, countText, durationText, Heading, Loading, rateText, Table } from './widgets.js';

const FINDINGS_MAX = 8;
const GRAPHED_MAX = 30;
const HANDLER_HEADS = [
  'Per second',
  'Handled',
  'Waiting',
  'Longest wait',
  'Running',
  'Delayed',
  'Problems',
  'Per call',
];

export function PipelinesView({ dashboard }: ViewProps): JSX.Element {
  return dashboard === null ? <Loading /> : <AllPipelines dashboard={dashboard} />;
}

function AllPipelines({ dashboard }: { readonly dashboard: Dashboard }): JSX.Element {
  const { pipelines, topics } = dashboard;
  const { answer, problem } = useOverviews({});
  const overviews = answer ?? [];
  const worstFirst = pipelines.toSorted((a, b) => rankOf(a) - rankOf(b) || Number(isReader(b)) - Number(isReader(a)));
  const queues = pipelines.filter((one) => isQueue(one) || overviews.some(({ pipeline }) => pipeline === one.name));
  const handlers = pipelines.filter((one) => hasBacklog(one) && !queues.includes(one));
  const connected = worstFirst.filter((one) => !isLoneQueue(one, pipelines));
  const graphed = new Set(connected.slice(0, GRAPHED_MAX));
  return (
    <>
      <Heading title="Pipelines" />
      <Summary dashboard={dashboard} worstFirst={worstFirst} />
      <Notices notices={[...pipelines, dashboard].flatMap(({ notices = [] }) => notices)} />
      <Damage damaged={dashboard.damaged} />
      <HeldRuns overviews={overviews} />
      <TableLinks pipelines={pipelines} />
      <RunsTable overviews={answer} pipelines={queues} />
      {queues.length > 0 && answer === null && problem === null && <Loading />}
      {problem !== null && (
        <p class="quiet" title={problem}>
          The runs could not be counted.
        </p>
      )}
      {graphed.size > 0 && <Graph pipelines={pipelines.filter((one) => graphed.has(one))} dashboard={dashboard} />}
      {connected.length > GRAPHED_MAX && (
        <p class="quiet">
          The graph shows {GRAPHED_MAX} of {countText(pipelines.length, 'pipeline')}, unhealthy ones first. See all{' '}
          <a href={linkTo('topics')}>{countText(topics.length, 'topic')}</a>.
        </p>
      )}
      {pipelines.some(isReader) && <HistoryCharts pipeline={null} noun={nounOf(pipelines)} />}
      <PipelineTable caption="Pipelines" subject="Pipeline" heads={HANDLER_HEADS} rows={handlers.map(handlerRow)} />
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
    pipelines.some(({ rate }) => rate !== null) &&
      `${rateText(sum((one) => progressOf(one).rate))} ${nounOf(pipelines)} per second`,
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

/** Its part of the graph would only repeat its row. */
function isLoneQueue(queue: PipelineCard, all: readonly PipelineCard[]): boolean {
  if (!isQueue(queue) || queue.outputs.length > 0 || queue.inputs !== undefined) return false;
  return all.every((one) => one === queue || ![one.topic, ...one.outputs, ...(one.inputs ?? [])].includes(queue.topic));
}

function handlerRow(card: PipelineCard): PipelineRow {
  const { rate, handled, work, slots, callMs } = card;
  const count = (value: number, tone = '') => [value, <Count key="count" value={value} tone={tone} />] as const;
  const running = (
    <>
      <Count value={work.running} /> <span class="quiet">of {slots.toLocaleString()}</span>
    </>
  );
  const figures: PipelineRow['figures'] = [
    [rate, rateText(rate)],
    count(handled),
    count(work.waiting),
    [work.oldestWaitingMs, durationText(work.oldestWaitingMs)],
    [work.running, running],
    count(work.delayed),
    count(work.failed, 'problem'),
    [callMs, durationText(callMs)],
  ];
  return { card, figures };
}
