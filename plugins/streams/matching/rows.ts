/** The rows of a table, by key and time, for the operator and the step `lookup`. A row is null where there is none. */

import {
  DEFAULT_AHEAD_MS,
  type Discard,
  EventClock,
  type OperatorScope,
  type PluginLog,
  type StateStore,
  timeKey,
  timeOfKey,
  warnOnce,
} from 'threadkeeper/plugin';
import { CLOCK_ENTRY } from '../../../core/events/operators/event-clock.ts';
import { STEP_LIST_ENTRY } from '../../../core/events/operators/state-log.ts';
import { TimeIndex } from '../../../core/events/operators/time-index.ts';
import { roundedUp } from '../../../core/events/time/late-events.ts';
import type { InspectedItem } from '../../../core/hooks/operator.ts';
import { invariant } from '../../../core/kit/assert.ts';

export const ROW_EFFECTS = {
  historyMs: 'Stored rows stay. One that was stored without a history counts as if it had always held',
};

/** Of a row, or of a value that asks for one. */
export interface KeyAtTime {
  readonly key: string;
  readonly timeMs: number;
  /** For warnings. */
  readonly id: string;
}

interface RowScope extends Pick<OperatorScope, 'state' | 'nowMs'> {
  /** A value of this time has yet to ask for its row, so later ones move the history no further. */
  readonly neededMs?: number;
}

export interface Rows {
  set(at: KeyAtTime, row: unknown, scope: RowScope): void;
  /** Null if it has no row. Undefined if it is older than the history, so that its row may be gone. */
  validAt(at: KeyAtTime, scope: RowScope): unknown;
}

/** A sample of the keys is enough for one warning. */
const SAMPLED_KEYS_MAX = 4096;

function textOf(timeMs: number | null): string | undefined {
  return timeMs === null ? undefined : new Date(timeMs).toISOString();
}

function setLatest(state: StateStore, key: string, row: unknown): void {
  if (row === null) state.delete(key);
  else state.put(key, row);
}

/** State: each row under its key. */
export class LatestRows implements Rows {
  readonly #warn: (text: string) => void;
  /** By key: the time of its row. It is a sample, and only serves the warning. */
  readonly #times = new Map<string, number>();

  constructor(log: PluginLog) {
    this.#warn = warnOnce(log);
  }

  set({ key, timeMs }: KeyAtTime, row: unknown, { state }: RowScope): void {
    setLatest(state, key, row);
    if (this.#times.size >= SAMPLED_KEYS_MAX) this.#times.clear();
    this.#times.set(key, timeMs);
  }

  validAt({ key, timeMs, id }: KeyAtTime, { state }: RowScope): unknown {
    const [row = null, rowMs] = [state.get(key), this.#times.get(key)];
    if (row !== null && rowMs !== undefined && rowMs > timeMs) {
      const times = `event ${id} from ${textOf(timeMs)} got a row from ${textOf(rowMs)}`;
      this.#warn(`${times}. To give each event the row that was valid at its time, set historyMs`);
    }
    return row;
  }
}

/** Begins all other names, because rows have theirs from outside. */
const HISTORY = '\u0001history\u0000';
const [SINCE, REPLACED] = [`${HISTORY}s`, `${HISTORY}r`];
const EXPIRIES = new TimeIndex({ prefix: `${HISTORY}x` });
/** It has the form of a clock, so that the later one counts when two partitions join. */
const GONE = `${HISTORY}gone${CLOCK_ENTRY}`;
const YEAR_MS = 366 * 86_400_000;

/** A row that was valid until another one replaced it. */
interface ReplacedRow {
  /** Null: it was stored without a history. */
  readonly fromMs: number | null;
  readonly untilMs: number;
  readonly row: unknown;
}

/** For a value that is older than the history. @param watermarkMs  that of its step */
export function beforeHistory({ id, timeMs }: KeyAtTime, watermarkMs?: number): Discard {
  const ageMs = (watermarkMs ?? Infinity) - timeMs;
  const raise = `If values that old are usual, raise \`historyMs\`${ageMs < YEAR_MS ? ` to ${roundedUp(ageMs)}` : ''}`;
  const detail = `event ${id} from ${textOf(timeMs)} is older than the history, so its row may be gone; raise historyMs`;
  return { cause: 'late', detail, advice: raise };
}

/**
 * State: the latest row is under its key, as without a history, and `s <key>` has its time. `r <key> <until>` holds a replaced row, so
 * the first one after an event's time is that event's. `x <until> <key>` orders those by time, and `gone` says up to which
 * time any has expired.
 *
 * Only the events move the clock. So rows that are read far ahead of them expire nothing that the events still need.
 */
export class RowHistory implements Rows {
  readonly #clock: EventClock;

  constructor(historyMs: number, log: PluginLog) {
    const rules = { outOfOrderMs: historyMs, idleMs: null, aheadMs: DEFAULT_AHEAD_MS };
    this.#clock = new EventClock({ ...rules, onRestart: warnOnce(log) });
  }

  set({ key, timeMs }: KeyAtTime, row: unknown, { state, nowMs }: RowScope): void {
    const watermarkMs = this.#watermarkMs(state, nowMs);
    if (state.get(GONE) === undefined) state.put(GONE, [goneMsIn(state, watermarkMs), 0]);
    this.#expire(state, watermarkMs);
    const sinceMs = sinceOf(state, key);
    if (sinceMs !== null && timeMs < sinceMs)
      return this.#insert(state, key, { fromMs: timeMs, untilMs: sinceMs, row });
    const latest = state.get(key) ?? null;
    const replaces = sinceMs === null ? latest !== null : timeMs > sinceMs;
    if (replaces) keep(state, key, { fromMs: sinceMs, untilMs: timeMs, row: latest });
    setLatest(state, key, row);
    state.put(SINCE + key, timeMs);
    // The time of a deletion expires too.
    if (row === null) state.put(EXPIRIES.nameOf(timeMs, key), 0);
  }

  validAt({ key, timeMs }: KeyAtTime, { state, nowMs, neededMs = Infinity }: RowScope): unknown {
    const seenMs = Math.min(timeMs, neededMs);
    const watermarkMs = this.#clock.observe(clockOf(state), seenMs, nowMs) ?? this.#watermarkMs(state, nowMs);
    this.#expire(state, watermarkMs);
    const sinceMs = sinceOf(state, key);
    if (timeMs >= (sinceMs ?? timeMs))
      return state.get(key) ?? (sinceMs === null ? noRowAt(timeMs, state, watermarkMs) : null);
    const [next] = replacedAfter(state, key, timeMs, 1);
    // It may still be stored because much was due at once. The result must not depend on that.
    if (next !== undefined && (next.fromMs ?? timeMs) <= timeMs)
      return next.untilMs > watermarkMs ? next.row : undefined;
    return noRowAt(timeMs, state, watermarkMs);
  }

  /** The key's first row, if that holds only from a later time. */
  firstAfter({ key, timeMs }: KeyAtTime, state: StateStore): unknown {
    const [first] = replacedAfter(state, key, Number.NEGATIVE_INFINITY, 1);
    const fromMs = first === undefined ? sinceOf(state, key) : first.fromMs;
    return fromMs !== null && fromMs > timeMs ? (first ?? { row: state.get(key) }).row : undefined;
  }

  /** Puts a row that arrives out of order between the others. @param late  as if only the latest row followed it */
  #insert(state: StateStore, key: string, late: ReplacedRow & { readonly fromMs: number }): void {
    const { fromMs } = late;
    const [next] = replacedAfter(state, key, fromMs, 1);
    if (next === undefined) return keep(state, key, late);
    if (next.fromMs !== null && next.fromMs > fromMs) return keep(state, key, { ...late, untilMs: next.fromMs });
    if (next.fromMs !== fromMs) keep(state, key, { ...next, untilMs: fromMs });
    keep(state, key, { ...late, untilMs: next.untilMs });
  }

  #expire(state: StateStore, watermarkMs: number): void {
    const expiries = EXPIRIES.in(state);
    if (expiries.firstMs > Math.round(watermarkMs)) return;
    for (const { timeMs, rest: key } of expiries.takeDue(watermarkMs).entries) {
      if (timeMs > goneMsIn(state, watermarkMs)) state.put(GONE, [timeMs, 0]);
      state.delete(replacedOf(key) + timeKey(timeMs));
      if (sinceOf(state, key) === timeMs && state.get(key) === undefined) state.delete(SINCE + key);
    }
  }

  #watermarkMs(state: StateStore, nowMs: number): number {
    return this.#clock.atTick({ state: clockOf(state), nowMs, runningMs: 0 });
  }
}

/** Null if the key had no row at this time, and undefined if that row may have expired. */
function noRowAt(timeMs: number, state: StateStore, watermarkMs: number): null | undefined {
  return timeMs < goneMsIn(state, watermarkMs) ? undefined : null;
}

/** If it has rows without the entry, any earlier one may have expired. */
function goneMsIn(state: StateStore, watermarkMs: number): number {
  const [goneMs] = (state.get(GONE) ?? []) as readonly number[];
  if (goneMs !== undefined) return goneMs;
  const hasRows = state.range(SINCE, `${HISTORY}t`, 1).length > 0;
  return Math.max(hasRows ? watermarkMs : -Infinity, Number.MIN_SAFE_INTEGER);
}

const CLOCK = HISTORY + CLOCK_ENTRY;

/** Keeps the clock's only entry apart from the rows. */
function clockOf(state: StateStore): StateStore {
  if (state.part !== undefined) return state.part(HISTORY);
  return {
    get: () => state.get(CLOCK),
    put: (_, value) => state.put(CLOCK, value),
    delete: () => state.delete(CLOCK),
    range: () => [],
  };
}

function sinceOf(state: StateStore, key: string): number | null {
  // A step's state has the names of a part ready.
  return ((state.part === undefined ? state.get(SINCE + key) : state.part(SINCE).get(key)) ?? null) as number | null;
}

/** As JSON, no key begins with another. */
function replacedOf(key: string): string {
  return REPLACED + JSON.stringify(key);
}

function keep(state: StateStore, key: string, { fromMs, untilMs, row }: ReplacedRow): void {
  invariant(fromMs === null || fromMs < untilMs, 'E541: a row holds before it is replaced');
  state.put(replacedOf(key) + timeKey(untilMs), { fromMs, row });
  state.put(EXPIRIES.nameOf(untilMs, key), 0);
}

function replacedAfter(state: StateStore, key: string, timeMs: number, max: number): readonly ReplacedRow[] {
  const prefix = replacedOf(key);
  return state.range(prefix + timeKey(timeMs + 1), `${prefix}:`, max).map(([name, value]) => ({
    ...(value as Omit<ReplacedRow, 'untilMs'>),
    untilMs: timeOfKey(name.slice(prefix.length)),
  }));
}

export function keyOfRowEntry(name: string): string | null {
  if (name.startsWith(SINCE)) return name.slice(SINCE.length);
  if (name.startsWith(REPLACED)) return JSON.parse(name.slice(REPLACED.length, name.lastIndexOf('"') + 1));
  if (name.startsWith(HISTORY)) return EXPIRIES.restOf(name);
  return name === STEP_LIST_ENTRY ? null : name;
}

export function inspectRows(key: string, state: StateStore, max: number): readonly InspectedItem[] {
  const row = state.get(key);
  const latest = row === undefined ? [] : [{ kind: 'row', start: textOf(sinceOf(state, key)), value: row }];
  const replaced = replacedAfter(state, key, Number.NEGATIVE_INFINITY, max).filter((one) => one.row !== null);
  return [
    ...latest,
    ...replaced.map((one) => ({
      kind: 'replaced row',
      start: textOf(one.fromMs),
      end: textOf(one.untilMs),
      value: one.row,
    })),
  ];
}

/** Notices a row that comes after an event that should have found it. */
export class MissedRows {
  readonly #warn: (text: string) => void;
  /** By key: the time of the last event that found no row. */
  readonly #times = new Map<string, number>();

  constructor(log: PluginLog) {
    this.#warn = warnOnce(log);
  }

  onMiss({ key, timeMs }: KeyAtTime): void {
    if (this.#times.size >= SAMPLED_KEYS_MAX) this.#times.clear();
    this.#times.set(key, timeMs);
  }

  onRow({ key, timeMs, id }: KeyAtTime): void {
    const missedMs = this.#times.get(key);
    this.#times.delete(key);
    if (missedMs === undefined || timeMs >= missedMs) return;
    const times = `row ${id} from ${textOf(timeMs)} came after an event from ${textOf(missedMs)}`;
    this.#warn(`lookup: ${times}, which found no row: bring rows and events together with merge`);
  }
}
