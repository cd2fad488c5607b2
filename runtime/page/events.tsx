/** The events of a topic as a table, newest first, with a search and the details of one event. */

import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { ShownBytes } from '#core/events/envelope/shown-record.js';
import { type Feed, type Row, useFeed } from './event-feed.js';
import { KeyLink } from './key-search.js';
import { useAnswer, useSettled } from './requests.js';
import { type Route, useAddress } from './route.js';
import {
  Badge,
  countText,
  Dialog,
  Excerpt,
  Facts,
  Field,
  Instant,
  Loading,
  msOfTime,
  Problem,
  Table,
  Text,
  When,
} from './widgets.js';

const FIELDS = { all: 'Everything', id: 'ID (exact)', type: 'Type', key: 'Key (exact)', content: 'Content' };
const STARTS = ['Newest', 'Time stored', 'Offset'];
const VALUE_KINDS = { text: 'text', bytes: 'bytes, base64', tombstone: 'tombstone', none: 'no value' } as const;

interface EventsProps {
  readonly topic: string;
  /** Null: the topic is not in the event log. */
  readonly partitions: number | null;
  /** Grows when the user publishes. */
  readonly published: number;
}

/** A field of the search, which the address keeps. */
function useField(name: string, otherwise = '') {
  const [value, set] = useAddress(name);
  return { value: value || otherwise, onValue: (text: string) => set(text === otherwise ? '' : text) };
}

export function Events({ topic, partitions, published }: EventsProps): JSX.Element {
  const isLogged = partitions !== null;
  const [text, field, partition] = [useField('search'), useField('field', 'all'), useField('partition', 'All')];
  const [offset, time] = [useField('offset'), useField('time')];
  // A link to an event names only its offset.
  const start = useField('start');
  const startsAt = isLogged ? start.value || (offset.value === '' ? 'Newest' : 'Offset') : 'Newest';
  const setOffset = (value: string): void => {
    start.onValue('Offset');
    offset.onValue(value);
  };
  const [isLive, setLive] = useState(!isLogged);
  const [refreshes, setRefreshes] = useState(0);
  const [fieldName, fieldLabel] = Object.entries(FIELDS).find(([name]) => name === field.value) ?? ['all', FIELDS.all];
  const setField = (label: string): void =>
    field.onValue(Object.entries(FIELDS).find(([, one]) => one === label)?.[0] ?? '');
  const query = {
    topic,
    text: useSettled(text.value) || null,
    field: fieldName,
    partition: isLogged && partition.value !== 'All' ? Number(partition.value) : null,
  };
  const before = isLogged ? beforeOf({ start: startsAt, offset: offset.value, time: time.value }) : null;
  const canFollow = before === null || before === 'end';
  const feed = useFeed({ query, before, isLive: isLive && canFollow, refreshes: isLogged ? refreshes + published : 0 });
  return (
    <>
      <div class="form toolbar">
        <Field label="Search" type="search" placeholder="ID, type, key or content" {...text} />
        <Field label="In" list={Object.values(FIELDS)} value={fieldLabel} onValue={setField} />
        {isLogged && partitions > 1 && (
          <Field
            label="Partition"
            list={['All', ...Array.from({ length: partitions }, (_, at) => `${at}`)]}
            {...partition}
          />
        )}
        {isLogged && <Field label="Start at" list={STARTS} {...start} value={startsAt} />}
        {startsAt === 'Offset' && <Field label="Offset" type="number" {...offset} onValue={setOffset} />}
        {startsAt === 'Time stored' && <Field label="Stored until" type="datetime-local" {...time} />}
        <button type="button" aria-pressed={isLive && canFollow} disabled={!canFollow} onClick={() => setLive(!isLive)}>
          Live
        </button>
        {isLogged && (
          <button type="button" onClick={() => setRefreshes(refreshes + 1)}>
            Refresh
          </button>
        )}
        <button type="button" disabled={feed.rows.length === 0} onClick={() => download(topic, feed.rows)}>
          Download
        </button>
      </div>
      {feed.problems.slice(0, 5).map((problem) => (
        <Problem key={problem} text={problem} />
      ))}
      <EventTable
        topic={topic}
        isLogged={isLogged}
        rows={feed.rows}
        empty={emptyText(feed, {
          isLive: isLive && canFollow,
          isSearch: query.text !== null,
          isByTime: startsAt === 'Time stored',
        })}
      />
      <p class="actions">
        <span class="quiet">
          {countText(feed.rows.length, 'event')} shown
          {isLogged && query.text !== null && `, ${feed.examined.toLocaleString()} searched`}
        </span>
        {feed.next !== null && !(isLive && canFollow) && (
          <button type="button" disabled={feed.isBusy} onClick={feed.older}>
            {query.text === null ? 'Load older events' : 'Search older events'}
          </button>
        )}
      </p>
    </>
  );
}

/** The event that a link names, in a topic on Kafka. */
export function LinkedEvent({ topic, params }: { topic: string; params: Route['params'] }): JSX.Element {
  const [partition, offset] = [params.partition, params.offset].map((text) =>
    text === undefined ? null : Number(text),
  );
  const { answer, problem } = useAnswer<Row>('events.find', { topic, id: params.search, partition, offset });
  if (answer === null) return problem === null ? <Loading /> : <Problem text={problem} />;
  return <Details row={answer} />;
}

/** The table starts at the offset or minute that the user chose, and includes it. */
function beforeOf({ start, offset, time }: Readonly<Record<'start' | 'offset' | 'time', string>>): unknown {
  if (start === 'Offset' && offset !== '') return { offset: Math.max(0, Math.floor(Number(offset)) + 1) };
  if (start === 'Time stored' && time !== '') return { timeMs: Math.max(0, new Date(time).getTime() + 60_000) };
  return 'end';
}

function emptyText(
  { isBusy, next }: Feed,
  { isLive, isSearch, isByTime }: Record<'isLive' | 'isSearch' | 'isByTime', boolean>,
): string {
  if (isBusy) return isSearch ? 'Searching…' : 'Loading…';
  if (isLive) return 'Waiting for new events…';
  if (isByTime && !isSearch)
    return 'No event was stored until then. An imported event is stored later than its own time.';
  return !isSearch ? 'No events.' : next === null ? 'No event matches.' : 'No match so far.';
}

interface EventTableProps {
  readonly topic: string;
  readonly isLogged: boolean;
  readonly rows: readonly Row[];
  readonly empty: string;
}

function EventTable({ topic, isLogged, rows, empty }: EventTableProps): JSX.Element {
  const [opened, setOpened] = useState<Row | null>(null);
  return (
    <div class="events-table">
      <Table
        caption={`Events of ${topic}`}
        heads={['Time', ...(isLogged ? ['Stored', 'Partition', 'Offset'] : []), 'ID', 'Type', 'Key', 'Data']}
        numbers={isLogged ? [2, 3] : []}
        empty={empty}
        {...(isLogged ? { keys: rows.map(({ partition, offset }) => `${partition}/${offset}`) } : {})}
        rows={rows.map((row) => [
          <OwnTime key="time" row={row} />,
          ...(isLogged ? [<Stored key="stored" row={row} />, row.partition, row.offset?.toLocaleString()] : []),
          <button key="id" type="button" class="link" onClick={() => setOpened(row)}>
            {String(row.event.id)}
          </button>,
          String(row.event.type),
          <RowKey key="key" row={row} />,
          <Data key="data" row={row} />,
        ])}
      />
      {opened !== null && (
        <Dialog title={String(opened.event.type)} onClose={() => setOpened(null)}>
          <Details row={opened} />
        </Dialog>
      )}
    </div>
  );
}

function Data({ row: { event, record } }: { readonly row: Row }): JSX.Element {
  // A value with a schema is stored as bytes, and arrives decoded.
  const kind = record?.value === 'bytes' && event.data !== undefined ? 'json' : (record?.value ?? 'json');
  return (
    <span class="data">
      {kind !== 'json' && <Badge tone="quiet">{VALUE_KINDS[kind]}</Badge>}{' '}
      <Excerpt value={event.data_base64 ?? event.data} />
    </span>
  );
}

function Details({ row }: { readonly row: Row }): JSX.Element {
  const { partition, offset, event, record } = row;
  return (
    <>
      <Facts
        facts={[
          ['Time', <OwnTime key="time" row={row} />],
          ['Stored', <Stored key="stored" row={row} />],
          ['Key', keyOf(row) === null ? '–' : <RowKey key="key" row={row} />],
          ['Partition and offset', offset === undefined ? '–' : `${partition} / ${offset}`],
        ]}
      />
      <h3>Event</h3>
      <Text label="Event" text={JSON.stringify(event, null, 2)} />
      {record !== undefined && <h3>Headers</h3>}
      {record !== undefined && (
        <Table
          caption="Headers"
          heads={['Name', 'Value']}
          empty="No headers."
          rows={record.headers.map(([name, value]) => [name, textOf(value) ?? 'null'])}
        />
      )}
    </>
  );
}

/** A key that is stored as bytes is shown decoded, and pipelines know it under another name. */
function RowKey({ row }: { readonly row: Row }): JSX.Element {
  const key = keyOf(row);
  return key === row.event.partitionkey ? <KeyLink name={key} /> : <span>{key}</span>;
}

/** Windows go by this time. A record from a Kafka client may have only its timestamp. */
function OwnTime({ row }: { readonly row: Row }): JSX.Element {
  const { time } = row.event;
  if (time === undefined) return <Stored row={row} />;
  const ms = msOfTime(time);
  return ms === null ? <span>{String(time)}</span> : <Instant ms={ms} />;
}

function Stored({ row: { timeMs = 0 } }: { readonly row: Row }): JSX.Element {
  return (
    <span class="quiet">
      <When ms={timeMs > 0 ? timeMs : null} />
    </span>
  );
}

function keyOf({ record, event: { partitionkey } }: Row): string | null {
  return textOf(record?.key ?? null) ?? (typeof partitionkey === 'string' ? partitionkey : null);
}

function textOf(bytes: ShownBytes): string | null {
  return bytes === null || typeof bytes === 'string' ? bytes : `base64:${bytes.base64}`;
}

/** Oldest first, so that publishing the file again keeps the order. */
function download(topic: string, rows: readonly Row[]): void {
  const lines = rows.toReversed().map(({ event }) => `${JSON.stringify(event)}\n`);
  const href = URL.createObjectURL(new Blob(lines, { type: 'application/x-ndjson' }));
  Object.assign(document.createElement('a'), { href, download: `${topic}.ndjson` }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
