/** What a pipeline holds: events that run or wait, parked events, keys with problems, and the state and timers of its keys. */

import type { JSX } from 'preact';
import type { UnfinishedEvent, UnfinishedKind } from '#core/events/scheduling/unfinished.js';
import type { PipelineCard } from '#runtime/app/api/page-server/dashboard.js';
import type { ParkedEvent } from '#runtime/pipelines/base/pipeline-status.js';
import type { KeyState, TimerOfKey } from '#runtime/pipelines/base/state/key-states.js';
import { Action, type Send } from './action.js';
import { cancelEvent, releaseEvent } from './event-repairs.js';
import { KeyLink } from './key-search.js';
import { usePages } from './pages.js';
import { useAnswer, usePieces, useSettled } from './requests.js';
import { linkTo, useAddress } from './route.js';
import { fieldsOf } from './run-step.js';
import { distanceText, Excerpt, Field, Pending, Table, Text, When } from './widgets.js';

const SHOWN = 50;
const REPEAT = { everyMs: 2000 };

const WORDS = {
  running: { time: 'Started', empty: 'No event is running.' },
  retrying: { time: 'Next attempt', empty: 'No event is waiting for a retry.' },
  delayed: { time: 'Due', empty: 'No event is delayed.' },
} as const;

export function Unfinished({ pipeline, kind }: { pipeline: PipelineCard; kind: UnfinishedKind }): JSX.Element {
  const { name, topic, outline } = pipeline;
  const params = { pipeline: name, kind, limit: SHOWN };
  const { answer, problem, again } = useAnswer<readonly UnfinishedEvent[]>('pipelines.unfinished', params, REPEAT);
  if (answer === null) return <Pending answer={answer} problem={problem} />;
  const isInBatch = kind === 'retrying' && outline.operators.length > 0 && pipeline.retrying > 0;
  const linkOf = ({ id, partition, offset }: UnfinishedEvent): string =>
    linkTo('topics', { topic, search: id, field: 'id', partition, offset });
  return (
    <>
      <Table
        caption={`Events that are ${kind}`}
        heads={['ID', 'Type', 'Key', WORDS[kind].time, 'Attempt', 'Last error', 'Actions']}
        keys={answer.map(({ partition, offset, id }) => `${partition}/${offset}/${id}`)}
        numbers={[4]}
        empty={isInBatch ? 'The retry is part of a running batch. The log has its error.' : WORDS[kind].empty}
        rows={answer.map((one) => [
          one.offset === null ? (
            one.type === 'threadkeeper.task' ? (
              'task'
            ) : (
              'timer'
            )
          ) : (
            <a key="id" href={linkOf(one)}>
              {one.id}
            </a>
          ),
          one.type,
          <KeyLink key="key" name={one.key} />,
          <EventTime key="time" ms={one.atMs} />,
          one.attempt,
          <span key="failure" class="problem">
            {one.failure}
          </span>,
          one.type === 'threadkeeper.timer' || one.type === 'threadkeeper.task' ? null : (
            <Action
              key="cancel"
              kind="danger"
              act={(send) => cancelEvent(send, { pipeline: name, key: one.key, id: one.id }).then(again)}
            >
              Cancel
            </Action>
          ),
        ])}
      />
      <FirstOf shown={answer.length} />
    </>
  );
}

export function Parked({ pipeline }: { readonly pipeline: string }): JSX.Element {
  const { answer, problem, again } = usePieces<ParkedEvent>('pipelines.parked', { pipeline, everywhere: true }, REPEAT);
  if (answer === null) return <Pending answer={answer} problem={problem} />;
  const shown = answer.slice(0, SHOWN);
  const release =
    ({ key, partition, letter }: ParkedEvent, by: string) =>
    (send: Send) =>
      releaseEvent(send, { pipeline, key, partition, id: fieldsOf(letter.event).id, by }).then(again);
  return (
    <>
      <Table
        caption="Parked events"
        heads={['Key', 'Blocks', 'Waiting', 'Since', 'Error', 'Actions']}
        numbers={[2]}
        empty="No event is parked."
        keys={shown.map(({ partition, letter }) => `${partition}/${letter.offset}/${letter.time}`)}
        rows={shown.map((one) => [
          <KeyLink key="key" name={one.key} />,
          one.scope === 'key' ? 'its key' : `partition ${one.partition}`,
          one.waiting.toLocaleString(),
          <When key="since" ms={Date.parse(one.letter.time)} />,
          <span key="error" class="problem">
            {one.letter.cause.message}
          </span>,
          <span key="actions" class="actions">
            <Action act={release(one, 'retry')}>Retry</Action>
            <Action act={release(one, 'dead-letter')}>Move to dead letters</Action>
          </span>,
        ])}
      />
      <FirstOf shown={shown.length} />
    </>
  );
}

export function ProblemKeys({ pipeline }: { readonly pipeline: string }): JSX.Element {
  const { items, isFirst, problem, pager } = usePages<Record<'key' | 'problem', string>>('keys.problems', {
    pipeline,
    limit: SHOWN,
  });
  if (items === null) return <Pending answer={items} problem={problem} />;
  return (
    <>
      <Table
        caption="Keys with problems"
        heads={['Key', 'Problem']}
        empty={isFirst ? 'No key has a problem.' : 'No more keys.'}
        keys={items.map(({ key }) => key)}
        rows={items.map((one) => [
          <KeyLink key="key" name={one.key} />,
          <span key="problem" class="problem">
            {one.problem}
          </span>,
        ])}
      />
      {pager}
    </>
  );
}

export function Keys({ pipeline: { name, topic } }: { pipeline: PipelineCard }): JSX.Element {
  const [typed, setTyped] = useAddress('key');
  const key = useSettled(typed) || null;
  const params = { pipeline: name, key, limit: SHOWN };
  const states = usePieces<KeyState>('pipelines.state', params, { everyMs: 5000 });
  const timers = usePieces<TimerOfKey>('pipelines.timers', params, { everyMs: 5000 });
  const chosen = states.answer?.find((one) => one.key === key);
  return (
    <>
      <div class="form">
        <Field label="Key" type="search" placeholder="All keys" value={typed} onValue={setTyped} />
        {key !== null && <a href={linkTo('topics', { topic, search: key, field: 'key' })}>Events of this key</a>}
        {key !== null && <a href={linkTo('key', { key })}>Timeline</a>}
      </div>
      <Pending answer={states.answer} problem={states.problem ?? timers.problem} />
      <div class="columns">
        <div>
          {chosen !== undefined && <Text label={`State of ${key}`} text={JSON.stringify(chosen.state, null, 2)} />}
          {chosen === undefined && states.answer !== null && (
            <Table
              caption="State"
              heads={['Key', 'State']}
              empty={key === null ? 'No key has state.' : 'This key has no state.'}
              rows={states.answer.map((one) => [
                <KeyLink key="key" name={one.key} />,
                <Excerpt key="state" value={one.state} />,
              ])}
            />
          )}
          <FirstOf shown={states.answer?.length ?? 0} />
        </div>
        <div>
          {timers.answer !== null && (
            <Table
              caption="Timers"
              heads={['Timer', 'Key', 'Due', 'Data']}
              empty="No timer is set."
              rows={timers.answer.map((one) => [
                one.name,
                <KeyLink key="key" name={one.key} />,
                <EventTime key="due" ms={one.atMs} />,
                <Excerpt key="data" value={one.data} />,
              ])}
            />
          )}
          <FirstOf shown={timers.answer?.length ?? 0} />
        </div>
      </div>
    </>
  );
}

/** A time, and how far it is from now. */
function EventTime({ ms }: { readonly ms: number }): JSX.Element {
  return (
    <>
      <When ms={ms} /> <span class="quiet nowrap">{distanceText(ms)}</span>
    </>
  );
}

function FirstOf({ shown }: { readonly shown: number }): JSX.Element | null {
  return shown < SHOWN ? null : <p class="quiet">Only the first {SHOWN} are shown.</p>;
}
