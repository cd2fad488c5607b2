/** Topics, and the events of a topic: from an offset or a time, or live. */

import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { ShownBytes, ShownRecord } from '#core/events/envelope/shown-record.js';
import type { TopicReport } from '#runtime/app/requests/event-requests.js';
import { stream, wordsOf } from './api.js';
import type { ViewProps } from './main.js';
import { linkTo } from './route.js';
import { Action, Badge, Field, Problem, pretty, Table, Text, useAnswer, When } from './widgets.js';

export function TopicsView({ params }: ViewProps): JSX.Element {
  const { answer, problem } = useAnswer<readonly TopicReport[]>('events.topics', {}, { everyMs: 5000 });
  const [filter, setFilter] = useState('');
  const chosen = answer?.find(({ topic }) => topic === params.topic);
  if (params.topic !== undefined) {
    return (
      <>
        <p>
          <a href={linkTo('topics')}>All topics</a>
        </p>
        <h2>{params.topic}</h2>
        {chosen !== undefined && <Partitions report={chosen} />}
        {answer !== null && <Events key={params.topic} topic={params.topic} isKept={chosen?.log != null} />}
        <Problem text={problem} />
      </>
    );
  }
  const shown = answer?.filter(({ topic }) => topic.toLowerCase().includes(filter.toLowerCase())) ?? [];
  return (
    <>
      <Problem text={problem} />
      {answer !== null && answer.length > 20 && (
        <Field label="Names with" type="search" value={filter} onValue={setFilter} />
      )}
      {answer !== null && (
        <Table
          caption="Topics"
          heads={['Topic', 'Kept', 'Partitions', 'Events', 'Published since the start']}
          numbers={[2, 3, 4]}
          rows={shown.slice(0, 500).map(({ topic, log, flow }) => [
            <a key="topic" href={linkTo('topics', { topic })}>
              {topic}
            </a>,
            log === null ? <Badge tone="quiet">in memory</Badge> : <Badge tone="good">on disk</Badge>,
            log?.partitions.length ?? '–',
            log?.partitions.reduce((sum, { start, highWater }) => sum + highWater - start, 0).toLocaleString() ?? '–',
            flow?.published.toLocaleString() ?? '–',
          ])}
        />
      )}
      {shown.length > 500 && <p class="quiet">The first 500 of {shown.length.toLocaleString()}.</p>}
    </>
  );
}

function Partitions({ report: { log } }: { readonly report: TopicReport }): JSX.Element {
  if (log === null) return <p class="quiet">Its propagator keeps no past events; new ones show as they come.</p>;
  return (
    <details>
      <summary>{log.partitions.length} partitions</summary>
      <Table
        caption="Partitions"
        heads={['Partition', 'Owner', 'First offset', 'Next offset']}
        numbers={[0, 2, 3]}
        rows={log.partitions.map(({ partition, owner, start, highWater }) => [
          partition,
          owner === null ? 'none' : `replica ${owner}`,
          start.toLocaleString(),
          highWater.toLocaleString(),
        ])}
      />
    </details>
  );
}

interface TailedEvent {
  readonly type: 'event';
  readonly partition?: number;
  readonly offset?: number;
  readonly key?: string | null;
  readonly timeMs?: number;
  readonly event: Readonly<Record<string, unknown>>;
  readonly record?: ShownRecord;
}

type Piece = TailedEvent | { readonly type: 'problem'; readonly problem: string };

/** The page keeps this many events. */
const SHOWN = 500;
const PLACES = ['the last 100', 'the start', 'an offset', 'a time', 'now on'] as const;

function Events({ topic, isKept }: { readonly topic: string; readonly isKept: boolean }): JSX.Element {
  const [from, setFrom] = useState<string>(isKept ? PLACES[0] : PLACES[4]);
  const [where, setWhere] = useState('');
  const [partition, setPartition] = useState('');
  const [key, setKey] = useState('');
  const [pieces, setPieces] = useState<readonly Piece[]>([]);
  const [problem, setProblem] = useState<string | null>(null);
  const running = useRef<AbortController | null>(null);
  const [isRunning, setRunning] = useState(false);
  const stop = (): void => running.current?.abort();
  useEffect(() => stop, []);
  const show = async (): Promise<void> => {
    stop();
    const own = new AbortController();
    running.current = own;
    setRunning(true);
    setProblem(null);
    const gathered: Piece[] = [];
    let timer = 0;
    const paint = (): void => {
      timer = 0;
      setPieces([...gathered]);
    };
    paint();
    const question = { topic, ...placeOf(from, where), ...(partition === '' ? {} : { partition: Number(partition) }) };
    try {
      for await (const piece of stream<Piece>('events.tail', question, own.signal)) {
        if (piece.type === 'event' && key !== '' && keyOf(piece) !== key) continue;
        gathered.push(piece);
        if (gathered.length > SHOWN) {
          // Browsing keeps the first events; the live view keeps the last.
          if (from !== PLACES[4]) break;
          gathered.shift();
        }
        if (timer === 0) timer = setTimeout(paint, 100);
      }
    } catch (error) {
      if (!own.signal.aborted) setProblem(wordsOf(error));
    }
    own.abort();
    clearTimeout(timer);
    paint();
    if (running.current === own) setRunning(false);
  };
  useEffect(() => void show(), []);
  return (
    <>
      <div class="form">
        <Field label="From" value={from} onValue={setFrom} list={isKept ? PLACES : PLACES.slice(4)} />
        {from === 'an offset' && <Field label="Offset" type="number" value={where} onValue={setWhere} />}
        {from === 'a time' && <Field label="Time" type="datetime-local" value={where} onValue={setWhere} />}
        {isKept && <Field label="Partition" type="number" value={partition} onValue={setPartition} />}
        <Field label="Key" value={key} onValue={setKey} />
        <Action kind="main" act={async () => void show()}>
          Show
        </Action>
        {isRunning && (
          <button type="button" onClick={stop}>
            Stop
          </button>
        )}
        <a href={downloadOf(pieces)} download={`${topic}.ndjson`}>
          Download
        </a>
      </div>
      <Problem text={problem} />
      <p class="quiet" aria-live="polite">
        {isRunning && from === PLACES[4] ? 'Waiting for new events. ' : ''}
        {pieces.length === SHOWN + 1 ? `The first ${SHOWN}.` : `${pieces.length} shown.`}
      </p>
      <ol class="events" aria-label={`Events of ${topic}`}>
        {pieces.map((piece, index) => (
          <li key={index}>{piece.type === 'event' ? <Event piece={piece} /> : <Problem text={piece.problem} />}</li>
        ))}
      </ol>
    </>
  );
}

function placeOf(from: string, where: string): Readonly<Record<string, unknown>> {
  switch (from) {
    case 'the start':
      return { from: 'start' };
    case 'an offset':
      return { from: { offset: Number(where) } };
    case 'a time':
      return { from: { timeMs: new Date(where).getTime() } };
    case 'now on':
      return { from: 'end', follow: true };
    default:
      return { last: 100 };
  }
}

function keyOf({ key, event }: TailedEvent): unknown {
  return key ?? event.partitionkey ?? null;
}

function Event({ piece }: { readonly piece: TailedEvent }): JSX.Element {
  const { partition, offset, timeMs, event, record } = piece;
  const key = keyOf(piece);
  const data = event.data_base64 ?? event.data;
  return (
    <details>
      <summary>
        {offset !== undefined && (
          <span class="quiet">
            {partition}/{offset}{' '}
          </span>
        )}
        <b>{String(event.type)}</b> {key !== null && <span>{String(key)} </span>}
        {timeMs !== undefined && <When ms={timeMs} />}{' '}
        {record !== undefined && record.value !== 'json' && <Badge tone="quiet">{VALUE_KINDS[record.value]}</Badge>}{' '}
        {data !== undefined && <span class="excerpt">{JSON.stringify(data).slice(0, 120)}</span>}
      </summary>
      <Text label="Event" text={pretty(JSON.stringify(event))} />
      {record !== undefined && <Text label={`Headers of ${partition}/${offset}`} text={headersText(record)} />}
    </details>
  );
}

const VALUE_KINDS = { text: 'text', bytes: 'bytes, base64', tombstone: 'tombstone', none: 'no value' } as const;

function headersText({ headers }: ShownRecord): string {
  return headers.map(([name, value]) => `${name}: ${bytesText(value)}`).join('\n') || 'no headers';
}

function bytesText(bytes: ShownBytes): string {
  return bytes === null || typeof bytes === 'string' ? JSON.stringify(bytes) : `base64:${bytes.base64}`;
}

function downloadOf(pieces: readonly Piece[]): string {
  const lines = pieces.flatMap((piece) => (piece.type === 'event' ? [JSON.stringify(piece.event)] : []));
  return `data:application/x-ndjson;charset=utf-8,${encodeURIComponent(`${lines.join('\n')}\n`)}`;
}
