/** When the cron generators fire next. */

import type { JSX } from 'preact';
import type { Schedule } from '#runtime/app/api/requests/process-requests.js';
import { useAnswer } from './requests.js';
import { linkTo } from './route.js';
import { Heading, Problem, Table } from './widgets.js';

export function SchedulesView(): JSX.Element {
  const { answer, problem } = useAnswer<readonly Schedule[]>('schedules', {}, { everyMs: 10_000 });
  return (
    <>
      <Heading title="Schedules" />
      <Problem text={problem} />
      {answer !== null && (
        <Table
          caption="Schedules"
          heads={['Pipeline', 'Schedule', 'Time zone', 'Next runs']}
          empty="No pipeline has a schedule."
          rows={answer.map(({ pipeline, schedule, timezone, due }) => [
            <a key="pipeline" href={linkTo('pipelines', { name: pipeline })}>
              {pipeline}
            </a>,
            <code key="schedule">{schedule}</code>,
            timezone,
            due.length === 0 ? 'never again' : due.map((ms) => new Date(ms).toLocaleString()).join(', '),
          ])}
        />
      )}
    </>
  );
}
