/** The requests of `threadkeeper events` about topics and consumer groups. */

import type { CloudEvent, EventInit } from '../../../../core/events/envelope/envelope.ts';
import { type EventQuery, matchesQuery, QUERY_FIELDS } from '../../../../core/events/envelope/event-query.ts';
import { recordToWrite } from '../../../../core/events/envelope/passed-record.ts';
import { shownRecord } from '../../../../core/events/envelope/shown-record.ts';
import { isLogClosed } from '../../../../core/events/move/topic-moves.ts';
import { fieldsOf } from '../../../../core/events/registry/registry-input.ts';
import { derived, type Field, flag, list, number, oneOf, optional, text } from '../../../../core/kit/fields.ts';
import { parseTime } from '../../../../core/kit/written-time.ts';
import type { EventLog, GroupSummary, TopicLog, TopicSummary } from '../../../events/topics.ts';
import {
  countTopic,
  type EventCount,
  membersOfGroup,
  offsetAtPlace,
  type SearchOptions,
  type StartPosition,
  searchTopic,
  TAIL_LAST_MAX,
  type TailedEvent,
  type TailOptions,
  tailTopic,
} from '../../../events/topics.ts';
import { type AdminRequestGroup, answered, streamed } from '../../../kit/admin/admin-requests.ts';
import { monotonicMs, wallMs } from '../../../kit/clock.ts';
import { idleTimer, LATE, within } from '../../../kit/race-abort.ts';
import { sharedSignal } from '../../../kit/shared-abort.ts';
import type { TopicStatus } from '../../../pipelines/base/pipeline-status.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { count, events, partition, place } from '../../calls/operations/param-fields.ts';
import { combineLags } from '../../services/health/combined-flows.ts';
import { findEvent } from '../../services/observers/external-reads.ts';
import { watchLive } from './live-events.ts';
import { mergeAsGroup, seekMerge } from './merge-seek.ts';

const SEARCH_LIMIT_MAX = 1000;
/** What one list of the topics reads to count their events, and how long it waits for that. */
const COUNT_BYTES = 16 << 20;
const COUNT_WITHIN_MS = 2000;

/** A topic as the event log, the pipelines of the process, or both know it. */
export interface TopicReport {
  readonly topic: string;
  /** Null: the topic is not in the event log, but for example in memory. */
  readonly log: TopicSummary | null;
  /** Null: no pipeline of the process uses it. */
  readonly flow: TopicStatus | null;
  /** The events that it has now. Null: it is not in the event log. */
  readonly count: EventCount | null;
  /** The address of Kafka, if `events move` has taken it there. */
  readonly movedTo?: string;
}

export interface LagReport {
  readonly group: string;
  readonly topic: string;
  /** Whether it is the group of a pipeline, which has the same name unless it was renamed. */
  readonly isPipeline: boolean;
  /** The present name of a renamed pipeline. */
  readonly pipeline?: string;
  /** Members in this process; null: unknown. */
  readonly members: number | null;
  /** Null: unknown. */
  readonly lag: number | null;
  /** What waits in each input of a pipeline's merge. `lag` does not include it. */
  readonly unmerged?: readonly { readonly topic: string; readonly waiting: number }[];
}

const query = { text: optional(text()), field: oneOf(QUERY_FIELDS, 'all') };
const offsets = list(count());

const position: Field<SearchOptions['before']> = {
  expected: `${place.expected}, or a list of offsets from events.search`,
  schema: (annotate) => ({ anyOf: [place.schema?.(annotate) ?? {}, offsets.schema?.(annotate) ?? {}] }),
  read: (value, path, issues) => (Array.isArray(value) ? offsets : place).read(value, path, issues),
};

export const EVENT_REQUESTS = {
  'events.topics': answered('read', {}, (_, { host }) => topicsOf(host)),
  'events.tail': streamed(
    'read',
    {
      topic: text(),
      /** A place; left out where `last` says how many. */
      from: derived(position),
      last: optional(number({ min: 0, max: TAIL_LAST_MAX, whole: true })),
      /** It ends before this place. */
      to: derived(place),
      key: derived(text()),
      partition,
      follow: flag(false),
      ...query,
    },
    ({ from, last, text: wanted, field, ...tail }, { host, signal }) => {
      if (last === null && from === undefined) throw new TypeError('from: expected a position, or last, found nothing');
      if (tail.to !== undefined && tail.follow) throw new TypeError('to: it cannot end somewhere, and also follow');
      const start = last === null ? from : { last };
      const pieces = tailOf(host, { ...tail, partition: tail.partition ?? undefined, from: start, signal });
      return wanted === null ? pieces : matching(pieces, { text: wanted, field });
    },
  ),
  'events.search': answered(
    'read',
    {
      topic: text(),
      ...query,
      partition,
      before: { ...position, otherwise: { value: 'end' as const } },
      limit: number({ min: 1, max: SEARCH_LIMIT_MAX, whole: true, otherwise: 50 }),
    },
    async (params, { host, signal }) => {
      host.pipelines.checkStored(params.topic);
      const topic = await loggedTopic(host, params.topic);
      if (topic === null)
        throw new RangeError(`topic ${params.topic} is not in the event log, which keeps past events`);
      const decode = await decoderOf(host, params.topic);
      const select = async (found: TailedEvent): Promise<TailedEvent | null> => {
        const shown = await decode(found);
        return matchesQuery(params, shown) ? shown : null;
      };
      return await searchTopic(topic, { ...params, select, signal });
    },
  ),
  /** For a topic at an external broker, which `events.search` cannot read. */
  'events.find': answered(
    'read',
    { topic: text(), id: text(), partition, offset: optional(count()) },
    async ({ topic, ...wanted }, { host }) => {
      const external = host.pipelines.externalTopic(topic);
      if (external === undefined) throw new RangeError(`topic ${topic} is not at an external broker`);
      const found = await findEvent(external, wanted);
      if (found === null)
        throw new RangeError(`event ${wanted.id} is neither at its offset nor among the newest of topic ${topic}`);
      const decode = await decoderOf(host, topic);
      return await decode({ ...found, type: 'event', record: shownRecord(recordToWrite(found.event), found.event) });
    },
  ),
  'events.members': answered('read', { group: text() }, async ({ group }, { host }) =>
    membersOfGroup((await host.eventLog()).groupServices.coordinator, group),
  ),
  'events.produce': answered('change', { topic: text(), events }, (params, { host }) =>
    produce(host, params.topic, params.events),
  ),
  'events.grow': answered('change', { topic: text(), partitions: count() }, async ({ topic, partitions }, { host }) => {
    const { pipelines, places } = host;
    const others = async (pipeline: string) => (await host.allProcesses?.gather('readOffsets', pipeline)) ?? [];
    pipelines.checkStored(topic);
    if (pipelines.externalTopic(topic) !== undefined)
      return await places.growExternal(pipelines, { topic, partitions, others });
    const move = (await places.read()).get(topic);
    if (move !== undefined && isLogClosed(move))
      throw new RangeError(`topic ${topic} has moved to ${move.address}: grow it once a pipeline runs with it there`);
    if (!host.hasEventLog)
      throw new RangeError(`there is no topic ${topic} that a pipeline of this process has on Kafka`);
    places.checkMayGrow(pipelines, topic);
    await (await host.eventLog()).growTopic(topic, partitions);
    return { topic, partitions };
  }),
  'events.groups': answered('read', { topic: text() }, ({ topic }, { host }) => groupsOf(host, topic)),
  'events.seek': answered(
    'change',
    { topic: text(), group: text(), to: place, partition, keepState: flag(false) },
    async (params, { host }) => {
      const { topic, to, keepState } = params;
      // After a rename, the pipeline's name would create a group that nothing reads.
      const readers = host.pipelines.config.pipelines.filter((one) => one.topic === topic);
      const pipeline =
        readers.find(({ name }) => name === params.group) ??
        readers.find(({ storedName }) => storedName === params.group);
      const group = pipeline?.storedName ?? params.group;
      const ofMerge = await seekMerge(host.pipelines, { topic, group, to, keepState });
      if (ofMerge !== null) return ofMerge;
      const log = await host.eventLog();
      if (typeof to === 'object' && 'offset' in to) checkTypedOffset(await log.openTopic(topic), to.offset);
      let isBack = false;
      await host.pipelines.maintenance.seekAlone(async () => {
        // The seek itself reports what is wrong with the topic.
        isBack = await goesBack(host, { ...params, group }).catch(() => false);
        if (isBack && pipeline !== undefined && !keepState) host.pipelines.maintenance.checkSeekBack(pipeline.name);
        await log.seek(topic, group, to, params.partition ?? undefined);
      });
      const moved = (await groupsOf(host, topic)).find((one) => one.group === group);
      if (moved === undefined) throw new RangeError(`group ${group} was deleted during the seek`);
      const warnings =
        isBack && pipeline !== undefined ? await host.pipelines.maintenance.warnOfSeek(pipeline.name) : [];
      return { ...moved, ...(warnings.length > 0 && { warnings }) };
    },
  ),
  'events.lag': answered('read', {}, (_, { host }) => lagsOf(host)),
  'events.move': streamed(
    'privileged',
    { topic: text(), direction: oneOf(['to', 'from']), address: text() },
    async function* (move, { host, signal }) {
      yield* (await import('../../services/move/move-commands.ts')).moveOne(move, await moveContext(host, signal));
    },
  ),
  'events.moveAll': streamed(
    'privileged',
    { direction: oneOf(['to', 'from']), address: text(), registry: optional(text()), partitions: optional(count()) },
    async function* (move, { host, signal }) {
      yield* (await import('../../services/move/move-commands.ts')).moveAll(move, await moveContext(host, signal));
    },
  ),
  'events.split': answered('privileged', { topic: optional(text()) }, async ({ topic }, { host }) => {
    const end = host.places.begin();
    return await host.pipelines.maintenance.splitChangeLogs(topic).finally(end);
  }),
  'events.abortMove': answered('privileged', {}, async (_, { host: { places, pipelines } }) => {
    const end = places.begin();
    return await places.abort(pipelines).finally(end);
  }),
  'events.schemas': answered('read', {}, async (_, { host }) => {
    const versions = await (await host.pipelines.registry())('GET', '/schemas');
    return (Array.isArray(versions) ? versions : []).map(fieldsOf);
  }),
  'events.subjects': answered('read', {}, async (_, { host }) => (await import('./subjects.ts')).subjectsOf(host)),
  'events.schema': answered('read', { id: count() }, async ({ id }, { host }) =>
    (await host.pipelines.registry())('GET', `/schemas/ids/${id}`),
  ),
  'events.moveSchemas': streamed(
    'privileged',
    { direction: oneOf(['to', 'from']), address: text() },
    async function* ({ direction, address }, { host, signal }) {
      const [own, { copyRegistry }, { externalApi }] = await Promise.all([
        host.pipelines.registry(),
        import('../../../events/registry/copy-registry.ts'),
        import('../../../events/registry/external-registry.ts'),
      ]);
      const other = externalApi(address, signal);
      yield await copyRegistry(direction === 'to' ? { from: own, to: other } : { from: other, to: own });
    },
  ),
} satisfies AdminRequestGroup<Runtime>;

/** A publish succeeds even if the topic's `dedupeMs` drops its events, so this counts those. */
async function produce(host: Runtime, topic: string, published: readonly EventInit[]) {
  const ids = new Set(published.flatMap(({ id }) => id ?? []));
  const logged = ids.size === 0 ? null : await loggedTopic(host, host.pipelines.currentTopic(topic));
  let duplicates = 0;
  const countOwn = (dropped: readonly CloudEvent[]): void => {
    duplicates += dropped.filter(({ id }) => ids.has(id)).length;
  };
  logged?.duplicateListeners.add(countOwn);
  await host.publish(topic, published).finally(() => logged?.duplicateListeners.delete(countOwn));
  return { duplicates: Math.min(duplicates, published.length) };
}

async function moveContext(host: Runtime, asked: AbortSignal) {
  // A stop lets running events finish, and a move that went on meanwhile could miss their results.
  const signal = sharedSignal(asked, host.places.stopping);
  const log = await host.eventLog();
  return { log, places: host.places, pipelines: host.pipelines, nowMs: wallMs, signal, warn: host.warn };
}

async function* tailOf(host: Runtime, { topic, ...options }: TailOptions & { readonly topic: string }) {
  host.pipelines.checkStored(topic);
  const opened = await loggedTopic(host, topic);
  if (opened === null) {
    const isPast = options.follow !== true || !host.pipelines.hasTopic(topic);
    if (isPast && host.hasEventLog) (await host.eventLog()).checkNotMoved(topic);
    const pieces = watchLive(host, { topic, ...options });
    return yield* host.pipelines.externalTopic(topic) === undefined
      ? pieces
      : withRecords(pieces, await decoderOf(host, topic));
  }
  for (const one of [options.from, options.to])
    if (typeof one === 'object' && 'offset' in one) checkTypedOffset(opened, one.offset);
  const decode = await decoderOf(host, topic);
  for await (const piece of tailTopic(opened, options)) {
    yield piece.type === 'event' ? await decode(piece) : piece;
  }
}

/** A topic at an external broker has records too, although its live events have no offsets. */
async function* withRecords(pieces: ReturnType<typeof watchLive>, decode: Decoder) {
  for await (const piece of pieces) {
    if (piece.type !== 'event') yield piece;
    else yield await decode({ ...piece, record: shownRecord(recordToWrite(piece.event), piece.event) });
  }
}

async function* matching(pieces: ReturnType<typeof tailOf>, wanted: EventQuery) {
  for await (const piece of pieces) if (piece.type !== 'event' || matchesQuery(wanted, piece)) yield piece;
}

type Decoder = <Piece extends Pick<TailedEvent, 'event' | 'record'>>(piece: Piece) => Promise<Piece>;

/** Decodes keys and values by the topic's registry, or else by the ensemble's. */
async function decoderOf({ pipelines }: Runtime, topic: string): Promise<Decoder> {
  const [{ decodedIfPossible }, { SchemaCache }] = await Promise.all([
    import('../../../pipelines/base/schemas/topic-schema.ts'),
    import('../../../events/registry/schema-cache.ts'),
  ]);
  const schemas =
    pipelines.schemaOf(topic)?.registry.schemas ?? new SchemaCache(await pipelines.registry(), monotonicMs);
  return async (piece) => {
    const { event, record } = piece;
    const shown = { ...piece, event: await decodedIfPossible(event, schemas) };
    if (record.key === null || typeof record.key === 'string') return shown;
    const { specversion, id, source, type } = event;
    const { data } = await decodedIfPossible(
      { specversion, id, source, type, datacontenttype: 'application/octet-stream', data_base64: record.key.base64 },
      schemas,
    );
    return data === undefined ? shown : { ...shown, record: { ...record, key: JSON.stringify(data) } };
  };
}

/** Null if the topic is not in the event log, or only an old copy is. */
export async function loggedTopic(host: Runtime, topic: string): Promise<TopicLog | null> {
  const log = host.hasEventLog ? await host.eventLog() : null;
  return log !== null && !isElsewhere(host, log, topic) && (await log.hasTopic(topic))
    ? await log.openTopic(topic)
    : null;
}

function isElsewhere({ places }: Runtime, log: EventLog, topic: string): boolean {
  return log.movedTo(topic) !== null || places.hasNamesake(topic);
}

async function topicsOf(host: Runtime): Promise<readonly TopicReport[]> {
  const flows = new Map(host.pipelines.status().topics.map((flow) => [flow.name, flow]));
  const eventLog = host.hasEventLog ? await host.eventLog() : null;
  const stored = await host.topics();
  const here = stored.filter(({ topic }) => eventLog !== null && !isElsewhere(host, eventLog, topic));
  const logs = new Map(here.map((log) => [log.topic, log]));
  const names = [...new Set([...stored.map(({ topic }) => topic), ...flows.keys()])].sort();
  const counts = await countsOf(host, [...logs.keys()]);
  return names.map((topic) => {
    const report = {
      topic,
      log: logs.get(topic) ?? null,
      flow: flows.get(topic) ?? null,
      count: counts.get(topic) ?? null,
    };
    const movedTo = eventLog?.movedTo(topic) ?? null;
    return movedTo === null ? report : { ...report, movedTo };
  });
}

/** If an owner hangs, the counts are those that are known without reading. */
async function countsOf(host: Runtime, names: readonly string[]): Promise<ReadonlyMap<string, EventCount>> {
  const topics = await Promise.all(names.map(async (name) => await (await host.eventLog()).findTopic(name)));
  const offsetsOf = ({ partitions }: TopicLog): number =>
    partitions.reduce((sum, one) => sum + one.jumps.count(one.start, one.highWater), 0);
  // A large topic must not use up the budget of the small ones.
  const smallFirst = topics.filter((topic) => topic !== null).sort((a, b) => offsetsOf(a) - offsetsOf(b));
  const countAll = async (budget: { bytes: number }): Promise<ReadonlyMap<string, EventCount>> => {
    const counts = new Map<string, EventCount>();
    for (const { name, partitions } of smallFirst) counts.set(name, await countTopic(partitions, budget));
    return counts;
  };
  const counts = await within(COUNT_WITHIN_MS, countAll({ bytes: COUNT_BYTES }), idleTimer);
  return counts === LATE ? await countAll({ bytes: 0 }) : counts;
}

async function groupsOf(host: Runtime, topic: string): Promise<readonly GroupSummary[]> {
  const log = await host.eventLog();
  log.checkNotMoved(topic);
  const merge = await mergeAsGroup(host.pipelines, topic);
  if (merge !== null) return [merge];
  if ((await loggedTopic(host, topic)) === null && host.pipelines.hasTopic(topic)) {
    throw new RangeError(`topic ${topic} is not in the event log: its propagator keeps no consumer groups`);
  }
  return await log.groups(topic);
}

interface Seek {
  readonly topic: string;
  readonly group: string;
  readonly to: StartPosition;
  readonly partition: number | null;
}

async function goesBack(host: Runtime, { topic, group, to, partition: only }: Seek): Promise<boolean> {
  const log = await host.eventLog();
  const opened = await log.openTopic(topic);
  const { partitions = [] } = (await log.groups(topic)).find((one) => one.group === group) ?? {};
  for (const { partition, offset } of partitions) {
    if (partition === (only ?? partition) && (await offsetAtPlace(opened.partition(partition), to)) < offset)
      return true;
  }
  return false;
}

/** The pipelines in their order, then the other groups of the event log by topic and name. */
async function lagsOf(host: Runtime): Promise<readonly LagReport[]> {
  const keyOf = ({ group, topic }: Pick<GroupSummary, 'group' | 'topic'>): string => `${topic}/${group}`;
  const known = host.hasEventLog ? await (await host.eventLog()).groups() : [];
  const groups = new Map(known.map((one) => [keyOf(one), one]));
  const { pipelines } = host.pipelines.status();
  const named = pipelines.map(({ name, topic }) => ({ name, topic, group: host.pipelines.storedNameOf(name) }));
  await Promise.all(pipelines.map(({ name, signs }) => signs?.merge && host.pipelines.statuses.measureWork(name)));
  const processes = await host.processes();
  const everywhere = [host.pipelines.status(), ...processes.map(({ report }) => report)].flatMap(
    (one) => one?.pipelines ?? [],
  );
  const flows = await Promise.all(
    named.map(async ({ name, topic, group }) => {
      const members = groups.get(keyOf({ group, topic }))?.members ?? null;
      const lag = processes.length > 0 ? combineLags(processes, name) : await host.pipelines.lag(name);
      const unmerged = everywhere.find((one) => one.name === name && one.signs?.merge)?.signs?.merge?.inputs;
      const renamed = name === group ? {} : { pipeline: name };
      return { group, topic, isPipeline: true, ...renamed, members, lag, ...(unmerged && { unmerged }) };
    }),
  );
  for (const flow of flows) groups.delete(keyOf(flow));
  return [
    ...flows,
    ...[...groups.values()].map(({ group, topic, members, lag }) => ({
      group,
      topic,
      isPipeline: false,
      members,
      lag,
    })),
  ];
}

interface TopicEnds {
  readonly name: string;
  readonly partitions: readonly { readonly highWater: number }[];
}

/**
 * Refuses a number that was probably meant as a time, such as 20240501 or Unix time in seconds: as an offset it would skip everything.
 * @throws RangeError if the offset is beyond the end of the topic and reads as a time
 */
export function checkTypedOffset({ name, partitions }: TopicEnds, offset: number): void {
  const end = partitions.reduce((most, { highWater }) => Math.max(most, highWater), 0);
  const timeMs = offset <= end ? Number.NaN : timeOf(offset);
  if (Number.isNaN(timeMs)) return;
  const time = new Date(timeMs).toISOString();
  throw new RangeError(`offset ${offset} is beyond the end of ${name} (${end}): for the time, write ${time}`);
}

/** NaN if the number does not read as a time. */
function timeOf(offset: number): number {
  try {
    return parseTime(String(offset));
  } catch {
    return Number.NaN;
  }
}
