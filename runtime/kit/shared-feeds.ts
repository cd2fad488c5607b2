/**
 * Runs a live source once for all subscribers that ask for the same thing, and numbers what it emits.
 *
 * Two subscriptions at the same position get the same items from there on. A process that has both can therefore close one of them
 * (merging-readers.ts).
 */

import { randomUUID } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import type { Subscriber, Subscription } from 'rxjs';
import { Observable } from './rxjs.ts';

/** Gets a subscription's position, after the items that lead to it. */
export type OnPosition = (position: string) => void;

/** Items of a subscription, and its position after them, if that is known. */
export interface FeedBatch<Item> {
  readonly items: readonly Item[];
  readonly position?: string | undefined;
}

/** The connection that carries a subscription to its reader. */
export interface FeedOutlet {
  readonly onPosition: OnPosition;
  /** Resolves once the reader has taken nearly all items so far. It stays pending if the reader leaves. */
  untilTaken(): Promise<void>;
}

/** Counts the items of one source. No other source, in any process, has the same positions. */
export class PositionCounter {
  #id: string | undefined;
  #count = 0;

  advance(): void {
    this.#count += 1;
  }

  get position(): string {
    this.#id ??= randomUUID();
    return `${this.#id} ${this.#count}`;
  }
}

interface SharedFeed<Item> {
  readonly subject: unknown;
  readonly counter: PositionCounter;
  readonly subscribers: Map<Subscriber<Item>, OnPosition | undefined>;
  subscription?: Subscription;
}

export class SharedFeeds<Item> {
  readonly #feeds = new Set<SharedFeed<Item>>();
  readonly #copy: (item: Item) => Item;

  /** @param copy  makes a subscriber's own copy */
  constructor(copy: (item: Item) => Item) {
    this.#copy = copy;
  }

  /** Subscribes to `source` only if no feed with an equal subject runs. It calls `onPosition` at once, and after each item. */
  observe(subject: unknown, source: Observable<Item>, onPosition?: OnPosition): Observable<Item> {
    return new Observable((subscriber) => {
      const running = [...this.#feeds].find((one) => isDeepStrictEqual(one.subject, subject));
      const feed: SharedFeed<Item> = running ?? { subject, counter: new PositionCounter(), subscribers: new Map() };
      feed.subscribers.set(subscriber, onPosition);
      if (running === undefined) this.#start(feed, source);
      if (!subscriber.closed) onPosition?.(feed.counter.position);
      return () => {
        feed.subscribers.delete(subscriber);
        if (feed.subscribers.size > 0) return;
        this.#feeds.delete(feed);
        feed.subscription?.unsubscribe();
      };
    });
  }

  #start(feed: SharedFeed<Item>, source: Observable<Item>): void {
    const end = (finish: (subscriber: Subscriber<Item>) => void): void => {
      // First, so that a subscriber that retries starts a new feed.
      this.#feeds.delete(feed);
      for (const subscriber of feed.subscribers.keys()) finish(subscriber);
    };
    this.#feeds.add(feed);
    feed.subscription = source.subscribe({
      next: (item) => this.#send(feed, item),
      error: (error: unknown) => end((subscriber) => subscriber.error(error)),
      complete: () => end((subscriber) => subscriber.complete()),
    });
  }

  #send({ counter, subscribers }: SharedFeed<Item>, item: Item): void {
    counter.advance();
    let left = subscribers.size;
    for (const [subscriber, onPosition] of [...subscribers]) {
      left -= 1;
      // The original goes last, because its subscriber may change it.
      subscriber.next(left === 0 ? item : this.#copy(item));
      onPosition?.(counter.position);
    }
  }
}
