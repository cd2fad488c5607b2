/**
 * Finds out whether a member's unread events of one partition have a `priority`. A partition knows that only for what this process has
 * written. Without the search, a worker would move the whole backlog of its downtime to the store, to find an urgent job behind it. That
 * makes the backlog take more than twice as long.
 */

import { takeTurn } from '../../../kit/take-turn.ts';
import { scanPartition } from '../consume/topic-scan.ts';
import type { LogRange, Partition } from '../partition.ts';

export class PrioritySearch {
  readonly #partition: Partition;
  /** Set when the search begins. It runs only once, when the partition is first in doubt. */
  #stopping: AbortController | null = null;
  /** The last searched offsets that have no event with a `priority`. Null until the search has ended. */
  #plain: LogRange | null = null;

  constructor(partition: Partition) {
    this.#partition = partition;
  }

  /** False only if no visible event from this offset on has a `priority`. */
  mayHavePriority(from: number): boolean {
    const plain = this.#plain;
    if (!this.#partition.mayHavePriority(from)) return false;
    if (plain !== null) return from < plain.first || this.#partition.mayHavePriority(Math.max(from, plain.next));
    if (this.#stopping === null) {
      this.#stopping = new AbortController();
      // The doubt then stays. The member's own reads report a loss.
      this.#search(from, this.#stopping.signal).catch(() => {});
    }
    return true;
  }

  stop(): void {
    this.#stopping?.abort();
  }

  async #search(from: number, signal: AbortSignal): Promise<void> {
    const plain = { first: from, next: from };
    for await (const { events, next } of scanPartition(this.#partition, signal, from)) {
      const urgent = events.findLast(({ event }) => event.priority !== undefined);
      if (urgent !== undefined) plain.first = urgent.offset + 1;
      plain.next = next;
      await takeTurn();
    }
    this.#plain = plain;
  }
}
