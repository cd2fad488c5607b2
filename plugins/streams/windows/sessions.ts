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
import {
  type Added,
  type Closing,
  type InspectedWindow,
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
export function firstSessionStart(state: StateStore): number {
  const rest = ENDS.in(state).first()?.rest;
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

  addUsual(cells: WindowCells, timed: TimedValue, watermarkMs: number): StoredWindow | null {
    const { key, timeMs } = timed;
    const { labelsAll, isByStart, isEarly } = this.reader;
    const own = opened(cells.state, cellsOf);
    if (labelsAll || own.ends.firstMs <= Math.round(watermarkMs)) return null;
    const found = this.#around(own.rows, key, timeMs);
    const cell = found[0];
    const before = cell?.value;
    if (found.length > 1 || (timeMs < watermarkMs && (isByStart || before === undefined))) return null;
    if (before !== undefined) {
      if (before.label !== undefined || (before.isByStart === true) !== isByStart) return null;
      if (timeMs < before.startMs || before.lastMs + this.#gapMs <= watermarkMs) return null;
    }
    const startMs = before === undefined ? timeMs : before.startMs;
    const lastMs = before === undefined ? timeMs : Math.max(before.lastMs, timeMs);
    const sum = this.#sumWith(before, timed, cells.piecesOf(key));
    const early = (before?.early ?? 0) + Number(isEarly);
    const plain: Session = isByStart ? { startMs, lastMs, sum, isByStart } : { startMs, lastMs, sum };
    const session = early === 0 ? plain : { ...plain, early };
    this.#store(own, key, cell, session);
    if (isEarly) cells.span = { startMs, endMs: lastMs + this.#gapMs };
    return session;
  }

  #sumWith(before: Session | undefined, timed: TimedValue, pieces: AggregatePieces): Session['sum'] {
    const { rules } = this.reader;
    if (before === undefined || !this.#mergesValues) return accumulate(rules, before?.sum ?? null, timed, pieces);
    return mergeAccumulators(rules, before.sum, accumulate(rules, null, timed, pieces), pieces);
  }

  /** A session's cell remembers its id in `tail`, because each value needs that. @param known  if the session continues */
  #store({ rows, ends, starts }: SessionCells, key: string, known: Cell<Session> | undefined, session: Session): void {
    const before = known?.value;
    if (known === undefined && session.isByStart) starts.put(session.startMs, key, 0);
    known?.set(session);
    const cell = known ?? rows.put(key, session.startMs, '', session);
    cell.tail ||= idOf(key, session.startMs);
    if (before !== undefined) ends.find(before.lastMs + this.#gapMs, cell.tail)?.set(undefined);
    ends.put(session.lastMs + this.#gapMs, cell.tail, key);
  }

  add({ state }: WindowCells, timed: TimedValue, watermarkMs: number): Added {
    const { key, timeMs } = timed;
    if (this.reader.isByStart && timeMs < watermarkMs) return { isLate: true, amended: [], early: [] };
    const cells = opened(state, cellsOf);
    const around = this.#around(cells.rows, key, timeMs).map(({ value }) => value as Session);
    const touched = around.filter(({ lastMs }) => lastMs + this.#gapMs > watermarkMs);
    // On its own it would be a session that is already over.
    if (touched.length === 0 && timeMs + this.#gapMs <= watermarkMs) return { isLate: true, amended: [], early: [] };
    const sum = accumulate(this.reader.rules, null, timed, new AggregatePieces(state, key));
    // These are only still here because much was due at once. The result must not depend on that.
    const amended = around.filter((session) => !touched.includes(session)).map((over) => this.#end(state, key, over));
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
    for (const session of touched) {
      if (session === continued) ENDS.delete(state, session.lastMs + this.#gapMs, idOf(key, session.startMs));
      else this.#remove(state, key, session);
    }
    if (isByStart && continued === undefined) cells.starts.put(joined.startMs, key, 0);
    cells.rows.put(key, joined.startMs, '', stored);
    cells.ends.put(joined.lastMs + this.#gapMs, idOf(key, joined.startMs), key);
    const early = this.reader.isEarly ? [this.#earlyResult(state, key, stored)] : [];
    return { isLate: false, amended, early };
  }

  close({ state }: WindowCells, watermarkMs: number): Closing {
    const { rows, ends } = opened(state, cellsOf);
    if (ends.firstMs > Math.round(watermarkMs)) return NOTHING_CLOSED;
    const closed: WindowResult[] = [];
    let reachedMs = Number.NEGATIVE_INFINITY;
    let left = DUE_MAX;
    for (; left > 0 && ends.firstMs <= Math.round(watermarkMs); left -= 1) {
      const hint = ends.first() as Cell<string>;
      const key = hint.value as string;
      hint.set(undefined);
      const session = rows.find<Session>(key, timeOfKey(hint.rest.slice(key.length + SEPARATOR.length)), '')?.value;
      if (session === undefined) continue;
      const endMs = session.lastMs + this.#gapMs;
      // The hint may be from another gap, and the session may have the right one too.
      if (endMs > Math.round(watermarkMs)) ends.put(endMs, hint.rest, key);
      else {
        closed.push(this.#end(state, key, session));
        reachedMs = Math.max(reachedMs, endMs);
      }
    }
    return { closed, reachedMs, hasMore: left === 0 };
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

  #end(state: StateStore, key: string, session: Session): WindowResult {
    this.#remove(state, key, session);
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

  #remove(state: StateStore, key: string, session: Session): void {
    const { rows, ends, starts } = opened(state, cellsOf);
    const cell = rows.find(key, Math.round(session.startMs), '');
    cell?.set(undefined);
    ends.find(session.lastMs + this.#gapMs, cell?.tail || idOf(key, session.startMs))?.set(undefined);
    if (session.isByStart) starts.find(session.startMs, key)?.set(undefined);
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
