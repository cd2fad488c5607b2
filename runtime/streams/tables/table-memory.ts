/**
 * The memory that the tables of all operators on this thread take (E572).
 *
 * Tables with a copy on disk are a cache: together they may fill half of the heap, and less if it is small or its use is high. Other
 * tables cannot give way. They grow until the heap is nearly full.
 */

import type { PartitionState } from '../../../core/events/operators/partition-state.ts';
import type { StateTable } from '../../../core/events/operators/state-table.ts';
import { preciseMs } from '../../kit/clock.ts';
import { collectGarbage } from '../../kit/large-garbage.ts';
import { operatorCacheBytes } from '../../kit/test-checks.ts';
import {
  type Generations,
  generations,
  type HeapShares,
  heapShares,
  memoryUse,
  threadBudget,
} from '../../kit/thread-memory.ts';

/**
 * Of the thread's limit. If the state is larger than `most` anyway, the cache gets only `overflowing`: its entries then keep turning into
 * garbage, and collections in a full heap cost more than reads. Tables below `least` are not what fills the heap.
 */
const SHARE = { most: 1 / 2, overflowing: 1 / 5, least: 1 / 8 };
/**
 * V8 makes every collection a full one once the old generation has too little room to take in the young one. So in a heap below `bytes`,
 * tables get at most `share` of what is left beside the young generation.
 */
const SMALL_HEAP = { bytes: 1 << 30, share: 2 / 3 };
/** A cache that is too large shrinks to this part of its budget, so that many entries share a save. */
const SHRINK_TO = 0.7;
/** V8 ends a process whose collections keep leaving more than this. */
const FULL_USE = 0.8;
/** Pages always have some gaps, for which `slack` allows. Gaps beyond `factorMax` come from garbage, and can be used again. */
const PAGES = { slack: 0.13, factorMax: 4 / 3 };
/** A little below the pages at which tables are refused, because each collection leaves a slightly different number. */
const FULL_PAGES = 0.9;
/** Tables that cannot give way are near their limit with this share of it, or if the heap's use is high. */
const NEAR_SHARE = 1 / 2;
/** A pipeline with less than this part of them is not the cause, unless they are spread even more thinly. */
const NAMED_MAX = 4;
/** Tables may grow by this much between two looks. */
const LOOK_BYTES = 64 << 10;
/** Forced collections take at most one part in so many of the time, unless the tables grow by `COLLECT_SHARE` of the limit. */
const COLLECT_RATIO = 50;
const COLLECT_SHARE = 0.02;

export interface CachedTables {
  readonly state: PartitionState;
  canEvict(table: StateTable): boolean;
  /** Saves, and drops entries until this share of its bytes is left. Never rejects. */
  shrink(share: number): Promise<void>;
}

interface Sizes {
  /** Of the tables that can give way, and of the others. */
  readonly cachedBytes: number;
  readonly fixedBytes: number;
  readonly bytesOnDisk: number;
}

class TableMemory {
  readonly #members = new Set<CachedTables>();
  /** Caches of other kinds, and work in flight, give way to the tables. */
  readonly #account = threadBudget.workAccount();
  #bytesForTests: number | null = null;
  #uncheckedBytes = 0;
  #collected = { use: 0, fixedBytes: 0, nextMs: -Infinity };
  /** The least that the tables which cannot give way have had since that collection. */
  #lowestBytes = 0;
  #hadFullPages = false;
  #shrinking: Promise<void> | null = null;

  /** Idempotent. */
  join(member: CachedTables): void {
    if (this.#members.has(member)) return;
    this.#members.add(member);
    this.#bytesForTests = operatorCacheBytes();
  }

  leave(member: CachedTables): void {
    this.#members.delete(member);
    this.#count();
  }

  /** What each copy may hold back, if they may hold this much together. */
  unsavedBytesEach(bytes: number): number {
    return this.#bytesForTests === null ? bytes / this.#members.size : 0;
  }

  /** Call it between batches. @returns what to wait for, if the cache has to shrink first. That never rejects */
  makeRoom(): Promise<void> | null {
    if (this.#shrinking !== null) return this.#shrinking;
    const sizes = this.#count();
    const { cachedBytes } = sizes;
    const budget = this.#bytesForTests ?? budgetFor(sizes);
    if (cachedBytes <= budget) return null;
    this.#shrinking = this.#shrink((SHRINK_TO * budget) / cachedBytes).finally(() => (this.#shrinking = null));
    return this.#shrinking;
  }

  async #shrink(share: number): Promise<void> {
    for (const member of [...this.#members])
      if (member.state.tables.some((table) => member.canEvict(table))) await member.shrink(share);
    this.#count();
  }

  /** Whether a table that cannot give way may grow by so many bytes. */
  hasRoom(bytes: number): boolean {
    this.#uncheckedBytes += bytes;
    if (this.#uncheckedBytes < LOOK_BYTES) return true;
    const { fixedBytes } = this.#count();
    if (fixedBytes > SHARE.least * threadBudget.limitBytes && this.#isHeapFull(fixedBytes)) return false;
    this.#uncheckedBytes = 0;
    return true;
  }

  /** Whether a collection has found the heap's pages nearly used up, and they still are. A few MiB more could end the process. */
  isCramped(): boolean {
    this.#hadFullPages &&= hasFullPages(heapShares());
    return this.#hadFullPages;
  }

  /** Whether these tables cannot give way, and are among those that will soon fill the heap. It is a guess, and decides nothing. */
  areNearLimit(bytes: number): boolean {
    const { limitBytes, isUseHigh } = threadBudget;
    const { fixedBytes } = this.#count();
    const isLarge = fixedBytes > (isUseHigh ? SHARE.least : NEAR_SHARE) * limitBytes;
    return isLarge && bytes >= fixedBytes / Math.max(NAMED_MAX, this.#members.size);
  }

  /** The measured use includes garbage, so only a collection can confirm it. Between two, the growth of the tables counts. */
  #isHeapFull(fixedBytes: number): boolean {
    const heap = heapShares();
    this.#lowestBytes = Math.min(this.#lowestBytes, fixedBytes);
    // What the tables have gained may still be in the young generation. The rest of that is mostly garbage.
    const gained = (fixedBytes - this.#lowestBytes) / threadBudget.limitBytes;
    if (heapUse(heap, Math.min(heap.young, gained)) <= FULL_USE) return false;
    const { use, fixedBytes: before, nextMs } = this.#collected;
    const growth = (fixedBytes - before) / threadBudget.limitBytes;
    const startMs = preciseMs();
    // The pages may have filled faster than the tables have grown.
    const mayBeFull = PAGES.factorMax * (use + growth) > FULL_USE;
    const isDue = startMs >= nextMs || (use <= FULL_USE && mayBeFull && growth > COLLECT_SHARE);
    if (!isDue) return use > FULL_USE && growth > -COLLECT_SHARE;
    collectGarbage();
    const endMs = preciseMs();
    const left = heapShares();
    this.#hadFullPages = hasFullPages(left);
    this.#collected = { use: heapUse(left, 0), fixedBytes, nextMs: endMs + COLLECT_RATIO * (endMs - startMs) };
    this.#lowestBytes = fixedBytes;
    return this.#collected.use > FULL_USE;
  }

  #count(): Sizes {
    let [cachedBytes, fixedBytes, bytesOnDisk] = [0, 0, 0];
    for (const member of this.#members) {
      for (const table of member.state.tables) {
        if (member.canEvict(table)) cachedBytes += table.bytes;
        else fixedBytes += table.bytes;
        bytesOnDisk += table.bytesOnDisk;
      }
    }
    this.#account.bytes = cachedBytes + fixedBytes;
    return { cachedBytes, fixedBytes, bytesOnDisk };
  }
}

/**
 * Values of some sizes fill the heap's pages long before its limit.
 * @param coming  the share that the next collection may add. It counts only for the pages, because V8 ends a process at once for those
 */
function heapUse({ used, pages }: HeapShares, coming: number): number {
  const share = Math.max(memoryUse().share, used);
  return Math.max(share, Math.min(pages - PAGES.slack, share * PAGES.factorMax) + coming * PAGES.factorMax);
}

function hasFullPages({ pages }: HeapShares): boolean {
  return pages > FULL_PAGES;
}

/** What the cache may take in each case of `SHARE`. @param threadBytes  the thread's limit, which may be that of the process */
export function cacheBytesIn(threadBytes: number, { oldBytes, youngBytes }: Generations): typeof SHARE {
  const isSmall = oldBytes < SMALL_HEAP.bytes;
  const limit = isSmall ? Math.min(threadBytes, oldBytes) : threadBytes;
  const besideYoung = isSmall ? SMALL_HEAP.share * (oldBytes - youngBytes) : Infinity;
  const least = SHARE.least * limit;
  const most = Math.max(least, Math.min(SHARE.most * limit, besideYoung));
  return { most, overflowing: Math.min(most, SHARE.overflowing * limit), least };
}

function budgetFor({ cachedBytes, fixedBytes, bytesOnDisk }: Sizes): number {
  const { least, overflowing, most: ofAllTables } = cacheBytesIn(threadBudget.limitBytes, generations);
  if (cachedBytes <= least) return least;
  const most = ofAllTables - fixedBytes;
  const usual = cachedBytes + bytesOnDisk > most ? Math.min(most, overflowing) : most;
  return Math.max(least, threadBudget.isUseHigh ? Math.min(usual, cachedBytes - 1) : usual);
}

export const tableMemory = new TableMemory();
