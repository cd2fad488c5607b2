/**
 * Converts a dead letter into an event of a topic, and back.
 *
 * Its data is the original event with the cause. Its origin is in extension attributes too, so that routes and filters need
 * not read the data. It has the original's key and trace context (`traceparent`, `tracestate`), so dead letters of one key
 * keep their order. Its id consists of origin, offset and the event's id, because operators derive several events from one.
 * So the same event given up twice has the same id, and a topic with deduplication keeps one.
 */

import type { DeadLetter } from '../contracts.ts';
import type { CloudEvent, EventInit } from '../envelope/envelope.ts';

const DEAD_LETTER_TYPE = 'threadkeeper.deadletter';

/** Attributes copied from the event. */
const CARRIED = ['partitionkey', 'traceparent', 'tracestate', 'baggage', 'subject'] as const;

export function deadLetterEvent(letter: DeadLetter): EventInit {
  const { pipeline, topic, partition, offset, event, attempts, time, cause } = letter;
  const place = partition === null || offset === null ? {} : { dlpartition: partition, dloffset: String(offset) };
  return {
    type: DEAD_LETTER_TYPE,
    source: `/pipelines/${pipeline}`,
    time,
    ...(offset === null ? {} : { id: `${pipeline}/${topic}/${partition}/${offset}/${idOf(event)}` }),
    ...carriedBy(event),
    dltopic: topic,
    ...place,
    dlattempts: attempts,
    dlplugin: cause.plugin,
    data: { pipeline, topic, partition, offset, event, attempts, time, cause },
  };
}

/** Returns null unless the event is one of our dead letters. */
export function deadLetterIn({ type, data }: CloudEvent): DeadLetter | null {
  return type === DEAD_LETTER_TYPE && isLetter(data) ? data : null;
}

function idOf(event: unknown): string {
  return typeof event === 'object' && event !== null && 'id' in event ? String(event.id) : '';
}

function carriedBy(event: unknown): Record<string, string> {
  const carried: Record<string, string> = {};
  if (typeof event !== 'object' || event === null) return carried;
  const attributes: Readonly<Record<string, unknown>> = { ...event };
  for (const name of CARRIED) {
    const value = attributes[name];
    if (typeof value === 'string' && value !== '') carried[name] = value;
  }
  return carried;
}

function isLetter(data: unknown): data is DeadLetter {
  if (typeof data !== 'object' || data === null) return false;
  const { pipeline, topic, attempts, time, cause } = data as Readonly<Record<string, unknown>>;
  return (
    typeof pipeline === 'string' &&
    typeof topic === 'string' &&
    typeof attempts === 'number' &&
    typeof time === 'string' &&
    typeof cause === 'object' &&
    cause !== null &&
    'plugin' in cause &&
    'hook' in cause &&
    'message' in cause
  );
}
