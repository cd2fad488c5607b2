/** The handles of one partition's windows. With these, a value in an open window needs no name, and learns cheaply that nothing is due. */

import type { StateStore } from 'threadkeeper/plugin';
import type { Cell, CellStore, TablePart } from '../../../core/events/operators/cells.ts';
import { CLOCK_ENTRY } from '../../../core/events/operators/event-clock.ts';
import { STEP_LIST_ENTRY } from '../../../core/events/operators/state-log.ts';
import type { FirstKey } from '../../../core/events/operators/state-store.ts';
import type { Timer } from '../../../core/events/operators/time-index.ts';
import { CHANGE_ENTRY, type Reader, type StoredWindow } from './changes.ts';
import { NOTES_ENTRY } from './closed-windows.ts';
import { OPEN } from './due-windows.ts';
import { firstSeries } from './pane-names.ts';
import { AggregatePieces, firstReleased } from './pieces.ts';
import type { WindowDrafts } from './window-drafts.ts';
import type { Added, Closing, InspectedWindow, Span, TimedValue, WindowResult } from './windows.ts';

const NO_SPAN: Span = { startMs: 0, endMs: 0 };

export class WindowCells {
  readonly state: StateStore;
  readonly open: Timer;
  readonly clock: Cell;
  /** The window of the last usual value. A session sets it only for an early result. */
  span = NO_SPAN;
  /** Set its key before you use it. */
  readonly pieces: AggregatePieces;
  /** Those of sessions, once they are needed. */
  sessions: unknown;
  readonly part: TablePart;
  /** It is still quiet for a step, which is its only owner, while its part has this count of `namedChanges`. */
  quietAt = -1;
  readonly #options: Cell;
  readonly #change: Cell;
  readonly #notes: Cell;
  /** The options and the notes, as `onRecorded` has seen them. */
  #steady: { readonly owner: object; readonly options: unknown; readonly notes: unknown } | null = null;
  #series: FirstKey;
  #released: FirstKey;

  constructor(state: CellStore) {
    this.state = state;
    this.open = OPEN.in(state);
    this.clock = state.cell(CLOCK_ENTRY);
    this.#options = state.cell(STEP_LIST_ENTRY);
    this.#change = state.cell(CHANGE_ENTRY);
    this.#notes = state.cell(NOTES_ENTRY);
    this.#series = firstSeries(state);
    this.#released = firstReleased(state);
    this.pieces = new AggregatePieces(state, '');
    this.part = this.open.part;
  }

  /** Whether the state has recorded this owner's options, and no change of them is open. */
  isSteadyFor(owner: object): boolean {
    const steady = this.#steady;
    if (steady?.owner !== owner || this.#change.value !== undefined) return false;
    return steady.options === this.#options.value && steady.notes === this.#notes.value;
  }

  /** Whether it is steady, and has neither panes nor released sets. */
  isQuietFor(owner: object): boolean {
    const isQuiet = !this.hasPanes && this.isSteadyFor(owner) && !this.hasReleasedSets;
    this.quietAt = isQuiet ? this.part.namedChanges : -1;
    return isQuiet;
  }

  /** Call it once the owner has recorded its options. */
  onRecorded(owner: object): void {
    this.span = NO_SPAN;
    this.#steady = { owner, options: this.#options.value, notes: this.#notes.value };
  }

  get hasPanes(): boolean {
    if (!this.#series.isKnown) this.#series = firstSeries(this.state);
    return this.#series.key !== undefined;
  }

  get hasReleasedSets(): boolean {
    if (!this.#released.isKnown) this.#released = firstReleased(this.state);
    return this.#released.key !== undefined;
  }
}

export function windowCells(state: CellStore): WindowCells {
  return new WindowCells(state);
}

/** For the window of a usual value. */
export function earlyResultOf(
  window: StoredWindow,
  key: string,
  { state, span: { startMs, endMs } }: Pick<WindowCells, 'state' | 'span'>,
  reader: Reader,
): WindowResult {
  const results = reader.earlyResultsOf(state, key, window);
  return { key, startMs, endMs, revision: 0, results, isPartial: false, early: window.early };
}

export interface Windows {
  readonly reader: Reader;
  /**
   * Counts a *usual* value, as most are: it changes one open window under the current options, and no window is due. The state must have
   * no panes.
   * @param drafts  null if no entry may change in place
   * @returns the cell of that window, or null if it has done nothing
   */
  addUsual(
    cells: WindowCells,
    timed: TimedValue,
    watermarkMs: number,
    drafts: WindowDrafts | null,
  ): Cell<StoredWindow> | null;
  /**
   * @param watermarkMs  windows that end at this time or earlier are closed
   * @param finalMs  `lateMs` counts up to this time, which a hold may keep behind the watermark
   */
  add(cells: WindowCells, timed: TimedValue, watermarkMs: number, finalMs: number): Added;
  /**
   * Closes windows that end at the watermark or earlier, ordered by their ends, and forgets those that can no longer be amended. It does
   * one step of a `TimeIndex`. No late events are added to the windows that it leaves for later.
   */
  close(cells: WindowCells, watermarkMs: number, finalMs: number): Closing;
  /** Up to `max` windows of a group. It changes nothing. */
  inspect(state: StateStore, key: string, max: number): readonly InspectedWindow[];
}
