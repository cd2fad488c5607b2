/** Checks a consumer's deliveries against the topic's definition. */

import type { Delivery } from '../../../../core/events/contracts.ts';
import { EventDataError, readEvent, type TopicRef } from '../../../../core/hooks/topic-definition.ts';
import type { ConsumerOptions } from './consumer-options.ts';
import { describeEvents } from './stuck-groups.ts';

type Reading = Delivery | EventDataError;

/** @returns the delivery with the output of the definition's schema as its data */
export function readDelivery(topic: TopicRef, delivery: Delivery): Reading | Promise<Reading> {
  if (typeof topic === 'string') return delivery;
  const withEvent = (event: Awaited<ReturnType<typeof readEvent>>): Reading =>
    event instanceof EventDataError ? event : { ...delivery, event };
  const reading = readEvent(topic, delivery.event);
  return reading instanceof Promise ? reading.then(withEvent) : withEvent(reading);
}

/** Resolves if the delivery may be skipped. @throws the error, unless there is an `onInvalid` */
export async function reportInvalid(
  delivery: Delivery,
  error: EventDataError,
  { onInvalid }: Pick<ConsumerOptions, 'onInvalid'>,
): Promise<void> {
  error.message = `${describeEvents(delivery, 1)} ${error.message}`;
  if (onInvalid === undefined) throw Object.assign(error, { message: `${error.message} (set onInvalid to skip it)` });
  await onInvalid(error, delivery);
}
