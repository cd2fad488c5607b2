/**
 * Puts the events of a backfill in the order of their times (E763). It is an external merge sort whose output begins early: the reader
 * says which events nothing unread can come before. So nearly sorted input passes through, and only the rest goes to disk.
 *
 * Bound: `eventsMax` events or `bytesMax` bytes that were added last, and one page of each of at most `runsMax` runs.
 */

import { deserialize, serialize } from 'node:v8';
import type { UnreadRecord } from '../../../core/events/records/unread-record.ts';
import type { OrderedStore } from '../../../core/events/store/ordered-store.ts';
import type { StoredInput } from '../../../core/events/time/merge-order.ts';
import { receiveEvents, sendEvents } from '../threads/sent-events.ts';

const BOUNDS = { eventsMax: 32_768, bytesMax: 8 << 20, runsMax: 128 };
/** A page is this share of what memory holds. */
const PAGES_PER_RUN = 128;

export interface Rank {
  readonly sortMs: number;
  /** Among all partitions of all inputs. Of equal times, the lower one goes first. */
  readonly lane: number;
  readonly offset: number;
}

export type RankedEvent = Rank & StoredInput;

/** An event that is still bytes. It keeps its whole fetch in memory. */
export class RankedRecord implements Rank, StoredInput {
  readonly record: UnreadRecord;
  readonly sortMs: number;
  readonly lane: number;
  readonly offset: number;
  readonly bytes: number;

  constructor(record: UnreadRecord, sortMs: number, lane: number) {
    this.record = record;
    this.sortMs = sortMs;
    this.lane = lane;
    this.offset = record.offset;
    this.bytes = record.bytes;
  }

  get event(): StoredInput['event'] {
    return this.record.event;
  }
}

function decoded(one: RankedEvent): RankedEvent {
  return one instanceof RankedRecord ? { ...one.record.decoded(), sortMs: one.sortMs, lane: one.lane } : one;
}

/** Sorted events. The pages from `next` to before `end` follow those in memory. */
interface Run {
  events: RankedEvent[];
  next: number;
  end: number;
}

export function byRank(one: Rank, other: Rank): number {
  return one.sortMs - other.sortMs || one.lane - other.lane || one.offset - other.offset;
}

export class Sorter {
  readonly #open: () => Promise<OrderedStore>;
  readonly #bounds: typeof BOUNDS;
  /** What was added last. It is sorted only when something is taken. */
  readonly #fresh: Run = { events: [], next: 0, end: 0 };
  #runs: Run[] = [];
  #store: OrderedStore | null = null;
  #pages = 0;
  /** The size of all that was added since memory last had no record. */
  #fetchedBytes = 0;

  /** @param open  called once memory is full */
  constructor(open: () => Promise<OrderedStore>, bounds = BOUNDS) {
    this.#open = open;
    this.#bounds = bounds;
  }

  async add(events: readonly RankedEvent[]): Promise<void> {
    const { eventsMax, bytesMax, runsMax } = this.#bounds;
    const fresh = this.#fresh;
    if (fresh.events.length >= eventsMax || bytesIn(fresh.events) >= bytesMax)
      await this.#spill([fresh.events.splice(0).sort(byRank)]);
    if (this.#runs.length >= runsMax) {
      this.#runs.sort((one, other) => one.end - one.next - (other.end - other.next));
      await this.#spill(this.#merge(this.#runs.splice(0, Math.max(2, runsMax / 2)), null));
    }
    if (this.#fetchedBytes >= bytesMax) {
      fresh.events = fresh.events.map(decoded);
      this.#fetchedBytes = 0;
    }
    this.#fetchedBytes += bytesIn(events);
    for (const event of events) fresh.events.push(event);
  }

  /** @param last  no later event is taken. Null takes all */
  *take(last: Rank | null): Generator<readonly RankedEvent[]> {
    if (this.#fresh.events.some((one) => last === null || byRank(one, last) <= 0)) {
      this.#fresh.events.sort(byRank);
      yield* this.#merge([...this.#runs, this.#fresh], last);
    } else yield* this.#merge(this.#runs, last);
    this.#runs = this.#runs.filter(({ events, next, end }) => events.length > 0 || next < end);
  }

  *#merge(runs: readonly Run[], last: Rank | null): Generator<readonly RankedEvent[]> {
    for (;;) {
      let limit = last;
      for (const run of runs.filter(({ next, end }) => next < end)) {
        if (run.events.length === 0) run.events = this.#readPage(run.next++);
        // Its next page may have an event that goes right after this one.
        const known = run.events.at(-1) as RankedEvent;
        if (limit === null || byRank(known, limit) < 0) limit = known;
      }
      const taken = runs.flatMap(({ events }) => events.splice(0, countUpTo(events, limit)));
      if (taken.length === 0) return;
      yield runs.length > 1 ? taken.sort(byRank) : taken;
    }
  }

  /** Writes a run. */
  async #spill(sorted: Iterable<readonly RankedEvent[]>): Promise<void> {
    const { eventsMax, bytesMax } = this.#bounds;
    this.#store ??= await this.#open();
    const next = this.#pages;
    const page: RankedEvent[] = [];
    let bytes = 0;
    for (const events of sorted)
      for (const event of events) {
        page.push(event);
        bytes += event.bytes ?? 0;
        if (page.length * PAGES_PER_RUN < eventsMax && bytes * PAGES_PER_RUN < bytesMax) continue;
        await this.#writePage(page.splice(0), this.#store);
        bytes = 0;
      }
    if (page.length > 0) await this.#writePage(page, this.#store);
    this.#runs.push({ events: [], next, end: this.#pages });
  }

  async #writePage(events: readonly RankedEvent[], store: OrderedStore): Promise<void> {
    store.set(nameOf(this.#pages++), serialize(sendEvents(events.map(decoded))).toString('base64'));
    if (store.unsavedBytes * 8 >= this.#bounds.bytesMax) await store.save('');
  }

  #readPage(number: number): RankedEvent[] {
    const store = this.#store as OrderedStore;
    const text = store.get(nameOf(number)) as string;
    store.set(nameOf(number), null);
    return receiveEvents(deserialize(Buffer.from(text, 'base64')));
  }
}

function nameOf(page: number): string {
  return page.toString(36).padStart(8, '0');
}

function bytesIn(events: readonly RankedEvent[]): number {
  return events.reduce((sum, { bytes = 0 }) => sum + bytes, 0);
}

function countUpTo(sorted: readonly Rank[], last: Rank | null): number {
  const after = last === null ? -1 : sorted.findIndex((one) => byRank(one, last) > 0);
  return after < 0 ? sorted.length : after;
}
