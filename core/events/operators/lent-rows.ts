/**
 * Lets a user's operator pass a large stored value, such as a row of `lookup`, to the next one without a copy for each event.
 *
 * The copy keeps that operator's changes out of the table. So a row is only lent: at the end of the batch, we compare it with its
 * snapshot. If it has changed, the batch runs again with copies, and so do all later ones. The first row goes as a copy, on trial.
 * So if the next operator changes each row, no batch runs twice.
 */

import { copyOf } from './state-values.ts';
import { ValueSnapshot } from './value-snapshot.ts';

/** The snapshot of a large value that an operator has got from its table in this batch. */
export type SnapshotOf = (value: object) => ValueSnapshot | undefined;

export class LentRows {
  #phase: 'untried' | 'on trial' | 'lending' | 'copying' = 'untried';
  #isInBatch = false;
  #hasLent = false;
  /** Of the rows that this batch has lent, or of the row on trial and its copies. */
  readonly #watched = new Set<ValueSnapshot>();

  beginBatch(): void {
    this.#isInBatch = true;
    this.#hasLent = false;
    this.#watched.clear();
  }

  /** A deep copy, except for the rows that are lent. */
  copyOf(data: object, snapshotOf: SnapshotOf): object {
    if (!this.#isInBatch || this.#phase === 'copying') return copyOf(data);
    const copy = copyOf(data, (value) => {
      const snapshot = snapshotOf(value);
      if (snapshot === undefined) return false;
      if (this.#phase === 'untried') this.#phase = 'on trial';
      // A change from before the loan counts, so no undo may follow from it.
      if (!this.#watched.has(snapshot) && snapshot.isOutdated) this.#phase = 'copying';
      this.#watched.add(snapshot);
      this.#hasLent ||= this.#phase === 'lending';
      return this.#phase === 'lending';
    });
    if (this.#phase === 'on trial') this.#watch(data, copy, snapshotOf);
    return copy;
  }

  /** Watches the copy of each row in the data, and not the event's own fields around it. */
  #watch(data: object, copy: object, snapshotOf: SnapshotOf): void {
    if (snapshotOf(data) !== undefined) this.#watched.add(new ValueSnapshot(copy));
    for (const [name, value] of Object.entries(data))
      if (snapshotOf(value) !== undefined) this.#watched.add(new ValueSnapshot(Reflect.get(copy, name)));
  }

  /** Call it after each event that has passed the operators. */
  endEvent(): void {
    if (this.#phase === 'on trial') this.#phase = this.#takeHasChanged() ? 'copying' : 'lending';
  }

  /** @returns false if the batch has to run again */
  endBatch(): boolean {
    this.#isInBatch = false;
    if (!this.#hasLent || !this.#takeHasChanged()) return true;
    this.#phase = 'copying';
    return false;
  }

  #takeHasChanged(): boolean {
    const hasChanged = [...this.#watched].some(({ isOutdated }) => isOutdated);
    this.#watched.clear();
    return hasChanged;
  }
}
