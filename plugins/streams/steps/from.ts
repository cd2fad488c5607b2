/** The step `from`: turns a topic's event into a value with a time. */

import {
  type CloudEvent,
  fields,
  number,
  optional,
  parseTime,
  type TopicRef,
  text,
  type ValuesOf,
} from 'threadkeeper/plugin';
import { RECORD } from '../../../core/events/envelope/carried-record.ts';
import { copyOf } from '../../../core/events/operators/state-values.ts';
import { isTopicDefinition, topicName } from '../../../core/hooks/topic-definition.ts';
import { contextOf, isoOf, LAST_MS, passed, SPAN, type StepPlan, userFunction, validated } from '../step.ts';

/** The attribute in which the merge notes an event's topic. */
export const INPUT_MARK = 'streaminput';
/** The attribute in which the merge notes the time that it has replaced. */
export const TIME_MARK = 'streamtime';
/** The attribute with which a dead letter says where its redrive continues. */
export const RESUME_MARK = 'streamresume';
const MARKS = [INPUT_MARK, TIME_MARK, RESUME_MARK];

const shape = {
  outOfOrderMs: number({ ...SPAN, min: 0, otherwise: 0 }),
  idleMs: optional(number(SPAN)),
  aheadMs: optional(number({ min: 0, max: 1e15, whole: true })),
  discarded: optional(text()),
};

export interface SourcePlan extends StepPlan {
  readonly topic: string;
  readonly options: ValuesOf<typeof shape>;
  readonly hasOwnTime: boolean;
  readonly hasSchema: boolean;
  /** It leaves the given event as it is. @throws if the topic's schema or the function `time` does */
  read(event: CloudEvent, nowMs: number): CloudEvent;
}

export function from(topic: TopicRef, given: { readonly time?: unknown } = {}): SourcePlan {
  const { time, ...options } = given;
  const timeFor = time === undefined ? null : userFunction(time, 'time');
  const read = (stored: CloudEvent, nowMs: number): CloudEvent => {
    const event = unmarked(stored);
    event.data = valueIn(topic, copyOf(stored.data));
    const ownTime = timeFor === null ? undefined : stored[TIME_MARK];
    event.time = typeof ownTime === 'string' ? ownTime : (stored.time ?? isoOf(nowMs));
    if (timeFor !== null) event.time = isoOf(timeMsOf(timeFor(event.data, contextOf(event))));
    return event;
  };
  return {
    topic: topicName(topic),
    options: validated(fields(shape), options),
    hasOwnTime: timeFor !== null,
    hasSchema: isTopicDefinition(topic),
    read,
    create: () => ({ apply: passed }),
  };
}

type OpenEvent = { -readonly [Name in keyof CloudEvent]: CloudEvent[Name] };

/** A copy without the Kafka record that the event may carry. With that, a topic would store the record and not our changes. */
export function withoutRecord(event: CloudEvent, omitted: readonly string[] = []): OpenEvent {
  const copy: Record<string, unknown> = {};
  for (const name in event) if (!omitted.includes(name)) copy[name] = event[name];
  return copy as OpenEvent;
}

export function unmarked(event: CloudEvent): OpenEvent {
  const isBare = !(RECORD in event || INPUT_MARK in event || TIME_MARK in event || RESUME_MARK in event);
  // A spread is several times faster than a loop.
  return isBare ? { ...event } : withoutRecord(event, MARKS);
}

/** An event without data, such as a tombstone, has the value null. */
function valueIn(topic: TopicRef, data: unknown): unknown {
  if (!isTopicDefinition(topic)) return data ?? null;
  try {
    return validated(topic.schema, data, 'data') ?? null;
  } catch (error) {
    if (data !== undefined) throw error;
    return validated(topic.schema, null, 'data') ?? null;
  }
}

/** @throws TypeError */
export function timeMsOf(time: unknown): number {
  const timeMs = typeof time === 'string' ? parseTime(time) : typeof time === 'object' && time ? Number(time) : time;
  if (typeof timeMs === 'number' && Math.abs(timeMs) <= LAST_MS) return Math.floor(timeMs);
  throw new TypeError(`expected a Date, a date as a string or milliseconds since 1970, found ${String(time)}`);
}
