/**
 * Reads one partition ahead of its pipeline, without a group, to find the events of single keys. It scans each event once, and only
 * when somebody asks. Callers that ask at the same time share their reads.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { keyOf } from '../../../../core/events/envelope/envelope.ts';
import { UnreadIndex } from '../../../../core/events/scheduling/unread-index.ts';
import type { ScannedEvents } from '../../../../core/hooks/steps.ts';
import { SerialQueue } from '../../../../core/kit/serial-queue.ts';

/** How many events the index holds. Events beyond that are scanned again for each call. */
const INDEXED_MAX = 1_000_000;

export type ScannedEvent = ScannedEvents['events'][number];

interface LookAheadOptions {
  /** Reads from an offset to the present end. */
  readonly scan: (from: number) => AsyncIterable<ScannedEvents>;
  /** Gets each scanned event once. */
  readonly onEvent: (event: ScannedEvent) => void;
  readonly indexedMax?: number;
}

interface Fetch {
  readonly offsets: Set<number>;
  readonly found: Promise<ReadonlyMap<number, ScannedEvent>>;
}

export class LookAhead {
  readonly #options: LookAheadOptions;
  readonly #index = new UnreadIndex();
  readonly #scans = new SerialQueue();
  readonly #fetches = new SerialQueue();
  /** Three offsets. Events before `#from` no longer matter, the index ends at `#indexedTo`, and the scans have reached `#scannedTo`. */
  #from = 0;
  #indexedTo = 0;
  #scannedTo = 0;
  /** A scan and a fetch that have not begun. */
  #nextScan: Promise<void> | null = null;
  #nextFetch: Fetch | null = null;

  constructor(options: LookAheadOptions) {
    this.#options = options;
  }

  /** How many events it knows that the pipeline has not passed. */
  get size(): number {
    return this.#index.size;
  }

  /** It has scanned all events before this offset, or the pipeline has passed them. */
  get scannedTo(): number {
    return this.#scannedTo;
  }

  /** The pipeline has passed all events before this offset. */
  passTo(offset: number): void {
    if (offset <= this.#from) return;
    this.#from = offset;
    this.#indexedTo = Math.max(this.#indexedTo, offset);
    this.#scannedTo = Math.max(this.#scannedTo, offset);
    this.#index.dropBefore(offset);
  }

  /** Resolves once it has scanned all that was stored before the call. */
  catchUp(): Promise<void> {
    this.#nextScan ??= this.#scans.run(() => {
      this.#nextScan = null;
      return this.#scan();
    });
    return this.#nextScan;
  }

  /** The key's last events that were stored before the call, oldest first. Some may have been passed meanwhile. */
  async eventsOf(key: string, limit: number): Promise<ScannedEvent[]> {
    await this.catchUp();
    const rest = this.#indexedTo < this.#scannedTo ? this.#options.scan(this.#indexedTo) : [];
    const isOfKey = ({ event }: ScannedEvent): boolean => keyOf(event) === key;
    let found = (await this.#fetch(this.#index.offsetsOf(key).slice(-limit))).filter(isOfKey);
    for await (const { events } of rest) {
      found = [...found, ...events.filter(isOfKey)].slice(-limit);
      await nextTurn();
    }
    return found;
  }

  /** False only if the key has none of the events that were scanned, and are not passed. */
  mayHave(key: string): boolean {
    return this.#indexedTo < this.#scannedTo || this.#index.offsetsOf(key).length > 0;
  }

  get #hasRoom(): boolean {
    return this.#index.size < (this.#options.indexedMax ?? INDEXED_MAX);
  }

  async #scan(): Promise<void> {
    let from = this.#hasRoom ? this.#indexedTo : this.#scannedTo;
    for await (const { events, next, end } of this.#options.scan(from)) {
      const isIndexed = this.#hasRoom && from <= this.#indexedTo;
      for (const one of events) {
        if (one.offset >= this.#scannedTo) this.#options.onEvent(one);
        if (isIndexed && one.offset >= this.#indexedTo) this.#index.add(keyOf(one.event) ?? '', one.offset);
      }
      from = next;
      this.#scannedTo = Math.max(this.#scannedTo, next);
      if (isIndexed) this.#indexedTo = Math.max(this.#indexedTo, next);
      if (next < end) await nextTurn();
    }
  }

  /** Leaves out the events that were erased or compacted since. */
  async #fetch(offsets: readonly number[]): Promise<ScannedEvent[]> {
    if (offsets.length === 0) return [];
    if (this.#nextFetch === null) {
      const wanted = new Set<number>();
      const found = this.#fetches.run(async () => {
        // Wait one turn of the event loop, so that the callers of one scan can share this read.
        await nextTurn();
        this.#nextFetch = null;
        return await this.#read(wanted);
      });
      this.#nextFetch = { offsets: wanted, found };
    }
    for (const offset of offsets) this.#nextFetch.offsets.add(offset);
    const found = await this.#nextFetch.found;
    return offsets.flatMap((offset) => found.get(offset) ?? []);
  }

  async #read(wanted: ReadonlySet<number>): Promise<ReadonlyMap<number, ScannedEvent>> {
    const found = new Map<number, ScannedEvent>();
    let readTo = 0;
    for (const offset of [...wanted].sort((a, b) => a - b)) {
      if (offset < readTo) continue;
      for await (const { events, next } of this.#options.scan(offset)) {
        for (const one of events) if (wanted.has(one.offset)) found.set(one.offset, one);
        readTo = next;
        if (next > offset) break;
      }
    }
    return found;
  }
}
