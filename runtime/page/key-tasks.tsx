/** A key's running and waiting tasks, each with a button that aborts it. */

import type { JSX } from 'preact';
import type { KeyTask } from '#core/events/results/key-tasks.js';
import { Repair, type Send } from './action.js';
import { Icon } from './icons.js';
import { KeyLink } from './key-search.js';
import { usePages } from './pages.js';
import { Badge, distanceText, Pending, type Tone } from './widgets.js';

const PAGE = 10;
const STATUSES: Readonly<Record<KeyTask['status'], readonly [label: string, tone: Tone]>> = {
  running: ['Running', 'busy'],
  waiting: ['Waiting', 'quiet'],
  ended: ['Ended', 'quiet'],
  'dead-letter': ['Dead letter', 'bad'],
};

interface TasksProps {
  readonly pipeline: string;
  readonly name: string;
  /** Whether the tasks are the steps of a run. */
  readonly areSteps: boolean;
  readonly isJob: boolean;
}

export function Tasks({ pipeline, name: key, areSteps, isJob }: TasksProps): JSX.Element {
  const { items, problem, again, pager } = usePages<KeyTask>(
    'keys.tasks',
    { pipeline, key, limit: PAGE },
    { everyMs: 1000, address: `tasks.${pipeline}` },
  );
  const nameOf = areSteps ? stepOf : String;
  const abort = (id: string) => (send: Send) => send('keys.abortTask', { pipeline, key, id }).then(again);
  return (
    <section class="block" aria-label={`Tasks in ${pipeline}`}>
      <h4>{areSteps ? 'In progress' : 'Tasks'}</h4>
      <Pending answer={items} problem={problem} />
      <ul class="list tasks">
        {items?.map((task) => {
          const { id, name, status, attempt, failure, isAborted, request } = task;
          const [label, tone] = isAborted ? (['Aborting', 'warn'] as const) : STATUSES[status];
          const isChild = areSteps && /#child\d+$/.test(name);
          const shown = isJob && name === 'run' ? 'This job' : nameOf(name);
          return (
            <li key={id}>
              <Icon name={request === undefined ? 'generator' : 'sessions'} />
              <div>
                <p class="what">
                  <b>{shown}</b> <Badge tone={tone}>{label}</Badge>
                </p>
                <small>
                  {progressOf(task)}
                  {attempt > 1 && ` · attempt ${attempt}`}
                  {request?.key != null && ' · key '}
                  <KeyLink name={request?.key} />
                </small>
                {failure !== undefined && !areSteps && <p class="cause warn">{failure}</p>}
              </div>
              {!isAborted && (status === 'running' || status === 'waiting') && (
                <Repair label="Abort" kind="danger" act={abort(id)}>
                  {!isJob && (areSteps ? 'Step ' : 'Task ')}
                  <b>{shown}</b> is aborted, and its result is discarded. {endOf(task, { areSteps, isJob })}
                  {request !== undefined &&
                    (isChild ? ' Its child is cancelled first.' : ' Its request may still be handled.')}
                </Repair>
              )}
            </li>
          );
        })}
      </ul>
      {pager}
    </section>
  );
}

function endOf({ request }: KeyTask, { areSteps, isJob }: Pick<TasksProps, 'areSteps' | 'isJob'>): string {
  if (isJob) return 'The job ends as failed, without a further attempt.';
  if (!areSteps) return 'The task ends as cancelled.';
  if (request !== undefined) return 'It fails, which may fail the run and undo its steps.';
  return 'The run is then held until you retry or cancel it, unless its code lets this step fail.';
}

/** `ship#child1` is the task of the first child named `ship`. */
function stepOf(task: string): string {
  const [, name = task, undo, nth = '1'] = /^(.*)#(undo)?[a-z]*(\d+)$/s.exec(task) ?? [];
  return `${undo ? 'the undo of ' : ''}${name}${nth === '1' ? '' : ` (${nth})`}`;
}

function progressOf({ status, atMs = 0, request, doubt }: KeyTask): string {
  if (doubt !== undefined) return `or running: ${doubt}`;
  if (status === 'running') return `started ${distanceText(atMs)}`;
  if (status === 'ended') return "its outcome waits for the key's turn";
  if (status === 'dead-letter') return 'onTask has failed';
  if (request !== undefined)
    return `for a reply from ${request.topic}${atMs > 0 ? `; times out ${distanceText(atMs)}` : ''}`;
  return atMs > Date.now() ? `starts ${distanceText(atMs)}` : 'for its turn';
}
