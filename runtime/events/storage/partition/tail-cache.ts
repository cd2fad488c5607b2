/**
 * Keeps the newest batches of a partition in memory: most readers are at the end, and need neither a file nor a checksum for them.
 *
 * Batches are copied one after the other into a block, so that a read is one view of each block. After a full block comes a larger one, up to a
 * limit, and only the one before it is kept. So the memory of a partition grows with its traffic, and goes at rest. Written bytes never change.
 * Nothing is kept while nobody reads: pipelines of this process get their batches from the writer.
 */

import { lastAtMost } from '../../../../core/events/log/partition/segment-index.ts';
import { type CacheAccount, SHORT_KEEP_MS } from '../../../../core/kit/memory-budget.ts';
import { threadBudget } from '../../../kit/thread-memory.ts';

interface Block {
  readonly bytes: Buffer;
  used: number;
  /** Where each batch begins: its first offset, and its position in the block. */
  readonly offsets: number[];
  readonly places: number[];
  endOffset: number;
}

const BLOCK_BYTES_MIN = 4 << 10;
const BLOCK_BYTES_MAX = 256 << 10;
/** What Kafka's producers send at most by default. A larger batch would push out the tails of many partitions. */
const BATCH_BYTES_MAX = 1 << 20;
/** After so many bytes without a read, no reader is near the end. */
const UNREAD_BYTES_MAX = 2 * BLOCK_BYTES_MAX;
/** The same until a reader has come. */
const FIRST_BYTES_MAX = 16 << 10;

export class TailCache {
  /** At most two, ascending, without a gap. */
  #blocks: Block[] = [];
  /** How much more it takes before it needs a read. */
  #roomBytes = FIRST_BYTES_MAX;
  /** Where the partition ended at the last read. */
  #seenEnd = 0;
  /** A block is as large as its batch, and a thread may have thousands of partitions. */
  readonly #account: CacheAccount;

  constructor(budget = threadBudget) {
    this.#account = budget.cacheAccount();
  }

  /** Adds a batch that was appended, with its offsets. */
  add(batch: Buffer, { first, next }: { readonly first: number; readonly next: number }): void {
    if (this.#roomBytes < 0 || batch.length > BATCH_BYTES_MAX) return this.clear();
    this.#roomBytes -= batch.length;
    let block = this.#blocks.at(-1);
    if (block === undefined || block.used + batch.length > block.bytes.length) {
      const size = Math.min(Math.max(BLOCK_BYTES_MIN, (block?.bytes.length ?? 0) * 2), BLOCK_BYTES_MAX);
      const bytes = Buffer.allocUnsafeSlow(Math.max(size, batch.length));
      const previous = this.#blocks.slice(-1);
      block = { bytes, used: 0, offsets: [], places: [], endOffset: first };
      this.#blocks = [...previous, block];
      this.#account.hold('blocks', bytes.length + (previous[0]?.bytes.length ?? 0), () => this.clear(), SHORT_KEEP_MS);
    }
    block.bytes.set(batch, block.used);
    block.offsets.push(first);
    block.places.push(block.used);
    block.used += batch.length;
    block.endOffset = next;
  }

  /**
   * Whole batches from the one that contains `from`, up to `to`, where a batch ends: as many as fit into `bytesMax`, and
   * at least one. Null if they are not in memory.
   */
  read(
    from: number,
    { to, bytesMax }: { readonly to: number; readonly bytesMax: number },
  ): { readonly batches: readonly Buffer[]; readonly first: number; readonly next: number } | null {
    // A read that skips batches does not follow the partition. For example, each save of a store of keys reads only its last records.
    this.#roomBytes = from <= this.#seenEnd ? UNREAD_BYTES_MAX : Math.max(this.#roomBytes, 0);
    this.#seenEnd = to;
    const block = this.#blocks.find(({ offsets, endOffset }) => (offsets[0] ?? endOffset) <= from && from < endOffset);
    if (block === undefined) return null;
    const { view, first, next } = readBlock(block, from, to, bytesMax);
    const last = this.#blocks.at(-1) ?? block;
    const room = bytesMax - view.length;
    const rest = last !== block && next === block.endOffset && next < to ? readBlock(last, next, to, room) : null;
    if (rest === null || rest.view.length > room) return { batches: [view], first, next };
    return { batches: [view, rest.view], first, next: rest.next };
  }

  clear(): void {
    this.#blocks = [];
    this.#account.release('blocks');
  }
}

/** At least one batch. */
function readBlock({ offsets, places, bytes, used, endOffset }: Block, from: number, to: number, bytesMax: number) {
  const begin = lastAtMost(offsets, from);
  const beginAt = places[begin] as number;
  let end = begin + 1;
  while (end < offsets.length && (offsets[end] as number) < to && (places[end + 1] ?? used) - beginAt <= bytesMax) {
    end += 1;
  }
  const view = bytes.subarray(beginAt, places[end] ?? used);
  return { view, first: offsets[begin] as number, next: offsets[end] ?? endOffset };
}
