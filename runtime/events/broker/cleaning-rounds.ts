/**
 * Decides when the partitions of an owner are cleaned. A round looks at all of them, and stays with one while it has more to do, so
 * only one compaction holds its keys in memory. Cleaning takes about a tenth of the thread's time at most.
 */

import { monotonicMs } from '../../kit/clock.ts';
import { periodicChecks } from '../../kit/periodic-checks.ts';

/** Work without a pause, unless one step takes longer. */
const SLICE_MS = 5;
/** The pause after a slice is this many times as long as the slice. */
const PAUSE_FACTOR = 9;
/** Rounds that a partition sits out after a failure, so that a full disk does not flood the log. */
const ROUNDS_AFTER_FAILURE = 30;

interface CleaningRoundsOptions<Partition> {
  /** One step. @returns whether the partition has more to do */
  readonly clean: (partition: Partition) => boolean;
  readonly onFailure: (partition: Partition, error: unknown) => void;
}

export class CleaningRounds<Partition extends object> {
  readonly #options: CleaningRoundsOptions<Partition>;
  readonly #due = new Set<Partition>();
  /** The round in which a partition that has failed is tried again. */
  readonly #retryAt = new WeakMap<Partition, number>();
  #round = 0;
  #pause: NodeJS.Timeout | null = null;

  constructor(options: CleaningRoundsOptions<Partition>) {
    this.#options = options;
  }

  /** Partitions that still wait from the last round keep their turn. */
  begin(partitions: Iterable<Partition>): void {
    this.#round += 1;
    for (const partition of partitions)
      if ((this.#retryAt.get(partition) ?? 0) <= this.#round) this.#due.add(partition);
    if (this.#pause === null) this.#slice();
  }

  stop(): void {
    this.#due.clear();
    clearTimeout(this.#pause ?? undefined);
    this.#pause = null;
  }

  #slice(): void {
    const startedMs = monotonicMs();
    for (const partition of this.#due) {
      if (this.#step(partition)) break;
      this.#due.delete(partition);
      if (monotonicMs() - startedMs >= SLICE_MS) break;
    }
    const pauseMs = Math.min(1000, Math.max(SLICE_MS, (monotonicMs() - startedMs) * PAUSE_FACTOR));
    this.#pause = this.#due.size === 0 ? null : setTimeout(() => this.#slice(), pauseMs).unref();
  }

  #step(partition: Partition): boolean {
    try {
      const hasMore = this.#options.clean(partition);
      if (hasMore) periodicChecks.noteWork();
      return hasMore;
    } catch (error) {
      this.#retryAt.set(partition, this.#round + ROUNDS_AFTER_FAILURE);
      this.#options.onFailure(partition, error);
      return false;
    }
  }
}
