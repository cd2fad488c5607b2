/** The topics, and one topic with its events and a form to publish. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { Dashboard } from '#runtime/app/api/page-server/dashboard.js';
import type { TopicReport } from '#runtime/app/api/requests/event-requests.js';
import { Opener } from './action.js';
import { Events, LinkedEvent } from './events.js';
import { isReader } from './health.js';
import { Damage } from './pipelines.js';
import { Publish } from './publish.js';
import { useAnswer } from './requests.js';
import { linkTo, useAddress, type ViewProps } from './route.js';
import { Badge, bytesText, countText, Dialog, durationText, Field, Heading, Pending, Table } from './widgets.js';

const SHOWN = 500;

export function TopicsView({ dashboard, params }: ViewProps): JSX.Element {
  const { answer, problem, again } = useAnswer<readonly TopicReport[]>('events.topics', {}, { everyMs: 5000 });
  const [filter, setFilter] = useAddress('filter');
  const chosen = answer?.find(({ topic }) => topic === params.topic);
  if (chosen !== undefined)
    return <Topic key={chosen.topic} report={chosen} dashboard={dashboard} refresh={again} params={params} />;
  const found = answer?.filter(({ topic }) => topic.toLowerCase().includes(filter.toLowerCase())) ?? [];
  const isMissing = answer !== null && params.topic !== undefined;
  return (
    <>
      <Heading title="Topics" />
      <Pending answer={answer} problem={problem ?? (isMissing ? `There is no topic ${params.topic}.` : null)} />
      {answer !== null && answer.length > 20 && (
        <Field label="Filter by name" type="search" value={filter} onValue={setFilter} />
      )}
      {answer !== null && (
        <Table
          caption="Topics"
          heads={['Topic', 'Storage', 'Handled by', 'Retention', 'Partitions', 'Events']}
          numbers={[4, 5]}
          empty="No topics."
          rows={found.slice(0, SHOWN).map((report) => [
            <a key="topic" href={linkTo('topics', { topic: report.topic })}>
              {report.topic}
            </a>,
            <Storage key="storage" report={report} />,
            readersOf(report.topic, dashboard),
            retentionOf(report),
            report.log?.partitions.length ?? '–',
            report.count === null
              ? `${(report.flow?.published ?? 0).toLocaleString()} published`
              : eventsText(report.count),
          ])}
        />
      )}
      {found.length > SHOWN && (
        <p class="quiet">
          The first {SHOWN} of {found.length.toLocaleString()}.
        </p>
      )}
    </>
  );
}

function Topic({ report, dashboard, refresh, params }: ViewProps & { readonly report: TopicReport }): JSX.Element {
  const { topic, log, count } = report;
  const [showsPartitions, setShowsPartitions] = useState(false);
  const [published, setPublished] = useState(0);
  const readers = readersOf(topic, dashboard);
  const isLinked =
    log === null && report.flow?.guarantee === 'at-least-once' && params.field === 'id' && 'search' in params;
  const onPublished = (close: () => void) => (): void => {
    close();
    setPublished((last) => last + 1);
    refresh();
  };
  return (
    <>
      <Heading title={topic} parent={{ title: 'Topics', href: linkTo('topics') }} badge={<Storage report={report} />}>
        {log !== null && (
          <button type="button" onClick={() => setShowsPartitions(true)}>
            {countText(log.partitions.length, 'partition')}
          </button>
        )}
        <Opener label="Publish event" title={`Publish to ${topic}`} look="main">
          {(close) => <Publish topic={topic} onDone={onPublished(close)} />}
        </Opener>
      </Heading>
      <p class="subtitle">
        {count === null
          ? isLinked
            ? `Event ${params.search}`
            : 'Only new events are shown here'
          : `${eventsText(count)} ${count.events === 1 ? 'event' : 'events'}`}
        {log !== null && ` · retention: ${retentionOf(report)}`}
        {readers.length > 0 && <> · handled by {readers}</>}
        <output class="done">{published > 0 && `Published ${countText(published, 'event')}.`}</output>
      </p>
      <Damage damaged={dashboard?.damaged.filter((one) => one.topic === topic) ?? []} />
      {isLinked ? (
        <LinkedEvent topic={topic} params={params} />
      ) : (
        <Events topic={topic} partitions={log?.partitions.length ?? null} published={published} />
      )}
      {showsPartitions && (
        <Dialog title={`Partitions of ${topic}`} onClose={() => setShowsPartitions(false)}>
          <Table
            caption="Partitions"
            heads={['Partition', 'Owner', 'First offset', 'Next offset']}
            numbers={[2, 3]}
            rows={(log?.partitions ?? []).map(({ partition, owner, start, highWater }) => [
              partition,
              owner === null ? 'none' : `replica ${owner}`,
              start.toLocaleString(),
              highWater.toLocaleString(),
            ])}
          />
        </Dialog>
      )}
    </>
  );
}

function Storage({ report: { log, flow, movedTo } }: { readonly report: TopicReport }): JSX.Element {
  if (log !== null) return <Badge tone="good">event log</Badge>;
  if (movedTo !== undefined) return <Badge tone="quiet">moved to Kafka</Badge>;
  return <Badge tone="quiet">{flow?.guarantee === 'at-least-once' ? 'external' : 'in memory'}</Badge>;
}

function readersOf(topic: string, dashboard: Dashboard | null) {
  const readers =
    dashboard?.pipelines.filter((one) => (one.topic === topic && isReader(one)) || one.inputs?.includes(topic)) ?? [];
  return readers.map(({ name }, index) => [
    index > 0 && ', ',
    <a key={name} href={linkTo('pipelines', { name })}>
      {name}
    </a>,
  ]);
}

function eventsText({ events, isExact }: NonNullable<TopicReport['count']>): string {
  return `${isExact ? '' : 'about '}${events.toLocaleString()}`;
}

function retentionOf({ log }: TopicReport): string {
  if (log === null) return '–';
  const { cleanup, retentionMs, retentionBytes, keepHandledMs } = log.settings;
  const limits = [
    cleanup !== 'delete' && 'compacted',
    cleanup !== 'compact' && retentionMs !== null && durationText(retentionMs),
    cleanup !== 'compact' && retentionBytes !== null && `${bytesText(retentionBytes)} per partition`,
    cleanup === 'delete' && keepHandledMs != null && `${durationText(keepHandledMs)} if handled`,
  ];
  return limits.filter(Boolean).join(', ') || 'unlimited';
}
