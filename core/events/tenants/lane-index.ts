/**
 * Sorts waiting work by lane in an ordered store, and counts it. Events and tasks have one each.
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

export class LaneIndex {
  onAdded: (entry: LaneEntry) => void = () => {};
  onCounted: (lane: Lane, home: number, more: number) => void = () => {};
  readonly #store: OrderedStore;
  readonly #prefixes: Readonly<Record<'entries' | 'counts', string>>;

  constructor(store: OrderedStore, prefixes: Readonly<Record<'entries' | 'counts', string>>) {
    this.#store = store;
    this.#prefixes = prefixes;
  }

  add(entry: LaneEntry): void {
    this.#store.add(this.#nameOf(entry), '');
    this.onAdded(entry);
  }

  remove(entry: LaneEntry): void {
    this.#store.set(this.#nameOf(entry), null);
  }

  count(lane: Lane, home: number, more: 1 | -1): void {
    const name = `${this.#prefixes.counts}${stemOf(lane)}${home}`;
    const count = Number(this.#store.get(name)) + more;
    this.#store.set(name, count > 0 ? String(count) : null);
    this.onCounted(lane, home, more);
  }

  /** The lane's first entry from a position on that matches. */
  first(lane: Lane, from: string, matches: (entry: LaneEntry) => boolean): LaneEntry | null {
    const { tenant, priority } = lane;
    for (const name of namesFrom(this.#store, this.#prefixes.entries + stemOf(lane), from)) {
      const slash = name.lastIndexOf('/');
      const entry = { tenant, priority, at: name.slice(0, slash), home: Number(name.slice(slash + 1)) };
      if (matches(entry)) return entry;
    }
    return null;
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

  /** The lanes with work in these partitions, once for each of them. */
  *counts(isOwn: (home: number) => boolean): Generator<Lane & { readonly count: number }> {
    const { counts: prefix } = this.#prefixes;
    for (const name of namesFrom(this.#store, prefix)) {
      const slash = name.lastIndexOf('/');
      if (!isOwn(Number(name.slice(slash + 1)))) continue;
      const count = Number(this.#store.get(prefix + name));
      const end = name.lastIndexOf('"') + 1;
      const limiter = name.slice(end + 1, slash) || undefined;
      yield { tenant: JSON.parse(name.slice(1, end)), priority: Number(name[0]), limiter, count };
    }
  }

  #nameOf(entry: LaneEntry): string {
    return `${this.#prefixes.entries}${stemOf(entry)}${entry.at}/${entry.home}`;
  }
}

/** The position right after an entry. */
export function positionAfter({ at, home }: Pick<LaneEntry, 'at' | 'home'>): string {
  return `${at}/${home}\0`;
}

function stemOf({ priority, tenant, limiter }: Lane): string {
  return `${priority}${JSON.stringify(tenant)}${limiterTag(limiter)}/`;
}
