/** When jobs with a schedule and cron generators are due next. */

import type { JSX } from 'preact';
import type { TimelineEntry } from '#core/events/timeline/entry.js';
import type { PipelineCard } from '#runtime/app/api/page-server/dashboard.js';
import type { ListedRun } from '#runtime/app/api/requests/listed-runs.js';
import type { Schedule } from '#runtime/app/api/requests/process-requests.js';
import { isQueue, isReader } from './health.js';
import { KeyLink } from './key-search.js';
import { usePages } from './pages.js';
import { useAnswer, usePieces } from './requests.js';
import { linkTo, type ViewProps } from './route.js';
import { PhaseBadge } from './run-phases.js';
import { Badge, capitalized, countText, distanceText, Heading, Loading, Pending, Table, When } from './widgets.js';

const REPEAT = { everyMs: 10_000 };
const NEXT_STARTS_MAX = 3;

export function SchedulesView({ dashboard }: ViewProps): JSX.Element {
  const { answer, problem } = useAnswer<readonly Schedule[]>('schedules', {}, REPEAT);
  return (
    <>
      <Heading title="Schedules" />
      <Pending answer={answer} problem={problem} />
      {answer !== null && (
        <Table
          caption="Schedules"
          stacks
          heads={['Pipeline', 'Key', 'Schedule', 'Time zone', 'Last result', 'Next runs']}
          empty="No pipeline has a schedule."
          rows={answer.map(({ pipeline, key, schedule, timezone, due, isPaused }) => [
            <a key="pipeline" href={linkTo('pipelines', { name: pipeline })}>
              {pipeline}
            </a>,
            <KeyLink key="key" name={key} />,
            <code key="schedule">{schedule}</code>,
            timezone,
            <LastResult
              key={`${pipeline} ${key}`}
              card={dashboard?.pipelines.find(({ name }) => name === pipeline)}
              name={key}
            />,
            isPaused ? (
              <Badge key="paused" tone="warn">
                Paused
              </Badge>
            ) : due.length === 0 ? (
              'never again'
            ) : (
              due.slice(0, NEXT_STARTS_MAX).map((ms) => (
                <div key={ms}>
                  <When ms={ms} />
                </div>
              ))
            ),
          ])}
        />
      )}
    </>
  );
}

/** @param name  the key of its events or jobs, if they share one */
function LastResult({ card, name }: { card: PipelineCard | undefined; name: string | undefined }): JSX.Element {
  if (card === undefined) return <Loading />;
  if (isQueue(card)) return <LastRun pipeline={card.name} name={name} />;
  const counts = isReader(card)
    ? `${card.handled.toLocaleString()} handled, ${countText(card.letters, 'dead letter')}`
    : `${countText(card.generated, 'event')} published`;
  // A handler keeps no result, unless the timeline does.
  if (name === undefined) return <span class="quiet">{counts}</span>;
  return <LastEvent pipeline={card.name} name={name} otherwise={counts} />;
}

function LastRun({ pipeline, name }: { pipeline: string; name: string | undefined }): JSX.Element {
  const request = name === undefined ? 'runs.newest' : 'runs.byKey';
  const { items, problem } = usePages<ListedRun>(
    request,
    { pipeline, prefix: name, limit: 1 },
    { ...REPEAT, address: 'runPage' },
  );
  if (items === null) return <Pending answer={items} problem={problem} />;
  const run = items.find(({ key }) => key === (name ?? key));
  if (run === undefined) return <span class="quiet">No stored run</span>;
  return (
    <>
      <PhaseBadge phase={run.phase} /> <When ms={run.endedAtMs ?? run.startedAtMs} />
      {run.error !== null && <div class="problem">{run.error}</div>}
    </>
  );
}

function LastEvent({ pipeline, name, otherwise }: Record<'pipeline' | 'name' | 'otherwise', string>): JSX.Element {
  const entry = usePieces<TimelineEntry>('keys.timeline', { pipeline, key: name, limit: 1 }, REPEAT).answer?.[0];
  if (entry === undefined) return <span class="quiet">{otherwise}</span>;
  return (
    <>
      <Badge tone={entry.outcome === 'handled' ? 'good' : 'warn'}>{capitalized(entry.outcome)}</Badge>{' '}
      <When ms={entry.atMs} />
    </>
  );
}

/** The schedules of one job, above its runs. */
export function NextStarts({ pipeline }: { readonly pipeline: string }): JSX.Element | null {
  const { answer } = useAnswer<readonly Schedule[]>('schedules', {}, REPEAT);
  const own = answer?.filter((one) => one.pipeline === pipeline) ?? [];
  if (own.length === 0) return null;
  return (
    <p class="quiet">
      {own.slice(0, NEXT_STARTS_MAX).map(({ key, schedule, timezone, due: [nextMs], isPaused }) => (
        <span key={key}>
          Schedule <code>{schedule}</code> ({timezone}) is{' '}
          {isPaused ? 'paused' : nextMs === undefined ? 'never due again' : `due ${distanceText(nextMs)}`}.{' '}
        </span>
      ))}
      {own.length > NEXT_STARTS_MAX && <a href={linkTo('schedules')}>Show all {own.length}</a>}
    </p>
  );
}
