/** Fetches the rows of a topic, a table or a history from the running app, a page at a time. */

import { keyOf } from '../../../core/events/envelope/envelope.ts';
import {
  type EventSelection,
  eventTimeOf,
  isSelected,
  type StoredEvent,
} from '../../../core/events/envelope/event-selection.ts';
import { PAGE_KEYS_MAX, type StatePage } from '../../../core/events/state/state-pages.ts';
import type { TopicExtent } from '../../../core/hooks/merge-access.ts';
import { isoTime } from '../../../core/kit/iso-time.ts';
import { type Cell, type ColumnType, isLargeInteger, jsonCell } from '../../../core/kit/sql/columns.ts';
import type { QuerySource, StoredBatches } from '../../app/api/requests/query-requests.ts';
import { perform } from '../../app/calls/link/admin-calls.ts';
import { checkSameTopic, PAGE_EVENTS_MAX } from '../../app/calls/operations/read-topic.ts';
import type { EventPageRequest } from '../../app/calls/operations/topic-pages.ts';
import { readEvents } from '../../events/topics.ts';
import type { AdminClient } from '../../kit/admin/admin-client.ts';
import { ask } from '../base/asking.ts';
import type { Times } from './times.ts';

/** Beside these, the fields of a value become columns. */
export const COLUMNS: Readonly<Record<QuerySource['kind'], Readonly<Record<string, ColumnType>>>> = {
  topic: { key: 'text', time: 'time', type: 'text', id: 'text', data: 'json', partition: 'integer', offset: 'integer' },
  state: { key: 'text', value: 'json' },
  table: { key: 'text', value: 'json', partial: 'boolean' },
  history: { key: 'text', value: 'json', partial: 'boolean', start: 'time', end: 'time' },
};

export interface RowPage {
  /** The cells of all rows, in the order of `COLUMNS`. */
  readonly cells: readonly Cell[];
  /** What their column `value` has. */
  readonly values: readonly unknown[];
}

/** Events that stay in memory only briefly are cheap to collect, and don't make the heap grow. */
const EVENTS_AT_ONCE = 128;

/** Fixes where a topic ends, so open all sources before you read one. */
export async function openRows(
  client: AdminClient,
  { name, kind }: QuerySource,
  times: Times,
): Promise<AsyncIterable<RowPage>> {
  if (kind === 'history') return windowRows(client, name, times);
  if (kind !== 'topic') return keyRows(client, name, kind);
  const extent = await perform(client, 'extentOf', { topic: name });
  return eventRows(client, { topic: name, extent }, { fromMs: times.since?.ms, toMs: times.until?.ms });
}

async function* eventRows(
  client: AdminClient,
  { topic, extent }: { readonly topic: string; readonly extent: TopicExtent },
  times: EventSelection,
): AsyncGenerator<RowPage> {
  for (const [partition, end] of extent.ends.entries()) {
    for await (const events of eventsOf(client, {
      ...times,
      topic,
      partition,
      offset: 0,
      end,
      limit: PAGE_EVENTS_MAX,
    })) {
      const cells: Cell[] = [];
      for (const stored of events) {
        const { type, id, data, data_base64: base64 } = stored.event;
        const json = cellOf(base64 === undefined ? data : { base64 });
        cells.push(keyOf(stored.event), isoTime(eventTimeOf(stored)), type, id, json, partition, stored.offset);
      }
      yield { cells, values: [] };
    }
  }
  checkSameTopic(topic, [extent, await perform(client, 'extentOf', { topic })]);
}

/** It decodes stored batches in this process, which spares the app, and asks the app for what only that can read. */
async function* eventsOf(client: AdminClient, request: EventPageRequest): AsyncGenerator<readonly StoredEvent[]> {
  const { topic, partition, end } = request;
  for (let { offset } = request; offset < end;) {
    const batches = await ask(client, 'query.batches', { topic, partition, offset });
    if (batches !== null) offset = yield* decoded(batches, { ...request, offset });
    if (offset >= Math.min(batches?.next ?? end, end)) continue;
    const { events, next } = await perform(client, 'read', { ...request, offset });
    yield events;
    offset = next;
  }
}

/** @returns the offset that it has reached. It stops before a damaged record, or one that needs a schema */
function* decoded(batches: StoredBatches, request: EventPageRequest): Generator<readonly StoredEvent[], number> {
  const { topic, partition, offset: from } = request;
  const end = Math.min(batches.next, request.end);
  let [reached, isStopped] = [from, false];
  const onProblem = (): void => {
    isStopped = true;
  };
  const bytes = Buffer.from(batches.base64, 'base64');
  const logged = readEvents({ bytes, aborted: batches.aborted }, { topic, partition, from, onProblem });
  const events: StoredEvent[] = [];
  for (let one = logged.next(); one.done !== true && one.value.offset < end; one = logged.next()) {
    const stored = { offset: one.value.offset, timeMs: one.value.timeMs, event: one.value.event() };
    // The schema registry's wire format begins with a zero byte.
    isStopped ||= stored.event.data_base64?.startsWith('AA') === true;
    if (isStopped) break;
    reached = stored.offset + 1;
    if (isSelected(stored, request) && events.push(stored) === EVENTS_AT_ONCE) yield events.splice(0);
  }
  yield events;
  return isStopped ? reached : end;
}

async function* keyRows(client: AdminClient, pipeline: string, kind: 'state' | 'table'): AsyncGenerator<RowPage> {
  let after: string | null = null;
  do {
    const page: StatePage = await perform(client, 'states', { pipeline, prefix: '', after, limit: PAGE_KEYS_MAX });
    const entries = page.entries.filter(({ state }) => state !== undefined);
    const cells = entries.flatMap(({ key, state, partial }) =>
      kind === 'state' ? [key, cellOf(state)] : [key, cellOf(state), Number(partial === true)],
    );
    yield { cells, values: entries.map(({ state }) => state) };
    after = page.next;
  } while (after !== null);
}

async function* windowRows(client: AdminClient, pipeline: string, times: Times): AsyncGenerator<RowPage> {
  const [from, to] = [times.since?.text, times.until?.text];
  let after: unknown = null;
  do {
    const { windows, next } = await ask(client, 'keys.windows', { pipeline, after, from, to });
    const cells = windows.flatMap(({ key, name, value, partial }) => {
      const [start = '', end = ''] = name.split('/');
      return [key, cellOf(value), Number(partial === true), start, end];
    });
    yield { cells, values: windows.map(({ value }) => value) };
    after = next;
  } while (after !== null);
}

/** Of a field's 64-bit integers, JSON has some as numbers and some as strings. SQLite has room for all as integers. */
function cellOf(value: unknown): Cell {
  if (typeof value !== 'object' && isLargeInteger(String(value))) return BigInt(String(value));
  const cell = jsonCell(value);
  if (typeof cell !== 'string' || !/"-?\d{16,19}"/.test(cell)) return cell;
  return JSON.stringify(value, (_, one) => (typeof one === 'string' && isLargeInteger(one) ? JSON.rawJSON(one) : one));
}
