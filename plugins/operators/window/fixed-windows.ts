/**
 * Windows that begin at fixed times: tumbling, hopping, or days.
 *
 * State: `o <end> <key>` for an open window, `c <end> <key>` for a closed one that may still be amended. Each holds its accumulator and
 * revision. They are ordered by their ends, so closing only reads windows that are due.
 */

import type { StateStore } from 'threadkeeper/plugin';
import { NOTHING_DUE, TimeIndex } from '../../../core/events/operators/time-index.ts';
import { accumulate, resultsOf } from './aggregates.ts';
import type { Reader, StoredWindow } from './changes.ts';
import type { Grid } from './grids.ts';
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
  /** Windows of earlier options that have the same end and group, and another start. */
  readonly others?: readonly FixedWindow[];
}

export const OPEN = new TimeIndex({ prefix: `o${SEPARATOR}` });
export const CLOSED = new TimeIndex({ prefix: `c${SEPARATOR}` });

/** The group of a fixed window's entry; null for any other entry. */
export function groupOfFixed(name: string): string | null {
  return OPEN.restOf(name) ?? CLOSED.restOf(name);
}

interface FixedWindowRules {
  /** Null: the operator has sessions now, and only closes these windows. */
  readonly grid: Grid | null;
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
    const { grid, lateMs } = this.#rules;
    const amended: WindowResult[] = [];
    let isLate = true;
    for (const endMs of grid?.endsAround(timed.timeMs) ?? []) {
      if (endMs + lateMs <= finalMs) continue;
      isLate = false;
      const open = this.#names.of(endMs, timed.key);
      // A window that is due but not closed yet has not been emitted, so there is nothing to amend.
      const isClosed = endMs <= watermarkMs && state.get(open) === undefined;
      const name = isClosed ? CLOSED.nameOf(endMs, timed.key) : open;
      const entry = this.#added(state.get(name) as Entry | undefined, timed, endMs, isClosed);
      state.put(name, entry);
      if (isClosed) amended.push(this.#resultOf(timed.key, endMs, entry));
    }
    return { isLate, amended };
  }

  close(state: StateStore, watermarkMs: number, finalMs: number): Closing {
    const { lateMs, reader } = this.#rules;
    // Usually no window is due. Checking the first one saves building a name for the watermark.
    const due = OPEN.firstMs(state) > Math.round(watermarkMs) ? NOTHING_DUE : OPEN.takeDue(state, watermarkMs);
    const closed: WindowResult[] = [];
    for (const { timeMs: endMs, rest: key, value } of due.entries) {
      if (lateMs > 0) state.put(CLOSED.nameOf(endMs, key), value);
      for (const window of windowsIn(value as Entry)) closed.push(this.#resultOf(key, endMs, window));
    }
    if (lateMs === 0 && reader.change === null) return { closed, reachedMs: due.reachedMs, hasMore: due.hasMore };
    const over = CLOSED.takeDue(state, finalMs - lateMs);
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
          held.push({ ...this.#resultOf(key, endMs, window), isOpen: index === OPEN });
      }
    }
    return held;
  }

  #added(entry: Entry | undefined, timed: TimedEvent, endMs: number, isClosed: boolean): Entry {
    const { grid, reader } = this.#rules;
    if (reader.change === null && entry?.label === undefined) return this.#next(entry, timed, isClosed);
    const startMs = grid?.startOf(endMs) ?? endMs;
    const windows = entry === undefined ? [] : windowsIn(entry);
    const before = windows.find((window) => reader.startOf(window, endMs) === startMs);
    const others = windows.filter((window) => window !== before);
    const isPartial = reader.isPartial(before ?? null, startMs, endMs);
    const after = reader.labelled(this.#next(before, timed, isClosed), startMs, isPartial);
    return others.length === 0 ? after : { ...after, others };
  }

  /** A window whose first event is late was never emitted: its first result has revision 0. */
  #next(before: FixedWindow | undefined, { event, timeMs }: TimedEvent, isClosed: boolean): FixedWindow {
    const { reader } = this.#rules;
    return {
      sum: accumulate(reader.aggregates, before === undefined ? null : reader.sumOf(before), event, timeMs),
      revision: before !== undefined && isClosed ? before.revision + 1 : 0,
    };
  }

  #resultOf(key: string, endMs: number, window: FixedWindow): WindowResult {
    const { reader } = this.#rules;
    const startMs = reader.startOf(window, endMs);
    const results = resultsOf(reader.aggregates, reader.sumOf(window));
    const isPartial = reader.isPartial(window, startMs, endMs);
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
