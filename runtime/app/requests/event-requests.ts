/** The requests of `threadkeeper events` about topics and consumer groups. */

import { fieldsOf } from '../../../core/events/registry/registry-input.ts';
import { derived, flag, number, oneOf, optional, text } from '../../../core/kit/fields.ts';
import { parseTime } from '../../../core/kit/written-time.ts';
import { type AdminRequestGroup, answered, streamed } from '../../ensemble/admin/admin-requests.ts';
import type { TopicStatus } from '../../events/pipeline/pipeline-status.ts';
import type { GroupSummary, TopicSummary } from '../../events/topics/admin/summaries.ts';
import {
  TAIL_LAST_MAX,
  type TailedEvent,
  type TailOptions,
  tailTopic,
} from '../../events/topics/consume/topic-tail.ts';
import type { TopicLog } from '../../events/topics/topic-log.ts';
import { monotonicMs, wallMs } from '../../kit/clock.ts';
import { combineLags } from '../processes/combined-flows.ts';
import type { Runtime } from '../runtime.ts';
import { watchLive } from './live-events.ts';
import { events, partition, place } from './request-fields.ts';

/** A topic as the event log, the pipelines of the process, or both know it. */
export interface TopicReport {
  readonly topic: string;
  /** Null: the topic is not in the event log, but for example in memory. */
  readonly log: TopicSummary | null;
  /** Null: no pipeline of the process uses it. */
  readonly flow: TopicStatus | null;
}

export interface LagReport {
  readonly group: string;
  readonly topic: string;
  /** Whether it is the group of a pipeline, which has the same name. */
  readonly isPipeline: boolean;
  /** Members in this process; null: unknown. */
  readonly members: number | null;
  /** Null: unknown. */
  readonly lag: number | null;
}

export const EVENT_REQUESTS: AdminRequestGroup<Runtime> = {
  'events.topics': answered({}, (_, { host }) => topicsOf(host)),
  'events.tail': streamed(
    {
      topic: text(),
      /** A place; left out where `last` says how many. */
      from: derived(place),
      last: optional(number({ min: 0, max: TAIL_LAST_MAX, whole: true })),
      partition,
      follow: flag(false),
    },
    ({ from, last, ...tail }, { host, signal }) => {
      if (last === null && from === undefined) throw new TypeError('from: expected a place, or last, found nothing');
      const start = last === null ? from : { last };
      return tailOf(host, { ...tail, partition: tail.partition ?? undefined, from: start, signal });
    },
  ),
  'events.produce': answered({ topic: text(), events }, (params, { host }) =>
    host.publish(params.topic, params.events),
  ),
  'events.groups': answered({ topic: text() }, ({ topic }, { host }) => groupsOf(host, topic)),
  'events.seek': answered({ topic: text(), group: text(), to: place, partition }, async (params, { host }) => {
    const { topic, group, to } = params;
    const log = await host.eventLog();
    if (typeof to === 'object' && 'offset' in to) checkTypedOffset(await log.openTopic(topic), to.offset);
    await log.seek(topic, group, to, params.partition ?? undefined);
    return (await groupsOf(host, topic)).find((one) => one.group === group);
  }),
  'events.lag': answered({}, (_, { host }) => lagsOf(host)),
  'events.move': streamed(
    { topic: text(), direction: oneOf(['to', 'from']), address: text() },
    async function* (move, { host, signal }) {
      const [log, { moveByAddress }] = await Promise.all([
        host.eventLog(),
        import('../../events/move/move-by-address.ts'),
      ]);
      yield* moveByAddress(move, { log, connect: () => host.client(), nowMs: wallMs(), signal });
    },
  ),
  'events.schemas': answered({}, async (_, { host }) => {
    const versions = await (await host.pipelines.registry())('GET', '/schemas');
    return (Array.isArray(versions) ? versions : []).map(fieldsOf);
  }),
  'events.moveSchemas': streamed(
    { direction: oneOf(['to', 'from']), address: text() },
    async function* ({ direction, address }, { host, signal }) {
      const [own, { copyRegistry }, { externalApi }] = await Promise.all([
        host.pipelines.registry(),
        import('../../events/registry/copy-registry.ts'),
        import('../../events/registry/external-registry.ts'),
      ]);
      const other = externalApi(address, signal);
      yield await copyRegistry(direction === 'to' ? { from: own, to: other } : { from: other, to: own });
    },
  ),
};

async function* tailOf(host: Runtime, { topic, ...options }: TailOptions & { readonly topic: string }) {
  const opened = await loggedTopic(host, topic);
  if (opened === null) return yield* watchLive(host, { topic, ...options });
  if (typeof options.from === 'object' && 'offset' in options.from) checkTypedOffset(opened, options.from.offset);
  const decode = await decoderOf(host, topic);
  for await (const piece of tailTopic(opened, options)) {
    yield piece.type === 'event' ? await decode(piece) : piece;
  }
}

/** Decodes keys and values by the topic's registry, or else by the ensemble's. */
async function decoderOf({ pipelines }: Runtime, topic: string): Promise<(piece: TailedEvent) => Promise<TailedEvent>> {
  const [{ decodedIfPossible }, { SchemaCache }] = await Promise.all([
    import('../../events/pipeline/schemas/topic-schema.ts'),
    import('../../events/registry/schema-cache.ts'),
  ]);
  const schemas =
    pipelines.schemaOf(topic)?.registry.schemas ?? new SchemaCache(await pipelines.registry(), monotonicMs);
  return async (piece) => {
    const { event, record } = piece;
    const shown = { ...piece, event: await decodedIfPossible(event, schemas) };
    if (record.key === null || typeof record.key === 'string') return shown;
    const { specversion, id, source, type } = event;
    const { data } = await decodedIfPossible(
      { specversion, id, source, type, data_base64: record.key.base64 },
      schemas,
    );
    return data === undefined ? shown : { ...shown, record: { ...record, key: JSON.stringify(data) } };
  };
}

/** Null if the topic is not in the event log. */
async function loggedTopic(host: Runtime, topic: string): Promise<TopicLog | null> {
  const log = host.hasEventLog ? await host.eventLog() : null;
  return log !== null && (await log.hasTopic(topic)) ? await log.openTopic(topic) : null;
}

async function topicsOf(host: Runtime): Promise<readonly TopicReport[]> {
  const flows = new Map(host.pipelines.status().topics.map((flow) => [flow.name, flow]));
  const logs = new Map((await host.topics()).map((log) => [log.topic, log]));
  const names = [...new Set([...logs.keys(), ...flows.keys()])].sort();
  return names.map((topic) => ({ topic, log: logs.get(topic) ?? null, flow: flows.get(topic) ?? null }));
}

async function groupsOf(host: Runtime, topic: string): Promise<readonly GroupSummary[]> {
  const log = await host.eventLog();
  if (!(await log.hasTopic(topic)) && host.pipelines.hasTopic(topic)) {
    throw new RangeError(`topic ${topic} is not in the event log: its propagator keeps no consumer groups`);
  }
  return await log.groups(topic);
}

/** The pipelines in their order, then the other groups of the event log by topic and name. */
async function lagsOf(host: Runtime): Promise<readonly LagReport[]> {
  const keyOf = ({ group, topic }: Pick<GroupSummary, 'group' | 'topic'>): string => `${topic}/${group}`;
  const known = host.hasEventLog ? await (await host.eventLog()).groups() : [];
  const groups = new Map(known.map((one) => [keyOf(one), one]));
  const { pipelines } = host.pipelines.status();
  const processes = await host.processes();
  const flows = await Promise.all(
    pipelines.map(async ({ name: group, topic }) => {
      const members = groups.get(keyOf({ group, topic }))?.members ?? null;
      const lag = processes.length > 0 ? combineLags(processes, group) : await host.pipelines.lag(group);
      return { group, topic, isPipeline: true, members, lag };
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
