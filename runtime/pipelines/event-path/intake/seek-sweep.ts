/**
 * Finds the waiting events that a seek has cleared, so that commits can remove them from the state topic. Millions may be delayed, so
 * it reads the next page of a partition only after the last one is removed.
 */

import type { SeeksBack } from '../../../../core/events/groups/seeks-back.ts';
import {
  hasRank,
  isCleared,
  type StoreRecord,
  type WaitingEntry,
} from '../../../../core/events/state/record-format.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import { type PipelineStore, removalOf } from '../../base/state/pipeline-store.ts';

interface SeekSweepOptions {
  readonly store: PipelineStore;
  readonly seams: Seams;
  readonly onSwept: () => void;
}

interface Seek {
  readonly seek: number;
  readonly keptBelow: number;
  readonly back: SeeksBack | undefined;
}

/** A partition whose delayed and ranked events are being checked. */
interface Sweep extends Seek {
  /** Where its next page begins; null after the last. */
  readonly next: string | null;
}

export class SeekSweep {
  readonly #options: SeekSweepOptions;
  /** By home. */
  readonly #sweeps = new Map<number, Sweep>();
  #removals: StoreRecord[] = [];
  /** The records that remove delayed events. */
  readonly #delayed = new WeakSet<StoreRecord>();
  /** Elapsed time. A page without removals needs no commit, so without a pause nothing else would run until the last page. */
  #nextPageAtMs = 0;

  constructor(options: SeekSweepOptions) {
    this.#options = options;
  }

  /** How many delayed events it has found and not yet removed. */
  get delayedCount(): number {
    return this.#removals.reduce((count, record) => count + (this.#delayed.has(record) ? 1 : 0), 0);
  }

  /**
   * Reads the first page of a partition that has arrived.
   * @param queued  the cleared events of its keys' queues
   * @returns a function that starts their removal
   */
  prepare(
    home: number,
    { partition, ...last }: Seek & { readonly partition: number },
    queued: readonly WaitingEntry[],
  ) {
    const { seams } = this.#options;
    const page = this.#readPage(home, last, '');
    const removals = [...queued.map(({ id }) => removalOf({ id, home })), ...page.removals];
    if (removals.length > 0) {
      const count = page.next === null ? removals.length : `at least ${removals.length}`;
      seams.log.warn(
        `a seek in partition ${partition} has cleared ${count} delayed or waiting events. Those before the new offset will never be handled`,
      );
    }
    const isDone = page.next === null && page.removals.length === 0;
    if (isDone) this.#end(home, last.seek);
    return (): void => {
      this.#removals = this.#removals.concat(removals);
      if (!isDone) this.#sweeps.set(home, { ...last, next: page.next });
    };
  }

  has(home: number): boolean {
    return this.#sweeps.has(home);
  }

  /** Forgets all other homes. */
  keep(isKept: (home: number) => boolean): void {
    this.#removals = this.#removals.filter(({ partition }) => isKept(partition));
    for (const home of this.#sweeps.keys()) if (!isKept(home)) this.#sweeps.delete(home);
  }

  /** Milliseconds until `take` has something to do; null if it has nothing. */
  waitMs(): number | null {
    if (this.#removals.length > 0) return 0;
    return this.#sweeps.size === 0 ? null : Math.max(0, this.#nextPageAtMs - this.#options.seams.clock.elapsedMs());
  }

  /** The next records to commit. Call `onCommitted` afterwards. */
  take(max: number): readonly StoreRecord[] {
    if (this.#removals.length === 0) this.#nextPage();
    return this.#removals.slice(-max);
  }

  onCommitted(records: readonly StoreRecord[]): void {
    if (records.length > 0 && this.#removals.at(-1) === records.at(-1)) this.#removals.length -= records.length;
  }

  #nextPage(): void {
    for (const [home, { next, ...last }] of this.#sweeps) {
      if (next === null) {
        this.#end(home, last.seek);
        continue;
      }
      const page = this.#readPage(home, last, next);
      this.#sweeps.set(home, { ...last, next: page.next });
      this.#removals = page.removals;
      if (page.removals.length === 0) this.#nextPageAtMs = this.#options.seams.clock.elapsedMs() + 1;
      return;
    }
  }

  #readPage(
    home: number,
    { seek, keptBelow, back }: Seek,
    from: string,
  ): { removals: StoreRecord[]; next: string | null } {
    const { entries, next } = this.#options.store.mirror.read((records) => records.unseekedIn(home, seek, from));
    const removals = entries
      .filter((entry) => isCleared(entry, seek, keptBelow, back))
      .map(({ id, text }) => {
        const removal = removalOf({ id, home });
        if (!hasRank(text)) this.#delayed.add(removal);
        return removal;
      });
    return { removals, next };
  }

  #end(home: number, seek: number): void {
    if (this.#sweeps.delete(home)) this.#options.onSwept();
    this.#options.store.mirror.read((records) => records.markSeeked(home, seek));
  }
}
