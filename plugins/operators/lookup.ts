/**
 * The `lookup` operator: enriches events from a table that is built from other events. The latest event for each key is its row.
 *
 *     { "use": "lookup", "options": { "table": { "part": "type", "is": "customer" }, "as": "customer" } }
 *
 * A row is the event's data. Null data deletes the row, and binary data appears as `{ "data_base64": … }`. Table events are not passed on.
 * Rows and events must be in the same topic, keyed by the join key: use [`merge`](reference/joins-and-windows.md#join-two-topics) to bring them there.
 * An event whose `by` part is absent, `null` or empty matches no row. A
 * row without that part is [discarded](reference/operators.md#discarded-events).
 *
 * An event gets the row that arrived last, whatever their times. With `historyMs`, it gets [the row that held at its time](reference/operators.md#rows-that-change).
 */

import {
  type CloudEvent,
  condition,
  DEFAULT_AHEAD_MS,
  defineOperator,
  discardWithoutKey,
  EventClock,
  eventTimeMs,
  fields,
  keyAt,
  number,
  type OperatorScope,
  oneOf,
  optional,
  type PluginLog,
  partitionCheck,
  type StateStore,
  text,
  timeKey,
  timeOfKey,
  type ValuesOf,
  warnOnce,
} from 'threadkeeper/plugin';
import { DEFINITION_ENTRY } from '../../core/events/operators/state-log.ts';
import { TimeIndex } from '../../core/events/operators/time-index.ts';
import type { HeldItem } from '../../core/hooks/operator.ts';
import { type ChangeEffects, StateDefinition } from '../../core/hooks/state-definition.ts';
import { invariant } from '../../core/kit/assert.ts';

const shape = {
  /** Selects the events that are rows. */
  table: condition(),
  /** Part of the event that identifies its row. */
  by: text('partitionkey'),
  /** Field of the event's data to put the row in. */
  as: text('row'),
  /** What to do with an event that has no row: `pass` it on with null in that field, or `drop` it. */
  missing: oneOf(['pass', 'drop'], 'pass'),
  /** Gives each event the row that held at its time, and keeps a row for this long after it is replaced, in event time. */
  historyMs: optional(number({ min: 1, max: 1e12, whole: true })),
  /** Topic for discarded events. By default, they are only counted. */
  discarded: optional(text()),
};

const KEEPS_ROWS = 'Stored rows stay under their keys, and earlier events do not become rows';

const changeEffects: ChangeEffects<ValuesOf<typeof shape>> = {
  table: KEEPS_ROWS,
  by: KEEPS_ROWS,
  as: null,
  missing: null,
  historyMs: 'Stored rows stay. One that was stored without a history counts as if it had always held',
  discarded: null,
};

export default defineOperator({
  name: 'lookup',
  options: fields(shape),
  changeEffects,
  create(options, { log, onMissingRow }) {
    const { table, by, as, missing, historyMs, discarded } = options;
    const definition = new StateDefinition({ options, effects: changeEffects, log });
    const rows = historyMs === null ? new LatestRows(log) : new RowHistory(historyMs, log);
    const missed = new MissedRows(warnOnce(log));
    const checkPartition = partitionCheck(log, by, 'events miss their rows');
    return {
      keyOfEntry,
      inspect,
      apply(event, scope) {
        const key = keyAt(event, by);
        if (key !== null) checkPartition(key, scope.partition);
        definition.record(scope.state);
        if (table(event)) {
          if (key === null) return [discardWithoutKey(event, by, discarded)];
          const data = dataOf(event);
          rows.set(key, data, event, scope);
          if (data !== null) missed.onRow(key, event);
          return [];
        }
        const row = key === null ? null : rows.get(key, event, scope);
        if (row === null) {
          onMissingRow?.();
          if (key !== null) missed.onMiss(key, event);
        }
        if (row === null && missing === 'drop') return [];
        const data = { ...fieldsOf(dataOf(event)), [as]: row };
        const bytesGone = event.data_base64 === undefined ? {} : { data_base64: undefined, datacontenttype: undefined };
        return [{ event: { ...event, ...bytesGone, data }, topic: null }];
      },
    };
  },
});

/** A row is null where there is none. */
interface Rows {
  set(key: string, row: unknown, event: CloudEvent, scope: OperatorScope): void;
  get(key: string, event: CloudEvent, scope: OperatorScope): unknown;
}

function setLatest(state: StateStore, key: string, row: unknown): void {
  if (row === null) state.delete(key);
  else state.put(key, row);
}

/** State: each row under its key. */
class LatestRows implements Rows {
  readonly #warn: (text: string) => void;
  /** By key: the time of its row. It is a sample, and only serves the warning. */
  readonly #times = new Map<string, number>();

  constructor(log: PluginLog) {
    this.#warn = warnOnce(log);
  }

  set(key: string, row: unknown, event: CloudEvent, { state, nowMs }: OperatorScope): void {
    setLatest(state, key, row);
    if (this.#times.size >= SAMPLED_KEYS_MAX) this.#times.clear();
    this.#times.set(key, eventTimeMs(event, nowMs));
  }

  get(key: string, event: CloudEvent, { state, nowMs }: OperatorScope): unknown {
    const [row = null, rowMs] = [state.get(key), this.#times.get(key)];
    if (row !== null && rowMs !== undefined && rowMs > eventTimeMs(event, nowMs)) {
      const times = `event ${event.id} from ${event.time} got a row from ${new Date(rowMs).toISOString()}`;
      this.#warn(`${times}. To give each event the row that held at its time, set historyMs`);
    }
    return row;
  }
}

/** Begins all other names, because rows have theirs from outside. */
const HISTORY = '\u0001history\u0000';
const [SINCE, REPLACED] = [`${HISTORY}s`, `${HISTORY}r`];
const EXPIRIES = new TimeIndex({ prefix: `${HISTORY}x` });

/** A row that held until another one replaced it. */
interface ReplacedRow {
  /** Null: it was stored without a history. */
  readonly fromMs: number | null;
  readonly untilMs: number;
  readonly row: unknown;
}

/**
 * State: the latest row is under its key, as without a history, and `s <key>` has its time. `r <key> <until>` holds a replaced row, so
 * the first one after an event's time is that event's. `x <until> <key>` orders those by time.
 *
 * Only the events move the clock. So rows that are read far ahead of them expire nothing that the events still need.
 */
class RowHistory implements Rows {
  readonly #clock: EventClock;
  readonly #warn: (text: string) => void;

  constructor(historyMs: number, log: PluginLog) {
    const rules = { outOfOrderMs: historyMs, idleMs: null, aheadMs: DEFAULT_AHEAD_MS };
    this.#clock = new EventClock({ ...rules, onRestart: warnOnce(log) });
    this.#warn = warnOnce(log);
  }

  set(key: string, row: unknown, event: CloudEvent, { state, nowMs }: OperatorScope): void {
    const timeMs = eventTimeMs(event, nowMs);
    this.#expire(state, this.#watermarkMs(state, nowMs));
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

  get(key: string, event: CloudEvent, { state, nowMs }: OperatorScope): unknown {
    const timeMs = eventTimeMs(event, nowMs);
    const watermarkMs = this.#clock.observe(clockOf(state), timeMs, nowMs) ?? this.#watermarkMs(state, nowMs);
    this.#expire(state, watermarkMs);
    if (timeMs >= (sinceOf(state, key) ?? timeMs)) return state.get(key) ?? null;
    const [next] = replacedAfter(state, key, timeMs, 1);
    // It may still be stored because much was due at once. The result must not depend on that.
    if (next !== undefined && (next.fromMs ?? timeMs) <= timeMs && next.untilMs > watermarkMs) return next.row;
    if (timeMs < watermarkMs)
      this.#warn(`event ${event.id} from ${event.time} is older than the history, and gets no row: raise historyMs`);
    return null;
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
    for (const { timeMs, rest: key } of EXPIRIES.takeDue(state, watermarkMs).entries) {
      state.delete(replacedOf(key) + timeKey(timeMs));
      if (sinceOf(state, key) === timeMs && state.get(key) === undefined) state.delete(SINCE + key);
    }
  }

  #watermarkMs(state: StateStore, nowMs: number): number {
    return this.#clock.atTick({ state: clockOf(state), nowMs, runningMs: 0 });
  }
}

/** Keeps the clock's entry apart from the rows. */
function clockOf(state: StateStore): StateStore {
  return {
    get: (name) => state.get(HISTORY + name),
    put: (name, value) => state.put(HISTORY + name, value),
    delete: (name) => state.delete(HISTORY + name),
    range: () => [],
  };
}

function sinceOf(state: StateStore, key: string): number | null {
  return (state.get(SINCE + key) ?? null) as number | null;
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

function keyOfEntry(name: string): string | null {
  if (name.startsWith(SINCE)) return name.slice(SINCE.length);
  if (name.startsWith(REPLACED)) return JSON.parse(name.slice(REPLACED.length, name.lastIndexOf('"') + 1));
  if (name.startsWith(HISTORY)) return EXPIRIES.restOf(name);
  return name === DEFINITION_ENTRY ? null : name;
}

function inspect(key: string, state: StateStore, max: number): readonly HeldItem[] {
  const textOf = (ms: number | null) => (ms === null ? undefined : new Date(ms).toISOString());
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

/** A sample of the keys is enough for one warning. */
const SAMPLED_KEYS_MAX = 4096;

/** Notices a row that comes after an event that should have found it. */
class MissedRows {
  readonly #warn: (text: string) => void;
  /** By key: the time of the last event that found no row. */
  readonly #times = new Map<string, CloudEvent['time']>();

  constructor(warn: (text: string) => void) {
    this.#warn = warn;
  }

  onMiss(key: string, { time }: CloudEvent): void {
    if (this.#times.size >= SAMPLED_KEYS_MAX) this.#times.clear();
    this.#times.set(key, time);
  }

  onRow(key: string, { id, time = '' }: CloudEvent): void {
    const missedAt = this.#times.get(key);
    this.#times.delete(key);
    if (missedAt !== undefined && Date.parse(time) < Date.parse(missedAt))
      this.#warn(
        `lookup: row ${id} from ${time} came after an event from ${missedAt}, which found no row: bring rows and events together with merge`,
      );
  }
}

/** Null for an event without data. */
function dataOf({ data = null, data_base64 }: CloudEvent): unknown {
  return data_base64 === undefined ? data : { data_base64 };
}

/** Data that are not an object become the field `value`. */
function fieldsOf(data: unknown): Readonly<Record<string, unknown>> {
  return typeof data === 'object' && data !== null && !Array.isArray(data) ? { ...data } : { value: data };
}
