/**
 * A window of a step that gets several values in one batch changes in place from the second one on (E549).
 *
 * A lazy result may show such a draft. So the next state of each rule is computed first, and only changes the draft if that result can
 * still be kept. Otherwise the window gets a new entry, and the result stays as it was.
 */

import type { Cell } from '../../../core/events/operators/cells.ts';
import { type Accumulator, accumulate, type NamedRule } from './aggregates.ts';
import type { StoredWindow } from './changes.ts';
import type { AggregatePieces } from './pieces.ts';
import type { TimedValue } from './windows.ts';

/** Whether a draft may get these states. */
export type Fits = (cell: Cell<StoredWindow>, next: Accumulator) => boolean;

export class WindowDrafts {
  readonly #rules: readonly NamedRule[];
  readonly #names: readonly string[];
  readonly #fits: Fits | null;
  readonly #next: Record<string, unknown> = {};

  /** @param fits  null if any states do */
  constructor(rules: readonly NamedRule[], fits: Fits | null) {
    this.#rules = rules;
    this.#names = rules.map(({ name }) => name);
    this.#fits = fits;
  }

  /**
   * Like `accumulate`, for a cell with a draft.
   * @param fields  the others of its entry that the caller will change
   * @returns the draft's own accumulator if it has changed that
   */
  add(cell: Cell<StoredWindow>, timed: TimedValue, pieces: AggregatePieces, fields: readonly string[]): Accumulator {
    const window = cell.value as StoredWindow;
    const sum = window.sum as Record<string, unknown>;
    cell.beforeEdit(sum, this.#names, window, fields);
    if (this.#fits === null) return accumulate(this.#rules, sum, timed, pieces, sum);
    const next = accumulate(this.#rules, sum, timed, pieces, this.#next);
    if (!this.#fits(cell, next)) return { ...next };
    for (const name of this.#names) sum[name] = next[name];
    return sum;
  }
}
