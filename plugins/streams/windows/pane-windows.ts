/** Counts events in panes, and turns panes into windows under the current options. */

import type { StateStore } from 'threadkeeper/plugin';
import { type Accumulator, accumulate, mergeAccumulators, type NamedRule } from './aggregates.ts';
import type { Layout, Reader } from './changes.ts';
import { firstWindowAfter, type Hopping, lastWindowAround } from './grids.ts';
import { type Chunk, type Pane, type Share, seriesFor } from './panes.ts';
import type { AggregatePieces } from './pieces.ts';
import type { TimedValue } from './windows.ts';

/** Merging their states gives what adding each event gives. `collect` goes by arrival, and a merge uses up the pieces of the others. */
const MERGEABLE = new Set(['count', 'sum', 'min', 'max', 'mean', 'first', 'last']);

/** With `early`, each event emits and numbers each of its windows anyway. */
export function fitsPanes({ hopping, early, aggregates }: Layout): boolean {
  if (hopping === null || hopping.everyMs === hopping.sizeMs || early) return false;
  return Object.values(aggregates).every(({ by }) => MERGEABLE.has(by));
}

export class PaneWindows {
  readonly #reader: Reader;
  readonly #kinds: string;
  /** A window covers most of its chunks whole. A stored value never changes in place, so no undo can outdate its total. */
  readonly #totals = new WeakMap<Chunk, Accumulator>();

  constructor(reader: Reader) {
    this.#reader = reader;
    this.#kinds = JSON.stringify(reader.kinds);
  }

  /** Counts an event in those of its windows that end after `closedMs`. @returns whether there are any */
  add(state: StateStore, timed: TimedValue, hopping: Hopping, closedMs: number, pieces: AggregatePieces): boolean {
    const first = firstWindowAfter(hopping, Math.max(timed.timeMs, closedMs));
    const last = lastWindowAround(hopping, timed.timeMs);
    if (!(first <= last)) return false;
    const options = { sizeMs: hopping.sizeMs, everyMs: hopping.everyMs, kinds: this.#kinds };
    const added = (before: Accumulator | null) => accumulate(this.#reader.rules, before, timed, pieces);
    if (!seriesFor(state, options, first).add(timed.key, [first, last], added))
      seriesFor(state, { ...options, hasLargePanes: true }, first).add(timed.key, [first, last], added);
    return true;
  }

  /** An aggregate with a new `by` begins empty. */
  sumOf({ series, chunks, window }: Share, pieces: AggregatePieces): Accumulator {
    const rules = this.#rulesFor(series.options.kinds);
    const merge = (earlier: Accumulator, later: Accumulator) => mergeAccumulators(rules, earlier, later, pieces);
    const sumOf = (panes: Chunk): Accumulator => panes.reduce((sum, pane) => merge(sum, pane[2]), {});
    const isCovered = (pane: Pane): boolean => pane[0] <= window && window <= pane[1];
    let whole: Accumulator = {};
    for (const [, chunk] of chunks) {
      const isWhole = chunk.every(isCovered);
      const sum = isWhole ? (this.#totals.get(chunk) ?? sumOf(chunk)) : sumOf(chunk.filter(isCovered));
      if (isWhole) this.#totals.set(chunk, sum);
      whole = merge(whole, sum);
    }
    return whole;
  }

  #rulesFor(storedKinds: string): readonly NamedRule[] {
    const { rules } = this.#reader;
    if (storedKinds === this.#kinds) return rules;
    const kinds: Readonly<Record<string, string>> = JSON.parse(storedKinds);
    return rules.filter(({ name, rule }) => kinds[name] === rule.by);
  }
}
