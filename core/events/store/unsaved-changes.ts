/**
 * Decides which of a thread's stores should save now, so that their unsaved changes stay within one limit together.
 *
 * A store that changes saved pages gains by waiting, because many changes then share one write. A store that only grows, as with a
 * burst of jobs, writes each page once either way. So its changes weigh more, and leave the heap sooner.
 */

import type { OrderedStore } from './ordered-store.ts';

const WEIGHT_MAX = 24 << 20;
/** So stores that only grow save after 4 MiB. */
const GROWTH_WEIGHT = 6;

export class UnsavedChanges {
  /** Only of the owners that have unsaved changes. */
  readonly #weights = new Map<object, number>();
  #total = 0;

  update(owner: object, { unsavedBytes, growthBytes = 0 }: Pick<OrderedStore, 'unsavedBytes' | 'growthBytes'>): void {
    const weight = Math.max(unsavedBytes, GROWTH_WEIGHT * growthBytes);
    this.#total += weight - (this.#weights.get(owner) ?? 0);
    if (weight === 0) this.#weights.delete(owner);
    else this.#weights.set(owner, weight);
  }

  /** A store with less than the average does not save: that would free little, and happen at each of its commits. */
  shouldSave(owner: object): boolean {
    return this.#total > WEIGHT_MAX && (this.#weights.get(owner) ?? 0) >= this.#total / this.#weights.size;
  }
}
