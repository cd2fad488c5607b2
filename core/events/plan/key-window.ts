/**
 * Gathers the records and unhandled events of a range of keys from a scan of a pipeline's topics, without its store of keys.
 *
 * A scan brings keys in any order, and may bring more than fits into memory. So a window that is full drops its last keys, and
 * ignores them from then on. The caller scans again for the keys after `last`.
 */

import { parseMark } from '../../compat/old-records.ts';
import type { Delivery } from '../contracts.ts';
import { committedKey, type ViewedKey } from '../entries/viewed-key.ts';
import { CANCEL_NOTES, type CancelMark, covers } from '../scheduling/cancel-marks.ts';
import { KeyStore } from '../state/key-store.ts';
import { eventTextsIn } from '../state/packs.ts';
import { deliveryIn, EVENT_BYTES, keyInNoteName, type StoreRecord, storeEvent } from '../state/record-format.ts';
import { memoryStore } from '../store/ordered-store.ts';

/** The notes that a read needs: the marks of cancels, entries, their generation, tasks, and the pieces of those. */
const VIEWED_NOTE = /^(?:\+[\d.]+\/)?[cexj]\//;
/** The share of its size that a full window keeps. */
const KEPT_SHARE = 0.75;

export interface WindowRange {
  readonly prefix: string;
  readonly after: string | null;
  /** If set, it takes only these keys. */
  readonly only?: ReadonlySet<string> | undefined;
  /** Whether the keys descend. */
  readonly reverse?: boolean | undefined;
  /** A single key may take more. */
  readonly bytesMax: number;
}

interface Item {
  readonly key: string;
  readonly bytes: number;
  /** Among the items of its key. Equal ones keep the order in which they came. */
  readonly order: number;
  readonly record?: StoreRecord;
  readonly delivery?: Delivery;
}

export interface WindowKey extends ViewedKey {
  readonly unhandled: readonly Delivery[];
  /** That of its record, or else of its first event. */
  readonly partition: number;
  readonly taskIds: readonly string[];
}

export class KeyWindow {
  /** The last key that it takes. Null while it has dropped none. */
  last: string | null = null;
  readonly #range: WindowRange;
  /** By their place in a topic. A pack of waiting events has several. */
  readonly #items = new Map<string, readonly Item[]>();
  #bytes = 0;
  #fullBytes: number;

  constructor(range: WindowRange) {
    this.#range = range;
    this.#fullBytes = range.bytesMax;
  }

  /** Takes a record of the state topic, which replaces the earlier one in its place. */
  addStored(record: StoreRecord): void {
    this.#put(String(storeEvent(record, '').partitionkey), itemsIn(record));
  }

  addUnread(delivery: Delivery): void {
    const { key, partition, offset, event } = delivery;
    if (key === null || !this.#takes(key)) return;
    const bytes = EVENT_BYTES + JSON.stringify(event).length;
    this.#put(`${partition}/${offset}`, [{ key, bytes, order: Number.MAX_SAFE_INTEGER, delivery }]);
  }

  /** In the order of its range. */
  *keys(): Generator<WindowKey> {
    const items = this.#sorted();
    let first = 0;
    for (const [at, { key }] of items.entries()) {
      if (items[at + 1]?.key === key) continue;
      const own = items.slice(first, at + 1);
      first = at + 1;
      const store = new KeyStore(memoryStore());
      for (const { record } of own) if (record !== undefined) store.apply(record);
      const viewed = committedKey(store, key);
      const marks = store.notes(CANCEL_NOTES).map(({ text }): CancelMark => parseMark(text));
      const events = own.flatMap(({ delivery }) => delivery ?? []);
      yield {
        ...viewed,
        unhandled: events.filter((one) => !marks.some((mark) => covers(mark, one))),
        partition: store.key(key)?.partition ?? events[0]?.partition ?? 0,
        taskIds: store.tasksOf(key).map(({ id }) => id),
      };
    }
  }

  #takes(key: string): boolean {
    const { prefix, after, only } = this.#range;
    if (only?.has(key) === false) return false;
    if (!key.startsWith(prefix) || (after !== null && !this.#isBefore(after, key))) return false;
    return this.last === null || !this.#isBefore(this.last, key);
  }

  #isBefore(key: string, other: string): boolean {
    return this.#range.reverse ? key > other : key < other;
  }

  #put(place: string, items: readonly Item[]): void {
    this.#replace(place, items);
    if (this.#bytes > this.#fullBytes) this.#shrink();
  }

  #replace(place: string, items: readonly Item[]): void {
    const taken = items.filter(({ key }) => this.#takes(key));
    for (const { bytes } of this.#items.get(place) ?? []) this.#bytes -= bytes;
    for (const { bytes } of taken) this.#bytes += bytes;
    if (taken.length === 0) this.#items.delete(place);
    else this.#items.set(place, taken);
  }

  #shrink(): void {
    let room = KEPT_SHARE * this.#range.bytesMax;
    for (const { key, bytes } of this.#sorted()) {
      this.last = key;
      room -= bytes;
      if (room <= 0) break;
    }
    for (const [place, items] of this.#items) this.#replace(place, items);
    // Otherwise one large key would have it sorted again for each item.
    this.#fullBytes = Math.max(this.#range.bytesMax, this.#bytes / KEPT_SHARE);
  }

  #sorted(): Item[] {
    return [...this.#items.values()].flat().sort((a, b) => {
      if (a.key === b.key) return a.order - b.order;
      return this.#isBefore(a.key, b.key) ? -1 : 1;
    });
  }
}

function itemsIn(record: StoreRecord): Item[] {
  if (record.text === null) return [];
  if (record.type === 'waiting') {
    return eventTextsIn(record.text).flatMap((text) => {
      const delivery = deliveryIn(text);
      const { key } = delivery;
      return key === null ? [] : { key, bytes: EVENT_BYTES + text.length, order: record.id, delivery };
    });
  }
  if (record.type === 'note' && !VIEWED_NOTE.test(record.name)) return [];
  const key = record.type === 'key' ? record.key : keyInNoteName(record.name);
  return key === null ? [] : [{ key, bytes: EVENT_BYTES + record.text.length, order: 0, record }];
}
