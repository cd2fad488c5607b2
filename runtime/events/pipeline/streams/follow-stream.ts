/** Follows a key's stream. A commit only wakes its readers, and each reads on from its own position, so nothing is queued for them. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import {
  endVanished,
  openStream,
  type Reader,
  readStream,
  type StreamItem,
  type StreamPage,
} from '../../../../core/events/streams/stream-reader.ts';
import type { Clock } from '../../../../core/hooks/steps.ts';
import { Observable } from '../../../kit/rxjs.ts';
import { takeTurn } from '../../../kit/take-turn.ts';
import type { KeyStates } from '../state/key-states.ts';

/** Cold. Continues across reloads, and completes when the pipeline is removed or closed. */
export function followStream(keys: KeyStates, key: string, after: string | null, clock: Clock): Observable<StreamItem> {
  return new Observable((subscriber) => {
    const due = { added: false, removed: false };
    let wake = (): void => {};
    const emit = ({ items, reader, hasMore }: StreamPage): Reader => {
      for (const item of items) subscriber.next(item);
      due.added ||= hasMore;
      return reader;
    };
    const follow = async (): Promise<void> => {
      let reader = emit(await keys.query((records) => openStream(records, key, after, clock.now())));
      while (!subscriber.closed) {
        if (due.added) {
          await takeTurn();
          due.added = false;
          const page = await keys.query((records) => readStream(records, reader), 'local');
          reader = emit(page);
          // A reader that lags must not outrun its connection.
          if (page.hasMore) await nextTurn();
        } else if (due.removed) {
          due.removed = false;
          if (reader.open.size > 0) reader = emit(await keys.query((records) => endVanished(records, reader)));
        } else await new Promise<void>((resolve) => (wake = resolve));
      }
    };
    const changes = keys.streamChanges$(key).subscribe({
      next(change) {
        due.added = true;
        due[change] = true;
        wake();
      },
      error: (error) => subscriber.error(error),
      complete: () => subscriber.complete(),
    });
    if (!subscriber.closed) follow().catch((error: unknown) => subscriber.error(error));
    return changes;
  });
}
