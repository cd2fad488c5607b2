/** An observable of something that is still loading or starting. */

import { Observable } from './rxjs.ts';

/** Subscribes once the promise has resolved, unless the subscriber has left by then. */
export function observeLater<Source, Item>(
  open: () => Promise<Source>,
  observe: (source: Source) => Observable<Item>,
): Observable<Item> {
  return new Observable((subscriber) => {
    open()
      .then((source) => subscriber.closed || observe(source).subscribe(subscriber))
      .catch((error: unknown) => subscriber.error(error));
  });
}
