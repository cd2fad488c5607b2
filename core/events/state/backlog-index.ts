/**
 * The waiting events that have a rank, in a store of keys. Unlike other queued events, they need not be in memory.
 *
 *     p<partition>/<id>                  a pack of events: see packs.ts
 *     b<JSON key>/<partition>/           the id of the key's first event
 *     b<JSON key>/<partition>/<id>       its later events, and every event without a key
 *     R, G                               the first events by lane, and the counts of lanes: see backlog-lanes.ts
 *     F<key>                             the times of the firings of its timers that wait here, as a JSON list
 */

import { invariant } from '../../kit/assert.ts';
import { ownString } from '../../kit/own-string.ts';
import { namesFrom, type OrderedStore } from '../store/ordered-store.ts';
import { orderText } from '../tasks/lineage.ts';
import { tenantOf } from '../tenants/lane.ts';
import { BacklogLanes, type RankedPlace, runsOf, sharesLane } from './backlog-lanes.ts';
import { firingMsOf, isFiring } from './key-record.ts';
import { linesOf, PACK_EVENTS_MAX } from './packs.ts';
import {
  deliveryIn,
  rankIn,
  type StoreRecord,
  usualKeyIn,
  type WaitingEntry,
  type WaitingRecord,
} from './record-format.ts';

/** Without these, a key needs only quotes to be JSON, which saves a call that is slow for short strings. */
const ESCAPED = /[^ !#-[\]-~]/;

type Place = Omit<WaitingEntry, 'text'>;

interface Pack extends Place {
  readonly lines: string[];
}

interface RankedEvent extends RankedPlace {
  readonly key: string | null;
}

export class BacklogIndex {
  readonly lanes: BacklogLanes;
  readonly #store: OrderedStore;
  readonly #onFiring: (key: string) => void;

  /** @param onFiring  `hasFiring` may have changed */
  constructor(store: OrderedStore, onFiring: (key: string) => void) {
    this.#store = store;
    this.#onFiring = onFiring;
    this.lanes = new BacklogLanes(store);
  }

  entry(place: Place): WaitingEntry | null {
    const pack = this.#packOf(place);
    const text = pack?.lines[place.id - pack.id];
    return text ? { partition: place.partition, id: place.id, text: ownString(text) } : null;
  }

  /** By ascending id. */
  *placesIn(partition: number, fromId = 0): Generator<Place> {
    for (const name of namesFrom(this.#store, `p${partition}/`, orderText(Math.max(0, fromId - PACK_EVENTS_MAX)))) {
      const first = Number.parseInt(name, 36);
      for (const [at, line] of linesOf(this.textAt({ partition, id: first })).entries())
        if (line !== '' && first + at >= fromId) yield { partition, id: first + at };
    }
  }

  /** By ascending id. */
  *placesOf(key: string | null, partition: number): Generator<Place> {
    const stem = `${stemOf(key)}${partition}/`;
    for (const id of namesFrom(this.#store, stem))
      yield { partition, id: id === '' ? Number(this.#store.get(stem)) : Number.parseInt(id, 36) };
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

  /** Their times. Up to layout 8, a store has only their count, and each then has the time 0. */
  firingsOf(key: string): number[] {
    const stored: number | number[] = JSON.parse(this.#store.get(`F${key}`) ?? '[]');
    return typeof stored === 'number' ? Array(stored).fill(0) : stored;
  }

  /** The keys that have a firing here, in order, from this one on. */
  keysWithFirings(from: string, limit: number): string[] {
    return this.#store.keys({ from: `F${from}`, before: 'G', limit }).map((name) => name.slice(1));
  }

  /** The text of the record with this id. */
  textAt(place: Place): string | null {
    return this.#store.get(nameOf(place));
  }

  /** Replaces the records that change or remove its events with one for each of their packs. */
  toCommit(wanted: readonly StoreRecord[], mayHave: (place: Place) => boolean): StoreRecord[] {
    const packs = new Map<string, Pack & { readonly ended: number[] }>();
    const others: StoreRecord[] = [];
    for (const record of wanted) {
      const stored = record.type === 'waiting' && mayHave(record) ? this.#packOf(record) : null;
      if (record.type !== 'waiting' || stored === null) {
        others.push(record);
        continue;
      }
      const pack = packs.get(nameOf(stored)) ?? { ...stored, ended: [] };
      packs.set(nameOf(pack), pack);
      pack.lines[record.id - pack.id] = record.text ?? '';
      if (record.text === null) pack.ended.push(record.id);
    }
    if (packs.size === 0) return others;
    const changed = Array.from(packs.values(), ({ partition, id, lines, ended }): StoreRecord => {
      return { type: 'waiting', partition, id, text: lines.some(Boolean) ? lines.join('\n') : null, ended };
    });
    return changed.concat(others);
  }

  /**
   * Takes a committed record.
   * @param earlier  the text that it replaces
   * @returns how many events it has more
   */
  apply(record: WaitingRecord, earlier: string | null): number {
    const [before, after] = [linesOf(earlier), linesOf(record.text)];
    const removed = this.#count(entriesOnlyIn(record, before, after), -1);
    // From the end, so that no event becomes the first of its key only to be removed next.
    for (const event of removed.reverse()) this.#remove(event);
    if (earlier === null && record.text !== null) this.#store.add(nameOf(record), record.text);
    else this.#store.set(nameOf(record), record.text);
    const added = this.#count(entriesOnlyIn(record, after, before), 1);
    this.lanes.add(added.filter((event) => this.#addToKey(event)));
    return added.length - removed.length;
  }

  #count(entries: readonly WaitingEntry[], sign: 1 | -1): RankedEvent[] {
    const events = entries.map((entry) => eventOf(usualKeyIn(entry.text) ?? this.#countFiring(entry, sign), entry));
    for (const run of runsOf(events, sharesLane)) this.lanes.count(run[0], run[0].partition, sign * run.length);
    return events;
  }

  /** @returns whether nothing of its key is before it */
  #addToKey({ key, partition, id }: RankedEvent): boolean {
    const stem = `${stemOf(key)}${partition}/`;
    if (key === null) return this.#store.add(stem + orderText(id), '');
    if (this.#store.add(stem, String(id))) return true;
    const first = Number(this.#store.get(stem));
    this.#store.add(stem + orderText(Math.max(id, first)), '');
    if (first < id) return false;
    this.#store.set(stem, String(id));
    this.lanes.remove(this.#eventAt(key, { partition, id: first }));
    return true;
  }

  #remove(event: RankedEvent): void {
    const { key, partition, id } = event;
    const stem = `${stemOf(key)}${partition}/`;
    const isFirst = this.#store.get(stem) === String(id);
    this.#store.set(isFirst ? stem : stem + orderText(id), null);
    if (isFirst || key === null) this.lanes.remove(event);
    const [next] = isFirst ? this.placesOf(key, partition) : [];
    if (next === undefined) return;
    this.#store.set(stem + orderText(next.id), null);
    this.#store.set(stem, String(next.id));
    this.lanes.add([this.#eventAt(key, next)]);
  }

  /** @returns the event's key */
  #countFiring({ text }: WaitingEntry, more: 1 | -1): string | null {
    const delivery = deliveryIn(text);
    const { key } = delivery;
    if (key === null || !isFiring(delivery)) return key;
    const [firings, atMs] = [this.firingsOf(key), firingMsOf(delivery)];
    if (more > 0) firings.push(atMs);
    else firings.splice(Math.max(0, firings.indexOf(atMs)), 1);
    this.#store.set(`F${key}`, firings.length > 0 ? JSON.stringify(firings) : null);
    this.#onFiring(key);
    return key;
  }

  #eventAt(key: string | null, place: Place): RankedEvent {
    const entry = this.entry(place);
    invariant(entry !== null, 'E232: each event of a key is in a pack', place);
    return eventOf(key, entry);
  }

  /** The pack that has a line for the event, which may be empty. */
  #packOf({ partition, id }: Place): Pack | null {
    const from = `p${partition}/`;
    const [name] = this.#store.keys({ from, before: nameOf({ partition, id: id + 1 }), limit: 1, reverse: true });
    if (name === undefined) return null;
    const first = Number.parseInt(name.slice(from.length), 36);
    const lines = id < first + PACK_EVENTS_MAX ? linesOf(this.#store.get(name)) : [];
    return id < first + lines.length ? { partition, id: first, lines } : null;
  }
}

function entriesOnlyIn({ partition, id }: Place, lines: readonly string[], others: readonly string[]): WaitingEntry[] {
  const entries: WaitingEntry[] = [];
  lines.forEach((text, at) => {
    if (text !== '' && text !== others[at]) entries.push({ partition, id: id + at, text });
  });
  return entries;
}

function eventOf(key: string | null, { partition, id, text }: WaitingEntry): RankedEvent {
  const { priority, stamp } = rankIn(text);
  return { key, tenant: tenantOf(key), priority, stamp, partition, id };
}

function nameOf({ partition, id }: Place): string {
  return `p${partition}/${orderText(id)}`;
}

function stemOf(key: string | null): string {
  return key === null || ESCAPED.test(key) ? `b${JSON.stringify(key)}/` : `b"${key}"/`;
}
