/** What `window` does with an event or a tick: it moves the clock, closes what is due, and counts the event. */

import {
  type CloudEvent,
  discardLate,
  discardTooEarly,
  EventClock,
  eventTimeMs,
  type OperatorOutput,
  type OperatorScope,
  partitionCheck,
  partOf,
  type StateStore,
  type StepContext,
  type TickScope,
  warnOnce,
} from 'threadkeeper/plugin';
import { DUE_MAX } from '../../../core/events/operators/time-index.ts';
import type { TimedOperator } from '../../../core/events/operators/timed-operator.ts';
import type { HeldItem } from '../../../core/hooks/operator.ts';
import { type ChangeEffects, StateDefinition } from '../../../core/hooks/state-definition.ts';
import { type AggregateRules, hasPieces, keepsOnlyNumbers } from './aggregates.ts';
import { CHANGE_ENTRY, type Change, changeIn, type Layout, nextChange } from './changes.ts';
import { overlapOf } from './grids.ts';
import { holdsOf, timedWindows } from './outlook.ts';
import { fitsPanes } from './pane-windows.ts';
import { endChange, windowsUnder } from './partition-windows.ts';
import { sweep } from './pieces.ts';
import { eventOf, itemOf, type ResultForm } from './results.ts';
import type { WindowResult, Windows } from './windows.ts';

/** index.ts explains them. */
export interface WindowOptions extends Omit<Layout, 'aggregates'> {
  readonly aggregates: AggregateRules | null;
  readonly aheadMs: number;
  readonly discarded: string | null;
  readonly late: string | null;
  readonly idleMs: number | null;
  readonly hold: boolean | null;
  readonly type: string;
}

const COUNT_ONLY: AggregateRules = { count: { by: 'count', of: null, take: null, max: 100, p: null } };
/** About as many entries fit into one transaction. */
const ENTRIES_MAX = 4000;

export function layoutOf(options: WindowOptions): Layout {
  return { ...options, aggregates: options.aggregates ?? COUNT_ONLY };
}

export class WindowOperator {
  readonly timed: TimedOperator;
  readonly onlyReads: boolean;
  readonly #options: WindowOptions;
  readonly #layout: Layout;
  readonly #clock: EventClock;
  readonly #definition: StateDefinition<WindowOptions>;
  readonly #windowsIn: (change: Change | null) => Windows;
  readonly #checkPartition: (key: string, partition: number) => void;
  readonly #form: ResultForm;
  readonly #storesPieces: boolean;
  readonly #sweepMax: number;

  constructor(options: WindowOptions, effects: ChangeEffects<WindowOptions>, context: StepContext) {
    const { by, type, outOfOrderMs, idleMs, aheadMs } = options;
    const { log, round } = context;
    const [layout, holds] = [layoutOf(options), holdsOf(options)];
    this.#options = options;
    this.#layout = layout;
    this.#clock = new EventClock({ outOfOrderMs, idleMs, aheadMs, onRestart: warnOnce(log), holds });
    this.#definition = new StateDefinition({ options, effects, log });
    this.#windowsIn = windowsUnder(layout, panesGate(layout, context));
    this.#checkPartition = partitionCheck(log, by ?? 'key', 'each partition emits its own share of their window');
    this.#form = { type, round, hasFinal: options.early };
    this.#storesPieces = hasPieces(layout.aggregates);
    // An event deletes more pieces than it can add, so a backlog frees them too.
    this.#sweepMax = DUE_MAX + (this.#storesPieces ? 3 * overlapOf(layout) * Object.keys(layout.aggregates).length : 0);
    this.onlyReads = keepsOnlyNumbers(layout.aggregates);
    this.timed = timedWindows(this.#clock, layout, holds);
  }

  apply(event: CloudEvent, { state, partition, nowMs, tickAgain }: OperatorScope): readonly OperatorOutput[] {
    const { by, discarded, lateMs } = this.#options;
    const change = this.#recordOptions(state);
    const windows = this.#windowsIn(change);
    const timeMs = eventTimeMs(event, nowMs);
    // An event never moves the watermark past its own windows.
    const watermarkMs = this.#clock.observe(state, timeMs, nowMs);
    if (watermarkMs === null) return [discardTooEarly(event, discarded)];
    const finalMs = this.timed.holds === 'final' ? this.#clock.finalMs({ state, nowMs }) : watermarkMs;
    const key = groupOf(event, by);
    this.#checkPartition(key, partition);
    // Closing first makes room in a full state. But an event behind the watermark may belong to a window that is due.
    const closedFirst = timeMs >= watermarkMs ? windows.close(state, watermarkMs, finalMs) : null;
    if (this.#storesPieces || change !== null) sweep(state, this.#sweepMax);
    const { isLate, amended, early } = windows.add(state, { event, key, timeMs }, watermarkMs, finalMs);
    const closing = closedFirst ?? windows.close(state, watermarkMs, finalMs);
    if (closing.hasMore) tickAgain?.();
    if (change !== null) endChange(state, change, closing, finalMs - lateMs);
    const results = closedFirst === null ? [amended, early, closing.closed] : [amended, closing.closed, early];
    const outputs = results.some(({ length }) => length > 0) ? this.#emitted(results.flat(), timeMs) : [];
    return isLate ? [...outputs, lateOutput(event, watermarkMs, this.#options)] : outputs;
  }

  tick(scope: TickScope): readonly OperatorOutput[] {
    const { state } = scope;
    // A partition without events stores nothing.
    const windows = this.#windowsIn(this.#clock.progress(state) === null ? null : this.#recordOptions(state));
    const watermarkMs = this.#clock.atTick(scope);
    const finalMs = this.timed.holds === 'final' ? this.#clock.finalMs(scope) : watermarkMs;
    const { closed, reachedMs, hasMore } = windows.close(state, watermarkMs, finalMs);
    this.#clock.keepBoth(state, reachedMs, Math.min(reachedMs, finalMs));
    if (sweep(state, this.#sweepMax) || hasMore) scope.tickAgain?.();
    return this.#emitted(closed);
  }

  inspect(key: string, state: StateStore, max: number): readonly HeldItem[] {
    const windows = this.#windowsIn(this.#changeAfter(state, this.#definition.earlier(state)));
    return windows.heldBy(state, key, max).map(itemOf);
  }

  /** @param timeMs  for early results, that of their event */
  #emitted(results: readonly WindowResult[], timeMs?: number): readonly OperatorOutput[] {
    return results.map((result) => ({ event: eventOf(result, this.#form, timeMs), topic: null, isResult: true }));
  }

  #recordOptions(state: StateStore): Change | null {
    const before = this.#definition.record(state);
    const change = this.#changeAfter(state, before);
    if (before !== null && change !== null) state.put(CHANGE_ENTRY, JSON.stringify(change));
    return change;
  }

  /** @param before  the options that the state was written under, if they were others */
  #changeAfter(state: StateStore, before: WindowOptions | null): Change | null {
    const progress = before === null ? null : this.#clock.progress(state);
    if (before === null || progress === null) return changeIn(state);
    return nextChange({ ...progress, open: changeIn(state), before: layoutOf(before), after: this.#layout });
  }
}

/** Returns a function that says whether events go into panes now. */
function panesGate(layout: Layout, { newFormat, log }: StepContext): () => boolean {
  if (fitsPanes(layout)) return newFormat?.('a hopping window') ?? (() => true);
  const overlap = overlapOf(layout);
  if (overlap > ENTRIES_MAX) {
    const cost = `with collect or reduce, each event writes all of its ${overlap} windows, and fails if they exceed a transaction`;
    log.warn(`${cost}. Choose a larger everyMs, or other aggregates`);
  }
  return () => false;
}

/** With a topic of their own, late events are part of the design, however many there are. */
function lateOutput(
  event: CloudEvent,
  watermarkMs: number,
  { late, discarded }: Pick<WindowOptions, 'late' | 'discarded'>,
): OperatorOutput {
  const { discard, ...output } = discardLate(event, watermarkMs, late ?? discarded);
  return { ...output, ...(discard && { discard: { ...discard, isExpected: late !== null } }) };
}

function groupOf(event: CloudEvent, by: string | null): string {
  const value = partOf(event, by ?? 'partitionkey');
  if (value === undefined || value === null) return '';
  return typeof value === 'object' ? JSON.stringify(value) : String(value);
}
