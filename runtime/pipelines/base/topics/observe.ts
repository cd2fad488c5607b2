/**
 * Exposes the events of a topic as an RxJS observable.
 *
 * A separate module, because importing RxJS takes 80 ms: the ensemble starts meanwhile.
 */

import { randomUUID } from 'node:crypto';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { Observable } from '../../../kit/rxjs.ts';
import type { OnPosition } from '../../../kit/shared-feeds.ts';
import type { EventFeed } from './event-feed.ts';

/** They keep the positions of different feeds apart, also across processes. */
const FEED_IDS = new WeakMap<EventFeed, string>();

/**
 * Events of one topic, in the order in which they were published.
 *
 * Hot, without replay: subscribers see what is published after they subscribed. They miss nothing. Completes
 * when the pipelines close; never errors.
 */
export function observeFeed(feed: EventFeed): Observable<CloudEvent> {
  return new Observable((subscriber) =>
    feed.listen({ next: (event) => subscriber.next(event), complete: () => subscriber.complete() }),
  );
}

/** Like `observeFeed`. It calls `onPosition` at once, and after each event, so that readers can merge (merging-readers.ts). */
export function observeWithPositions(feed: EventFeed, onPosition: OnPosition): Observable<CloudEvent> {
  const id = FEED_IDS.getOrInsertComputed(feed, () => randomUUID());
  return new Observable((subscriber) => {
    let { count } = feed;
    const next = (event: CloudEvent): void => {
      subscriber.next(event);
      count += 1;
      onPosition(`${id} ${count}`);
    };
    const stop = feed.listen({ next, complete: () => subscriber.complete() });
    if (!subscriber.closed) onPosition(`${id} ${count}`);
    return stop;
  });
}
