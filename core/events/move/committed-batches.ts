/**
 * Selects the committed records of a Kafka partition, in the order of their offsets: those of transactions once their marker confirms
 * them. Records after an open transaction wait for its end.
 *
 * In: the batches of the log up to the last stable offset, markers included. Every transaction has ended there, so at most one transaction
 * is held back.
 */

interface LoggedBatch<Item> {
  /** Null: outside of transactions. */
  readonly transaction: bigint | null;
  /** How a marker ends its transaction. Null for records. */
  readonly ends: 'commit' | 'abort' | null;
  readonly items: readonly Item[];
}

interface HeldBatch<Item> {
  readonly transaction: bigint | null;
  readonly items: readonly Item[];
  isOpen: boolean;
}

export class CommittedBatches<Item> {
  #held: HeldBatch<Item>[] = [];

  /** The first item that waits for the end of a transaction. */
  get waiting(): Item | undefined {
    return this.#held.find(({ items }) => items.length > 0)?.items[0];
  }

  /** @returns the items that are decided by this batch, and those that waited for them */
  add({ transaction, ends, items }: LoggedBatch<Item>): readonly Item[] {
    if (ends === null) this.#held.push({ transaction, items, isOpen: transaction !== null });
    else {
      const isOfIt = (one: HeldBatch<Item>): boolean => one.isOpen && one.transaction === transaction;
      if (ends === 'abort') this.#held = this.#held.filter((one) => !isOfIt(one));
      else for (const one of this.#held) if (isOfIt(one)) one.isOpen = false;
    }
    const open = this.#held.findIndex(({ isOpen }) => isOpen);
    const decided = this.#held.splice(0, open < 0 ? this.#held.length : open);
    return decided.flatMap((one) => one.items);
  }
}
