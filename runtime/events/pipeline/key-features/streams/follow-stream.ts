/** Follows a key's stream. A commit only wakes its readers, and each reads on from its own position, so nothing is queued for them. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { parseKeyRecord } from '../../../../../core/events/state/key-record.ts';
import type { KeyStore } from '../../../../../core/events/state/key-store.ts';
import {
  ENDED,
  endVanished,
  openStream,
  openWholeStream,
  type Reader,
  readStream,
  type StreamEnd,
  type StreamItem,
  type StreamPage,
  type WholeStreamOptions,
} from '../../../../../core/events/streams/stream-reader.ts';
import type { Clock } from '../../../../../core/hooks/steps.ts';
import { Observable } from '../../../../kit/rxjs.ts';
import { takeTurn } from '../../../../kit/take-turn.ts';
import type { KeyStates } from '../../base/state/key-states.ts';

interface Whole extends WholeStreamOptions {
  /** Resolves once the key's stored events are handled. One of them may start its work again. */
  catchUp(): Promise<unknown>;
}

/** Cold. Continues across reloads, and completes when the pipeline is removed or closed. */
export function followStream(
  keys: KeyStates,
  key: string,
  after: string | null,
  clock: Clock,
  whole?: Whole,
): Observable<StreamItem | StreamEnd> {
  return new Observable((subscriber) => {
    const due = { added: false, removed: false, status: false };
    let wake = (): void => {};
    const emit = ({ items, reader, hasMore }: StreamPage): Reader => {
      for (const item of items) subscriber.next(item);
      due.added ||= hasMore;
      return reader;
    };
    const { isGoneIn, endIn } = endChecks(key, whole);
    const follow = async (): Promise<void> => {
      if (whole && after === null && (await keys.query(endIn))) await whole.catchUp();
      let reader = emit(
        await keys.query((records) => (whole ? openWholeStream : openStream)(records, key, after, clock.now())),
      );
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
        } else if (due.status) {
          // In one read, so that no chunk is left behind.
          due.status = false;
          const [data, isGone, page] = await keys.query(
            (records) => [endIn(records), isGoneIn(records), readStream(records, reader)] as const,
          );
          reader = emit(page);
          due.status ||= page.hasMore;
          if ((data === undefined && !isGone) || page.hasMore) continue;
          // An erased key has no status to end with.
          if (data === undefined) emit(await keys.query((records) => endVanished(records, reader)));
          else subscriber.next({ id: ENDED, task: null, type: 'ended', data });
          subscriber.complete();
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
    const onState = (): void => {
      due.status = true;
      wake();
    };
    if (whole) changes.add(keys.stateOf$(key).subscribe({ next: onState, error: (error) => subscriber.error(error) }));
    if (!subscriber.closed) follow().catch((error: unknown) => subscriber.error(error));
    return changes;
  });
}

/** A key is gone only if `endIn` has seen it before. */
function endChecks(key: string, whole: Whole | undefined) {
  let hasExisted = false;
  const isGoneIn = (records: KeyStore): boolean => hasExisted && records.key(key)?.text == null;
  const endIn = (records: KeyStore): string | undefined => {
    const status = parseKeyRecord(records.key(key)?.text ?? null).labels?.status;
    hasExisted ||= status !== undefined;
    return whole?.untilStatus.find((one) => one === status);
  };
  return { isGoneIn, endIn };
}
