/**
 * The waiting events that have a rank, in a store of keys. Unlike other queued events, they need not be in memory.
 *
 *     p<partition>/<id>                  the event
 *     b<JSON key>/<partition>/<id>       <priority><stamp>
 *     R, G                               a lane index with each key's first event, and every event without a key
 *     F<key>                             how many firings of its timers wait here
 */

import { namesFrom, type OrderedStore } from '../store/ordered-store.ts';
import { ORDER_DIGITS, orderText } from '../tasks/lineage.ts';
import { type Rank, tenantOf } from '../tenants/lane.ts';
import { type LaneEntry, LaneIndex } from '../tenants/lane-index.ts';
import { isFiring } from './key-record.ts';
import { deliveryIn, rankIn, type WaitingEntry } from './record-format.ts';

type Place = Omit<WaitingEntry, 'text'>;

export function laneEntryOf(key: string | null, { priority, stamp }: Rank, { partition, id }: Place): LaneEntry {
  return { tenant: tenantOf(key), priority, at: orderText(stamp) + orderText(id), home: partition };
}

export function stampAt({ at }: LaneEntry): number {
  return Number.parseInt(at.slice(0, ORDER_DIGITS), 36);
}

export function placeAt({ at, home }: LaneEntry): Place {
  return { partition: home, id: Number.parseInt(at.slice(ORDER_DIGITS), 36) };
}

export class BacklogIndex {
  readonly lanes: LaneIndex;
  readonly #store: OrderedStore;
  readonly #onFiring: (key: string) => void;

  /** @param onFiring  `hasFiring` may have changed */
  constructor(store: OrderedStore, onFiring: (key: string) => void) {
    this.#store = store;
    this.#onFiring = onFiring;
    this.lanes = new LaneIndex(store, { entries: 'R', counts: 'G' });
  }

  entry({ partition, id }: Place): WaitingEntry | null {
    const text = this.#store.get(`p${partition}/${orderText(id)}`);
    return text === null ? null : { partition, id, text };
  }

  /** By ascending id. */
  *placesIn(partition: number, fromId = 0): Generator<Place> {
    for (const id of namesFrom(this.#store, `p${partition}/`, orderText(fromId)))
      yield { partition, id: Number.parseInt(id, 36) };
  }

  /** By ascending id. */
  *placesOf(key: string | null, partition: number): Generator<Place> {
    for (const id of namesFrom(this.#store, `${stemOf(key)}${partition}/`))
      yield { partition, id: Number.parseInt(id, 36) };
  }

  /** The partitions with events of the key. Usually that is one. */
  homesOf(key: string | null): number[] {
    const homes: number[] = [];
    for (;;) {
      const [name] = namesFrom(this.#store, stemOf(key), homes.length === 0 ? '' : `${homes.at(-1)}0`);
      if (name === undefined) return homes;
      homes.push(Number.parseInt(name, 10));
    }
  }

  hasFiring(key: string): boolean {
    return this.#store.get(`F${key}`) !== null;
  }

  add(entry: WaitingEntry): void {
    const { partition, id, text } = entry;
    const { key, own } = this.#count(entry, 1);
    const first = this.#firstOf(key, partition);
    this.#store.add(`p${partition}/${orderText(id)}`, text);
    this.#store.add(`${stemOf(key)}${partition}/${orderText(id)}`, own.priority + own.at.slice(0, ORDER_DIGITS));
    if (first !== null && placeAt(first).id < id) return;
    if (first !== null) this.lanes.remove(first);
    this.lanes.add(own);
  }

  remove(entry: WaitingEntry): void {
    const { partition, id } = entry;
    const { key, own } = this.#count(entry, -1);
    this.#store.set(`p${partition}/${orderText(id)}`, null);
    this.#store.set(`${stemOf(key)}${partition}/${orderText(id)}`, null);
    const next = this.#firstOf(key, partition);
    if (next !== null && placeAt(next).id < id) return;
    this.lanes.remove(own);
    if (next !== null) this.lanes.add(next);
  }

  #count(entry: WaitingEntry, more: 1 | -1): { readonly key: string | null; readonly own: LaneEntry } {
    const delivery = deliveryIn(entry.text);
    const { key } = delivery;
    const own = laneEntryOf(key, rankIn(entry.text), entry);
    this.lanes.count(own, own.home, more);
    if (key !== null && isFiring(delivery)) {
      const firings = Number(this.#store.get(`F${key}`)) + more;
      this.#store.set(`F${key}`, firings > 0 ? String(firings) : null);
      this.#onFiring(key);
    }
    return { key, own };
  }

  #firstOf(key: string | null, home: number): LaneEntry | null {
    const stem = `${stemOf(key)}${home}/`;
    const [id] = key === null ? [] : namesFrom(this.#store, stem);
    const rank = id === undefined ? null : this.#store.get(stem + id);
    return rank === null ? null : { tenant: tenantOf(key), priority: Number(rank[0]), at: rank.slice(1) + id, home };
  }
}

function stemOf(key: string | null): string {
  return `b${JSON.stringify(key)}/`;
}
