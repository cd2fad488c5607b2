/**
 * Notices the two usual ways in which `groupBy` gets other rows than its user expects.
 *
 * - A `filter` before it drops the change that should take a row out of its group, so the old row stays.
 * - A window's result replaces its key's result of another window, so that window's group loses its row.
 */

import type { StateStore } from 'threadkeeper/plugin';
import { wins } from '../../../core/events/state/kept-values.ts';
import type { Item } from '../item.ts';
import type { EarlierStep, StepSetup } from '../step.ts';
import { Sightings } from './sightings.ts';

/** Each check reads the state, which may be on disk. So it checks the first drops of each second, and then a sample. */
const SAMPLE = { periodMs: 1000, first: 100, every: 64 };
const UNCHECKED_MAX = 1000;

/** They pass each value on under its own key. */
const KEEP_ROWS = ['filter', 'map', 'mapAsync', 'tap', 'merge', 'dedupe', 'lookup'];

interface Row {
  readonly rankMs: number;
  /** Absent if it is in no group. */
  readonly in?: { readonly group: string };
}

type RowOf = (state: StateStore, key: string) => Row | undefined;

interface Dropped {
  readonly filter: string;
  readonly key: string;
  readonly rankMs: number;
}

export class LostRows {
  readonly #rowOf: RowOf;
  readonly #clock: StepSetup['context']['clock'];
  readonly #filtered: Sightings;
  /** Null unless its rows are the results of a window. */
  readonly #replaced: Sightings | null;
  readonly #dropped: Dropped[] = [];
  #period = { startMs: -Infinity, drops: 0 };

  constructor({ parents, context, stepOf }: StepSetup, rowOf: RowOf) {
    const earlier = stepsOfRows(parents);
    this.#rowOf = rowOf;
    this.#clock = context.clock;
    this.#filtered = new Sightings('filtered-row', context);
    this.#replaced = earlier.some(({ kind }) => kind === 'window') ? new Sightings('replaced-window', context) : null;
    for (const one of earlier) stepOf(one).watchDrops?.((item) => this.#onDropped(one.name, item));
  }

  /** A filter cannot read the rows. So call this before any of them changes, and at each tick. */
  checkDropped(state: StateStore): void {
    if (this.#dropped.length === 0) return;
    for (const { filter, key, rankMs } of this.#dropped.splice(0)) {
      const row = this.#rowOf(state, key);
      if (row?.in === undefined || !wins(rankMs, row.rankMs)) continue;
      const describe = () => `step ${filter} has dropped a change of a stored row, so the old row still counts`;
      this.#filtered.add(filter, describe);
    }
  }

  /** All results of one window have the same rank. */
  onReplaced(before: Row | undefined, after: Row): void {
    if (this.#replaced === null || before?.in === undefined || after.in === undefined) return;
    if (before.in.group === after.in.group || before.rankMs === after.rankMs) return;
    const describe = () =>
      "a window's result has replaced its key's result of an earlier window, which has left its group. Each key has only one row";
    this.#replaced.add('', describe);
  }

  #onDropped(filter: string, { key, rankMs }: Item): void {
    const nowMs = this.#clock.elapsedMs();
    if (nowMs - this.#period.startMs >= SAMPLE.periodMs) this.#period = { startMs: nowMs, drops: 0 };
    this.#period.drops += 1;
    const { drops } = this.#period;
    const isSampled = drops <= SAMPLE.first || drops % SAMPLE.every === 0;
    if (isSampled && this.#dropped.length < UNCHECKED_MAX) this.#dropped.push({ filter, key, rankMs });
  }
}

/** The steps whose values become rows under the key that they have there. */
function stepsOfRows(parents: readonly EarlierStep[]): readonly EarlierStep[] {
  const found = new Set(parents);
  for (const { kind, parents: inputs } of found) {
    if (!KEEP_ROWS.includes(kind)) continue;
    for (const input of kind === 'lookup' ? inputs.slice(0, 1) : inputs) found.add(input);
  }
  return [...found];
}
