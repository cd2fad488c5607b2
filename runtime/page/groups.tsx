/** Consumer groups: their topics, members, lag and offsets. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { LagReport } from '#runtime/app/api/requests/event-requests.js';
import type { GroupMembers } from '#runtime/events/topics/admin/group-members.js';
import type { GroupSummary } from '#runtime/events/topics/admin/summaries.js';
import { Action, Opener, type Send } from './action.js';
import { useAnswer } from './requests.js';
import { linkTo, type ViewProps } from './route.js';
import { Badge, Check, Count, Field, Heading, Pending, Table } from './widgets.js';

export function GroupsView({ params }: ViewProps): JSX.Element {
  const { topic, group } = params;
  if (topic === undefined || group === undefined) return <Groups />;
  return <Group key={`${topic}/${group}`} topic={topic} group={group} />;
}

function Groups(): JSX.Element {
  const { answer, problem } = useAnswer<readonly LagReport[]>('events.lag', {}, { everyMs: 5000 });
  // A pipeline that only generates or declares a topic has no group.
  const groups = answer?.filter(({ members, lag }) => members !== null || lag !== null);
  return (
    <>
      <Heading title="Consumer groups" />
      <Pending answer={answer} problem={problem} />
      {groups !== undefined && (
        <Table
          caption="Consumer groups"
          heads={['Group', 'Topic', 'Kind', 'Members', 'Lag']}
          numbers={[3, 4]}
          empty="No consumer groups."
          rows={groups.map(({ group, topic, isPipeline, pipeline = group, members, lag }) => [
            <a
              key="group"
              href={members === null ? linkTo('pipelines', { name: pipeline }) : linkTo('groups', { topic, group })}
            >
              {group}
            </a>,
            <a key="topic" href={linkTo('topics', { topic })}>
              {topic}
            </a>,
            <Badge key="kind" tone="quiet">
              {isPipeline ? 'pipeline' : 'consumers'}
            </Badge>,
            <Count key="members" value={members} />,
            <Count key="lag" value={lag} />,
          ])}
        />
      )}
    </>
  );
}

const PLACES = ['the start', 'the end', 'an offset', 'a time'] as const;

function Group({ topic, group }: { readonly topic: string; readonly group: string }): JSX.Element {
  const { answer, problem, again } = useAnswer<readonly GroupSummary[]>('events.groups', { topic }, { everyMs: 5000 });
  const { answer: membership } = useAnswer<GroupMembers>('events.members', { group }, { everyMs: 5000 });
  const found = answer?.find((one) => one.group === group);
  const badge = membership !== null && (
    <Badge tone={membership.state === 'Stable' ? 'good' : 'quiet'}>{membership.state}</Badge>
  );
  return (
    <>
      <Heading title={group} parent={{ title: 'Consumer groups', href: linkTo('groups') }} badge={badge}>
        {found !== undefined && (
          <Opener label="Reset offsets" title={`Reset ${group}`} look="danger" onClose={again}>
            {(close) => <Reset topic={topic} group={group} onDone={close} />}
          </Opener>
        )}
      </Heading>
      <p class="subtitle">
        Reads <a href={linkTo('topics', { topic })}>{topic}</a>
      </p>
      <Pending answer={answer} problem={problem} />
      {membership !== null && <Members members={membership.members} />}
      <h2>Offsets</h2>
      {answer !== null && (
        <Table
          caption="Partitions"
          heads={['Partition', 'Next offset', 'Lag']}
          numbers={[1, 2]}
          empty="This group has read nothing yet."
          rows={(found?.partitions ?? []).map(({ partition, offset, lag }) => [
            partition,
            offset.toLocaleString(),
            <Count key="lag" value={lag} />,
          ])}
        />
      )}
    </>
  );
}

function Members({ members }: Pick<GroupMembers, 'members'>): JSX.Element {
  return (
    <>
      <h2>Members</h2>
      <Table
        caption="Members"
        heads={['Client', 'Host', 'Member ID', 'Partitions']}
        empty="No members."
        rows={members.map(({ id, clientId, host, partitions }) => [
          clientId,
          host,
          <code key="id">{id}</code>,
          partitions.join(', '),
        ])}
      />
    </>
  );
}

function Reset({ topic, group, onDone }: { topic: string; group: string; onDone: () => void }): JSX.Element {
  const [to, setTo] = useState<string>(PLACES[0]);
  const [where, setWhere] = useState('');
  const [keepState, setKeepState] = useState(false);
  const { answer: lags } = useAnswer<readonly LagReport[]>('events.lag', {});
  const isPipeline = lags?.some((one) => one.isPipeline && one.group === group && one.topic === topic) === true;
  const reset = async (send: Send): Promise<void> => {
    await send('events.seek', { topic, group, to: placeOf(to, where), keepState });
    onDone();
  };
  return (
    <>
      <p>The group continues from there immediately. If you move it back, it handles events again.</p>
      <Field label="Continue at" value={to} onValue={setTo} list={PLACES} />
      {to === 'an offset' && <Field label="Offset" type="number" value={where} onValue={setWhere} />}
      {to === 'a time' && <Field label="Stored since" type="datetime-local" value={where} onValue={setWhere} />}
      {isPipeline && (
        <Check
          isOn={keepState}
          onChange={setKeepState}
          label="Go back even if the pipeline's state then counts events twice (--keep-state)"
        />
      )}
      <Action kind="danger" act={reset} disabled={where === '' && (to === 'an offset' || to === 'a time')}>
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
