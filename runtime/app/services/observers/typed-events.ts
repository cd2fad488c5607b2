/**
 * The part of `events` that local and remote runtimes share: it applies a topic's definition and reports gaps.
 */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import {
  EventDataError,
  type EventOf,
  readEvent,
  type TopicRef,
  topicName,
} from '../../../../core/hooks/topic-definition.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { SerialQueue } from '../../../../core/kit/serial-queue.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import { throttled } from '../../../kit/log-throttle.ts';
import { Observable } from '../../../kit/rxjs.ts';

/** Describes events that a subscriber missed. */
export interface Gap {
  readonly topic: string;
  readonly reason: string;
}

/** Options for observing a topic's events. */
export interface EventsOptions {
  /** Called for each gap. If it throws, the observable errors. Default: a warning in the log. */
  readonly onGap?: (gap: Gap) => void;
}

/** Events, and as strings the reasons of gaps between them. */
export type EventsAndGaps = Observable<CloudEvent | string>;

export function typedEvents<Topic extends TopicRef>(
  source: EventsAndGaps,
  { topic, onGap, warn }: EventsOptions & { readonly topic: Topic; readonly warn: (text: string) => void },
): Observable<EventOf<Topic>> {
  return new Observable((subscriber) => {
    const report = onGap ?? gapWarnings(warn);
    const emit = (item: CloudEvent | string): void => {
      // It is what the schema of this same definition returned.
      if (typeof item !== 'string') subscriber.next(item as EventOf<Topic>);
      else report({ topic: topicName(topic), reason: item });
    };
    /** An asynchronous schema must not let later events overtake. */
    const queue = new SerialQueue();
    const fail = (error: unknown): void => subscriber.error(error);
    const serially = (act: () => void | Promise<void>): void => {
      if (queue.size > 0) return void queue.run(act).catch(fail);
      try {
        const acting = act();
        if (acting instanceof Promise) void acting.catch(fail).then(queue.reserve().release);
      } catch (error) {
        fail(error);
      }
    };
    const take = (item: CloudEvent | string): void | Promise<void> => {
      if (typeof item === 'string' || typeof topic === 'string') return emit(item);
      const emitRead = (read: CloudEvent | EventDataError): void =>
        emit(read instanceof EventDataError ? `event ${item.id} ${messageOf(read)}` : read);
      const reading = readEvent(topic, item);
      return reading instanceof Promise ? reading.then(emitRead) : emitRead(reading);
    };
    return source.subscribe({
      next: (item) => serially(() => take(item)),
      error: (error) => serially(() => subscriber.error(error)),
      complete: () => serially(() => subscriber.complete()),
    });
  });
}

function gapWarnings(warn: (text: string) => void): (gap: Gap) => void {
  const report = throttled(warn, { elapsedMs: monotonicMs });
  return ({ topic, reason }) =>
    report(`a subscriber of topic ${topic} misses events: ${reason}`, reason.replace(/\d+/g, ''));
}
