/**
 * Hopping windows as panes, so that an event changes one entry, however many windows it counts in (E543).
 *
 * Window number n starts at n * everyMs. A *pane* aggregates the events of a key that count in the same run of windows, and a window's
 * result merges the panes that cover it. An entry, or *chunk*, has the panes of about √overlap hops, so a result reads about as many
 * entries. A *block* has the chunks of about one window's length, so closing finds a window's keys in two blocks.
 *
 * A *series* has the panes that were written under the same options, and the next window to close. So closing writes one entry for all
 * keys, and deletes the chunks that it has finished. A series only moves forward. After a change of the options, or when the watermark
 * has gone back, events go to a new series. They also do at the first large pane: that series has an entry for each pane.
 * Source: Li et al., "No pane, no gain" (SIGMOD Record, 2005).
 */

import type { StateStore } from 'threadkeeper/plugin';
import { bytesOf } from '../../../core/events/operators/state-values.ts';
import { invariant } from '../../../core/kit/assert.ts';
import type { Accumulator } from './aggregates.ts';
import type { Hopping } from './grids.ts';
import { Block, firstBlock, seriesName, storedSeries } from './pane-names.ts';
import { SEPARATOR } from './windows.ts';

/** Each event writes a whole chunk, so this bounds the size of its record. */
const CHUNK_HOPS_MAX = 32;
/** `first`, `last` and `take` keep values of any size. Several larger panes could exceed a record that each of them fits. */
const SHARED_PANE_BYTES_MAX = 4096;

/** The numbers of the first and the last window that its events count in. */
export type Pane = readonly [first: number, last: number, sum: Accumulator];
/** Sorted by the last window, and then by the first. So of two events with the same time, the later one is never in an earlier pane. */
export type Chunk = readonly Pane[];
type NamedChunk = readonly [name: string, chunk: Chunk];

export interface SeriesOptions extends Hopping {
  /** The `by` of each aggregate. It is JSON, which is quick to compare. */
  readonly kinds: string;
  readonly hasLargePanes?: true;
}

interface StoredSeries extends SeriesOptions {
  /** The next window to close. After an erase or a growth, it may turn out to be empty. */
  readonly next: number;
  /** The keys before this one have closed that window already. */
  readonly key: string;
  /** The latest window that any key has closed. */
  readonly closed: number | null;
}

/** What one series has of a key's window. */
export interface Share {
  readonly series: Series;
  readonly key: string;
  readonly window: number;
  readonly endMs: number;
  /** They may have other panes too. */
  readonly chunks: readonly NamedChunk[];
}

const NO_SERIES: readonly Series[] = [];

/** Oldest first. They are valid during one call of the operator. */
export function seriesIn(state: StateStore): readonly Series[] {
  const stored = storedSeries(state);
  if (stored.length === 0) return NO_SERIES;
  return stored.map(([id, value]) => new Series(state, id, value as StoredSeries)).sort((a, b) => a.rank - b.rank);
}

/** When the first window with panes ends. Returns Infinity without panes. */
export function firstPanesMs(state: StateStore): number {
  return seriesIn(state).reduce((first, { dueMs }) => Math.min(first, dueMs), Infinity);
}

/** The series for an event whose first open window is this one. */
export function seriesFor(state: StateStore, options: SeriesOptions, first: number): Series {
  const newest = seriesIn(state).at(-1);
  if (newest?.accepts(options, first)) return newest;
  const id = String((newest?.rank ?? 0) + 1);
  return new Series(state, id, { ...options, next: Infinity, key: '', closed: null });
}

export class Series {
  readonly #state: StateStore;
  readonly #id: string;
  #stored: StoredSeries;
  readonly #overlap: number;
  readonly #chunkHops: number;
  readonly #blockHops: number;

  constructor(state: StateStore, id: string, stored: StoredSeries) {
    this.#state = state;
    this.#id = id;
    this.#stored = stored;
    this.#overlap = Math.ceil(stored.sizeMs / stored.everyMs);
    this.#chunkHops = stored.hasLargePanes ? 1 : Math.min(CHUNK_HOPS_MAX, Math.ceil(Math.sqrt(this.#overlap)));
    this.#blockHops = Math.ceil(this.#overlap / this.#chunkHops) * this.#chunkHops;
  }

  /** A later series has a higher one. A growth adds to the id, and keeps this. */
  get rank(): number {
    return Number.parseInt(this.#id, 10);
  }

  get options(): SeriesOptions {
    return this.#stored;
  }

  get dueMs(): number {
    return this.#endOf(this.#stored.next);
  }

  accepts({ sizeMs, everyMs, kinds, hasLargePanes }: SeriesOptions, first: number): boolean {
    const own = this.#stored;
    if (hasLargePanes && !own.hasLargePanes) return false;
    const isOpen = own.closed === null || first > own.closed;
    return isOpen && own.sizeMs === sizeMs && own.everyMs === everyMs && own.kinds === kinds;
  }

  /**
   * Counts an event in a run of windows.
   * @param added  returns the pane's sum with the event
   * @returns false, without any change, if that needs a series for large panes
   */
  add(
    key: string,
    [first, last]: readonly [number, number],
    added: (before: Accumulator | null) => Accumulator,
  ): boolean {
    const block = this.#blockOf(last);
    const name = new Block(this.#id, block).nameOf(
      key,
      this.#chunkAt(last - block * this.#blockHops, last - first + 1),
    );
    const chunk = (this.#state.get(name) ?? []) as Chunk;
    const at = chunk.findLastIndex((pane) => pane[1] < last || (pane[1] === last && pane[0] <= first));
    const before = chunk[at];
    // A pane that began earlier has the same windows left, once its earlier ones have closed.
    const isSamePane = before?.[1] === last && (before[0] === first || first <= this.#stored.next);
    const pane: Pane = [first, last, added(isSamePane ? before[2] : null)];
    if (!this.#stored.hasLargePanes && bytesOf(pane[2]) > SHARED_PANE_BYTES_MAX) return false;
    this.#state.put(name, isSamePane ? chunk.with(at, pane) : chunk.toSpliced(at + 1, 0, pane));
    if (first < this.#stored.next) this.#store({ next: first, key: '' });
    return true;
  }

  /** Its share of a key's window, unless that is empty or closed. */
  shareOf(key: string, endMs: number): Share | null {
    const { sizeMs, everyMs } = this.#stored;
    const window = (endMs - sizeMs) / everyMs;
    if (!Number.isInteger(window) || window < this.#nextOf(key)) return null;
    const chunks = this.#chunksOf(key, this.#blocksOf(window));
    return firstWindowIn(chunks, window) === window ? { series: this, key, window, endMs, chunks } : null;
  }

  /** The ends of up to `max` open windows of a key, ascending. */
  endsOf(key: string, max: number): readonly number[] {
    const ends: number[] = [];
    for (let window = this.#nextOf(key); window < Infinity && ends.length < max;) {
      const first = firstWindowIn(this.#chunksOf(key, this.#blocksOf(window)), window);
      if (first === window) ends.push(this.#endOf(window));
      window = first === window ? window + 1 : this.#nextAfter(window, first);
    }
    return ends;
  }

  /** Its shares of all open windows, by their ends and then by their keys. It changes nothing. */
  *open(from: Pick<StoredSeries, 'next' | 'key'> = this.#stored): Generator<Share, void> {
    for (let [window, fromKey] = [from.next, from.key]; window < Infinity; fromKey = '') {
      const blocks = this.#blocksOf(window);
      let following = fromKey === '' ? Infinity : window + 1;
      for (const key of this.#keysIn(blocks, fromKey)) {
        const chunks = this.#chunksOf(key, blocks);
        const first = firstWindowIn(chunks, window);
        following = Math.min(following, first);
        if (first === window) yield { series: this, key, window, endMs: this.#endOf(window), chunks };
      }
      window = this.#nextAfter(window, following);
    }
  }

  /** @param closed  the first shares that `open` has given @param next  the one after them, if it has one */
  close(closed: readonly Share[], next: Share | undefined): void {
    for (const { window, chunks } of closed)
      for (const [name, chunk] of chunks) if (chunk.at(-1)?.[1] === window) this.#state.delete(name);
    const latest = closed.at(-1)?.window ?? this.#stored.closed;
    if (next === undefined) this.#state.delete(seriesName(this.#id));
    else this.#store({ next: next.window, key: next.window === latest ? next.key : '', closed: latest });
  }

  /** Call it before a key's panes are erased. In the middle of a window, the series names a key. */
  forget(key: string): void {
    if (key === '' || key !== this.#stored.key) return;
    const { next } = this.#stored;
    const [other] = this.#keysIn(this.#blocksOf(next), key + SEPARATOR);
    this.#store(other === undefined ? { next: next + 1, key: '' } : { key: other });
  }

  /** A hop has two panes if the size is no multiple of it. The second counts in fewer windows. */
  #chunkAt(hop: number, windows: number): number {
    if (this.#stored.hasLargePanes) return 2 * hop + Number(windows < this.#overlap);
    return Math.floor(hop / this.#chunkHops);
  }

  #store(changed: Partial<StoredSeries>): void {
    this.#stored = { ...this.#stored, ...changed };
    const { next, closed } = this.#stored;
    invariant(closed === null || closed <= next, 'E543: a series never returns to a window that it has closed');
    this.#state.put(seriesName(this.#id), this.#stored);
  }

  /** The next window that may have panes. @param first  the first from this one on, among the panes in this one's blocks */
  #nextAfter(window: number, first: number): number {
    if (first <= window + 1) return window + 1;
    const block = firstBlock(this.#state, this.#id, this.#blockOf(window + this.#overlap - 1) + 1);
    return Math.min(first, block * this.#blockHops - this.#overlap + 1);
  }

  *#keysIn(blocks: readonly Block[], fromKey: string): Generator<string, void> {
    let keys = blocks.map((block) => block.firstKey(this.#state, fromKey));
    for (let key = lowest(keys); key !== null; key = lowest(keys)) {
      yield key;
      const passed = key;
      keys = blocks.map((block, at) =>
        keys[at] === passed ? block.firstKey(this.#state, passed + SEPARATOR) : (keys[at] ?? null),
      );
    }
  }

  #chunksOf(key: string, blocks: readonly Block[]): readonly NamedChunk[] {
    return blocks.flatMap((block) => block.entriesOf(this.#state, key) as readonly NamedChunk[]);
  }

  /** A pane is stored by its last window. */
  #blocksOf(window: number): readonly Block[] {
    const [first, last] = [this.#blockOf(window), this.#blockOf(window + this.#overlap - 1)];
    return (first === last ? [first] : [first, last]).map((block) => new Block(this.#id, block));
  }

  #blockOf(window: number): number {
    return Math.floor(window / this.#blockHops);
  }

  #nextOf(key: string): number {
    return this.#stored.next + Number(key < this.#stored.key);
  }

  #endOf(window: number): number {
    return window * this.#stored.everyMs + this.#stored.sizeMs;
  }
}

function lowest(keys: readonly (string | null)[]): string | null {
  return keys.reduce((low, key) => (low === null || (key !== null && key < low) ? key : low), null);
}

/** The first window from this one on that a pane covers. Returns Infinity if no window matches. */
function firstWindowIn(chunks: readonly NamedChunk[], window: number): number {
  let found = Infinity;
  for (const [, chunk] of chunks) {
    for (const [first, last] of chunk) {
      if (last < window) continue;
      if (first <= window) return window;
      found = Math.min(found, first);
    }
  }
  return found;
}
