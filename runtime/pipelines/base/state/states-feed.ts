/**
 * The feed behind `states$`: all selected keys, and their changes. core/events/state/state-updates.ts reads it.
 *
 * It follows the commits before it lists the first page, so no change falls in between. Pages and changes are emitted in the same
 * step in which they are read from the store, so a key never goes backwards, and nothing has to be buffered.
 */

import type { Subscriber } from 'rxjs';
import type { KeyStore } from '../../../../core/events/state/key-store.ts';
import type { StatesItem } from '../../../../core/events/state/state-updates.ts';
import { Observable } from '../../../kit/rxjs.ts';
import type { FeedOutlet } from '../../../kit/shared-feeds.ts';
import { takeTurn } from '../../../kit/take-turn.ts';
import type { KeyStates } from './key-states.ts';
import { itemOf, type StatesSelection } from './selected-states.ts';

const PAGE_KEYS = 256;
const LISTING: StatesItem = { type: 'listing' };

/** It ends like `stateOf$`. */
export function statesFeed(states: KeyStates, selection: StatesSelection, outlet?: FeedOutlet): Observable<StatesItem> {
  return new Observable((subscriber) => {
    const lister = new Lister(states, selection, subscriber, outlet);
    const changes = states.selected$(selection, {
      afterLoad: LISTING,
      onPosition: (position) => lister.onPosition(position),
    });
    return changes.subscribe({
      next: (item) => (item.type === 'listing' ? lister.start() : subscriber.next(item)),
      error: (error: unknown) => subscriber.error(error),
      complete: () => subscriber.complete(),
    });
  });
}

interface Listing {
  after: string | null;
}

/** Lists the keys for one subscription. */
class Lister {
  readonly #states: KeyStates;
  readonly #selection: StatesSelection;
  readonly #subscriber: Subscriber<StatesItem>;
  readonly #outlet: FeedOutlet | undefined;
  #listing: Listing | null = null;
  /** Null until the subscription follows the commits. */
  #position: string | null = null;

  constructor(states: KeyStates, selection: StatesSelection, subscriber: Subscriber<StatesItem>, outlet?: FeedOutlet) {
    this.#states = states;
    this.#selection = selection;
    this.#subscriber = subscriber;
    this.#outlet = outlet;
  }

  onPosition(position: string): void {
    if (this.#position === null) this.start();
    this.#position = position;
    // During a listing, no other subscription gets the same items.
    if (this.#listing === null) this.#outlet?.onPosition(position);
  }

  /** Replaces a listing that is still running. */
  start(): void {
    const listing = { after: null };
    this.#listing = listing;
    this.#subscriber.next(LISTING);
    this.#list(listing).catch((error: unknown) => {
      // After its store has closed, the pipeline ends the subscription, or a reload starts the next listing.
      if (this.#isWanted(listing) && !this.#states.store.mirror.isClosed) this.#subscriber.error(error);
    });
  }

  #isWanted(listing: Listing): boolean {
    return this.#listing === listing && !this.#subscriber.closed;
  }

  async #list(listing: Listing): Promise<void> {
    const sendPage = (records: KeyStore): void => this.#sendPage(records, listing);
    await takeTurn(this.#states.store.clock);
    await this.#states.show(null, sendPage);
    while (this.#isWanted(listing)) {
      await this.#outlet?.untilTaken();
      await takeTurn(this.#states.store.clock);
      await this.#states.query(sendPage, 'local');
    }
  }

  #sendPage(records: KeyStore, listing: Listing): void {
    if (!this.#isWanted(listing)) return;
    const { prefix, where } = this.#selection;
    const request = { prefix, after: listing.after, limit: PAGE_KEYS };
    const { entries, next } = this.#states.pageIn(records, request, records.filter(where));
    for (const { key, state, partial = false } of entries)
      this.#subscriber.next(itemOf(key, { json: JSON.stringify(state), isPartial: partial }));
    listing.after = next;
    if (next !== null) return;
    this.#listing = null;
    this.#subscriber.next({ type: 'listed' });
    if (this.#position !== null) this.#outlet?.onPosition(this.#position);
  }
}
