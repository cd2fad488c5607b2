/** Consumer groups: their topics, lag and offsets. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { LagReport } from '#runtime/app/requests/event-requests.js';
import type { GroupSummary } from '#runtime/events/topics/admin/summaries.js';
import { ask } from './api.js';
import type { ViewProps } from './main.js';
import { linkTo } from './route.js';
import { Action, Dialog, Field, Problem, Table, useAnswer } from './widgets.js';

export function GroupsView({ params }: ViewProps): JSX.Element {
  const { topic, group } = params;
  const { answer, problem } = useAnswer<readonly LagReport[]>('events.lag', {}, { everyMs: 5000 });
  if (topic !== undefined && group !== undefined) return <Group topic={topic} group={group} />;
  return (
    <>
      <Problem text={problem} />
      {answer !== null && (
        <Table
          caption="Consumer groups"
          heads={['Group', 'Topic', 'Members', 'Waiting events']}
          numbers={[2, 3]}
          rows={answer.map((one) => [
            one.members === null ? (
              one.group
            ) : (
              <a key="group" href={linkTo('groups', { topic: one.topic, group: one.group })}>
                {one.group}
              </a>
            ),
            one.topic,
            one.members ?? '–',
            one.lag?.toLocaleString() ?? 'unknown',
          ])}
        />
      )}
    </>
  );
}

const PLACES = ['the start', 'the end', 'an offset', 'a time'] as const;

function Group({ topic, group }: { readonly topic: string; readonly group: string }): JSX.Element {
  const { answer, problem, again } = useAnswer<readonly GroupSummary[]>('events.groups', { topic });
  const [isOpen, setOpen] = useState(false);
  const found = answer?.find((one) => one.group === group);
  return (
    <>
      <p>
        <a href={linkTo('groups')}>All groups</a>
      </p>
      <h2>
        {group} <span class="quiet">reads {topic}</span>
      </h2>
      <Problem text={problem} />
      {answer !== null && found === undefined && <p class="quiet">This group has read nothing yet.</p>}
      {found !== undefined && (
        <>
          <Table
            caption="Partitions"
            heads={['Partition', 'Next offset', 'Waiting events']}
            numbers={[0, 1, 2]}
            rows={found.partitions.map(({ partition, offset, lag }) => [
              partition,
              offset.toLocaleString(),
              lag.toLocaleString(),
            ])}
          />
          <button type="button" onClick={() => setOpen(true)}>
            Reset offsets
          </button>
        </>
      )}
      {isOpen && (
        <Dialog title={`Reset ${group}`} onClose={() => setOpen(false)}>
          <Reset
            topic={topic}
            group={group}
            onDone={() => {
              setOpen(false);
              again();
            }}
          />
        </Dialog>
      )}
    </>
  );
}

function Reset({ topic, group, onDone }: { topic: string; group: string; onDone: () => void }): JSX.Element {
  const [to, setTo] = useState<string>(PLACES[0]);
  const [where, setWhere] = useState('');
  const reset = async (): Promise<void> => {
    await ask('events.seek', { topic, group, to: placeOf(to, where) });
    onDone();
  };
  return (
    <>
      <p>The group continues there at once. Later events that it has already handled are handled again.</p>
      <Field label="Continue at" value={to} onValue={setTo} list={PLACES} />
      {to === 'an offset' && <Field label="Offset" type="number" value={where} onValue={setWhere} />}
      {to === 'a time' && <Field label="Time" type="datetime-local" value={where} onValue={setWhere} />}
      <Action kind="danger" act={reset}>
        Reset
      </Action>
    </>
  );
}

function placeOf(to: string, where: string): unknown {
  if (to === 'the start') return 'start';
  if (to === 'the end') return 'end';
  return to === 'an offset' ? { offset: Number(where) } : { timeMs: new Date(where).getTime() };
}
