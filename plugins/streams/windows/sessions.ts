/**
 * Sessions: windows that last until no event of a key arrives within a gap. An event between two sessions joins them.
 *
 * State: `s <key> <start>` holds a session with the time of its last event and its accumulator. `e <end> <key> <start>` says when to look
 * at it again. That end is only a hint, because the gap may have changed since: the session and the current gap decide.
 * `b <start> <key>` lists a session whose result will have the time of its start, so that later steps can wait for it.
 */

import { type StateStore, timeKey, timeOfKey } from 'threadkeeper/plugin';
import { TimedRows } from '../../../core/events/operators/cell-rows.ts';
import { type Cell, type CellStore, opened } from '../../../core/events/operators/cells.ts';
import { DUE_MAX, TimeIndex, type Timer } from '../../../core/events/operators/time-index.ts';
import { invariant } from '../../../core/kit/assert.ts';
import { accumulate, mergeAccumulators } from './aggregates.ts';
import type { Reader, StoredWindow } from './changes.ts';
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
  type TimedValue,
  type WindowResult,
} from './windows.ts';

export interface Session extends StoredWindow {
  readonly startMs: number;
  readonly lastMs: number;
  /** It is in `STARTS`. One from before that option is not, because later steps may have passed its start. */
  readonly isByStart?: true;
}

export const SESSION = `s${SEPARATOR}`;
export const ENDS = new TimeIndex({ prefix: `e${SEPARATOR}` });
export const STARTS = new TimeIndex({ prefix: `b${SEPARATOR}` });
/** Most keys have fewer open sessions, and so need one read. */
const PAGE = 4;
const LAST = ['lastMs'];

const ROWS = TimedRows.opener(SESSION, '<row>\0<time>');

interface SessionCells {
  readonly rows: TimedRows;
  readonly ends: Timer;
  readonly starts: Timer;
}

function cellsOf(state: CellStore): SessionCells {
  return { rows: opened(state, ROWS), ends: ENDS.in(state), starts: STARTS.in(state) };
}

/** The group of a session's entry; null for any other entry. */
export function groupOfSession(name: string): string | null {
  const rest = name.startsWith(SESSION) ? name.slice(SESSION.length) : ENDS.restOf(name);
  return rest === null ? STARTS.restOf(name) : rest.slice(0, rest.lastIndexOf(SEPARATOR));
}

/** Call it before an entry is erased. */
export function releaseSession(state: StateStore, name: string): void {
  if (name.startsWith(SESSION)) release(state, Object.values((state.get(name) as Session | undefined)?.sum ?? {}));
}

/** The start of the session that ends first; Infinity if none is open. */
export function firstSessionStart(ends: Timer): number {
  const rest = ends.first()?.rest;
  return rest === undefined ? Number.POSITIVE_INFINITY : timeOfKey(rest.slice(rest.lastIndexOf(SEPARATOR) + 1));
}

export class SessionWindows implements Windows {
  readonly reader: Reader;
  readonly #gapMs: number;
  /** `reduce` gets each value of a session by a merge. No other aggregate can tell that from adding it. */
  readonly #mergesValues: boolean;

  constructor(gapMs: number, reader: Reader) {
    this.#gapMs = gapMs;
    this.reader = reader;
    this.#mergesValues = reader.rules.some(({ rule }) => String(rule.by) === 'reduce');
  }

  addUsual(
    cells: WindowCells,
    timed: TimedValue,
    watermarkMs: number,
    drafts: WindowDrafts | null,
  ): Cell<Session> | null {
    const { key, timeMs } = timed;
    const { labelsAll, isByStart, isEarly } = this.reader;
    cells.sessions ??= opened(cells.state, cellsOf);
    const own = cells.sessions as SessionCells;
    const closedMs = Math.round(watermarkMs);
    if (labelsAll || (own.ends.earliestMs <= closedMs && own.ends.firstMs <= closedMs)) return null;
    let cell = own.rows.only<Session>(key);
    if (cell === undefined || (cell !== null && (cell.value as Session).lastMs + this.#gapMs <= timeMs)) {
      const found = this.#around(own.rows, key, timeMs);
      if (found.length > 1) return null;
      cell = found[0] ?? null;
    }
    if (timeMs < watermarkMs && (isByStart || cell === null)) return null;
    cells.pieces.key = key;
    if (cell === null) return this.#begin(cells, timed);
    const before = cell.value as Session;
    if (before.label !== undefined || (before.isByStart === true) !== isByStart) return null;
    if (timeMs < before.startMs || before.lastMs + this.#gapMs <= watermarkMs) return null;
    // A session's cell remembers its id in `tail`, because each value needs that.
    cell.tail ||= idOf(key, before.startMs);
    const hint = own.ends.find(before.lastMs + this.#gapMs, cell.tail);
    // Each early result has other bounds.
    const lastMs = this.#continue(cell, timed, cells.pieces, isEarly || this.#mergesValues ? null : drafts);
    if (hint !== undefined) own.ends.table.change(hint, undefined);
    own.ends.put(lastMs + this.#gapMs, cell.tail, key);
    if (isEarly) cells.span = { startMs: before.startMs, endMs: lastMs + this.#gapMs };
    return cell;
  }

  #begin(cells: WindowCells, timed: TimedValue): Cell<Session> {
    const { key, timeMs } = timed;
    const { rules, isByStart, isEarly } = this.reader;
    const { rows, ends, starts } = cells.sessions as SessionCells;
    const sum = accumulate(rules, null, timed, cells.pieces);
    const plain: Session = isByStart
      ? { startMs: timeMs, lastMs: timeMs, sum, isByStart }
      : { startMs: timeMs, lastMs: timeMs, sum };
    if (isByStart) starts.put(timeMs, key, 0);
    const cell = rows.put(key, timeMs, '', isEarly ? { ...plain, early: 1 } : plain);
    cell.tail = idOf(key, timeMs);
    ends.put(timeMs + this.#gapMs, cell.tail, key);
    if (isEarly) cells.span = { startMs: timeMs, endMs: timeMs + this.#gapMs };
    return cell;
  }

  /** @returns the time of its last value */
  #continue(cell: Cell<Session>, timed: TimedValue, pieces: AggregatePieces, drafts: WindowDrafts | null): number {
    const { rules, isEarly } = this.reader;
    const before = cell.value as Session;
    const lastMs = Math.max(timed.timeMs, before.lastMs);
    if (drafts !== null && cell.draft !== undefined) {
      drafts.add(cell, timed, pieces, LAST);
      (before as { lastMs: number }).lastMs = lastMs;
      return lastMs;
    }
    const sum = this.#mergesValues
      ? mergeAccumulators(rules, before.sum, accumulate(rules, null, timed, pieces), pieces)
      : accumulate(rules, before.sum, timed, pieces);
    const session = { ...before, lastMs, sum };
    if (isEarly) session.early = (before.early ?? 0) + 1;
    cell.set(session, drafts ?? undefined);
    return lastMs;
  }

  add(windowCells: WindowCells, timed: TimedValue, watermarkMs: number): Added {
    const { state } = windowCells;
    const { key, timeMs } = timed;
    if (this.reader.isByStart && timeMs < watermarkMs) return { isLate: true, amended: [], early: [] };
    windowCells.sessions ??= opened(state, cellsOf);
    const cells = windowCells.sessions as SessionCells;
    const around = this.#around(cells.rows, key, timeMs);
    const open = around.filter(({ value }) => (value as Session).lastMs + this.#gapMs > watermarkMs);
    const touched = open.map(({ value }) => value as Session);
    // On its own it would be a session that is already over.
    if (touched.length === 0 && timeMs + this.#gapMs <= watermarkMs) return { isLate: true, amended: [], early: [] };
    const sum = accumulate(this.reader.rules, null, timed, new AggregatePieces(state, key));
    // These are only still here because much was due at once. The result must not depend on that.
    const amended = around.filter((cell) => !open.includes(cell)).map((over) => this.#end(windowCells, over));
    const own = this.reader.numbered<Session>({ startMs: timeMs, lastMs: timeMs, sum });
    const joined = touched.reduce((whole, session) => this.#merge(state, key, session, whole), own);
    const isPartial = this.#isPartial(joined) || touched.some((session) => this.#isPartial(session));
    const isByStart = this.reader.isByStart && touched.every((session) => session.isByStart);
    const stored = this.reader.labelled<Session>(
      isByStart ? { ...joined, isByStart } : joined,
      joined.startMs,
      isPartial,
    );
    const continued = touched.find((one) => one.startMs === joined.startMs && Boolean(one.isByStart) === isByStart);
    for (const cell of open) {
      if (continued === undefined || cell.value !== continued) this.#remove(windowCells, cell);
      else ENDS.delete(state, continued.lastMs + this.#gapMs, idOf(key, continued.startMs));
    }
    if (isByStart && continued === undefined) cells.starts.put(joined.startMs, key, 0);
    cells.rows.put(key, joined.startMs, '', stored);
    cells.ends.put(joined.lastMs + this.#gapMs, idOf(key, joined.startMs), key);
    const early = this.reader.isEarly ? [this.#earlyResult(state, key, stored)] : [];
    return { isLate: false, amended, early };
  }

  close(cells: WindowCells, watermarkMs: number): Closing {
    const { state } = cells;
    cells.sessions ??= opened(state, cellsOf);
    const { rows, ends } = cells.sessions as SessionCells;
    const untilMs = Math.round(watermarkMs);
    let closed: readonly WindowResult[] = NONE;
    let reachedMs = Number.NEGATIVE_INFINITY;
    let left = DUE_MAX;
    for (; left > 0 && ends.earliestMs <= untilMs && ends.firstMs <= untilMs; left -= 1) {
      const hint = ends.first() as Cell<string>;
      const key = hint.value as string;
      ends.table.change(hint, undefined);
      const only = rows.only<Session>(key);
      const cell =
        only?.tail === hint.rest
          ? only
          : rows.find<Session>(key, timeOfKey(hint.rest.slice(key.length + SEPARATOR.length)), '');
      if (cell === undefined) continue;
      const session = cell.value as Session;
      const endMs = session.lastMs + this.#gapMs;
      // The hint may be from another gap, and the session may have the right one too.
      if (endMs > untilMs) ends.put(endMs, hint.rest, key);
      else {
        const result = this.#end(cells, cell, endMs !== hint.timeMs);
        // Most events close one session, and an array that grows takes room for many.
        if (closed.length === 0) closed = [result];
        else (closed as WindowResult[]).push(result);
        reachedMs = Math.max(reachedMs, endMs);
      }
    }
    return left === DUE_MAX ? NOTHING_CLOSED : { closed, reachedMs, hasMore: left === 0 };
  }

  inspect(state: StateStore, key: string, max: number): readonly InspectedWindow[] {
    const sessions = opened(state, ROWS).between(key, Number.NEGATIVE_INFINITY, LAST_START_MS, max);
    return sessions.map(({ value }) => ({ ...this.#resultOf(state, key, value as Session), isOpen: true }));
  }

  /** The key's sessions that this time belongs to, by their start. Its cost does not grow with the key's other sessions. */
  #around(rows: TimedRows, key: string, timeMs: number): readonly Cell<Session>[] {
    const afterMs = timeMs - this.#gapMs;
    const toMs = timeMs + this.#gapMs - 1;
    let cells = rows.between<Session>(key, Number.NEGATIVE_INFINITY, toMs, PAGE);
    if (cells.length === PAGE) {
      // Sessions don't overlap, so only the last of the earlier ones can reach this far.
      const fromMs = lastStartIn(rows, key, [cells[0]?.timeMs ?? afterMs, afterMs], this.#gapMs);
      cells = rows.between(key, fromMs, toMs);
    }
    if (cells.length <= 1 && (cells[0]?.value?.lastMs ?? Infinity) > afterMs) return cells;
    return lastingPast(cells, afterMs);
  }

  /** @param whole  is already under the current options */
  #merge(state: StateStore, key: string, stored: Session, whole: Session): Session {
    const reader = this.reader;
    const early = (stored.early ?? 0) + (whole.early ?? 0);
    return {
      startMs: Math.min(stored.startMs, whole.startMs),
      lastMs: Math.max(stored.lastMs, whole.lastMs),
      sum: mergeAccumulators(reader.rules, reader.takeSum(state, stored), whole.sum, new AggregatePieces(state, key)),
      ...(early > 0 && { early }),
    };
  }

  /** @param hasHint  false if its entry in `ENDS` is gone already */
  #end(cells: WindowCells, cell: Cell<Session>, hasHint = true): WindowResult {
    const { state } = cells;
    const { row: key } = cell;
    const session = cell.value as Session;
    this.#remove(cells, cell, hasHint);
    release(state, Object.values(session.sum));
    return this.#resultOf(state, key, session);
  }

  #resultOf(state: StateStore, key: string, session: Session): WindowResult {
    const { startMs, lastMs } = session;
    invariant(startMs <= lastMs, 'E37 a session starts with its first event');
    const results = this.reader.resultsOf(state, key, session);
    const timeMs = session.isByStart && this.reader.isByStart ? startMs : undefined;
    const isPartial = this.#isPartial(session);
    return { key, startMs, endMs: lastMs + this.#gapMs, revision: 0, results, isPartial, timeMs };
  }

  #earlyResult(state: StateStore, key: string, session: Session): WindowResult {
    const { startMs, lastMs, early } = session;
    const [results, isPartial] = [this.reader.earlyResultsOf(state, key, session), this.#isPartial(session)];
    return { key, startMs, endMs: lastMs + this.#gapMs, revision: 0, results, isPartial, early };
  }

  #isPartial(session: Session): boolean {
    return this.reader.isPartial(session, session.startMs, session.startMs);
  }

  #remove(cells: WindowCells, cell: Cell<Session>, hasHint = true): void {
    const { ends, starts } = cells.sessions as SessionCells;
    const { startMs, lastMs, isByStart } = cell.value as Session;
    ends.table.change(cell, undefined);
    if (hasHint) ends.find(lastMs + this.#gapMs, cell.tail || idOf(cell.row, startMs))?.set(undefined);
    if (isByStart) starts.find(startMs, cell.row)?.set(undefined);
  }
}

/** A closure in its caller would cost each value a context. */
function lastingPast(cells: readonly Cell<Session>[], afterMs: number): readonly Cell<Session>[] {
  return cells.filter(({ value }) => (value as Session).lastMs > afterMs);
}

/** Both ends count. */
type Span = readonly [fromMs: number, toMs: number];

const LAST_START_MS = 8e15;

export function idOf(key: string, startMs: number): string {
  return key + SEPARATOR + timeKey(startMs);
}

/**
 * The latest start of a session in a span that begins with one. A table reads only forwards, so this bisects. It tries short steps back
 * from the end first, because that session is usually near.
 */
function lastStartIn(rows: TimedRows, key: string, span: Span, firstStepMs: number): number {
  let [lowMs, highMs] = span;
  for (let stepMs = firstStepMs; lowMs < highMs; stepMs *= 2) {
    const fromMs = Math.max(Math.ceil((lowMs + highMs) / 2), highMs - stepMs);
    const found = rows.between(key, fromMs, highMs, PAGE);
    const last = found.at(-1);
    if (last === undefined) highMs = fromMs - 1;
    else if (found.length < PAGE) return last.timeMs;
    else lowMs = last.timeMs;
  }
  return lowMs;
}
