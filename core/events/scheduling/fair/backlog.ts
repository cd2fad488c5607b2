/**
 * The ranked events in the store of keys that this process runs, and which of them the scheduler has in memory: those are `taken`.
 * A method that reads may throw, like the store, and has then changed nothing.
 */

import type { BacklogIndex } from '../../state/backlog-index.ts';
import { laneEntryOf, placeAt, stampAt } from '../../state/backlog-lanes.ts';
import { parseKeyRecord } from '../../state/key-record.ts';
import type { KeyStore, RecordCounts } from '../../state/key-store.ts';
import {
  isCleared,
  type StoredEvent,
  storedEventOf,
  type WaitingEntry,
  type WaitingEvent,
} from '../../state/record-format.ts';
import { type Lane, PRIORITIES, STAMPS_PER_MS, tenantOf } from '../../tenants/lane.ts';
import type { LaneEntry } from '../../tenants/lane-index.ts';
import { TenantCounts } from '../../tenants/tenant-counts.ts';

type Place = Omit<WaitingEntry, 'text'>;

interface BacklogOptions {
  readonly store: {
    readonly counts: RecordCounts;
    read<Result>(use: (records: KeyStore) => Result): Result;
    attempt<Result>(step: () => Result): Result | undefined;
  };
  /** The loaded partition that runs the records of a home; null if another process does, or none yet. */
  readonly partitionOf: (home: number) => number | null;
  readonly seekOf: (partition: number) => number;
  readonly keptBelowOf: (partition: number) => number;
  /** Whether the home may still have events that a seek has cleared. */
  readonly isSweeping: (home: number) => boolean;
}

export class Backlog {
  /** Taken events are among them. */
  byTenant = new TenantCounts();
  /** An event that is not taken has become the first of its key. */
  onFirst: (entry: LaneEntry) => void = () => {};
  readonly #options: BacklogOptions;
  /** Their ids, by home. */
  readonly #taken = new Map<number, Set<number>>();

  constructor(options: BacklogOptions) {
    this.#options = options;
  }

  /** Events that are only in the store. */
  get size(): number {
    const countOf = (home: number): number => this.#countsOf(home).events - (this.#taken.get(home)?.size ?? 0);
    return this.#homes().reduce((sum, home) => sum + Math.max(0, countOf(home)), 0);
  }

  /** Of all its events. */
  get bytes(): number {
    return this.#homes().reduce((sum, home) => sum + this.#countsOf(home).bytes, 0);
  }

  /** Whether the store has events of partitions that this process does not run. */
  get hasOthers(): boolean {
    return this.#homes((home) => !this.#isOwn(home)).length > 0;
  }

  /** Whether it may still have events that a seek has cleared. */
  get isSweeping(): boolean {
    return this.#homes().some(this.#options.isSweeping);
  }

  /** Follows the store as it is now. @returns the lanes that have events */
  load(): readonly Lane[] {
    return this.#read(({ lanes }) => {
      const found = [...lanes.counts(this.#isOwn)];
      this.byTenant = new TenantCounts();
      for (const { tenant, count } of found) this.byTenant.add(tenant, count);
      lanes.onCounted = ({ tenant }, home, more) => this.#isOwn(home) && this.byTenant.add(tenant, more);
      lanes.onAdded = (events) => {
        const first = events.find((event) => !this.#isTaken(event));
        if (first !== undefined && this.#isOwn(first.partition)) this.onFirst(laneEntryOf(first));
      };
      return found;
    });
  }

  /** The lane's first event from a position on that is not taken. */
  firstIn(lane: Lane, from: string, isStopped: (partition: number) => boolean): LaneEntry | null {
    const { partitionOf, isSweeping } = this.#options;
    const mayStart = (entry: LaneEntry): boolean => {
      const partition = partitionOf(entry.home);
      return partition !== null && !isStopped(partition) && !isSweeping(entry.home) && !this.#isTaken(placeAt(entry));
    };
    return this.#read(({ lanes }) => lanes.first(lane, from, mayStart));
  }

  /** When the oldest of the tenant's first events that are not taken arrived, in wall time. Infinity if it has none. */
  sinceMsOf(tenant: string): number {
    const firsts = PRIORITIES.flatMap((priority) => this.firstIn({ tenant, priority }, '', () => false) ?? []);
    return Math.min(...firsts.map(stampAt)) / STAMPS_PER_MS;
  }

  /** When the oldest event that is not taken arrived, in wall time. Infinity if it has none. */
  get sinceMs(): number {
    const firsts = this.#homes().flatMap((home) =>
      this.#read((index) => this.#merge(index, [home], () => index.placesIn(home), 1)),
    );
    return Math.min(...firsts.map(({ stored }) => stored.rank?.stamp ?? Infinity)) / STAMPS_PER_MS;
  }

  /** Null if it is taken or gone. */
  eventAt(entry: LaneEntry): WaitingEvent | null {
    return this.#read((index) => this.#eventAt(index, placeAt(entry)));
  }

  /** The key's first events that are not taken, in order. */
  eventsOf(key: string | null, limit: number): WaitingEvent[] {
    if (this.#homes().length === 0) return [];
    return this.#read((index) => this.#merge(index, index.homesOf(key), (home) => index.placesOf(key, home), limit));
  }

  /** The same for a whole partition. */
  eventsIn(partition: number, limit: number): WaitingEvent[] {
    const homes = this.#homes().filter((home) => this.#options.partitionOf(home) === partition);
    return this.#read((index) => this.#merge(index, homes, (home) => index.placesIn(home), limit));
  }

  /** How many events of the key are not taken, counted up to a limit. Never throws. */
  countOf(key: string, limit: number): number {
    const count = (index: BacklogIndex): number => {
      let found = 0;
      for (const home of index.homesOf(key).filter(this.#isOwn))
        for (const place of index.placesOf(key, home)) if (!this.#isTaken(place) && ++found === limit) return limit;
      return found;
    };
    return (this.byTenant.has(tenantOf(key)) && this.#options.store.attempt(() => this.#read(count))) || 0;
  }

  /** The attribute `priority` that the key's earliest timer has inherited. Never throws. */
  timerPriorityOf(key: string): unknown {
    const { store } = this.#options;
    const { timers, setBy } = parseKeyRecord(store.attempt(() => store.read((all) => all.key(key)?.text)) ?? null);
    return setBy?.get(timers[0]?.name ?? '')?.[1]?.priority;
  }

  take({ home, id }: Pick<StoredEvent, 'home' | 'id'>): void {
    this.#taken.set(home, (this.#taken.get(home) ?? new Set()).add(id));
  }

  /** The event has left the scheduler's memory, or the store. */
  release({ home, id }: Pick<StoredEvent, 'home' | 'id'>): void {
    this.#taken.get(home)?.delete(id);
  }

  /** Call it when a partition has left. */
  forgetOthers(): void {
    for (const home of this.#taken.keys()) if (!this.#isOwn(home)) this.#taken.delete(home);
  }

  #merge(index: BacklogIndex, homes: number[], placesOf: (home: number) => Iterable<Place>, limit: number) {
    const pages = homes.filter(this.#isOwn).map((home) => {
      const page: WaitingEvent[] = [];
      for (const place of placesOf(home)) {
        const event = this.#eventAt(index, place);
        if (event !== null && page.push(event) === limit) break;
      }
      return page;
    });
    return pages
      .flat()
      .sort((a, b) => a.stored.id - b.stored.id)
      .slice(0, limit);
  }

  #eventAt(index: BacklogIndex, place: Place): WaitingEvent | null {
    const partition = this.#options.partitionOf(place.partition);
    const entry = this.#isTaken(place) ? null : index.entry(place);
    const { seekOf, keptBelowOf } = this.#options;
    if (partition === null || entry === null || isCleared(entry, seekOf(partition), keptBelowOf(partition)))
      return null;
    return { partition, stored: storedEventOf(entry) };
  }

  #isTaken({ partition, id }: Place): boolean {
    return this.#taken.get(partition)?.has(id) === true;
  }

  readonly #isOwn = (home: number): boolean => this.#options.partitionOf(home) !== null;

  /** Those that have events. */
  #homes(matches = this.#isOwn): number[] {
    const homes: number[] = [];
    for (const name of Object.keys(this.#options.store.counts.partitions)) {
      const home = Number(name);
      if (this.#countsOf(home).events > 0 && matches(home)) homes.push(home);
    }
    return homes;
  }

  #countsOf(home: number): { readonly events: number; readonly bytes: number } {
    return this.#options.store.counts.partitions[home]?.backlog ?? { events: 0, bytes: 0 };
  }

  #read<Result>(use: (index: BacklogIndex) => Result): Result {
    return this.#options.store.read(({ backlog }) => use(backlog));
  }
}
