/** Ends an observable with its owner. */

import { Observable } from './rxjs.ts';

/** Completes at the signal. @param last  is emitted before the source is left, if the latest item is another */
export function endAt<Item>(signal: AbortSignal, source: Observable<Item>, last?: Item): Observable<Item> {
  return new Observable((subscriber) => {
    let latest = last;
    const end = (): void => {
      if (last !== undefined && latest !== last) subscriber.next(last);
      subscriber.complete();
    };
    if (signal.aborted) return end();
    signal.addEventListener('abort', end);
    subscriber.add(() => signal.removeEventListener('abort', end));
    const next = (item: Item): void => {
      latest = item;
      subscriber.next(item);
    };
    return source.subscribe({ next, error: (error) => subscriber.error(error), complete: () => subscriber.complete() });
  });
}
