/** The step `from`: turns a topic's event into an item. */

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
import { copyOf } from '../../../core/events/operators/state-values.ts';
import { isTopicDefinition, topicName } from '../../../core/hooks/topic-definition.ts';
import { contextOf, type Item, itemOf, LAST_MS, withTime } from '../item.ts';
import { passed, SPAN, type StepKind, type StepPlan, userFunction, validated } from '../step.ts';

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
  read(event: CloudEvent, nowMs: number): Item;
}

export const from = {
  plan(topic: TopicRef, given: { readonly time?: unknown } = {}): SourcePlan {
    const { time, ...options } = given;
    const timeFor = time === undefined ? null : userFunction(time, 'time');
    const read = (stored: CloudEvent, nowMs: number): Item => {
      const item = itemOf(stored, valueIn(topic, copyOf(stored.data)), nowMs);
      return timeFor === null ? item : withTime(item, timeMsOf(timeFor(item.value, contextOf(item))));
    };
    return {
      topic: topicName(topic),
      options: validated(fields(shape), options),
      hasOwnTime: timeFor !== null,
      hasSchema: isTopicDefinition(topic),
      read,
      create: () => ({ apply: passed }),
    };
  },
} satisfies StepKind;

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
