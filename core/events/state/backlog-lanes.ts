/**
 * Sorts the events of a backlog that may start next by lane and stamp: each key's first event, and every event without a key.
 *
 *     R<lane>/<stamp>/<partition>/<id>       a number, whose bit n stands for the event id + n with the stamp stamp + n
 *
 * The stamp of an entry is a multiple of `SPAN`. Events that were read one after another share an entry.
 */

import { namesFrom, type OrderedStore } from '../store/ordered-store.ts';
import { ORDER_DIGITS, orderText } from '../tasks/lineage.ts';
import type { Lane } from '../tenants/lane.ts';
import { LaneCounts, type LaneEntry, laneStemOf } from '../tenants/lane-index.ts';

const SPAN = 30;

export interface RankedPlace extends Lane {
  readonly stamp: number;
  readonly partition: number;
  readonly id: number;
}

export function laneEntryOf({ tenant, priority, stamp, partition, id }: RankedPlace): LaneEntry {
  return { tenant, priority, at: orderText(stamp) + orderText(id), home: partition };
}

export function stampAt({ at }: Pick<LaneEntry, 'at'>): number {
  return Number.parseInt(at.slice(0, ORDER_DIGITS), 36);
}

export function placeAt({ at, home }: LaneEntry): Pick<RankedPlace, 'partition' | 'id'> {
  return { partition: home, id: Number.parseInt(at.slice(ORDER_DIGITS), 36) };
}

export class BacklogLanes extends LaneCounts {
  /** They are of one lane and one partition, in order. */
  onAdded: (events: readonly RankedPlace[]) => void = () => {};
  readonly #store: OrderedStore;

  constructor(store: OrderedStore) {
    super(store, 'G');
    this.#store = store;
  }

  add(events: readonly RankedPlace[]): void {
    for (const run of runsOf(events, sharesEntry)) {
      const name = nameOf(run[0]);
      const bits = run.reduce((sum, event) => sum | bitOf(event), 0);
      if (!this.#store.add(name, String(bits))) this.#store.set(name, String(bits | Number(this.#store.get(name))));
      this.onAdded(run);
    }
  }

  remove(event: RankedPlace): void {
    const name = nameOf(event);
    const bits = Number(this.#store.get(name)) & ~bitOf(event);
    this.#store.set(name, bits === 0 ? null : String(bits));
  }

  /** The lane's first event from a position on that matches. */
  first(lane: Lane, from: string, matches: (entry: LaneEntry) => boolean): LaneEntry | null {
    const { tenant, priority } = lane;
    const [stem, fromStamp] = [`R${laneStemOf(lane)}`, stampAt({ at: from || '0' })];
    let best: LaneEntry | null = null;
    for (const name of namesFrom(this.#store, stem, orderText(fromStamp - (fromStamp % SPAN)))) {
      const [stamp = 0, partition = 0, id = 0] = name.split('/').map((part) => Number.parseInt(part, 36));
      if (best !== null && stamp > stampAt(best)) break;
      const bits = Number(this.#store.get(stem + name));
      for (let bit = Math.max(0, fromStamp - stamp); bit < SPAN; bit += 1) {
        if ((bits & (1 << bit)) === 0) continue;
        const entry = laneEntryOf({ tenant, priority, stamp: stamp + bit, partition, id: id + bit });
        if (positionOf(entry) < from || !matches(entry)) continue;
        if (best === null || positionOf(entry) < positionOf(best)) best = entry;
        break;
      }
    }
    return best;
  }

  /** The first entries of the lanes that start first in these partitions: those of the first priority. */
  firstRound(isOwn: (home: number) => boolean, limit: number): LaneEntry[] {
    const firsts: LaneEntry[] = [];
    for (const lane of this.counts(isOwn)) {
      const last = firsts.at(-1);
      if (firsts.length === limit || lane.priority > (last ?? lane).priority) break;
      const first = lane.tenant === last?.tenant ? null : this.first(lane, '', ({ home }) => isOwn(home));
      if (first !== null) firsts.push(first);
    }
    return firsts;
  }
}

/** Splits a list wherever an item does not belong with the one before it. */
export function runsOf<Item>(items: readonly Item[], belongs: (a: Item, b: Item) => boolean): [Item, ...Item[]][] {
  const runs: [Item, ...Item[]][] = [];
  for (const item of items) {
    const run = runs.at(-1);
    if (run !== undefined && belongs(run.at(-1) ?? run[0], item)) run.push(item);
    else runs.push([item]);
  }
  return runs;
}

export function sharesLane(a: RankedPlace, b: RankedPlace): boolean {
  return a.tenant === b.tenant && a.priority === b.priority && a.partition === b.partition;
}

function sharesEntry(a: RankedPlace, b: RankedPlace): boolean {
  return b.id === a.id + 1 && b.stamp === a.stamp + 1 && offsetOf(b) > 0 && sharesLane(a, b);
}

function offsetOf({ stamp }: RankedPlace): number {
  return stamp % SPAN;
}

function bitOf(event: RankedPlace): number {
  return 1 << offsetOf(event);
}

function nameOf(event: RankedPlace): string {
  const [{ stamp, partition, id }, offset] = [event, offsetOf(event)];
  return `R${laneStemOf(event)}${orderText(stamp - offset)}/${partition.toString(36)}/${(id - offset).toString(36)}`;
}

function positionOf({ at, home }: LaneEntry): string {
  return `${at}/${home}`;
}
