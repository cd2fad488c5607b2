/**
 * Keeps the newest batches of a partition in memory: most readers are at the end, and need neither a file nor a checksum for them.
 *
 * Batches are copied one after the other into a block, so that a read is one view of each block. After a full block comes a larger one, up to a
 * limit, and only the one before it is kept. So the memory of a partition grows with its traffic. Written bytes never change.
 * Nothing is kept while nobody reads: pipelines of this process get their batches from the writer.
 */

import { lastAtMost } from '../../../../core/events/log/partition/segment-index.ts';
import type { CacheAccount } from '../../../../core/kit/memory-budget.ts';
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

export class TailCache {
  /** At most two, ascending, without a gap. */
  #blocks: Block[] = [];
  #unreadBytes = 0;
  /** A block is as large as its batch, and a thread may have thousands of partitions. */
  readonly #account: CacheAccount;

  constructor(budget = threadBudget) {
    this.#account = budget.cacheAccount();
  }

  /** Adds a batch that was appended, with its offsets. */
  add(batch: Buffer, { first, next }: { readonly first: number; readonly next: number }): void {
    if (this.#unreadBytes > UNREAD_BYTES_MAX || batch.length > BATCH_BYTES_MAX) return this.clear();
    this.#unreadBytes += batch.length;
    let block = this.#blocks.at(-1);
    if (block === undefined || block.used + batch.length > block.bytes.length) {
      const size = Math.min(Math.max(BLOCK_BYTES_MIN, (block?.bytes.length ?? 0) * 2), BLOCK_BYTES_MAX);
      const bytes = Buffer.allocUnsafeSlow(Math.max(size, batch.length));
      const previous = this.#blocks.slice(-1);
      block = { bytes, used: 0, offsets: [], places: [], endOffset: first };
      this.#blocks = [...previous, block];
      this.#account.hold('blocks', bytes.length + (previous[0]?.bytes.length ?? 0), () => this.clear());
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
    this.#unreadBytes = 0;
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
