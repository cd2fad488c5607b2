/**
 * Exposes the events of a topic as an RxJS observable.
 *
 * A separate module, because importing RxJS takes 80 ms: the ensemble starts meanwhile.
 */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { Observable } from '../../../kit/rxjs.ts';
import type { EventFeed } from './event-feed.ts';

/**
 * Events of one topic, in the order in which they were published.
 *
 * Hot, without replay: subscribers see what is published after they subscribed. They miss nothing. Completes
 * when the pipelines close; never errors. Unsubscribing frees the subscriber's buffer.
 */
export function observeFeed(feed: EventFeed): Observable<CloudEvent> {
  return new Observable((subscriber) =>
    feed.listen({ next: (event) => subscriber.next(event), complete: () => subscriber.complete() }),
  );
}
