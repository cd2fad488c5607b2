/** The requests with which `threadkeeper query` copies data, beside the operations `states` and `read`. They only read. */

import { StoredEntries } from '../../../../core/events/entries/stored-entries.ts';
import { placeOfKey } from '../../../../core/events/state/kept-values.ts';
import type { KeyStore } from '../../../../core/events/state/key-store.ts';
import { type MarkedValue, windowIn } from '../../../../core/events/state/partial-mark.ts';
import { PAGE_CHARS_MAX, PAGE_KEYS_MAX } from '../../../../core/events/state/state-pages.ts';
import { replyTopicOf, stateTopicOf } from '../../../../core/events/topics/names.ts';
import { object, optional, text, textLike } from '../../../../core/kit/fields.ts';
import { tableNameOf } from '../../../../core/kit/table-names.ts';
import { type AdminRequestGroup, answered } from '../../../kit/admin/admin-requests.ts';
import { noteYoungGarbage } from '../../../kit/large-garbage.ts';
import type { KeptTable } from '../../../pipelines/base/state/kept-table.ts';
import { windowsBetween } from '../../../pipelines/operations/keys/histories.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { boundsOf } from '../../calls/operations/history-options.ts';
import { count, maybe } from '../../calls/operations/param-fields.ts';
import { loggedTopic } from './event-requests.ts';

const READ_BYTES = 512 << 10;
/** A batch may be too large for a response. */
const SENT_BYTES_MAX = 4 << 20;

/** What a statement can name. */
export interface QuerySource {
  readonly name: string;
  /** `state` is a handler's, and `table` a `keep`. A history has the name of its table. */
  readonly kind: 'topic' | 'state' | 'table' | 'history';
  /** Such a topic has no past events. */
  readonly isInMemory?: boolean;
  /** What it was called before its pipeline was renamed. */
  readonly formerNames?: readonly string[];
}

export interface StoredBatches {
  readonly base64: string;
  readonly aborted: readonly { readonly producerId: number; readonly firstOffset: number }[];
  readonly next: number;
}

/** A place in a history. */
interface WindowPlace {
  readonly key: string;
  /** Its start and its end (`windowName`). */
  readonly name: string;
}

interface WindowsRequest {
  readonly after: WindowPlace | null;
  /** The range of the windows' starts. */
  readonly from: string | undefined;
  readonly before: string | undefined;
}

const anyText = textLike({ expected: 'a string', pattern: /^/ });

export const QUERY_REQUESTS = {
  'query.sources': answered(
    'read',
    {},
    async (_, { host }): Promise<readonly QuerySource[]> => [...(await topicsOf(host)), ...tablesOf(host)],
  ),
  /** Those of this process, for the command and the page. Each process on Kafka has its own. */
  'tables.list': answered('read', {}, (_, { host }) => host.tables.status().tables ?? []),
  'query.batches': answered('read', { topic: text(), partition: count(), offset: count() }, (place, { host }) =>
    batchesAt(place, host),
  ),
  'keys.windows': answered(
    'read',
    {
      pipeline: text(),
      after: optional(object({ key: anyText, name: text() })),
      from: maybe(text()),
      to: maybe(text()),
    },
    ({ pipeline, after, ...times }, { host }) => {
      const table = host.pipelines.keys.tableOf(pipeline);
      if (!table.outline?.hasHistory) throw new RangeError(`${pipeline} has no history`);
      const range = windowsBetween(table, { pipeline, ...boundsOf(times) });
      return table.all.query((records) => windowsIn(records, table, { after, ...range }));
    },
  ),
} satisfies AdminRequestGroup<Runtime>;

/** Topics of state and replies are left out: their records are not for people. */
async function topicsOf(host: Runtime): Promise<readonly QuerySource[]> {
  const { topics } = host.pipelines.services;
  const open = topics.all().flatMap(({ name, isStored }) => (isStored ? name : []));
  const names = new Set([...open, ...(await host.topics()).map(({ topic }) => topic)]);
  const own = host.pipelines.config.pipelines.flatMap((one) =>
    [stateTopicOf, replyTopicOf].map((of) => of(one.storedName)),
  );
  return [...names]
    .filter((name) => !own.includes(name))
    .map((name) => ({ name, kind: 'topic', isInMemory: host.pipelines.isInMemory(name) }));
}

/** Jobs and workflows are left out: their state has an internal form, and lacks the runs whose starts are unread. */
function tablesOf({ pipelines }: Runtime): readonly QuerySource[] {
  return pipelines.config.pipelines.flatMap(({ name: pipeline, formerNames }): QuerySource[] => {
    const states = pipelines.services.keyStates.get(pipeline);
    if (states === undefined || states.view?.runs !== undefined) return [];
    if (states.tables.length === 0) return [{ name: pipeline, kind: 'state', formerNames }];
    return states.tables.flatMap((table) => {
      const named = (one: string): string => tableNameOf(one, table.name);
      const kinds = table.hasHistory ? (['table', 'history'] as const) : (['table'] as const);
      return kinds.map((kind) => ({ name: named(pipeline), kind, formerNames: formerNames.map(named) }));
    });
  });
}

/**
 * Record batches as the event log stores them, so that this process decodes nothing. Null leaves this offset to `read`, which knows
 * other propagators, schemas, lost records and open transactions.
 */
async function batchesAt(
  { topic, partition: index, offset }: { readonly topic: string; readonly partition: number; readonly offset: number },
  host: Runtime,
): Promise<StoredBatches | null> {
  const { pipelines } = host;
  if (pipelines.externalTopic(topic) !== undefined || pipelines.schemaOf(topic)?.encodes === true) return null;
  noteYoungGarbage(READ_BYTES);
  const partition = (await loggedTopic(host, topic))?.partition(index);
  const end = (await partition?.visibleEnd()) ?? 0;
  const reply = offset < end ? await partition?.read(offset, READ_BYTES) : null;
  if (reply == null || reply.problem !== null || reply.next <= offset || reply.bytes.length > SENT_BYTES_MAX)
    return null;
  return { base64: reply.bytes.toString('base64'), aborted: reply.aborted, next: Math.min(reply.next, end) };
}

/** A page of the windows of all keys. `after` continues within its key. */
function windowsIn(records: KeyStore, table: KeptTable, { after, from, before }: WindowsRequest) {
  const windows: (WindowPlace & MarkedValue)[] = [];
  const begun = after && table.storedKeyOf(after.key);
  const later = records.keyNames(table.rangeOf({ prefix: '', after: begun, limit: PAGE_KEYS_MAX }));
  let chars = 0;
  for (const storedKey of begun === null ? later : [begun, ...later]) {
    const { key } = placeOfKey(storedKey);
    const range = { from, before, after: storedKey === begun ? after?.name : undefined, limit: PAGE_KEYS_MAX };
    const { entries, next } = new StoredEntries(records, storedKey).page(range);
    for (const { name, value } of entries) {
      windows.push({ key, name, ...windowIn(JSON.parse(value)) });
      chars += key.length + value.length;
    }
    const isFull = windows.length >= PAGE_KEYS_MAX || chars > PAGE_CHARS_MAX;
    // The last name sorts after every window.
    if (next !== null || isFull || storedKey === later[PAGE_KEYS_MAX - 1])
      return { windows, next: { key, name: next ?? '~' } };
  }
  return { windows, next: null };
}
