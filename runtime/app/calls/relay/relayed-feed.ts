/** Follows a feed in a worker. It continues with the next worker if that one leaves, and waits if no worker is running. */

import { setTimeout as pause } from 'node:timers/promises';
import { messageOf } from '../../../../core/kit/errors.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { backoffMs } from '../../../../core/kit/retry.ts';
import type { Log } from '../../../kit/logger.ts';
import { Observable } from '../../../kit/rxjs.ts';
import { withAnySignal } from '../../../kit/shared-abort.ts';
import type { FeedBatch } from '../../../kit/shared-feeds.ts';
import { FeedReader } from '../link/feed-reader.ts';
import type { FeedPiece } from '../link/messages.ts';
import type { Feed } from '../operations/operation.ts';

const AGAIN = { delayMs: 100, maxDelayMs: 1000 };
/** An app holds its publishes back until its subscriptions have begun. A frozen worker must not hold them for long. */
const BEGIN_WITHIN_MS = 3000;

interface RelayedFeedOptions<Input, Item> {
  readonly feed: Feed<Input, Item>;
  readonly params: Input;
  /** Subscribes in one worker. */
  readonly open: (params: Input, signal: AbortSignal) => AsyncIterable<unknown>;
  readonly closing: AbortSignal;
  readonly log: Log;
}

/** Emits batches. The first one may be empty: it says that a worker has the subscription, or that none can take it now. */
export function relayedFeed<Input, Item>(options: RelayedFeedOptions<Input, Item>): Observable<FeedBatch<Item>> {
  return new Observable((subscriber) => {
    const leaving = new AbortController();
    const late = setTimeout(() => subscriber.next({ items: [] }), BEGIN_WITHIN_MS).unref();
    const emit = (batch: FeedBatch<Item>): void => {
      clearTimeout(late);
      subscriber.next(batch);
    };
    withAnySignal([leaving.signal, options.closing], (signal) => follow(options, emit, signal)).then(
      () => subscriber.complete(),
      (error: unknown) => subscriber.error(error),
    );
    return () => {
      clearTimeout(late);
      leaving.abort();
    };
  });
}

async function follow<Input, Item>(
  { feed, params, open, log }: RelayedFeedOptions<Input, Item>,
  emit: (batch: FeedBatch<Item>) => void,
  signal: AbortSignal,
): Promise<void> {
  const reader = new FeedReader(feed, params);
  let isWaiting = false;
  for (let breaks = 1; !signal.aborted; breaks += 1) {
    try {
      for await (const sent of open(reader.params, signal)) {
        isWaiting = false;
        // It comes from the feed's route.
        const piece = sent as FeedPiece<Item>;
        emit({ items: reader.itemsIn(piece), position: piece.position });
      }
    } catch (error) {
      if (signal.aborted) return;
      if (!mayPass(error)) throw error;
      if (!isWaiting) {
        log('info', `${feed.subject(params)} waits for a worker: ${messageOf(error)}`);
        emit({ items: [] });
      }
      isWaiting = true;
    }
    reader.onBreak();
    await pause(backoffMs(AGAIN, breaks), null, { signal }).catch(() => {}); // The loop looks at the signal.
  }
}

function mayPass(error: unknown): boolean {
  const { code, workers } = propertiesOf(error);
  return workers !== undefined || code === 'UNREACHABLE' || code === 'CONNECTION_LOST';
}
