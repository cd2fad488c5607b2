/** Turns the results of the step `window` into items. An early result that only `keep` reads is built later, if at all (E726). */

import type { StateStore } from 'threadkeeper/plugin';
import type { Cell } from '../../../core/events/operators/cells.ts';
import { charsMaxOf, mayBeTooLarge } from '../../../core/events/state/kept-values.ts';
import { type Item, ownItem, withCause } from '../item.ts';
import { asPartial } from '../partial.ts';
import type { LazyResult, Result, StepSetup } from '../step.ts';
import type { Accumulator, NamedRule } from '../windows/aggregates.ts';
import type { Reader, StoredWindow } from '../windows/changes.ts';
import { boundsOf, dataOf, idOf } from '../windows/results.ts';
import { earlyResultOf, type WindowCells } from '../windows/window-cells.ts';
import type { Fits } from '../windows/window-drafts.ts';
import { LazyResults, type Results, type Span, type WindowResult } from '../windows/windows.ts';
import { type Build, KeptResult } from './kept-result.ts';
import { REVISION_ATTRIBUTE } from './window-input.ts';

export const WINDOW_TYPE = 'window';
/** The JSON of a result has its bounds, and this much more for each rule. */
const [FRAME_CHARS, NUMBER_CHARS] = [120, 25];

export class WindowResults {
  readonly #reader: Reader;
  /** The fields that are 0 without values. */
  readonly #sums: readonly string[];
  readonly #setup: StepSetup;
  readonly #frameChars: number;
  /** The rules whose results may be longer than a number, or not finite. */
  readonly #measured: readonly NamedRule[];

  constructor(reader: Reader, sums: readonly string[], setup: StepSetup) {
    this.#reader = reader;
    this.#sums = sums;
    this.#setup = setup;
    this.#measured = reader.rules.filter(({ rule }) => rule.by !== 'distinct' && rule.by !== 'count');
    this.#frameChars = reader.rules.reduce(
      (chars, { name }) => chars + charsMaxOf(name) + 2 + NUMBER_CHARS,
      FRAME_CHARS + NUMBER_CHARS,
    );
  }

  /** For `WindowDrafts`. */
  get fits(): Fits | null {
    if (this.#measured.length === 0) return null;
    return ({ draft, value }, next) => {
      if (!(draft instanceof KeptResult)) return true;
      let hasChanged = false;
      for (const { name } of this.#measured) hasChanged ||= next[name] !== value?.sum[name];
      const charsMax = hasChanged ? this.#charsMaxOf(draft.key, null, next) : 0;
      if (charsMax > draft.charsMax && mayBeTooLarge(charsMax)) return false;
      // It never falls, so an undo need not restore it.
      draft.charsMax = Math.max(draft.charsMax, charsMax);
      return true;
    };
  }

  /** The early result of a usual value. If its window is a draft, the later values of the batch only repeat it. */
  early(item: Item, cells: WindowCells, cell: Cell<StoredWindow>): Result | LazyResult {
    const { key } = item;
    const window = cell.value as StoredWindow;
    const charsMax = this.#reader.mayBeLazy ? this.#charsMaxOf(key, null, window.sum) : Infinity;
    if (charsMax === Infinity) return this.of(earlyResultOf(window, key, cells, this.#reader), item);
    const result = new KeptResult(item, cells.span, charsMax, this.#buildUsual, window, cells.state);
    if (cell.draft !== undefined) cell.draft = mayBeTooLarge(charsMax) ? undefined : result;
    return result;
  }

  /** Any result that a value has led to. */
  of(result: WindowResult, item: Item): Result | LazyResult {
    const { key, results, early } = result;
    if (early === undefined || result.isPartial) return this.build(result, item.timeMs);
    const isLazy = results instanceof LazyResults;
    const charsMax = isLazy ? this.#charsMaxOf(key, null, results.sum) : this.#charsMaxOf(key, results, {});
    if (charsMax === Infinity) return this.build(result, item.timeMs);
    return new KeptResult(item, result, charsMax, this.#buildOther, result, null);
  }

  readonly #buildUsual: Build<StoredWindow, StateStore> = ({ key, timeMs, window, source, detail: state }) =>
    this.build(earlyResultOf(source, key, { state, span: window as Span }, this.#reader), timeMs);

  readonly #buildOther: Build<WindowResult, null> = ({ source, timeMs }) => this.build(source, timeMs);

  /** At least the length of a result's JSON. Infinity if it cannot be lazy, as when a sum has overflown, and `keep` will refuse it. */
  #charsMaxOf(key: string, results: Results | null, sum: Accumulator): number {
    if (!this.#setup.isOnlyKept || key === '') return Infinity;
    let chars = this.#frameChars + charsMaxOf(key);
    if (results !== null) return chars + charsMaxOf(results);
    for (let at = 0; at < this.#measured.length; at += 1) {
      const { name, aggregate } = this.#measured[at] as NamedRule;
      const state = sum[name];
      if (!Number.isFinite(state)) chars += (aggregate.charsMax ?? charsMaxOf)(state);
    }
    return chars;
  }

  /**
   * A final result has the window's last instant, so that it counts in the larger window that contains this one.
   * @param earlyMs  the time of an early result
   */
  build(result: WindowResult, earlyMs: number): Result {
    const { key, endMs, isPartial, revision } = result;
    const { context, keeping } = this.#setup;
    const isFinal = result.early === undefined;
    // A table must not depend on the order in which the values have come.
    const isAmended = keeping === null && revision > 0;
    const bounds = boundsOf(result);
    const value = dataOf(isAmended || revision === 0 ? result : { ...result, revision: 0 }, bounds);
    value.final = isFinal;
    for (const name of this.#sums) value[name] ??= 0;
    const timeMs = isFinal ? (result.timeMs ?? endMs - 1) : earlyMs;
    const item = ownItem(
      context,
      WINDOW_TYPE,
      { value, key, timeMs, id: idOf(result, bounds, context.round) },
      endMs - 1,
    );
    const own = isAmended ? withCause(item, { ...item.cause, [REVISION_ATTRIBUTE]: revision }) : item;
    return { type: 'result', item: isPartial ? asPartial(own) : own, canWait: isFinal };
  }
}
