/**
 * Sorts waiting work by lane in an ordered store, and counts it. Events have entries of their own: see backlog-lanes.ts.
 *
 *     <entries><priority><JSON tenant>[:<limiter>]/<at>/<partition>
 *     <counts><priority><JSON tenant>[:<limiter>]/<partition>          a number
 */

import { namesFrom, type OrderedStore } from '../store/ordered-store.ts';
import { type Lane, limiterTag } from './lane.ts';

export interface LaneEntry extends Lane {
  /** Its position in its lane. */
  readonly at: string;
  readonly home: number;
}

export class LaneCounts {
  onCounted: (lane: Lane, home: number, more: number) => void = () => {};
  readonly #store: OrderedStore;
  readonly #prefix: string;

  constructor(store: OrderedStore, prefix: string) {
    this.#store = store;
    this.#prefix = prefix;
  }

  count(lane: Lane, home: number, more: number): void {
    const name = `${this.#prefix}${laneStemOf(lane)}${home}`;
    const count = Number(this.#store.get(name)) + more;
    this.#store.set(name, count > 0 ? String(count) : null);
    this.onCounted(lane, home, more);
  }

  /** The lanes with work in these partitions, once for each of them. */
  *counts(isOwn: (home: number) => boolean): Generator<Lane & { readonly count: number }> {
    const prefix = this.#prefix;
    for (const name of namesFrom(this.#store, prefix)) {
      const slash = name.lastIndexOf('/');
      if (!isOwn(Number(name.slice(slash + 1)))) continue;
      const count = Number(this.#store.get(prefix + name));
      const end = name.lastIndexOf('"') + 1;
      const limiter = name.slice(end + 1, slash) || undefined;
      yield { tenant: JSON.parse(name.slice(1, end)), priority: Number(name[0]), limiter, count };
    }
  }
}

export class LaneIndex extends LaneCounts {
  readonly #store: OrderedStore;
  readonly #prefix: string;

  constructor(store: OrderedStore, { entries, counts }: Readonly<Record<'entries' | 'counts', string>>) {
    super(store, counts);
    this.#store = store;
    this.#prefix = entries;
  }

  add(entry: LaneEntry): void {
    this.#store.add(this.#nameOf(entry), '');
  }

  remove(entry: LaneEntry): void {
    this.#store.set(this.#nameOf(entry), null);
  }

  /** The lane's first entry from a position on that matches. */
  first(lane: Lane, from: string, matches: (entry: LaneEntry) => boolean): LaneEntry | null {
    const { tenant, priority } = lane;
    for (const name of namesFrom(this.#store, this.#prefix + laneStemOf(lane), from)) {
      const slash = name.lastIndexOf('/');
      const entry = { tenant, priority, at: name.slice(0, slash), home: Number(name.slice(slash + 1)) };
      if (matches(entry)) return entry;
    }
    return null;
  }

  #nameOf(entry: LaneEntry): string {
    return `${this.#prefix}${laneStemOf(entry)}${entry.at}/${entry.home}`;
  }
}

/** The position right after an entry. */
export function positionAfter({ at, home }: Pick<LaneEntry, 'at' | 'home'>): string {
  return `${at}/${home}\0`;
}

export function laneStemOf({ priority, tenant, limiter }: Lane): string {
  return `${priority}${JSON.stringify(tenant)}${limiterTag(limiter)}/`;
}
