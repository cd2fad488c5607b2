/**
 * The transactions in a partition: which are undecided, and which were aborted.
 *
 * Readers of committed events stop at the first offset of the oldest undecided transaction, the last stable offset. A
 * transaction counts as decided once its marker is durable. Aborted events stay in the log: readers get a list of
 * aborted transactions, and skip their events up to the marker.
 *
 *     .txnindex = { version=0 2  producerId 8  firstOffset 8  lastOffset 8  lastStableOffset 8 }
 *
 * Source: `TransactionIndex` and `ProducerStateManager` of Apache Kafka, KIP-98.
 */

export interface AbortedTransaction {
  readonly producerId: number;
  /** The offset of its first batch in this partition. */
  readonly firstOffset: number;
  /** The offset of its marker. */
  readonly lastOffset: number;
  /** The last stable offset when it ended: transactions of later entries do not begin below it. */
  readonly lastStableOffset: number;
}

interface Undecided {
  readonly producerId: number;
  readonly firstOffset: number;
  /** After the marker; null before it is written. */
  endOffset: number | null;
}

const ENTRY = 34;

export class Transactions {
  /** Ascending by their first offsets. */
  #undecided: Undecided[] = [];
  /** Ascending by their last offsets. */
  #aborted: AbortedTransaction[] = [];

  begin(producerId: number, firstOffset: number): void {
    this.#undecided.push({ producerId, firstOffset, endOffset: null });
  }

  /** The producer's transaction has a marker. */
  end(producerId: number, marker: { readonly offset: number; readonly isCommit: boolean }): void {
    const transaction = this.#undecided.find((one) => one.producerId === producerId && one.endOffset === null);
    if (transaction === undefined) return;
    const endOffset = marker.offset + 1;
    transaction.endOffset = endOffset;
    if (marker.isCommit) return;
    const lastStableOffset = this.#undecided.find((one) => one.endOffset === null)?.firstOffset ?? endOffset;
    const { firstOffset } = transaction;
    this.#aborted.push({ producerId, firstOffset, lastOffset: marker.offset, lastStableOffset });
  }

  /** Markers below this offset are durable. */
  settle(durableOffset: number): void {
    if (this.#undecided.length === 0) return;
    this.#undecided = this.#undecided.filter(({ endOffset }) => endOffset === null || endOffset > durableOffset);
  }

  /** Readers of committed events see everything below. */
  stableOffset(durableOffset: number): number {
    return Math.min(this.#undecided[0]?.firstOffset ?? durableOffset, durableOffset);
  }

  /** The aborted transactions that reach into a range of offsets. */
  abortedIn(from: number, to: number): AbortedTransaction[] {
    const found: AbortedTransaction[] = [];
    for (let index = this.#firstAborted(from); index < this.#aborted.length; index++) {
      const transaction = this.#aborted[index] as AbortedTransaction;
      if (transaction.firstOffset < to) found.push(transaction);
      if (transaction.lastStableOffset >= to) break;
    }
    return found;
  }

  /** Encodes a segment's index of aborted transactions: those whose markers are in this offset range. */
  encodeAborted(from: number, to: number): Buffer {
    const entries = this.#aborted.slice(this.#firstAborted(from), this.#firstAborted(to));
    const bytes = Buffer.alloc(entries.length * ENTRY);
    for (const [index, { producerId, firstOffset, lastOffset, lastStableOffset }] of entries.entries()) {
      for (const [place, value] of [producerId, firstOffset, lastOffset, lastStableOffset].entries()) {
        bytes.writeBigInt64BE(BigInt(value), index * ENTRY + 2 + place * 8);
      }
    }
    return bytes;
  }

  /** Restores the entries of index files, in any order. To be called first. */
  restoreAborted(transactions: readonly AbortedTransaction[]): void {
    // Transactions that damage has ended share an offset.
    const byMarker = new Map(transactions.map((one) => [`${one.lastOffset} ${one.producerId}`, one]));
    this.#aborted = [...byMarker.values()].sort((a, b) => a.lastOffset - b.lastOffset);
  }

  /** Events below this offset were deleted. */
  forgetBelow(startOffset: number): void {
    if ((this.#aborted[0]?.lastOffset ?? startOffset) < startOffset) {
      this.#aborted.splice(0, this.#firstAborted(startOffset));
    }
  }

  /** The first whose marker is at or after an offset. */
  #firstAborted(offset: number): number {
    let low = 0;
    let high = this.#aborted.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#aborted[middle] as AbortedTransaction).lastOffset < offset) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** Null for a damaged file. */
export function decodeAborted(bytes: Buffer): AbortedTransaction[] | null {
  if (bytes.length % ENTRY !== 0) return null;
  const transactions: AbortedTransaction[] = [];
  for (let at = 0; at < bytes.length; at += ENTRY) {
    const read = (place: number): number => Number(bytes.readBigInt64BE(at + 2 + place * 8));
    const [producerId, firstOffset, lastOffset, lastStableOffset] = [read(0), read(1), read(2), read(3)];
    if (bytes.readInt16BE(at) !== 0 || firstOffset >= lastOffset) return null;
    transactions.push({ producerId, firstOffset, lastOffset, lastStableOffset });
  }
  return transactions;
}
