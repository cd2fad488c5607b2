/** Reads a feed of another process across reconnects, so that its subscriber misses and repeats as little as the feed allows. */

import type { Feed } from '../operations/operation.ts';
import type { FeedPiece } from './messages.ts';

export class FeedReader<Input, Item> {
  /** The parameters for the next connection. */
  params: Input;
  readonly #feed: Feed<Input, Item>;
  #lastState: string | null = null;
  #isResumed = false;

  constructor(feed: Feed<Input, Item>, params: Input) {
    this.#feed = feed;
    this.params = params;
  }

  onBreak(): void {
    this.#isResumed = true;
  }

  /** After a reconnect, it leaves out a state that has not changed. */
  itemsIn(piece: FeedPiece<Item>): readonly Item[] {
    if ('items' in piece) {
      for (const item of piece.items) this.params = this.#feed.resume?.(this.params, item) ?? this.params;
      return piece.items;
    }
    const json = JSON.stringify({ state: piece.state });
    const isKnown = this.#isResumed && json === this.#lastState;
    this.#lastState = json;
    this.#isResumed = false;
    return isKnown ? [] : [piece.state];
  }
}
