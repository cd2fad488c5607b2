/**
 * The caller's side of `read`. It follows the pages of each partition, and always takes the earliest of their next events. So events
 * that were stored in the order of their times come in that order, also those of a key that has moved when its topic grew.
 */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import {
  type EventSelection,
  eventTimeOf,
  type StoredEvent,
} from '../../../../core/events/envelope/event-selection.ts';
import { advanceMsOf } from '../../../../core/events/reprocess/advance.ts';
import { checkString } from '../../../../core/events/state/state-pages.ts';
import type { TopicExtent } from '../../../../core/hooks/merge-access.ts';
import { EventDataError, readEvent, type TopicRef, topicName } from '../../../../core/hooks/topic-definition.ts';
import type { EventPage, EventPageRequest } from './topic-pages.ts';

export const PAGE_EVENTS_MAX = 2000;
/** For the pages of all partitions together. */
const HELD_EVENTS = 16_000;
const PAGE_EVENTS_MIN = 50;

/** Selects the events that `read` gives. A time is a `Date`, an `Instant`, a `ZonedDateTime`, milliseconds since 1970, or a string, which is in UTC unless it has an offset. */
export interface ReadOptions {
  /** Only events whose `time` is this or later. */
  readonly from?: Date | { readonly epochMilliseconds: number } | string | number | undefined;
  /** Only events whose `time` is before this. */
  readonly to?: Date | { readonly epochMilliseconds: number } | string | number | undefined;
  /** Only events with this key. */
  readonly key?: string | undefined;
}

export interface TopicCalls {
  extent(topic: string): Promise<TopicExtent>;
  page(request: EventPageRequest): Promise<EventPage>;
}

/** @throws TypeError */
export function selectionOf({ from, to, key }: ReadOptions): EventSelection {
  if (key !== undefined) checkString(key, 'key');
  const msOf = (time: unknown, name: string) => (time === undefined ? undefined : advanceMsOf(time, name));
  return { fromMs: msOf(from, 'from'), toMs: msOf(to, 'to'), key };
}

/** @throws EventDataError for an event that the topic's definition refuses */
export async function* readTopic(
  calls: TopicCalls,
  definition: TopicRef,
  selection: EventSelection,
): AsyncGenerator<CloudEvent, void> {
  const topic = topicName(definition);
  const extent = await calls.extent(topic);
  const limit = Math.max(PAGE_EVENTS_MIN, Math.min(PAGE_EVENTS_MAX, Math.floor(HELD_EVENTS / extent.ends.length)));
  const cursors = extent.ends.map(
    (end, partition) => new PartitionCursor(calls, { ...selection, topic, partition, offset: 0, end, limit }),
  );
  for (const cursor of cursors) await cursor.fill();
  for (;;) {
    const cursor = cursors.reduce((earliest, one) => (one.headMs < earliest.headMs ? one : earliest));
    const stored = cursor.take();
    if (stored === undefined) return checkSameTopic(topic, [extent, await calls.extent(topic)]);
    yield typeof definition === 'string' ? stored.event : checked(await readEvent(definition, stored.event), stored);
    if (cursor.isEmpty) await cursor.fill();
  }
}

function checked(read: CloudEvent | EventDataError, { event }: StoredEvent): CloudEvent {
  if (!(read instanceof EventDataError)) return read;
  read.message = `event ${event.id} ${read.message}. To read it unchecked, pass the topic's name`;
  throw read;
}

/** Offsets mean nothing in another topic of the same name. Compare its extents before and after the pages. @throws Error */
export function checkSameTopic(topic: string, [before, after]: readonly [TopicExtent, TopicExtent]): void {
  if (before.topicId !== after.topicId)
    throw new Error(`topic ${topic} was moved or created again while it was read: repeat the call`);
}

class PartitionCursor {
  /** The time of its next event. Infinity at the end. */
  headMs = Infinity;
  readonly #calls: TopicCalls;
  #request: EventPageRequest;
  /** The next one is last. */
  #events: StoredEvent[] = [];

  constructor(calls: TopicCalls, request: EventPageRequest) {
    this.#calls = calls;
    this.#request = request;
  }

  get isEmpty(): boolean {
    return this.#events.length === 0;
  }

  async fill(): Promise<void> {
    while (this.isEmpty && this.#request.offset < this.#request.end) {
      const { events, next } = await this.#calls.page(this.#request);
      this.#request = { ...this.#request, offset: next };
      this.#events = events.toReversed();
    }
    this.#noteHead();
  }

  take(): StoredEvent | undefined {
    const taken = this.#events.pop();
    this.#noteHead();
    return taken;
  }

  #noteHead(): void {
    const head = this.#events.at(-1);
    this.headMs = head === undefined ? Infinity : eventTimeOf(head);
  }
}
