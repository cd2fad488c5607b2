/**
 * Counts values in windows, for the operator and the step `window`. For each value or tick, it moves the clock, closes what is due, and
 * counts the value.
 */

import {
  EventClock,
  type Operator,
  type OperatorScope,
  partitionCheck,
  type StateStore,
  type StepContext,
  type TickScope,
  warnOnce,
} from 'threadkeeper/plugin';
import { opened } from '../../../core/events/operators/cells.ts';
import { pinnedClock, type StepClock } from '../../../core/events/operators/pinned-clock.ts';
import { DUE_MAX } from '../../../core/events/operators/time-index.ts';
import type { Holds } from '../../../core/events/operators/timed-operator.ts';
import type { InspectedItem } from '../../../core/hooks/operator.ts';
import { type ChangeEffects, StateDefinition } from '../../../core/hooks/state-definition.ts';
import { hasPieces } from './aggregates.ts';
import { CHANGE_ENTRY, type Change, changeIn, dividesAnew, type Layout, nextChange, type Reader } from './changes.ts';
import {
  ClosedWindows,
  deleteClosed,
  endKeeping,
  groupOfClosed,
  type Keeping,
  noteLost,
  releaseClosed,
} from './closed-windows.ts';
import { countDueWindows } from './due-windows.ts';
import { groupOfFixed, onFixedErased } from './fixed-windows.ts';
import { overlapOf } from './grids.ts';
import { type LayoutOptions, layoutOf } from './layout.ts';
import { WINDOW_MOVES } from './moves.ts';
import { type TimedWindows, timedWindows } from './outlook.ts';
import { fitsPanes } from './pane-windows.ts';
import { endChange, windowsUnder } from './partition-windows.ts';
import { groupOfPiece, sweep } from './pieces.ts';
import { itemOf } from './results.ts';
import { ENDS, groupOfSession, releaseSession } from './sessions.ts';
import { earlyResultOf, type WindowCells, type Windows, windowCells } from './window-cells.ts';
import { JUST_COUNTED, type TimedValue, type WindowPlace, type WindowResult } from './windows.ts';

/** About as many entries fit into one transaction. */
const ENTRIES_MAX = 4000;
const SPLIT_KEY = 'each partition emits its own share of their window';

export const WINDOW_ENTRIES = {
  keyOfEntry: (name) => groupOfFixed(name) ?? groupOfSession(name) ?? groupOfPiece(name) ?? groupOfClosed(name),
  onErase(name, state) {
    if (groupOfFixed(name) !== null) onFixedErased(state, name);
    else if (groupOfClosed(name) !== null) releaseClosed(state, state.get(name));
    else releaseSession(state, name);
  },
  moves: WINDOW_MOVES,
} satisfies Partial<Operator>;

export function countDue(state: StateStore, watermarkMs: number, max: number): number {
  return countDueWindows(state, watermarkMs, max) + ENDS.countDue(state, watermarkMs, max);
}

interface WindowingOptions extends LayoutOptions {
  readonly aheadMs: number;
  readonly idleMs: number | null;
}

interface WindowingRules {
  /** The state records them, and the log says by `effects` what a change of them does. */
  readonly options: WindowingOptions;
  readonly effects: ChangeEffects<LayoutOptions>;
  /** `pinned` for a step, whose time is that of its stream. */
  readonly holds: Holds | 'pinned';
  /** Only for a step. Null unless its closed windows take late values while a table keeps them. */
  readonly keeping?: Keeping | null;
  /** Only for a step. All its values are in one partition. */
  readonly isMerged?: boolean;
  /** Default: as `options` says. */
  readonly ahead?: { readonly aheadMs: number; readonly distrustsAhead?: boolean };
}

interface Counted {
  /** In the order in which to emit them. */
  readonly results: readonly WindowResult[];
  readonly isLate: boolean;
  readonly gone: readonly WindowPlace[] | undefined;
  readonly watermarkMs: number;
  /** `lateMs` counts up to this time, which a hold may keep behind the watermark. */
  readonly finalMs: number;
}

export class Windowing {
  readonly timed: TimedWindows;
  /** For a partition without a change. */
  readonly reader: Reader;
  readonly steady: Windows;
  readonly checkPartition: ReturnType<typeof partitionCheck> | null;
  readonly #layout: Layout;
  readonly #clock: StepClock;
  readonly #definition: StateDefinition<LayoutOptions>;
  readonly #windowsIn: (change: Change | null) => Windows;
  readonly #storesPieces: boolean;
  readonly #sweepMax: number;
  readonly #isStep: boolean;
  readonly #kept: ClosedWindows | null;

  constructor({ options, effects, holds, ahead, keeping, isMerged }: WindowingRules, context: StepContext) {
    const { by, outOfOrderMs, idleMs, aheadMs } = options;
    const { log } = context;
    const layout = layoutOf(options);
    this.#layout = layout;
    this.#clock =
      holds === 'pinned'
        ? pinnedClock
        : new EventClock({ outOfOrderMs, idleMs, aheadMs, ...ahead, onRestart: warnOnce(log), holds });
    this.#definition = new StateDefinition<LayoutOptions>({ options, effects, log });
    this.#isStep = keeping !== undefined;
    this.#kept = keeping ? closedWindowsOf(layout, keeping, context) : null;
    this.#windowsIn = windowsUnder(layout, this.#kept);
    this.steady = this.#windowsIn(null);
    this.reader = this.steady.reader;
    warnOfOverlap(layout, log);
    this.checkPartition = isMerged ? null : partitionCheck(log, by ?? 'key', SPLIT_KEY);
    this.#storesPieces = hasPieces(layout.aggregates);
    // An event deletes more pieces than it can add, so a backlog frees them too.
    this.#sweepMax = DUE_MAX + (this.#storesPieces ? 3 * overlapOf(layout) * Object.keys(layout.aggregates).length : 0);
    this.timed = timedWindows(this.#clock, layout, holds === 'pinned' ? 'watermark' : holds);
  }

  /** Null if the value is too early. @param keyMs  a time that its key has reached, which may be ahead of the clock */
  add(value: TimedValue, { state, partition, nowMs, tickAgain }: OperatorScope, keyMs = -Infinity): Counted | null {
    const { key, timeMs } = value;
    const cells = opened(state, windowCells);
    const change = cells.isSteadyFor(this) ? null : this.#recordOptions(state, cells);
    const windows = change === null ? this.steady : this.#windowsIn(change);
    // An event never moves the watermark past its own windows.
    const watermarkMs = this.#clock.observeValue(state, timeMs, nowMs, value.isFilled === true);
    if (watermarkMs === null) return null;
    const finalMs = this.timed.holds === 'final' ? this.#clock.finalMs({ state, nowMs }) : watermarkMs;
    this.checkPartition?.(key, partition);
    // Closing first makes room in a full state. But an event behind the watermark may belong to a window that is due.
    const closedFirst = timeMs >= watermarkMs ? windows.close(cells, watermarkMs, finalMs) : null;
    if ((this.#storesPieces || change !== null) && cells.hasReleasedSets) sweep(state, this.#sweepMax);
    const ownMs = Math.max(watermarkMs, keyMs);
    const ownFinalMs = Math.max(finalMs, keyMs);
    const usual = cells.hasPanes ? null : (windows.addUsual(cells, value, ownMs, null)?.value ?? null);
    const added = usual === null ? windows.add(cells, value, ownMs, ownFinalMs) : JUST_COUNTED;
    const { isLate, amended, gone } = added;
    const early = usual !== null && this.#layout.early ? [earlyResultOf(usual, key, cells, this.reader)] : added.early;
    const closing = closedFirst ?? windows.close(cells, watermarkMs, finalMs);
    if (closing.hasMore) tickAgain?.();
    if (change !== null) endChange(state, change, closing, finalMs - this.#layout.lateMs);
    const { closed } = closing;
    // A backlog has no ticks, and has to free what expires too.
    if (closed.length + amended.length > 0) this.#kept?.expire(state, finalMs);
    let results = early.length === 0 ? closed : early;
    if (amended.length > 0 || (early.length > 0 && closed.length > 0))
      results = closedFirst === null ? [...amended, ...early, ...closed] : [...amended, ...closed, ...early];
    return { results, isLate, gone, watermarkMs: ownMs, finalMs: ownFinalMs };
  }

  /** @param tidies  false while a step only takes what an event has made due */
  tick(scope: TickScope, tidies = true): readonly WindowResult[] {
    const { state } = scope;
    const cells = opened(state, windowCells);
    // A partition without events stores nothing.
    const isRecorded = cells.isSteadyFor(this) || this.#clock.progress(state) === null;
    const windows = isRecorded ? this.steady : this.#windowsIn(this.#recordOptions(state, cells));
    const watermarkMs = this.#clock.atTick(scope);
    const finalMs = this.timed.holds === 'final' ? this.#clock.finalMs(scope) : watermarkMs;
    const { closed, reachedMs, hasMore } = windows.close(cells, watermarkMs, finalMs);
    this.#clock.keepBoth(state, reachedMs, Math.min(reachedMs, finalMs));
    const hasMoreClosed = (tidies || this.#kept !== null) && this.#tidyClosed(state, finalMs);
    if ((cells.hasReleasedSets && sweep(state, this.#sweepMax)) || hasMore || hasMoreClosed) scope.tickAgain?.();
    return closed;
  }

  inspect(key: string, state: StateStore, max: number): readonly InspectedItem[] {
    const windows = this.#windowsIn(this.#changeAfter(state, this.#definition.earlier(state)));
    return windows.inspect(state, key, max).map(itemOf);
  }

  /** The options that the state was written under. */
  layoutIn(state: StateStore): Layout {
    const earlier = this.#definition.earlier(state);
    return earlier === null ? this.#layout : layoutOf(earlier);
  }

  /** The state lacks the values of this span, but the results that tables keep may have them. Idempotent. */
  markLost(state: StateStore, fromMs: number, toMs: number): void {
    if (this.#beginKeeping(state)) noteLost(state, fromMs, toMs);
  }

  #recordOptions(state: StateStore, cells: WindowCells): Change | null {
    const before = this.#definition.record(state);
    const change = this.#changeAfter(state, before);
    // The earlier values are in other windows.
    if (this.#beginKeeping(state) && before !== null && dividesAnew(layoutOf(before), this.#layout))
      noteLost(state, -Infinity, (this.#clock.progress(state)?.newestMs ?? -Infinity) + 1);
    if (before !== null && change !== null) state.put(CHANGE_ENTRY, JSON.stringify(change));
    cells.onRecorded(this);
    return change;
  }

  /** @returns whether it keeps closed windows */
  #beginKeeping(state: StateStore): boolean {
    if (this.#kept !== null) this.#kept.begin(state, this.#closedByMs);
    else if (this.#isStep) endKeeping(state);
    return this.#kept !== null;
  }

  /** A tick gives a clock also to a step that has never had a value. */
  readonly #closedByMs = (state: StateStore): number => {
    const progress = this.#clock.progress(state);
    return progress === null || progress.newestMs <= Number.MIN_SAFE_INTEGER ? -Infinity : progress.floorMs;
  };

  /** @returns whether more is left */
  #tidyClosed(state: StateStore, finalMs: number): boolean {
    if (this.#kept === null) return this.#isStep && deleteClosed(state);
    const hasMore = this.#kept.expire(state, finalMs);
    return this.#kept.expireMembers(state) || hasMore;
  }

  /** @param before  the options that the state was written under, if they were others */
  #changeAfter(state: StateStore, before: LayoutOptions | null): Change | null {
    const progress = before === null ? null : this.#clock.progress(state);
    if (before === null || progress === null) return changeIn(state);
    return nextChange({ ...progress, open: changeIn(state), before: layoutOf(before), after: this.#layout });
  }
}

function closedWindowsOf(
  { aggregates }: Layout,
  keeping: Keeping,
  { clock, inputsKeepMs }: StepContext,
): ClosedWindows {
  return new ClosedWindows({
    ...keeping,
    aggregates,
    nowMs: () => clock.now(),
    inputsKeepMs: inputsKeepMs ?? (() => Infinity),
  });
}

function warnOfOverlap(layout: Layout, log: StepContext['log']): void {
  const overlap = overlapOf(layout);
  if (fitsPanes(layout) || overlap <= ENTRIES_MAX) return;
  const cost = `with collect or reduce, each event writes all of its ${overlap} windows, and fails if they exceed a transaction`;
  log.warn(`${cost}. Choose a larger everyMs, or other aggregates`);
}
