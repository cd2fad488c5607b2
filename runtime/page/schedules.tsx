/** When jobs with a schedule and cron generators are due next. */

import type { JSX } from 'preact';
import type { Schedule } from '#runtime/app/api/requests/process-requests.js';
import { KeyLink } from './key-search.js';
import { useAnswer } from './requests.js';
import { linkTo } from './route.js';
import { distanceText, Heading, Problem, Table } from './widgets.js';

const REPEAT = { everyMs: 10_000 };
const NEXT_STARTS_MAX = 3;

export function SchedulesView(): JSX.Element {
  const { answer, problem } = useAnswer<readonly Schedule[]>('schedules', {}, REPEAT);
  return (
    <>
      <Heading title="Schedules" />
      <Problem text={problem} />
      {answer !== null && (
        <Table
          caption="Schedules"
          heads={['Pipeline', 'Key', 'Schedule', 'Time zone', 'Next runs']}
          empty="No pipeline has a schedule."
          rows={answer.map(({ pipeline, key, schedule, timezone, due }) => [
            <a key="pipeline" href={linkTo('pipelines', { name: pipeline })}>
              {pipeline}
            </a>,
            <KeyLink key="key" name={key} />,
            <code key="schedule">{schedule}</code>,
            timezone,
            due.length === 0 ? 'never again' : due.map((ms) => new Date(ms).toLocaleString()).join(', '),
          ])}
        />
      )}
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
      {own.slice(0, NEXT_STARTS_MAX).map(({ key, schedule, timezone, due: [nextMs] }) => (
        <span key={key}>
          Schedule <code>{schedule}</code> ({timezone}) is{' '}
          {nextMs === undefined ? 'never due again' : `due ${distanceText(nextMs)}`}.{' '}
        </span>
      ))}
      {own.length > NEXT_STARTS_MAX && <a href={linkTo('schedules')}>Show all {own.length}</a>}
    </p>
  );
}
