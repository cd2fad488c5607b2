/** The runtime's side of `read`: where a topic ends, and a page of one partition's events. It keeps nothing between two calls. */

import { setTimeout as sleep } from 'node:timers/promises';
import type { Delivery } from '../../../../core/events/contracts.ts';
import { copyGiven } from '../../../../core/events/envelope/data-copy.ts';
import { keyOf } from '../../../../core/events/envelope/envelope.ts';
import { type EventSelection, isSelected, type StoredEvent } from '../../../../core/events/envelope/event-selection.ts';
import type { TopicBounds, TopicExtent } from '../../../../core/hooks/merge-access.ts';
import type { ScannedEvents } from '../../../../core/hooks/steps.ts';
import { estimatedBytesOf } from '../../../../core/kit/large-bytes.ts';
import { SchemaCache } from '../../../events/registry/schema-cache.ts';
import { ERASED_EVENT } from '../../../events/shared/erased-events.ts';
import { scanPartition, topicBounds } from '../../../events/topics.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import { withAnySignal } from '../../../kit/shared-abort.ts';
import { isTurnOver, takeTurn } from '../../../kit/take-turn.ts';
import { decodedIfPossible } from '../../../pipelines/base/schemas/topic-schema.ts';
import type { OperationHost } from './operation.ts';

const PAGE_BYTES_MAX = 1 << 20;
/** A page that selects little still responds soon. */
const EXAMINED_MAX = 50_000;
/** How long a page waits for a broker, or for an open transaction that hides its events. */
const SILENCE_MS = 20_000;
const RETRY_MS = 20;

export interface EventPageRequest extends EventSelection {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  /** The partition's end, from `extentOf`. */
  readonly end: number;
  readonly limit: number;
}

export interface EventPage {
  /** May be empty, even if more follow. */
  readonly events: readonly StoredEvent[];
  /** The `offset` of the next page. The last page has `end`. */
  readonly next: number;
}

interface StoredTopic {
  readonly bounds: TopicBounds;
  scan(partition: number, from: number, signal: AbortSignal): AsyncIterable<ScannedEvents>;
}

/** @throws RangeError for a topic that is unknown, or stores no events */
export async function extentOf(name: string, host: OperationHost, gone?: AbortSignal): Promise<TopicExtent> {
  const { bounds } = await openStored(name, host);
  return await unlessSilent(name, [gone, host.pipelines.services.closing], (signal) => bounds.extent(signal));
}

/** @throws like `extentOf`; Error if a record is damaged, so that no result silently lacks it */
export async function eventPageOf(
  request: EventPageRequest,
  host: OperationHost,
  gone?: AbortSignal,
): Promise<EventPage> {
  const { topic: name, partition, offset, end } = request;
  const topic = await openStored(name, host);
  return await unlessSilent(name, [gone, host.pipelines.services.closing], async (signal) => {
    for (;;) {
      const { events, next } = await scanPage(topic, request, { host, signal });
      const shown = events.filter(({ event }) => event.type !== ERASED_EVENT);
      if (next > offset || next >= end) return { events: await decoded(shown, request, host), next };
      // Retention may have removed all that is left. Otherwise a transaction is still open.
      const start = await topic.bounds.startOf(partition, signal);
      if (start > offset) return { events: [], next: Math.min(start, end) };
      await sleep(RETRY_MS, undefined, { signal });
    }
  });
}

async function scanPage(
  topic: StoredTopic,
  request: EventPageRequest,
  { host, signal }: { readonly host: OperationHost; readonly signal: AbortSignal },
): Promise<EventPage> {
  const { partition, end, limit } = request;
  const { clock } = host.pipelines.services.seams;
  const events: StoredEvent[] = [];
  let [next, examined, bytes] = [request.offset, 0, 0];
  for await (const chunk of topic.scan(partition, next, signal)) {
    for (const stored of chunk.events) {
      const { offset, event, timeMs } = stored;
      if (offset >= end) return { events, next: end };
      if (events.length >= limit || bytes >= PAGE_BYTES_MAX) return { events, next: offset };
      if (!isSelected(stored, request)) continue;
      events.push({ offset, event, timeMs });
      bytes += estimatedBytesOf(event);
    }
    next = chunk.next;
    examined += chunk.events.length;
    // The rest of another chunk would be decoded for nothing.
    if (next >= end || examined >= EXAMINED_MAX || 2 * events.length >= limit) break;
    if (isTurnOver(clock)) await takeTurn(clock);
  }
  return { events, next: Math.min(next, end) };
}

/** Decodes values that are in a schema registry's wire format. A test's topics hold the events themselves, so it also copies. */
async function decoded(
  events: readonly StoredEvent[],
  { topic, partition }: EventPageRequest,
  { pipelines }: OperationHost,
): Promise<readonly StoredEvent[]> {
  const schema = pipelines.schemaOf(topic);
  if (schema?.encodes === true) {
    const deliveries = events.map((one): Delivery => ({ ...one, topic, partition, key: keyOf(one.event) }));
    return (await pipelines.decode(topic, deliveries)).map(({ offset, event, timeMs }) => ({ offset, event, timeMs }));
  }
  const own = pipelines.services.seams.clock.isVirtual ? copyGiven(events, 'shared') : events;
  if (own.every(({ event }) => event.data_base64 === undefined)) return own;
  const schemas = schema?.registry.schemas ?? new SchemaCache(await pipelines.registry(), monotonicMs);
  const read: StoredEvent[] = [];
  for (const one of own) read.push({ ...one, event: await decodedIfPossible(one.event, schemas) });
  return read;
}

/** The event log also has topics that no pipeline uses, such as those of Kafka clients. */
async function openStored(name: string, host: OperationHost): Promise<StoredTopic> {
  const { pipelines } = host;
  const log = !pipelines.hasTopic(name) && host.hasEventLog ? await host.eventLog?.() : undefined;
  if (log !== undefined && (await log.hasTopic(name))) {
    log.checkNotMoved(name);
    const logged = await log.openTopic(name);
    const scan: StoredTopic['scan'] = (index, from, signal) => scanPartition(logged.partition(index), signal, from);
    return { bounds: topicBounds(logged), scan };
  }
  pipelines.checkStored(name);
  const { bounds, scanPartition: scan } = pipelines.services.topics.named(name).propagator;
  if (bounds === undefined)
    throw new RangeError(`topic ${name} keeps no past events: give it the propagator log or kafka`);
  return { bounds, scan };
}

/** Reads wait for an absent broker without end, and a caller would not know why. */
async function unlessSilent<Result>(
  topic: string,
  signals: readonly (AbortSignal | undefined)[],
  read: (signal: AbortSignal) => Promise<Result>,
): Promise<Result> {
  return await withAnySignal(signals, async (signal, abort) => {
    const why = 'its broker does not respond, or an open transaction hides its events';
    const timer = setTimeout(() => abort(new Error(`topic ${topic} cannot be read now: ${why}`)), SILENCE_MS);
    try {
      return await read(signal);
    } catch (error) {
      throw signal.aborted ? signal.reason : error;
    } finally {
      clearTimeout(timer);
    }
  });
}
