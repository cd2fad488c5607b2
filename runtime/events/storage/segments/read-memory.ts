/**
 * Memory for what is read from segments and sent on, in blocks that are used again. Fresh ones cost a page fault for every 4 KiB, and
 * V8 counts them: it collected the whole heap for every 64 MiB that consumers were sent.
 */

const BLOCK_BYTES = 1 << 20;
/** Below this a fresh buffer costs less. */
const BORROWED_BYTES_MIN = 64 << 10;
const FREE_BLOCKS_MAX = 8;
/** This thread's free blocks. */
const freeBlocks: Buffer[] = [];

/**
 * The blocks that one answer has borrowed. Without `free`, they are collected as garbage.
 *
 * It borrows no more than are kept for the next answers. Beyond that, each chunk has memory of its own, which goes as soon as the reader
 * drops the chunk: a search for the next whole batch may read a damaged file to its end.
 */
export class ReadMemory {
  #blocks: Buffer[] = [];

  get isBorrowed(): boolean {
    return this.#blocks.length > 0;
  }

  take(bytes: number): Buffer {
    const isBorrowed = bytes >= BORROWED_BYTES_MIN && bytes <= BLOCK_BYTES && this.#blocks.length < FREE_BLOCKS_MAX;
    if (!isBorrowed) return Buffer.allocUnsafeSlow(bytes);
    const block = freeBlocks.pop() ?? Buffer.allocUnsafeSlow(BLOCK_BYTES);
    this.#blocks.push(block);
    return block.subarray(0, bytes);
  }

  /** Makes the other's blocks its own. */
  takeOver(other: ReadMemory): void {
    this.#blocks.push(...other.#blocks.splice(0));
  }

  /** Call it once the memory is no longer read, because later responses overwrite it. */
  free(): void {
    freeBlocks.push(...this.#blocks.slice(0, FREE_BLOCKS_MAX - freeBlocks.length));
    this.#blocks = [];
  }
}

/**
 * Two blocks that take turns in a long scan. With a fresh buffer for each chunk, tens of MiB would wait for a collection, and the
 * allocator would keep them afterwards.
 */
export class ScanMemory {
  #current: Buffer | null = null;
  #previous: Buffer | null = null;
  #isPreviousFree = false;

  take(bytes: number): Buffer {
    const spare = this.#isPreviousFree ? this.#previous : null;
    this.#previous = this.#current;
    this.#isPreviousFree = false;
    this.#current = spare !== null && spare.length >= bytes ? spare : Buffer.allocUnsafeSlow(bytes);
    return this.#current.subarray(0, bytes);
  }

  /** Call it once nothing but the latest chunk is in use. */
  freeEarlier(): void {
    this.#isPreviousFree = true;
  }
}
