/** The subscriber's side of `states$`, in this process or in another. */

import { KnownStates, type StatesItem, type StateUpdate } from '../../../../core/events/state/state-updates.ts';
import { Observable } from '../../../kit/rxjs.ts';

export function stateUpdatesOf(feed: Observable<StatesItem>, onCaughtUp?: () => void): Observable<StateUpdate> {
  return new Observable((subscriber) => {
    const known = new KnownStates();
    let isCaughtUp = false;
    const next = (item: StatesItem): void => {
      for (const update of known.take(item)) subscriber.next(update);
      if (item.type !== 'listed' || isCaughtUp || subscriber.closed) return;
      isCaughtUp = true;
      try {
        onCaughtUp?.();
      } catch (error) {
        subscriber.error(error);
      }
    };
    return feed.subscribe({ next, error: (error) => subscriber.error(error), complete: () => subscriber.complete() });
  });
}
