/**
 * Windows that begin at fixed times: tumbling, hopping, days or months.
 *
 * State: `o <end> <key>` for an open window, `c <end> <key>` for a closed one that may still be amended. Each holds its accumulator and
 * revision. They are ordered by their ends, so closing only reads windows that are due. Where it can, a hopping window keeps its open
 * windows as panes instead (panes.ts). A result merges both, because an upgrade or a change of the options leaves both. If only tables
 * get the results, closed-windows.ts has the closed ones.
 */

import type { StateStore } from 'threadkeeper/plugin';
import type { Cell } from '../../../core/events/operators/cells.ts';
import { TimeIndex } from '../../../core/events/operators/time-index.ts';
import { accumulate, mergeAccumulators, resultsOf } from './aggregates.ts';
import type { Reader, StoredWindow } from './changes.ts';
import type { ClosedWindows } from './closed-windows.ts';
import { OPEN, takeDueWindows } from './due-windows.ts';
import { endsBetween, type Grid, type Hopping } from './grids.ts';
import { groupOfPanes } from './pane-names.ts';
import { PaneWindows } from './pane-windows.ts';
import { type Share, seriesIn } from './panes.ts';
import { AggregatePieces, release } from './pieces.ts';
import type { WindowCells, Windows } from './window-cells.ts';
import type { WindowDrafts } from './window-drafts.ts';
import {
  type Added,
  type Closing,
  type InspectedWindow,
  NONE,
  NOTHING_CLOSED,
  SEPARATOR,
  type Span,
  type TimedValue,
  type WindowPlace,
  type WindowResult,
} from './windows.ts';

interface FixedWindow extends StoredWindow {
  readonly revision: number;
}

export interface Entry extends FixedWindow {
  /** Windows of earlier options, or of other time zones, that have the same end and group, and another start. */
  readonly others?: readonly FixedWindow[];
  /** Its events came after those in the window's panes. That decides a tie in `first` and `last`. */
  readonly isAfterPanes?: true;
}

const EARLY = ['early'];

export const CLOSED = new TimeIndex({ prefix: `c${SEPARATOR}` });

/** The group of a fixed window's entry; null for any other entry. */
export function groupOfFixed(name: string): string | null {
  return OPEN.restOf(name) ?? CLOSED.restOf(name) ?? groupOfPanes(name);
}

/** Call it before an entry of a fixed window is erased. */
export function onFixedErased(state: StateStore, name: string): void {
  const key = groupOfPanes(name);
  if (key === null) releaseFixed(state, state.get(name));
  else for (const series of seriesIn(state)) series.forget(key);
}

/** Call it when an entry is gone for good. */
function releaseFixed(state: StateStore, entry: unknown): void {
  for (const { sum } of entry === undefined ? [] : windowsIn(entry as Entry)) release(state, Object.values(sum));
}

/** An event in one of its windows. */
interface Placed {
  readonly timed: TimedValue;
  readonly grid: Grid;
  readonly endMs: number;
  readonly isClosed: boolean;
}

interface LateValue {
  readonly timed: TimedValue;
  readonly place: WindowPlace;
  readonly watermarkMs: number;
}

export interface FixedWindowRules {
  /** Null: the operator has sessions now, and only closes these windows. */
  readonly gridOf: ((timed: TimedValue) => Grid) | null;
  /** Null unless all events have the same. */
  readonly grid: Grid | null;
  /** The windows whose events go into panes; null if each needs its own entry. */
  readonly paned: Hopping | null;
  /** How long a closed window is amended. */
  readonly lateMs: number;
  /** In place of `lateMs`. */
  readonly kept: ClosedWindows | null;
  readonly reader: Reader;
}

export class FixedWindows implements Windows {
  readonly reader: Reader;
  readonly #rules: FixedWindowRules;
  readonly #panes: PaneWindows;
  /** Set if each time is in one window, and no window needs a label. */
  readonly #plainGrid: Grid | null;

  constructor(rules: FixedWindowRules) {
    this.reader = rules.reader;
    this.#rules = rules;
    this.#panes = new PaneWindows(rules.reader);
    this.#plainGrid = rules.reader.labelsAll || rules.reader.hopping !== null ? null : rules.grid;
  }

  addUsual(
    cells: WindowCells,
    timed: TimedValue,
    watermarkMs: number,
    drafts: WindowDrafts | null,
  ): Cell<Entry> | null {
    const { key, timeMs } = timed;
    const { open, pieces } = cells;
    const closedMs = Math.round(watermarkMs);
    if (this.#plainGrid === null || (open.earliestMs <= closedMs && open.firstMs <= closedMs)) return null;
    if (timeMs < cells.span.startMs || timeMs >= cells.span.endMs) cells.span = spanAround(this.#plainGrid, timeMs);
    const { endMs } = cells.span;
    // See `#wasEmitted`.
    if (timeMs < watermarkMs && (endMs <= closedMs || this.#rules.lateMs > 0)) return null;
    const cell = open.find<Entry>(endMs, key);
    const before = cell?.value;
    if (before !== undefined && (before.label ?? before.others ?? before.isAfterPanes) !== undefined) return null;
    pieces.key = key;
    const sum =
      drafts === null || cell?.draft === undefined
        ? accumulate(this.reader.rules, before?.sum ?? null, timed, pieces)
        : drafts.add(cell, timed, pieces, this.reader.isEarly ? EARLY : NONE);
    const early = (before?.early ?? 0) + Number(this.reader.isEarly);
    if (cell !== undefined && sum === before?.sum) {
      if (this.reader.isEarly) (before as { early: number }).early = early;
      return cell;
    }
    const entry: Entry = early === 0 ? { sum, revision: 0 } : { sum, revision: 0, early };
    cell?.set(entry, drafts ?? undefined);
    return cell ?? open.put(endMs, key, entry);
  }

  add({ state }: WindowCells, timed: TimedValue, watermarkMs: number, finalMs: number): Added {
    const { gridOf, paned: hopping, kept, reader } = this.#rules;
    const { key, timeMs } = timed;
    const amended: WindowResult[] = [];
    const early: WindowResult[] = [];
    if (gridOf === null) return { isLate: true, amended, early };
    const grid = gridOf(timed);
    const overMs = this.#overMs(timeMs, finalMs);
    const ends = hopping === null ? grid.endsAround(timeMs) : endsBetween(hopping, timeMs, overMs, watermarkMs);
    let isCounted = false;
    let gone: WindowPlace[] | undefined;
    for (const endMs of ends) {
      if (endMs <= overMs) continue;
      const stored = OPEN.in(state).find<Entry>(endMs, key)?.value;
      const isAfterPanes = stored === undefined ? sharesOf(state, key, endMs).length > 0 : stored.isAfterPanes;
      // A window that is due but not closed yet has not been emitted, so there is nothing to amend.
      const isClosed =
        stored === undefined && !isAfterPanes && (endMs <= watermarkMs || this.#wasEmitted(state, key, endMs));
      const timer = (isClosed ? CLOSED : OPEN).in(state);
      const before = isClosed ? timer.find<Entry>(endMs, key)?.value : stored;
      if (isClosed && kept !== null && before === undefined) {
        const place = { key, startMs: grid.startOf(endMs), endMs };
        const result = this.#amendKept(state, kept, { timed, place, watermarkMs });
        if (result === 'gone') gone = [...(gone ?? []), place];
        else if (result !== 'unkept') amended.push(result);
        continue;
      }
      isCounted = true;
      const added = this.#added(state, before, { timed, grid, endMs, isClosed });
      const entry: Entry = isAfterPanes ? { ...added, isAfterPanes } : added;
      timer.put(endMs, key, entry);
      if (isClosed) amended.push(this.#resultOf(state, key, endMs, entry));
      else if (reader.isEarly) early.push(this.#earlyResult(state, key, endMs, entry));
    }
    if (
      hopping !== null &&
      this.#panes.add(state, timed, hopping, Math.max(watermarkMs, overMs), new AggregatePieces(state, key))
    )
      isCounted = true;
    const isMissed = !isCounted && amended.length === 0;
    return { isLate: isMissed && (kept === null || gone !== undefined), amended, early, gone };
  }

  /** Partitions that become one continue with their lowest watermark, which may be before a window that one of them has closed. */
  #wasEmitted(state: StateStore, key: string, endMs: number): boolean {
    const { lateMs, reader } = this.#rules;
    return lateMs > 0 && reader.change === null && CLOSED.in(state).find(endMs, key)?.value !== undefined;
  }

  /** A value counts in no window that ends by this time. Outside a history, only the last of its closed windows can be a key's latest. */
  #overMs(timeMs: number, finalMs: number): number {
    const { kept, lateMs, reader } = this.#rules;
    if (kept === null) return finalMs - lateMs;
    if (reader.hopping === null) return -Infinity;
    return Math.min(
      finalMs - kept.historyMs,
      Math.min(finalMs, timeMs + reader.hopping.sizeMs) - reader.hopping.everyMs,
    );
  }

  #amendKept(state: StateStore, kept: ClosedWindows, late: LateValue): WindowResult | 'unkept' | 'gone' {
    const { timed, place, watermarkMs } = late;
    const { rules } = this.reader;
    const pieces = new AggregatePieces(state, place.key);
    const window = kept.amend(state, place, watermarkMs, (before) => accumulate(rules, before, timed, pieces));
    if (typeof window === 'string') return window;
    const { key, startMs, endMs } = place;
    const { sum, revision, isPartial } = window;
    return { key, startMs, endMs, revision, results: resultsOf(rules, sum, pieces), isPartial };
  }

  close(cells: WindowCells, watermarkMs: number, finalMs: number): Closing {
    const { lateMs, kept, reader } = this.#rules;
    const { state } = cells;
    const mayBeOver = lateMs > 0 || reader.change !== null;
    if (!mayBeOver && cells.open.firstMs > Math.round(watermarkMs) && !cells.hasPanes) return NOTHING_CLOSED;
    const due = takeDueWindows(state, watermarkMs);
    const closed: WindowResult[] = [];
    for (const { timeMs: endMs, rest: key, value, shares = [] } of due.entries) {
      const windows = this.#withPanes(state, value as Entry | undefined, shares, 'takeSum');
      for (const window of windows) closed.push(this.#resultOf(state, key, endMs, window));
      if (kept !== null) this.#handOver(state, kept, { key, endMs }, windows);
      else if (lateMs > 0) this.#keepClosed(state, CLOSED.nameOf(endMs, key), entryOf(windows));
      else if (reader.hasPieces) releaseFixed(state, entryOf(windows));
    }
    if (!mayBeOver) return { closed, reachedMs: due.reachedMs, hasMore: due.hasMore };
    const over = CLOSED.takeDue(state, finalMs - lateMs);
    for (const { timeMs: endMs, rest: key, value } of over.entries) {
      // A deploy has removed `lateMs`.
      if (kept !== null) this.#handOver(state, kept, { key, endMs }, windowsIn(value as Entry));
      else releaseFixed(state, value);
    }
    const reachedMs = Math.max(due.reachedMs, over.reachedMs + lateMs);
    return { closed, reachedMs, hasMore: due.hasMore || over.hasMore };
  }

  inspect(state: StateStore, key: string, max: number): readonly InspectedWindow[] {
    const found: InspectedWindow[] = [];
    const inPanes = seriesIn(state).flatMap((series) => series.endsOf(key, max));
    for (const index of [CLOSED, OPEN]) {
      const isOpen = index === OPEN;
      const ends = isOpen
        ? [...new Set([...OPEN.times(state), ...inPanes])].sort((a, b) => a - b)
        : CLOSED.times(state);
      for (const endMs of ends) {
        if (found.length >= max) return found;
        const entry = state.get(index.nameOf(endMs, key)) as Entry | undefined;
        for (const window of this.#withPanes(state, entry, isOpen ? sharesOf(state, key, endMs) : [], 'sumOf'))
          found.push({ ...this.#resultOf(state, key, endMs, window), isOpen });
      }
    }
    return found;
  }

  #earlyResult(state: StateStore, key: string, endMs: number, entry: Entry): WindowResult {
    const { reader } = this;
    const startMs = reader.startOf(entry, endMs);
    const shares = sharesOf(state, key, endMs);
    const windows = shares.length === 0 ? [] : this.#withPanes(state, entry, shares, 'sumOf');
    const window = windows.findLast((one) => reader.startOf(one, endMs) === startMs) ?? entry;
    const results = reader.earlyResultsOf(state, key, window);
    const isPartial = this.#isPartial(window, startMs, endMs);
    return { key, startMs, endMs, revision: window.revision, results, isPartial, early: entry.early };
  }

  /**
   * The windows of a key that end at one time, each with its panes. The one that got an event last comes last.
   * @param read  `takeSum` if they replace the entry
   */
  #withPanes(
    state: StateStore,
    entry: Entry | undefined,
    shares: readonly Share[],
    read: 'sumOf' | 'takeSum',
  ): readonly FixedWindow[] {
    const { reader } = this;
    const own = entry === undefined ? [] : windowsIn(entry);
    if (shares[0] === undefined) return own;
    const { key, endMs } = shares[0];
    const pieces = new AggregatePieces(state, key);
    const stored = own.map((window) => {
      const startMs = reader.startOf(window, endMs);
      const sum = read === 'sumOf' ? reader.sumOf(window) : reader.takeSum(state, window);
      return { startMs, sum, early: window.early, isPartial: reader.isPartial(window, startMs, endMs) };
    });
    const paned = shares.map((share) => {
      const [startMs, sum] = [endMs - share.series.options.sizeMs, this.#panes.sumOf(share, pieces)];
      // Panes outlast their change if a wrong clock has put them into the future.
      const isFormer = reader.change === null && startMs !== reader.startOf({ sum }, endMs);
      return { startMs, sum, early: undefined, isPartial: isFormer || reader.isPartial(null, startMs, endMs) };
    });
    const byStart = new Map<number, FixedWindow>();
    for (const part of entry?.isAfterPanes ? [...paned, ...stored] : [...stored, ...paned]) {
      const before = byStart.get(part.startMs);
      const sum = before === undefined ? part.sum : mergeAccumulators(reader.rules, before.sum, part.sum, pieces);
      const early = part.early ?? before?.early;
      const window = { sum, revision: 0, ...(early !== undefined && { early }) };
      byStart.delete(part.startMs);
      byStart.set(
        part.startMs,
        reader.labelled(window, part.startMs, part.isPartial || before?.label?.isPartial === true),
      );
    }
    return [...byStart.values()];
  }

  #handOver(
    state: StateStore,
    kept: ClosedWindows,
    { key, endMs }: Omit<WindowPlace, 'startMs'>,
    windows: readonly FixedWindow[],
  ): void {
    const { reader } = this;
    for (const window of windows) {
      const startMs = reader.startOf(window, endMs);
      const isPartial = this.#isPartial(window, startMs, endMs);
      kept.keep(
        state,
        { key, startMs, endMs },
        { sum: reader.takeSum(state, window), revision: window.revision, isPartial },
      );
    }
  }

  #keepClosed(state: StateStore, name: string, entry: unknown): void {
    // A window that has opened again replaces its earlier entry.
    if (this.#rules.reader.hasPieces) releaseFixed(state, state.get(name));
    state.put(name, entry);
  }

  #added(state: StateStore, entry: Entry | undefined, placed: Placed): Entry {
    const { reader } = this;
    if (!reader.labelsAll && entry?.label === undefined) return this.#next(state, entry, placed);
    const { grid, endMs } = placed;
    const startMs = grid.startOf(endMs);
    const windows = entry === undefined ? [] : windowsIn(entry);
    // A window that no recorded options explain has no length, and counts as current.
    const before = windows.find((window) => [startMs, endMs].includes(reader.startOf(window, endMs)));
    const others = windows.filter((window) => window !== before);
    const isPartial = reader.isPartial(before ?? null, startMs, endMs);
    const after = reader.labelled(this.#next(state, before, placed), startMs, isPartial);
    return others.length === 0 ? after : { ...after, others };
  }

  /** A window whose first event is late was never emitted: its first result has revision 0. */
  #next(state: StateStore, before: FixedWindow | undefined, { timed, isClosed }: Placed): FixedWindow {
    const { reader } = this;
    const earlier = before === undefined ? null : reader.takeSum(state, before);
    const sum = accumulate(reader.rules, earlier, timed, new AggregatePieces(state, timed.key));
    const revision = before !== undefined && isClosed ? before.revision + 1 : 0;
    return reader.numbered<FixedWindow>({ sum, revision }, before?.early);
  }

  #resultOf(state: StateStore, key: string, endMs: number, window: FixedWindow): WindowResult {
    const { reader } = this;
    const startMs = reader.startOf(window, endMs);
    const results = reader.resultsOf(state, key, window);
    const isPartial = this.#isPartial(window, startMs, endMs);
    return { key, startMs, endMs, revision: window.revision, results, isPartial };
  }

  #isPartial(window: FixedWindow, startMs: number, endMs: number): boolean {
    return startMs === endMs || this.#rules.reader.isPartial(window, startMs, endMs);
  }
}

function spanAround(grid: Grid, timeMs: number): Span {
  const endMs = grid.endsAround(timeMs)[0] as number;
  return { startMs: grid.startOf(endMs), endMs };
}

export function windowsIn(entry: Entry): readonly FixedWindow[] {
  if (entry.others === undefined) return [entry];
  const { others, ...newest } = entry;
  return [...others, newest];
}

export function entryOf(windows: readonly FixedWindow[]): Entry | undefined {
  const newest = windows.at(-1);
  return newest === undefined || windows.length === 1 ? newest : { ...newest, others: windows.slice(0, -1) };
}

function sharesOf(state: StateStore, key: string, endMs: number): readonly Share[] {
  const all = seriesIn(state);
  return all.length === 0 ? [] : all.flatMap((series) => series.shareOf(key, endMs) ?? []);
}
