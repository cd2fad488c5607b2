/**
 * Windows that begin at fixed times: tumbling, hopping, days or months.
 *
 * State: `o <end> <key>` for an open window, `c <end> <key>` for a closed one that may still be amended. Each holds its accumulator and
 * revision. They are ordered by their ends, so closing only reads windows that are due.
 */

import type { CloudEvent, StateStore } from 'threadkeeper/plugin';
import { NOTHING_DUE, TimeIndex } from '../../../core/events/operators/time-index.ts';
import { accumulate, resultsOf } from './aggregates.ts';
import type { Reader, StoredWindow } from './changes.ts';
import type { Grid } from './grids.ts';
import { Pieces, release } from './pieces.ts';
import {
  type Added,
  type Closing,
  type HeldWindow,
  SEPARATOR,
  type TimedEvent,
  type WindowResult,
  type Windows,
} from './windows.ts';

interface FixedWindow extends StoredWindow {
  readonly revision: number;
}

interface Entry extends FixedWindow {
  /** Windows of earlier options, or of other time zones, that have the same end and group, and another start. */
  readonly others?: readonly FixedWindow[];
}

export const OPEN = new TimeIndex({ prefix: `o${SEPARATOR}` });
export const CLOSED = new TimeIndex({ prefix: `c${SEPARATOR}` });

/** The group of a fixed window's entry; null for any other entry. */
export function groupOfFixed(name: string): string | null {
  return OPEN.restOf(name) ?? CLOSED.restOf(name);
}

/** Call it when an entry of a fixed window is gone for good. */
export function releaseFixed(state: StateStore, entry: unknown): void {
  for (const { sum } of entry === undefined ? [] : windowsIn(entry as Entry)) release(state, Object.values(sum));
}

/** An event in one of its windows. */
interface Placed {
  readonly timed: TimedEvent;
  readonly grid: Grid;
  readonly endMs: number;
  readonly isClosed: boolean;
}

interface FixedWindowRules {
  /** Null: the operator has sessions now, and only closes these windows. */
  readonly gridOf: ((event: CloudEvent) => Grid) | null;
  /** How long a closed window is amended. */
  readonly lateMs: number;
  readonly reader: Reader;
}

export class FixedWindows implements Windows {
  readonly #rules: FixedWindowRules;
  readonly #names = new OpenNames();

  constructor(rules: FixedWindowRules) {
    this.#rules = rules;
  }

  add(state: StateStore, timed: TimedEvent, watermarkMs: number, finalMs: number): Added {
    const { gridOf, lateMs, reader } = this.#rules;
    const [amended, early]: [WindowResult[], WindowResult[]] = [[], []];
    let isLate = true;
    if (gridOf === null) return { isLate, amended, early };
    const grid = gridOf(timed.event);
    for (const endMs of grid.endsAround(timed.timeMs)) {
      if (endMs + lateMs <= finalMs) continue;
      isLate = false;
      const open = this.#names.of(endMs, timed.key);
      // A window that is due but not closed yet has not been emitted, so there is nothing to amend.
      const isClosed = endMs <= watermarkMs && state.get(open) === undefined;
      const name = isClosed ? CLOSED.nameOf(endMs, timed.key) : open;
      const entry = this.#added(state, state.get(name) as Entry | undefined, { timed, grid, endMs, isClosed });
      state.put(name, entry);
      if (isClosed) amended.push(this.#resultOf(state, timed.key, endMs, entry));
      else if (reader.isEarly) early.push({ ...this.#resultOf(state, timed.key, endMs, entry), early: entry.early });
    }
    return { isLate, amended, early };
  }

  close(state: StateStore, watermarkMs: number, finalMs: number): Closing {
    const { lateMs, reader } = this.#rules;
    // Usually no window is due. Checking the first one saves building a name for the watermark.
    const due = OPEN.firstMs(state) > Math.round(watermarkMs) ? NOTHING_DUE : OPEN.takeDue(state, watermarkMs);
    const closed: WindowResult[] = [];
    for (const { timeMs: endMs, rest: key, value } of due.entries) {
      for (const window of windowsIn(value as Entry)) closed.push(this.#resultOf(state, key, endMs, window));
      if (lateMs > 0) this.#keepClosed(state, CLOSED.nameOf(endMs, key), value);
      else if (reader.hasPieces) releaseFixed(state, value);
    }
    if (lateMs === 0 && reader.change === null) return { closed, reachedMs: due.reachedMs, hasMore: due.hasMore };
    const over = CLOSED.takeDue(state, finalMs - lateMs);
    for (const { value } of over.entries) releaseFixed(state, value);
    const reachedMs = Math.max(due.reachedMs, over.reachedMs + lateMs);
    return { closed, reachedMs, hasMore: due.hasMore || over.hasMore };
  }

  heldBy(state: StateStore, key: string, max: number): readonly HeldWindow[] {
    const held: HeldWindow[] = [];
    for (const index of [CLOSED, OPEN]) {
      for (const endMs of index.times(state)) {
        if (held.length >= max) return held;
        const entry = state.get(index.nameOf(endMs, key)) as Entry | undefined;
        for (const window of entry === undefined ? [] : windowsIn(entry))
          held.push({ ...this.#resultOf(state, key, endMs, window), isOpen: index === OPEN });
      }
    }
    return held;
  }

  #keepClosed(state: StateStore, name: string, entry: unknown): void {
    // A window that has opened again replaces its earlier entry.
    if (this.#rules.reader.hasPieces) releaseFixed(state, state.get(name));
    state.put(name, entry);
  }

  #added(state: StateStore, entry: Entry | undefined, placed: Placed): Entry {
    const { reader } = this.#rules;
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
    const { reader } = this.#rules;
    const earlier = before === undefined ? null : reader.takeSum(state, before);
    const sum = accumulate(reader.aggregates, earlier, timed, new Pieces(state, timed.key));
    const revision = before !== undefined && isClosed ? before.revision + 1 : 0;
    return reader.numbered<FixedWindow>({ sum, revision }, before?.early);
  }

  #resultOf(state: StateStore, key: string, endMs: number, window: FixedWindow): WindowResult {
    const { reader } = this.#rules;
    const startMs = reader.startOf(window, endMs);
    const results = resultsOf(reader.aggregates, reader.sumOf(window), new Pieces(state, key));
    const isPartial = startMs === endMs || reader.isPartial(window, startMs, endMs);
    return { key, startMs, endMs, revision: window.revision, results, isPartial };
  }
}

function windowsIn(entry: Entry): readonly FixedWindow[] {
  if (entry.others === undefined) return [entry];
  const { others, ...newest } = entry;
  return [...others, newest];
}

/** About 10,000 usual names. */
const CACHE_CHARS_MAX = 1 << 18;

/** Remembers the names of open windows. Building and hashing a new string costs more than adding an event to its window. */
class OpenNames {
  readonly #byEnd = new Map<number, { readonly prefix: string; readonly byKey: Map<string, string> }>();
  #chars = 0;

  of(endMs: number, key: string): string {
    return this.#byEnd.get(endMs)?.byKey.get(key) ?? this.#add(endMs, key);
  }

  #add(endMs: number, key: string): string {
    if (this.#chars > CACHE_CHARS_MAX) {
      this.#byEnd.clear();
      this.#chars = 0;
    }
    const known = this.#byEnd.get(endMs) ?? { prefix: OPEN.nameOf(endMs, ''), byKey: new Map() };
    const name = known.prefix + key;
    known.byKey.set(key, name);
    this.#byEnd.set(endMs, known);
    this.#chars += name.length;
    return name;
  }
}
