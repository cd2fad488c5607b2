/**
 * What a change of its options does to a window's state (E37).
 *
 * No entry is rewritten at the change, because a table may have millions. One entry notes the change instead, until event time has passed
 * all windows that it may have touched. Meanwhile each window that is written gets a label, which says how to read it. A window without a
 * label is from before the change. Without a change, only a window whose time zone comes from its events has one, for its start.
 */

import type { StateStore } from 'threadkeeper/plugin';
import { isSame } from '../../../core/events/plan/differences.ts';
import {
  type Accumulator,
  type AggregateRules,
  hasPieces,
  listOf,
  type NamedRule,
  readsPieces,
  resultsOf,
} from './aggregates.ts';
import { type Grid, type GridOptions, gridOf, hasZonePart, longestMs } from './grids.ts';
import { AggregatePieces, release } from './pieces.ts';
import { LazyResults, type Results } from './windows.ts';

/** The options that give the state its meaning. */
export interface Layout extends GridOptions {
  /** With `time`, which only a stream has, a session's final result has the time of its start. */
  readonly session: { readonly gapMs: number; readonly time?: 'start' } | null;
  readonly by: string | null;
  readonly aggregates: AggregateRules;
  readonly outOfOrderMs: number;
  readonly lateMs: number;
  readonly early: boolean;
}

/** One change, or several that overlap. A bound is null if it marks nothing. */
export interface Change {
  /** The options of the windows without a label. */
  readonly unlabelled: Layout;
  /** Of the latest options that had sessions. */
  readonly gapMs: number | null;
  /** A window that starts by this time may lack events, or have them under other rules. */
  readonly startsByMs: number | null;
  /** A window that ends by this time may have been emitted and forgotten. */
  readonly endsByMs: number | null;
  /** Once no window that ends by this time is left, the change is over. */
  readonly untilMs: number;
}

export interface Label {
  /** The `by` of each aggregate. */
  readonly kinds: Readonly<Record<string, string>>;
  readonly startMs: number;
  readonly isPartial: boolean;
}

export interface StoredWindow {
  readonly sum: Accumulator;
  readonly label?: Label;
  /** How many early results it has had. */
  readonly early?: number;
}

export const CHANGE_ENTRY = '!change';

/** Each partition has its own change. */
const PARSED_MAX = 1024;
const parsed = new Map<string, Change>();

/** It is stored as JSON, so that each event gets the same object, also from a table that hands out copies. */
export function changeIn(state: StateStore): Change | null {
  const text = state.get(CHANGE_ENTRY);
  if (typeof text !== 'string') return null;
  if (parsed.size >= PARSED_MAX) parsed.clear();
  const change: Change = parsed.get(text) ?? JSON.parse(text);
  parsed.set(text, change);
  return change;
}

interface ChangeFacts {
  /** The change that is not over yet. */
  readonly open: Change | null;
  readonly before: Layout;
  readonly after: Layout;
  /** The progress of event time at the change. */
  readonly newestMs: number;
  readonly floorMs: number;
}

const DIVIDING = ['tumbling', 'hopping', 'days', 'months', 'session', 'by'] as const;

/** @returns `open` if the new options touch no window */
export function nextChange({ open, before, after, newestMs, floorMs }: ChangeFacts): Change | null {
  const reshapes = dividesAnew(before, after) || newAggregates(before.aggregates, after.aggregates).length > 0;
  const reopens = after.outOfOrderMs > before.outOfOrderMs || after.lateMs > before.lateMs;
  // A removed aggregate makes nothing partial, but the open windows still have its state (E697).
  if (!reshapes && !reopens && after.lateMs === before.lateMs && isSame(before.aggregates, after.aggregates))
    return open;
  // A session that starts within the gap would have continued an earlier one.
  const reachMs = after.session === null ? 0 : after.session.gapMs - 1;
  const watermarkMs = Math.max(floorMs, newestMs - before.outOfOrderMs);
  const untilMs = Math.max(newestMs, floorMs) + Math.max(spanOf(before), spanOf(after));
  return {
    unlabelled: open?.unlabelled ?? layoutOf(before),
    gapMs: (after.session ?? before.session)?.gapMs ?? open?.gapMs ?? null,
    startsByMs: latest(open?.startsByMs ?? null, reshapes ? Math.max(newestMs + reachMs, floorMs - 1) : null),
    endsByMs: latest(open?.endsByMs ?? null, reopens ? watermarkMs : null),
    untilMs: Math.max(open?.untilMs ?? untilMs, untilMs),
  };
}

export function dividesAnew(before: Layout, after: Layout): boolean {
  return DIVIDING.some((option) => !isSame(before[option], after[option]));
}

/** The names of those that are added or changed. */
export function newAggregates(before: AggregateRules, after: AggregateRules): readonly string[] {
  return Object.keys(after).filter((name) => !isSame(before[name], after[name]));
}

function layoutOf(options: Layout): Layout {
  const { tumbling, hopping, days, months, session, by, aggregates, outOfOrderMs, lateMs, early } = options;
  return { tumbling, hopping, days, months, session, by, aggregates, outOfOrderMs, lateMs, early };
}

function spanOf(layout: Layout): number {
  return layout.session?.gapMs ?? longestMs(layout);
}

function latest(a: number | null, b: number | null): number | null {
  return a === null || b === null ? (a ?? b) : Math.max(a, b);
}

/** Reads stored windows under the current options, and labels those that are written. */
export class Reader {
  readonly rules: readonly NamedRule[];
  readonly change: Change | null;
  readonly hopping: Layout['hopping'];
  readonly isEarly: boolean;
  readonly isByStart: boolean;
  /** Whether each window that is written gets a label. */
  readonly labelsAll: boolean;
  /** Whether windows may have pieces, under these options or earlier ones. */
  readonly hasPieces: boolean;
  readonly kinds: Label['kinds'];
  readonly #unlabelledKinds: Label['kinds'];
  readonly #unlabelledGrid: Grid | null;
  /** Whether an early result needs nothing but its window's accumulator. */
  readonly mayBeLazy: boolean;

  constructor(layout: Layout, change: Change | null) {
    this.rules = listOf(layout.aggregates);
    this.change = change;
    this.hopping = layout.hopping;
    this.isEarly = layout.early;
    this.isByStart = layout.session?.time === 'start';
    this.labelsAll = change !== null || hasZonePart(layout);
    this.hasPieces = change !== null || hasPieces(layout.aggregates);
    this.kinds = kindsOf(layout);
    this.#unlabelledKinds = change === null ? this.kinds : kindsOf(change.unlabelled);
    this.#unlabelledGrid = gridOf(change?.unlabelled ?? layout) ?? gridOf(layout);
    this.mayBeLazy = change === null && !readsPieces(layout.aggregates);
  }

  /** An aggregate with a new `by` begins empty. */
  sumOf({ sum, label }: StoredWindow): Accumulator {
    const kinds = label?.kinds ?? this.#unlabelledKinds;
    if (kinds === this.kinds) return sum;
    return Object.fromEntries(Object.entries(sum).filter(([name]) => kinds[name] === this.kinds[name]));
  }

  resultsOf(state: StateStore, key: string, window: StoredWindow): Results {
    return resultsOf(this.rules, this.sumOf(window), new AggregatePieces(state, key));
  }

  /** Like `resultsOf`, for a window that is still open. */
  earlyResultsOf(state: StateStore, key: string, window: StoredWindow): Results | LazyResults {
    if (!this.mayBeLazy || window.label?.isPartial === true) return this.resultsOf(state, key, window);
    return new LazyResults(this.sumOf(window), () => this.resultsOf(state, key, window));
  }

  /** Like `sumOf`, for a window that is written again. It releases the pieces of the aggregates that it leaves out. */
  takeSum(state: StateStore, window: StoredWindow): Accumulator {
    const sum = this.sumOf(window);
    if (sum === window.sum) return sum;
    const dropped = Object.keys(window.sum).filter((name) => !Object.hasOwn(sum, name));
    release(
      state,
      dropped.map((name) => window.sum[name]),
    );
    return sum;
  }

  /** Counts an event's early result. The count outlasts the option, so that no id comes twice. @param before  the count so far */
  numbered<Stored extends StoredWindow>(window: Stored, before = 0): Stored {
    const early = before + Number(this.isEarly);
    return early === 0 ? window : { ...window, early };
  }

  /** For fixed windows. One that no recorded options explain has no length. */
  startOf({ label }: StoredWindow, endMs: number): number {
    return label?.startMs ?? this.#unlabelledGrid?.startOf(endMs) ?? endMs;
  }

  /** @param closedByMs  if the watermark was here before the change, the window may have lost events to it */
  isPartial(stored: StoredWindow | null, startMs: number, closedByMs: number): boolean {
    if (stored?.label?.isPartial === true) return true;
    if (this.change === null) return false;
    const { startsByMs, endsByMs } = this.change;
    return (startsByMs !== null && startMs <= startsByMs) || (endsByMs !== null && closedByMs <= endsByMs);
  }

  /** A session may outlast the change, and stays partial. */
  labelled<Stored extends StoredWindow>(window: Stored, startMs: number, isPartial: boolean): Stored {
    if (!this.labelsAll && !isPartial) return window;
    return { ...window, label: { kinds: this.kinds, startMs, isPartial } };
  }
}

function kindsOf({ aggregates }: Layout): Label['kinds'] {
  return Object.fromEntries(Object.entries(aggregates).map(([name, { by }]) => [name, by]));
}
